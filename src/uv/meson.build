# Apart: linux/tcp.h and libuv's netinet/tcp.h cannot both be in one file, which a room is in a unity build.
tcp_info_lib = static_library(
  'fr_uv_tcp_info', 'stuck.cc', 'unsent.cc',
  include_directories: inc,
  implicit_include_directories: false,
)
uv_lib = static_library(
  'fr_uv',
  'bell.cc', 'listener.cc', 'loop.cc', 'loop_thread.cc', 'narrow.cc', 'poll.cc', 'resolve.cc', 'signal.cc',
  'socket.cc', 'timer.cc',
  include_directories: inc,
  # src/uv/poll.h and signal.h must not stand in for the system's own.
  implicit_include_directories: false,
  dependencies: [base_dep, libuv],
)
uv_dep = declare_dependency(
  link_with: [uv_lib, tcp_info_lib],
  include_directories: inc,
  dependencies: [base_dep],
)
