# The client library: libvarve.so with hidden symbols, its own lite copy of the protos, and its own
# copy of what it needs of common.
set(wire_dir ${CMAKE_CURRENT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${wire_dir}/client_wire)
set(wire_sources)
foreach(name error log topic cluster group transaction security queue queue_admin backup)
  set(input ${PROJECT_SOURCE_DIR}/proto/varve/v1/${name}.proto)
  set(lite ${wire_dir}/client_wire/${name}.proto)
  add_custom_command(OUTPUT ${lite}
    COMMAND ${CMAKE_COMMAND} -DINPUT=${input} -DOUTPUT=${lite} -P ${CMAKE_CURRENT_SOURCE_DIR}/wire/make_lite_proto.cmake
    DEPENDS ${input} wire/make_lite_proto.cmake VERBATIM)
  list(APPEND wire_protos ${lite})
endforeach()
foreach(name error log topic cluster group transaction security queue queue_admin backup)
  set(outputs ${wire_dir}/client_wire/${name}.pb.cc ${wire_dir}/client_wire/${name}.pb.h)
  add_custom_command(OUTPUT ${outputs}
    COMMAND protobuf::protoc -I ${wire_dir} --cpp_out=${wire_dir} client_wire/${name}.proto
    DEPENDS ${wire_protos} COMMENT "protoc client_wire/${name}.proto" VERBATIM)
  list(APPEND wire_sources ${outputs})
endforeach()

set(common_dir ${PROJECT_SOURCE_DIR}/common)
set(common_sources base/bytes base/check base/condition base/crc32c base/error base/health base/host_port base/murmur2 base/text
  base/types base/units env/random env/real_clock env/thread_executor record/compression record/decompressor record/record_batch
  record/record_batch_builder record/record_batch_reader record/record_batch_validate)
list(TRANSFORM common_sources PREPEND ${common_dir}/)
list(TRANSFORM common_sources APPEND .cc)

set(client_deps absl::status absl::statusor absl::strings absl::any_invocable Threads::Threads)

# Hidden objects, so that libvarve.so exports the public API alone and tests can reach the rest.
function(varve_hidden_objects name)
  varve_library(${name} OBJECT ${ARGN})
  set_target_properties(${name} PROPERTIES CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON)
  target_include_directories(${name} PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
  target_include_directories(${name} SYSTEM PUBLIC ${wire_dir})
  target_link_libraries(${name} PUBLIC ${client_deps} protobuf::libprotobuf-lite)
endfunction()

varve_hidden_objects(varve_client_common HOT SOURCES ${common_sources} TOGETHER .*)
target_link_libraries(varve_client_common PRIVATE ZLIB::ZLIB PkgConfig::ZSTD PkgConfig::LZ4 Snappy::snappy)
if(NOT TARGET varve_credentials)
  add_subdirectory(${common_dir}/credentials credentials)
endif()
# Static, because the command line needs its own copy: libvarve.so does not export it.
varve_library(varve_client_net COLD FOLDERS net DEPS OpenSSL::SSL ${client_deps}
  PRIVATE_DEPS varve_http_client nlohmann_json::nlohmann_json)
target_include_directories(varve_client_net PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_link_libraries(varve_client_net PRIVATE varve_credentials)
# Static for the same reason.
varve_library(varve_client_settings COLD FOLDERS settings DEPS ${client_deps} PRIVATE_DEPS varve_credentials)
target_include_directories(varve_client_settings PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
if(VARVE_CLIENT_ONLY)
  include(VarveOptionalYaml)
  varve_link_optional_yaml(varve_client_settings)
else()
  target_link_libraries(varve_client_settings PRIVATE yaml-cpp)
  target_compile_definitions(varve_client_settings PRIVATE VARVE_HAS_YAML=1)
endif()
add_custom_target(varve_client_wire_sources DEPENDS ${wire_sources})
if(VARVE_PROTO_UNITY)
  varve_join_generated(wire_sources ${wire_dir}/client_wire.cc)
endif()
varve_hidden_objects(varve_client_wire COLD SOURCES ${wire_sources})
add_dependencies(varve_client_wire varve_client_wire_sources)
set_target_properties(varve_client_wire PROPERTIES UNITY_BUILD OFF)
set(grpc_sources core/grpc_completions.cc core/grpc_connector.cc core/library_conflict.cc)
varve_hidden_objects(varve_client_rpc DATA_PATH SOURCES ${grpc_sources})
target_link_libraries(varve_client_rpc PRIVATE gRPC::grpc++ ${CMAKE_DL_LIBS})
varve_hidden_objects(varve_client_admin COLD FOLDERS admin queue TOGETHER .*)
add_dependencies(varve_client_admin varve_client_wire)
varve_hidden_objects(varve_client_core DATA_PATH FOLDERS core consumer keys ledger producer run
  EXCEPT ${grpc_sources} core/load_time_check.cc TOGETHER "core|producer" "keys|run")
add_dependencies(varve_client_core varve_client_wire)
target_link_libraries(varve_client_core PUBLIC varve_client_net varve_client_settings re2::re2)
target_precompile_headers(varve_client_core PRIVATE ${VARVE_PCH} <client/core/client_core.h> <client_wire/log.pb.h>)

add_library(varve_client SHARED)
add_library(varve::client ALIAS varve_client)
include(VarvePrivateGrpc)
varve_link_private_grpc(varve_client)
target_link_libraries(varve_client PRIVATE varve_client_common varve_client_wire varve_client_rpc varve_client_core
  varve_client_admin gRPC::grpc++ protobuf::libprotobuf-lite ZLIB::ZLIB PkgConfig::ZSTD PkgConfig::LZ4 Snappy::snappy ${client_deps})
set_target_properties(varve_client PROPERTIES OUTPUT_NAME varve VERSION ${PROJECT_VERSION}
  SOVERSION ${PROJECT_VERSION} EXPORT_NAME client LINKER_LANGUAGE CXX CXX_VISIBILITY_PRESET hidden)
target_compile_features(varve_client INTERFACE cxx_std_20)
target_include_directories(varve_client INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>)
target_link_options(varve_client PRIVATE -Wl,-Bsymbolic
  -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/varve.map)
set_property(TARGET varve_client APPEND PROPERTY LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/varve.map)
# This file runs while the loader relocates the library, so it can use no instrumentation and no lazily bound call.
# A build within another project has that project's libraries, and needs no check.
include(CheckCXXSymbolExists)
check_cxx_symbol_exists(__GLIBC__ features.h VARVE_HAS_GLIBC)
if(PROJECT_IS_TOP_LEVEL AND VARVE_HAS_GLIBC AND NOT VARVE_SANITIZE)
  target_sources(varve_client PRIVATE core/load_time_check.cc)
  set_source_files_properties(core/load_time_check.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON
    COMPILE_OPTIONS "-fno-plt;-fno-builtin;-fno-sanitize=all;-fno-lto")
endif()

include(GNUInstallDirs)
include(CMakePackageConfigHelpers)  # check-allow(vocabulary): the name of a module of CMake
install(TARGETS varve_client EXPORT varveTargets COMPONENT client
  LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT client NAMELINK_COMPONENT client)
install(DIRECTORY include/varve DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT client FILES_MATCHING PATTERN "*.h")
install(DIRECTORY ${PROJECT_SOURCE_DIR}/proto/varve/v1 DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/varve COMPONENT client
  FILES_MATCHING PATTERN "*.proto")
install(EXPORT varveTargets NAMESPACE varve:: DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/varve COMPONENT client)
configure_package_config_file(cmake/varveConfig.cmake.in varveConfig.cmake
  INSTALL_DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/varve PATH_VARS CMAKE_INSTALL_INCLUDEDIR)
write_basic_package_version_file(varveConfigVersion.cmake COMPATIBILITY SameMinorVersion)
file(RELATIVE_PATH pc_to_prefix /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
configure_file(cmake/varve-client.pc.in varve-client.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/varveConfig.cmake ${CMAKE_CURRENT_BINARY_DIR}/varveConfigVersion.cmake
  DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/varve COMPONENT client)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/varve-client.pc
  DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT client)

if(VARVE_CLIENT_ONLY)
  return()
endif()
add_dependencies(varve_generated_headers varve_client_wire_sources)

# The load generators of `varve perf`. They and the command line call each other.
varve_library(varve_perf COLD FOLDERS perf DEPS varve::client
  PRIVATE_DEPS varve_cli varve_common nlohmann_json::nlohmann_json)

add_compile_options(${VARVE_COLD_OPTIONS})  # for the programs below
foreach(name produce read accounts admin consume_group process_once queue_worker secure tracing transaction transform)
  add_executable(varve_example_${name} examples/${name}.cc)
  target_link_libraries(varve_example_${name} PRIVATE varve::client)
  # As a user would compile them.
  target_compile_options(varve_example_${name} PRIVATE -Wmissing-field-initializers -Wunused-parameter)
endforeach()
add_executable(varve_example_event_loop examples/event-loop/main.cc)
target_include_directories(varve_example_event_loop PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(varve_example_event_loop PRIVATE varve::client prometheus-cpp::pull)
add_executable(varve_example_test_cluster examples/test_cluster.cc)
target_link_libraries(varve_example_test_cluster PRIVATE varve::testing)

add_subdirectory(cli)
add_subdirectory(demo)
