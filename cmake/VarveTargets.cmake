# varve_library: how a module is compiled. Tests, benchmarks and fuzzers are in VarveTests.cmake.
#
# A module is a list of folders. Most of a file's compile time goes into the headers that its neighbours
# include too, so VARVE_UNITY compiles the files of a folder together.

# The most files in one translation unit. Large units shorten a whole build, but they make an edit dearer, and need
# too much memory with sanitizers or full optimisation.
set(VARVE_UNITY_FILES 12)
if(CMAKE_BUILD_TYPE STREQUAL "Quick")
  set(VARVE_UNITY_FILES 64)
endif()
set(VARVE_PCH <algorithm> <atomic> <chrono> <cstdint> <deque> <functional> <map> <memory> <mutex> <optional> <set>
  <span> <string> <string_view> <utility> <variant> <vector> <absl/functional/any_invocable.h>
  <absl/status/status.h> <absl/status/statusor.h> <absl/strings/str_cat.h>)
if(VARVE_GRPC)
  set(VARVE_GRPC_PCH <google/protobuf/generated_message_reflection.h> <google/protobuf/message.h> <grpcpp/grpcpp.h>)
endif()
include(${CMAKE_CURRENT_LIST_DIR}/VarveSystemHeaders.cmake)
varve_stamp_system_headers(${VARVE_PCH} ${VARVE_GRPC_PCH} <gmock/gmock.h> <CLI/CLI.hpp> <nlohmann/json.hpp>)
list(PREPEND VARVE_PCH ${VARVE_SYSTEM_STAMP})

# Development builds do not optimise code that the tests spend little time in. The build type Quick optimises only
# the code that the records of the demo pass through, so a module that the demo hardly uses names VARVE_QUICK_COLD.
set(VARVE_COLD_OPTIONS $<$<CONFIG:Dev,Quick>:-O0>)
if(CMAKE_BUILD_TYPE STREQUAL "Quick")
  set(VARVE_QUICK_COLD COLD)
endif()
if(VARVE_FUZZ)
  # Fuzzers need coverage feedback from every library. Tracing comparisons as well makes the unit tests, which
  # share these libraries, several times slower.
  set(VARVE_LIBRARY_OPTIONS -fsanitize=fuzzer-no-link)
  if(NOT VARVE_FUZZ_COMPARISONS)
    list(APPEND VARVE_LIBRARY_OPTIONS -fno-sanitize-coverage=trace-cmp,indirect-calls,stack-depth)
  endif()
endif()

# varve_pch(NAME KIND [BROKER] HEADERS header ... OPTIONS option ...)
# A precompiled header that other targets reuse. It is valid only for targets with the same options and of the
# same KIND, library or executable. With BROKER it may include the broker's headers.
file(CONFIGURE OUTPUT ${PROJECT_BINARY_DIR}/empty.cc CONTENT "int main() {}\n")
function(varve_pch name kind)
  cmake_parse_arguments(A "BROKER" "" "HEADERS;OPTIONS" ${ARGN})
  if(kind STREQUAL "executable")
    add_executable(${name} EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/empty.cc)
  else()
    add_library(${name} STATIC EXCLUDE_FROM_ALL ${PROJECT_BINARY_DIR}/empty.cc)
  endif()
  target_link_libraries(${name} PRIVATE absl::status absl::statusor absl::strings)
  if(A_BROKER)
    target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
    target_link_libraries(${name} PRIVATE varve_proto_state)
  endif()
  target_compile_options(${name} PRIVATE ${A_OPTIONS})
  target_precompile_headers(${name} PRIVATE ${A_HEADERS})
endfunction()
# clang reads only the parts of a precompiled header that a file uses, so one header serves all modules.
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND NOT VARVE_CLIENT_ONLY)
  set(stored_message_headers <google/protobuf/generated_message_reflection.h> <google/protobuf/message.h>
    <google/protobuf/extension_set.h> <google/protobuf/io/coded_stream.h>)
endif()
varve_pch(varve_pch library HEADERS ${VARVE_PCH} ${stored_message_headers} OPTIONS ${VARVE_LIBRARY_OPTIONS})
varve_pch(varve_data_path_pch library HEADERS ${VARVE_PCH} ${VARVE_GRPC_PCH} OPTIONS ${VARVE_LIBRARY_OPTIONS})
varve_pch(varve_cold_pch library HEADERS ${VARVE_PCH} ${VARVE_GRPC_PCH}
  OPTIONS ${VARVE_LIBRARY_OPTIONS} ${VARVE_COLD_OPTIONS})

