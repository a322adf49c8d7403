# A project that uses Protobuf itself. VARVE names varve's source, and BEFORE or AFTER is MODULE or CONFIG.
cmake_minimum_required(VERSION 3.25)
project(uses_protobuf LANGUAGES CXX)

if(BEFORE)
  find_package(Protobuf ${BEFORE} REQUIRED)
endif()
include(FetchContent)
FetchContent_Declare(varve SOURCE_DIR ${VARVE})
FetchContent_MakeAvailable(varve)
if(AFTER)
  find_package(Protobuf ${AFTER} REQUIRED)
endif()

add_executable(send_time send_time.cc)
target_link_libraries(send_time PRIVATE varve::client protobuf::libprotobuf)
