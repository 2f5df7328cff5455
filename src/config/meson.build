# Header only, with exceptions: without them its parser (3.3) reads on after an error and asserts.
toml_headers = tomlplusplus.partial_dependency(includes: true)
# toml++ 3.3 reaches an "unreachable" of its own when it looks at U+FB26..U+FEFE; either branch beside it answers well.
toml_args = ['-DTOML_HEADER_ONLY=1', '-DTOML_EXCEPTIONS=1'] + cpp.get_supported_arguments('-fno-sanitize=unreachable')
config_lib = static_library(
  'fr_config',
  'config.cc', 'default_file.cc', 'key_file.cc', 'keys.cc', 'load.cc', 'nearest.cc', 'units.cc',
  'values.cc',
  include_directories: inc,
  cpp_args: toml_args,
  dependencies: [base_dep, toml_headers],
)
config_dep = declare_dependency(link_with: config_lib, dependencies: base_dep)
