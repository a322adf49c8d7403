# varve: a distributed append-only log cluster. Layers are added bottom up; scripts/check keeps the
# include direction between them (scripts/layers.txt).
cmake_minimum_required(VERSION 3.25)
project(varve VERSION 0.9.0 LANGUAGES CXX)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_CURRENT_SOURCE_DIR}/cmake)

# A project that adds varve with FetchContent or add_subdirectory gets the client library and nothing else.
option(VARVE_CLIENT_ONLY "Build only the client library, which needs none of the broker's dependencies" OFF)
if(VARVE_CLIENT_ONLY OR NOT PROJECT_IS_TOP_LEVEL)
  include(VarveClientOnly)
  return()
endif()

option(VARVE_GRPC "Build everything that links gRPC (broker, client, command line)" ON)
option(VARVE_CLIENT "Build the client library and the command line (needs gRPC)" ON)
option(VARVE_TESTS "Build the tests" ON)
option(VARVE_BENCH "Build the benchmarks" ON)
option(VARVE_FUZZ "Build the fuzzers (needs clang)" OFF)
option(VARVE_FUZZ_COMPARISONS "Let fuzzers trace comparisons, which slows down all other tests" OFF)
option(VARVE_EDIT_LOOP "Optimise less, and build a program for each test file" OFF)
option(VARVE_UNOPTIMISED "Optimise nothing in a development build" OFF)
option(VARVE_UNITY "Compile several files of a target at once" ON)
option(VARVE_PLANTED_DEFECTS "Let tests plant defects; never for a release" OFF)
set(VARVE_SANITIZE "" CACHE STRING "Sanitizers, e.g. 'address,undefined' or 'thread'")

include(VarveToolchain)
include(VarveDependencies)
include(VarveTargets)
include(VarveHttpClient)
include(VarveCommit)

add_custom_target(varve_generated_headers)  # all that clangd needs
add_subdirectory(proto)
add_subdirectory(common)
add_subdirectory(storage)
add_subdirectory(raft)
add_subdirectory(server)
add_subdirectory(deploy)
if(VARVE_GRPC AND VARVE_CLIENT)
  add_subdirectory(client)
  add_subdirectory(server/testing)
endif()
if(VARVE_TESTS)
  enable_testing()
  include(VarveTests)
  add_subdirectory(tests)
endif()
