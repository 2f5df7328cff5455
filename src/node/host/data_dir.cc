#include "node/host/data_dir.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "base/log.h"

namespace fastreg::node {
namespace {

std::string reserve_in(const std::string& path) { return path + "/reserve"; }

std::uintmax_t reserve_size(const std::filesystem::space_info& space) {
    return std::min<std::uintmax_t>(4U << 20U, space.capacity / 32);
}

Status not_writable(const std::string& path, int reason) {
    const std::string advice =
        reason == EROFS ? "its file system is mounted read-only: mount it for writing, name another directory with "
                          "--data-dir, or, where systemd starts fastreg, allow this one with ReadWritePaths="
                        : "give it to the user that runs fastreg (chown), or name another directory with --data-dir";
    return fail(Errc::permission_denied, "the data directory " + path + " is not writable; " + advice, reason);
}

}  // namespace

Status prepare_data_dir(const std::string& path) {
    std::error_code error;
    std::filesystem::create_directories(path, error);
    const int reason = error.value();
    if (reason == EROFS || reason == EACCES || reason == EPERM) return not_writable(path, reason);
    if (reason == ENOSPC || reason == EDQUOT) {
        return fail(Errc::no_space, "the directory cannot be made", reason);
    }
    std::error_code ignored;
    if (error || !std::filesystem::is_directory(path, ignored)) {
        return fail(Errc::io,
                    "the data directory " + path +
                        " cannot be made; it or a part of its path is no directory: name another one with --data-dir",
                    error ? reason : ENOTDIR);
    }
    if (::access(path.c_str(), W_OK | X_OK) != 0) return not_writable(path, errno);
    return {};
}

void spend_reserve_if_full(const std::string& path) {
    std::error_code error;
    const auto space = std::filesystem::space(path, error);
    if (error || space.available >= reserve_size(space) || ::unlink(reserve_in(path).c_str()) != 0) return;
    log::warn("store.reserve_spent", {{"dir", path}, {"why", "its file system is full"}, {"do", "free some space"}});
}

void lay_reserve(const std::string& path) {
    std::error_code error;
    const auto space = std::filesystem::space(path, error);
    if (error) return;
    const int file = ::open(reserve_in(path).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (file < 0) return;
    // Half of what is free is left to the rest of this start.
    const auto size = std::min(reserve_size(space), space.available / 2);
    static_cast<void>(::fallocate(file, 0, 0, static_cast<off_t>(size)));
    ::close(file);
}

Error explain_full(const std::string& path, Error error) {
    if (error.code != Errc::no_space && error.os_errno != ENOSPC && error.os_errno != EDQUOT) return error;
    return {Errc::no_space, 0,
            "the file system of the data directory " + path +
                " is full: free some space on it, or name another directory with --data-dir (" +
                describe(error) + ")"};
}

}  // namespace fastreg::node