# Code that works with partitions includes these headers, and clang spends about four seconds on them in every unit.
# An edit of one rebuilds every BROKER module, so a header belongs here only if nearly all of them include it.
set(VARVE_BROKER_PCH ${VARVE_PCH} ${VARVE_GRPC_PCH})
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND NOT VARVE_CLIENT_ONLY)
  foreach(header api/broker_service api/peer_service cluster/cluster_view partition/partition partition/partition_host)
    list(APPEND VARVE_BROKER_PCH <server/${header}.h>)
  endforeach()
  varve_pch(varve_broker_pch library BROKER HEADERS ${VARVE_BROKER_PCH} OPTIONS ${VARVE_LIBRARY_OPTIONS})
  varve_pch(varve_broker_cold_pch library BROKER HEADERS ${VARVE_BROKER_PCH}
    OPTIONS ${VARVE_LIBRARY_OPTIONS} ${VARVE_COLD_OPTIONS})
endif()

# Sets `out` to the .cc files directly in the folders, without those that hold a program's main().
function(varve_sources_in out)
  set(found)
  foreach(folder ${ARGN})
    file(GLOB files CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*.cc)
    list(APPEND found ${files})
  endforeach()
  list(FILTER found EXCLUDE REGEX "(^|/|_)main\\.cc$")
  set(${out} ${found} PARENT_SCOPE)
endfunction()

# varve_join_generated(SOURCES_VARIABLE UNIT [file-local name ...])
# Compiles the generated .cc files of a list as the one file UNIT, which joins the list. The given names get a suffix
# in each file. CMake's own unity files would hold the build directory's path, and then no other build could share them.
function(varve_join_generated variable unit)
  set(sources ${${variable}})
  list(FILTER sources INCLUDE REGEX "\\.cc$")
  cmake_path(GET unit PARENT_PATH folder)
  set(text)
  if(ARGN)  # This header has members with the same names.
    set(text "#include <google/protobuf/generated_message_reflection.h>\n")
  endif()
  foreach(source IN LISTS sources)
    file(RELATIVE_PATH path ${folder} ${source})
    string(MAKE_C_IDENTIFIER ${path} suffix)
    foreach(name IN LISTS ARGN)
      string(APPEND text "#undef ${name}\n#define ${name} ${name}_${suffix}\n")
    endforeach()
    string(APPEND text "#include \"${path}\"\n")
  endforeach()
  file(CONFIGURE OUTPUT ${unit} CONTENT "${text}")
  set_source_files_properties(${sources} PROPERTIES HEADER_FILE_ONLY ON)
  set_source_files_properties(${unit} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON OBJECT_DEPENDS "${sources}")
  set(${variable} ${${variable}} ${unit} PARENT_SCOPE)
endfunction()

# Divides each folder's files evenly into translation units. Files in `alone` are left out, because they use
# file-local names that their neighbours use too. Further arguments are regular expressions: where units are large, the
# folders that match the same expression count as one.
function(varve_group_sources target sources alone)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
  if(alone)
    list(REMOVE_ITEM sources ${alone})
  endif()
  set(groups)
  foreach(source ${sources})
    cmake_path(GET source PARENT_PATH folder)
    foreach(expression IN LISTS ARGN)
      if(CMAKE_BUILD_TYPE STREQUAL "Quick" AND folder MATCHES "^(${expression})$")
        set(folder ${expression})
      endif()
    endforeach()
    string(MAKE_C_IDENTIFIER "in_${folder}" group)
    list(APPEND groups ${group})
    list(APPEND ${group} ${source})
  endforeach()
  list(REMOVE_DUPLICATES groups)
  foreach(group ${groups})
    list(LENGTH ${group} count)
    math(EXPR units "(${count} + ${VARVE_UNITY_FILES} - 1) / ${VARVE_UNITY_FILES}")
    set(position 0)
    foreach(source ${${group}})
      math(EXPR unit "${position} * ${units} / ${count}")
      math(EXPR position "${position} + 1")
      set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${group}_${unit})
    endforeach()
  endforeach()
endfunction()

