# A program of somebody else: uses the installed client, and the public protos in full for purposes of
# its own. Only find_package ties it to varve.
cmake_minimum_required(VERSION 3.25)
project(use_varve LANGUAGES CXX)
find_package(varve 0.7 QUIET CONFIG)
if(varve_FOUND)
  message(FATAL_ERROR "a request for an earlier release was satisfied")
endif()
find_package(varve REQUIRED CONFIG)
find_package(Protobuf REQUIRED)

set(generated ${CMAKE_CURRENT_BINARY_DIR}/generated)
file(MAKE_DIRECTORY ${generated})
set(sources)
foreach(name error log topic cluster)
  add_custom_command(OUTPUT ${generated}/varve/v1/${name}.pb.cc ${generated}/varve/v1/${name}.pb.h
    COMMAND protobuf::protoc -I ${CMAKE_CURRENT_SOURCE_DIR}/protos --cpp_out=${generated} varve/v1/${name}.proto
    DEPENDS protos/varve/v1/${name}.proto)
  list(APPEND sources ${generated}/varve/v1/${name}.pb.cc)
endforeach()
add_executable(use_varve main.cc ${sources})
target_include_directories(use_varve PRIVATE ${generated})
target_link_libraries(use_varve PRIVATE varve::client protobuf::libprotobuf)
