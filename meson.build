project(
  'fastreg',
  'cpp', 'c',
  version: '0.1.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: [
    'warning_level=3',
    'werror=true',
    'buildtype=debugoptimized',
    'b_ndebug=false',
  ],
)

cpp = meson.get_compiler('cpp')

# docs/decisions/0082. clang, for the sanitizers and the fuzzers, compiles against the library of that GCC.
assert(cpp.version().version_compare({'gcc': '>=16', 'clang': '>=22'}.get(cpp.get_id(), '<0')),
       'FastReg needs GCC 16 or later, and this is @0@ @1@; tools/build finds or installs one'.format(
         cpp.get_id(), cpp.version()))
# Not as cpp_std and c_std: the meson of Debian 12 does not know these values.
add_project_arguments('-std=c++23', language: 'cpp')
add_project_arguments('-std=c23', language: 'c')
# The C++ library of a node is as a rule older than the compiler's, so the program carries its own. A sanitizer has to
# stand between the two.
if get_option('b_sanitize') == 'none' and not get_option('fuzz')
  add_project_link_arguments('-static-libstdc++', '-static-libgcc', language: 'cpp')
endif

add_project_arguments(
  cpp.get_supported_arguments(
    '-Wshadow', '-Wconversion', '-Wold-style-cast', '-Wnon-virtual-dtor',
    '-Wno-missing-field-initializers', '-fno-omit-frame-pointer',
  ),
  language: 'cpp',
)
add_project_arguments('-D_GNU_SOURCE', '-DFR_VERSION="' + meson.project_version() + '"',
                      language: ['c', 'cpp'])
add_project_arguments('-DFR_SHARDS=' + get_option('shards'), language: 'cpp')

if get_option('b_sanitize') != 'none'
  add_project_arguments('-DFR_SANITIZED', language: 'cpp')  # tests take fewer seeds
endif

if get_option('fuzz')
  assert(cpp.get_id() == 'clang', 'fuzz: libFuzzer comes with clang; set CC=clang CXX=clang++')
  add_project_arguments('-fsanitize=fuzzer-no-link,address,undefined', '-fno-sanitize-recover=undefined',
                        language: ['c', 'cpp'])
  add_project_link_arguments('-fsanitize=address,undefined', language: ['c', 'cpp'])
endif

# In a unity build each source is included from a generated one, so that g++ takes it for a header and
# warns of its anonymous namespaces.
if get_option('unity') != 'off'
  add_project_arguments(cpp.get_supported_arguments('-Wno-subobject-linkage'), language: 'cpp')
endif

# What the sanitizers add, and a room seen whole, make g++ 16 warn of the unset half of std::expected, which nobody
# reads. The build `dev` has neither and keeps the warning.
if cpp.get_id() == 'gcc' and (get_option('b_sanitize') != 'none' or get_option('unity') != 'off')
  add_project_arguments('-Wno-maybe-uninitialized', language: 'cpp')
endif

threads = dependency('threads')
libcrypto = dependency('libcrypto', version: '>=3.0')
libssl = dependency('libssl', version: '>=3.0')
libcrypt = cpp.find_library('crypt')
libcurl = dependency('libcurl', version: '>=7.85')
libpsl = dependency('libpsl')
xxhash = dependency('libxxhash', version: '>=0.8')
json = dependency('nlohmann_json', include_type: 'system')
libuv = dependency('libuv', include_type: 'system')
sqlite = dependency('sqlite3')
ibverbs = dependency('libibverbs')
rdmacm = dependency('librdmacm')
tomlplusplus = dependency('tomlplusplus', include_type: 'system')
cli11 = dependency('CLI11', include_type: 'system')

# Header-only packages whose Debian builds carry no pkg-config file: the compiler finds them, or the wrap brings them.
header_only = {}
foreach name, header : {
  'msgpack-cxx': 'msgpack.hpp',
  'doctest': 'doctest/doctest.h',
}
  forced = get_option('wrap_mode') == 'forcefallback' or name in get_option('force_fallback_for')
  if not forced and cpp.has_header(header, args: '-DMSGPACK_NO_BOOST')
    header_only += {name: declare_dependency()}
  else
    header_only += {name: dependency(name, include_type: 'system')}
  endif
endforeach
msgpack = declare_dependency(compile_args: '-DMSGPACK_NO_BOOST', dependencies: header_only['msgpack-cxx'])
# clang 22 warns that Debian's doctest includes <ciso646>, and of the __COUNTER__ in its macros.
doctest_args = cpp.get_id() == 'clang' ? ['-Wno-#warnings', '-Wno-c2y-extensions'] : []
doctest = declare_dependency(compile_args: doctest_args, dependencies: header_only['doctest'])

inc = include_directories('src')

# One static library a room; the order is the include table of docs/ARCHITECTURE.md.
subdir('src/base')
subdir('src/config')
subdir('src/access')
subdir('src/wire')
subdir('src/http')
subdir('src/registry')
subdir('src/gossip')
subdir('src/directory')
subdir('src/repo')
subdir('src/transfer')
subdir('src/store')
subdir('src/tls')
if get_option('fuzz')  # the rooms that read what a stranger wrote, and none that owns a socket
  subdir('tests')
  subdir_done()
endif
subdir('src/uv')
subdir('src/upstream')
subdir('src/transport')
subdir('src/node')
subdir('src/cli')

# With another number of shards it would agree with no other fastreg on who owns what.
if get_option('shards') == '4096'
  executable('fastreg', 'src/cli/main.cc', dependencies: cli_dep, install: true)
endif

if get_option('tests')
  subdir('tests')
endif

if get_option('bench')
  subdir('bench')
endif
