# What a build with LLVM's libc++ needs.
include(CheckCXXSourceCompiles)
include(CheckCXXSymbolExists)
check_cxx_symbol_exists(_LIBCPP_VERSION version VARVE_USES_LIBCXX)
if(NOT VARVE_USES_LIBCXX)
  return()
endif()

block()
  set(CMAKE_REQUIRED_LIBRARIES absl::strings)
  check_cxx_source_compiles("#include <absl/strings/str_cat.h>\nint main() { return absl::StrCat(1, 2).empty(); }"
    VARVE_ABSEIL_USES_LIBCXX)
endblock()
if(NOT VARVE_ABSEIL_USES_LIBCXX)
  unset(VARVE_USES_LIBCXX CACHE)
  unset(VARVE_ABSEIL_USES_LIBCXX CACHE)
  message(FATAL_ERROR "This build uses libc++, but the Abseil in ${absl_DIR} does not link with it. Linux "
    "distributions build their libraries with libstdc++. Either remove -stdlib=libc++, or set CMAKE_PREFIX_PATH to "
    "builds of gRPC, Protobuf, Abseil and Snappy that use libc++.")
endif()

# Before version 20, libc++ has std::stop_token only with this option.
check_cxx_symbol_exists(__cpp_lib_jthread version VARVE_LIBCXX_HAS_STOP_TOKEN)
if(NOT VARVE_LIBCXX_HAS_STOP_TOKEN)
  add_compile_options(-fexperimental-library)
endif()
