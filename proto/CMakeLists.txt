# Generated code goes to build/generated. varve_proto_state: messages on disk, no gRPC.
# varve_proto_v1: the public API, full messages, for the broker and tools. The client library generates its own
# lite copy. varve_proto_internal: what brokers say to each other.
set(VARVE_GENERATED ${CMAKE_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${VARVE_GENERATED})
# For this directory alone.
set(CMAKE_UNITY_BUILD OFF)
add_compile_options(${VARVE_LIBRARY_OPTIONS} ${VARVE_COLD_OPTIONS})

foreach(package state internal)
  file(GLOB ${package}_protos CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} varve/${package}/v1/*.proto)
endforeach()
file(GLOB v1_protos CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} varve/v1/*.proto)

# varve_generate(OUT sources GRPC on|off PROTOS a.proto ...)
function(varve_generate)
  cmake_parse_arguments(A "" "OUT;GRPC" "PROTOS" ${ARGN})
  set(sources)
  foreach(file ${A_PROTOS})
    string(REGEX REPLACE "\\.proto$" "" base ${file})
    set(outputs ${VARVE_GENERATED}/${base}.pb.cc ${VARVE_GENERATED}/${base}.pb.h)
    set(arguments --cpp_out=${VARVE_GENERATED})
    if(A_GRPC)
      list(APPEND outputs ${VARVE_GENERATED}/${base}.grpc.pb.cc ${VARVE_GENERATED}/${base}.grpc.pb.h)
      list(APPEND arguments --grpc_out=${VARVE_GENERATED}
        --plugin=protoc-gen-grpc=$<TARGET_FILE:gRPC::grpc_cpp_plugin>)
    endif()
    add_custom_command(OUTPUT ${outputs}
      COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR} ${arguments} ${file}
      DEPENDS ${file} WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR} COMMENT "protoc ${file}" VERBATIM)
    list(APPEND sources ${outputs})
  endforeach()
  set(${A_OUT} ${sources} PARENT_SCOPE)
endfunction()

# Most of what a generated file costs is headers. Two names that all of them use are made to differ.
function(varve_compile_at_once target)
  target_precompile_headers(${target} REUSE_FROM varve_cold_pch)
  if(NOT VARVE_PROTO_UNITY)
    return()
  endif()
  set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_UNIQUE_ID VARVE_FILE
    UNITY_BUILD_CODE_BEFORE_INCLUDE "#include <google/protobuf/generated_message_reflection.h>
#define VARVE_JOIN_(a, b) a##b
#define VARVE_JOIN(a, b) VARVE_JOIN_(a, b)
#define schemas VARVE_JOIN(schemas_, VARVE_FILE)
#define file_default_instances VARVE_JOIN(instances_, VARVE_FILE)")
endfunction()

varve_generate(OUT state_sources GRPC OFF PROTOS ${state_protos})
add_library(varve_proto_state STATIC ${state_sources})
target_include_directories(varve_proto_state SYSTEM PUBLIC ${VARVE_GENERATED})
target_link_libraries(varve_proto_state PUBLIC protobuf::libprotobuf)
varve_compile_at_once(varve_proto_state)

if(VARVE_GRPC)
  varve_generate(OUT v1_sources GRPC ON PROTOS ${v1_protos})
  add_library(varve_proto_v1 STATIC ${v1_sources})
  varve_compile_at_once(varve_proto_v1)
  target_include_directories(varve_proto_v1 SYSTEM PUBLIC ${VARVE_GENERATED})
  target_link_libraries(varve_proto_v1 PUBLIC protobuf::libprotobuf gRPC::grpc++)

  varve_generate(OUT internal_sources GRPC ON PROTOS ${internal_protos})
  add_library(varve_proto_internal STATIC ${internal_sources})
  target_include_directories(varve_proto_internal SYSTEM PUBLIC ${VARVE_GENERATED})
  target_link_libraries(varve_proto_internal PUBLIC protobuf::libprotobuf gRPC::grpc++)
  varve_compile_at_once(varve_proto_internal)
endif()
