# The libraries of the broker, the command line and the tests. Debian 12's versions and current ones both work.
include(VarveClientDependencies)
# A precompiled header is used only by files that have the same macros as the header had.
get_target_property(protobuf_macros protobuf::libprotobuf INTERFACE_COMPILE_DEFINITIONS)
if(protobuf_macros)
  add_compile_definitions(${protobuf_macros})
endif()
# Current Abseil deprecates the only constructor of MutexLock that Debian 12's has.
if(absl_VERSION VERSION_GREATER_EQUAL 20250814)
  add_compile_options(-Wno-deprecated-declarations)
endif()
find_package(httplib CONFIG QUIET)
if(NOT httplib_FOUND)
  # With its flags: the header's classes have another layout without the macros that the library has.
  pkg_check_modules(HTTPLIB REQUIRED IMPORTED_TARGET cpp-httplib)
  add_library(httplib::httplib ALIAS PkgConfig::HTTPLIB)
endif()
find_package(RocksDB REQUIRED)  # after httplib, from which its module Findzstd would hide the package of zstd
pkg_check_modules(JEMALLOC REQUIRED IMPORTED_TARGET jemalloc)
pkg_check_modules(RE2 REQUIRED IMPORTED_TARGET re2)
find_package(spdlog REQUIRED)
find_package(yaml-cpp REQUIRED)
pkg_check_modules(CJOSE IMPORTED_TARGET cjose)  # optional, because conda-forge lacks it
if(NOT CJOSE_FOUND)
  message(WARNING "libcjose was not found, so this broker will not support OpenID Connect")
endif()
find_package(CLI11 REQUIRED)
find_package(prometheus-cpp REQUIRED)
if(VARVE_TESTS)
  find_package(GTest REQUIRED)
endif()
if(VARVE_BENCH)
  find_package(benchmark REQUIRED)
endif()