# varve_library(NAME [FOLDERS folder ...] [SOURCES a.cc ...] [EXCEPT a.cc ...] [ALONE a.cc ...]
#               [DEPS target ...] [PRIVATE_DEPS target ...] [HOT | COLD | DATA_PATH] [ADMIN regex ...] [BROKER]
#               [OBJECT] [TOGETHER regex ...])
# Include paths start at the repository root. Development builds always optimise a HOT module and never a COLD
# one; they optimise the others unless VARVE_EDIT_LOOP is on. DATA_PATH is COLD, except that the build type Quick
# optimises it. Files whose path matches an ADMIN expression handle no records, and are COLD in any module. A BROKER
# module gets the precompiled header that has the partition's interfaces. varve_group_sources explains TOGETHER.
function(varve_library name)
  cmake_parse_arguments(A "HOT;COLD;DATA_PATH;BROKER;OBJECT" ""
    "FOLDERS;SOURCES;EXCEPT;ALONE;DEPS;PRIVATE_DEPS;ADMIN;TOGETHER" ${ARGN})
  varve_sources_in(sources ${A_FOLDERS})
  list(FILTER sources EXCLUDE REGEX "_test\\.cc$")
  if(A_EXCEPT)
    list(REMOVE_ITEM sources ${A_EXCEPT})
  endif()
  list(APPEND sources ${A_SOURCES})
  set(cold FALSE)
  if(A_COLD OR (A_DATA_PATH AND NOT CMAKE_BUILD_TYPE STREQUAL "Quick") OR (VARVE_EDIT_LOOP AND NOT A_HOT))
    set(cold TRUE)
  endif()
  if(A_ADMIN AND NOT cold AND CMAKE_BUILD_TYPE MATCHES "^(Dev|Quick)$")
    # CMake keeps a file with options of its own out of unity builds, so these files become a second library.
    list(JOIN A_ADMIN "|" admin_paths)
    set(admin_sources ${sources})
    list(FILTER admin_sources INCLUDE REGEX "${admin_paths}")
    list(FILTER sources EXCLUDE REGEX "${admin_paths}")
    if(A_BROKER)
      set(broker BROKER)
    endif()
    varve_library(${name}_admin COLD ${broker} SOURCES ${admin_sources} TOGETHER ${A_TOGETHER} DEPS ${name}
      PRIVATE_DEPS ${A_PRIVATE_DEPS})
    set_target_properties(${name}_admin PROPERTIES LINK_INTERFACE_MULTIPLICITY 3)
    list(APPEND A_PRIVATE_DEPS ${name}_admin)
  endif()
  if(A_OBJECT)
    add_library(${name} OBJECT EXCLUDE_FROM_ALL ${sources})
  else()
    add_library(${name} STATIC EXCLUDE_FROM_ALL ${sources})
  endif()
  target_include_directories(${name} PUBLIC ${PROJECT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/generated)
  target_link_libraries(${name} PUBLIC ${A_DEPS} PRIVATE ${A_PRIVATE_DEPS})
  target_compile_options(${name} PRIVATE ${VARVE_LIBRARY_OPTIONS})
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # With -fPIC, gcc would otherwise not inline any function that has external linkage.
    target_compile_options(${name} PRIVATE -fno-semantic-interposition)
  endif()
  set(pch varve_pch)
  if(cold)
    target_compile_options(${name} PRIVATE ${VARVE_COLD_OPTIONS})
    set(pch varve_cold_pch)
  elseif(A_DATA_PATH)
    set(pch varve_data_path_pch)
  endif()
  if(A_BROKER AND TARGET varve_broker_pch)
    string(REGEX REPLACE "^varve_(data_path_)?" "varve_broker_" pch ${pch})
  endif()
  if(NOT A_OBJECT)  # object libraries hide their symbols, which the precompiled headers do not
    target_precompile_headers(${name} REUSE_FROM ${pch})
  endif()
  varve_group_sources(${name} "${sources}" "${A_ALONE}" ${A_TOGETHER})
endfunction()

# varve_cold_target(NAME)
# Compiles a program or a shared library like a COLD module, with the same precompiled header.
function(varve_cold_target name)
  target_compile_options(${name} PRIVATE -fPIC ${VARVE_LIBRARY_OPTIONS} ${VARVE_COLD_OPTIONS})
  target_precompile_headers(${name} REUSE_FROM varve_cold_pch)
endfunction()
