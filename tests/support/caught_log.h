// What the log says while one of these lives: standard error goes into a file.
#pragma once

#include <doctest/doctest.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <string>
#include <string_view>

namespace fastreg::test {

class CaughtLog {
  public:
    CaughtLog() : shown_(::dup(STDERR_FILENO)), file_(::memfd_create("log", MFD_CLOEXEC)) {
        REQUIRE(::dup2(file_, STDERR_FILENO) == STDERR_FILENO);
    }
    ~CaughtLog() {
        ::dup2(shown_, STDERR_FILENO);
        ::close(shown_);
        ::close(file_);
    }
    CaughtLog(const CaughtLog&) = delete;
    CaughtLog& operator=(const CaughtLog&) = delete;
    /// Lines with the word.
    [[nodiscard]] int count(std::string_view word) const {
        std::string text(1U << 16U, '\0');
        text.resize(static_cast<std::size_t>(std::max<ssize_t>(::pread(file_, text.data(), text.size(), 0), 0)));
        int lines = 0;
        for (auto at = text.find(word); at != std::string::npos; at = text.find(word, at + 1)) ++lines;
        return lines;
    }

  private:
    int shown_;
    int file_;
};

}  // namespace fastreg::test
