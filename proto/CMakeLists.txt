# Generated code goes to build/generated. varve_proto_state: messages on disk, no gRPC.
# varve_proto_v1: the public API, full messages, for the broker and tools. The client library generates its own
# lite copy. varve_proto_internal: what brokers say to each other. The product calls gRPC without generated stubs,
# so only tests link varve_proto_stubs.
set(VARVE_GENERATED ${CMAKE_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${VARVE_GENERATED})
# For this directory alone.
set(CMAKE_UNITY_BUILD OFF)
add_compile_options(${VARVE_LIBRARY_OPTIONS} ${VARVE_COLD_OPTIONS})

foreach(package state internal)
  file(GLOB ${package}_protos CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} varve/${package}/v1/*.proto)
endforeach()
file(GLOB v1_protos CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} varve/v1/*.proto)

# varve_proto_library(NAME [STUBS] PROTOS a.proto ... DEPS target ...)
# A library of the files' messages or, with STUBS, of their gRPC stubs.
function(varve_proto_library name)
  cmake_parse_arguments(A "STUBS" "" "PROTOS;DEPS" ${ARGN})
  set(ending pb)
  set(arguments --cpp_out=${VARVE_GENERATED})
  if(A_STUBS)
    set(ending grpc.pb)
    set(arguments --grpc_out=${VARVE_GENERATED} --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>)
  endif()
  set(sources)
  foreach(file ${A_PROTOS})
    string(REGEX REPLACE "proto$" ${ending} base ${VARVE_GENERATED}/${file})
    add_custom_command(OUTPUT ${base}.cc ${base}.h
      COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} ${arguments} ${file}
      DEPENDS ${file} WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} COMMENT "protoc ${file}" VERBATIM)
    list(APPEND sources ${base}.cc ${base}.h)
  endforeach()
  # Without a target of its own, the command would wait for the libraries that its consumer links.
  add_custom_target(${name}_sources DEPENDS ${sources})
  add_dependencies(varve_generated_headers ${name}_sources)
  if(VARVE_PROTO_UNITY)  # Most of what a generated file costs is headers.
    varve_join_generated(sources ${VARVE_GENERATED}/${name}.cc schemas file_default_instances)
  endif()
  add_library(${name} STATIC EXCLUDE_FROM_ALL ${sources})
  add_dependencies(${name} ${name}_sources)
  target_include_directories(${name} SYSTEM PUBLIC ${VARVE_GENERATED})
  target_link_libraries(${name} PUBLIC protobuf::libprotobuf ${A_DEPS})
  target_precompile_headers(${name} REUSE_FROM varve_cold_pch)
endfunction()

varve_proto_library(varve_proto_state PROTOS ${state_protos})
varve_proto_library(varve_proto_v1 PROTOS ${v1_protos})
varve_proto_library(varve_proto_internal PROTOS ${internal_protos} DEPS varve_proto_v1)
if(VARVE_GRPC AND VARVE_TESTS)
  set(called_by_tests cluster group log queue security topic transaction)
  list(TRANSFORM called_by_tests REPLACE ".+" "varve/v1/\\0.proto")
  varve_proto_library(varve_proto_stubs STUBS PROTOS ${called_by_tests} DEPS varve_proto_v1 gRPC::grpc++)
endif()
