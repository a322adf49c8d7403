# A project that gets the client with FetchContent. URL names varve's git repository.
cmake_minimum_required(VERSION 3.25)
project(fetches_varve LANGUAGES CXX)
add_compile_options(-Wall -Wconversion -Wpedantic -Werror)

include(FetchContent)
FetchContent_Declare(varve GIT_REPOSITORY ${URL} GIT_TAG main)
FetchContent_MakeAvailable(varve)

add_executable(produce ${varve_SOURCE_DIR}/client/examples/produce.cc)
target_link_libraries(produce PRIVATE varve::client)
