# varve_test, varve_script_test, varve_bench and varve_fuzzer: one call per target, the same rules for all.

# Optimising the code of tests takes longer than it saves, except for simulators and tests marked OPTIMISED.
varve_pch(varve_test_pch executable HEADERS ${VARVE_PCH} ${VARVE_GRPC_PCH} <gtest/gtest.h> <gmock/gmock.h>
  OPTIONS ${VARVE_COLD_OPTIONS})
target_link_libraries(varve_test_pch PRIVATE GTest::gmock)
if(TARGET varve_broker_pch)
  varve_pch(varve_broker_test_pch executable BROKER HEADERS ${VARVE_BROKER_PCH} <gtest/gtest.h> <gmock/gmock.h>
    <tests/support/server/sim_cluster.h> OPTIONS ${VARVE_COLD_OPTIONS})
  target_link_libraries(varve_broker_test_pch PRIVATE GTest::gmock varve_proto_internal)
endif()
add_library(varve_test_main STATIC EXCLUDE_FROM_ALL ${CMAKE_SOURCE_DIR}/tests/support/test_main.cc)
target_link_libraries(varve_test_main PUBLIC GTest::gmock GTest::gtest)
target_compile_options(varve_test_main PRIVATE ${VARVE_COLD_OPTIONS})
add_library(varve_source_path STATIC EXCLUDE_FROM_ALL ${CMAKE_SOURCE_DIR}/tests/support/source_path.cc)
target_include_directories(varve_source_path PRIVATE ${CMAKE_SOURCE_DIR})
target_compile_definitions(varve_source_path PRIVATE VARVE_SOURCE_DIR="${CMAKE_SOURCE_DIR}")

set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS tests/core.txt tests/durations.txt)
file(STRINGS ${CMAKE_SOURCE_DIR}/tests/core.txt VARVE_CORE_TESTS REGEX "^[^#]")
file(STRINGS ${CMAKE_SOURCE_DIR}/tests/durations.txt durations REGEX "^[^#]")
foreach(line IN LISTS durations)
  separate_arguments(fields UNIX_COMMAND "${line}")
  list(POP_FRONT fields name)
  set(VARVE_DURATION_${name} ${fields})
endforeach()
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/tmp ${CMAKE_BINARY_DIR}/reports)

# Tells CTest how long a test takes, so that the longest start first, and how much of a core it needs, in tenths.
# `ctest --parallel` then takes ten for each core. A test that mostly waits still needs the processor in bursts.
function(varve_set_test_cost name)
  set(seconds 1)
  set(tenths 10)
  if(DEFINED VARVE_DURATION_${name})
    list(GET VARVE_DURATION_${name} 0 seconds)
    list(GET VARVE_DURATION_${name} 1 cpu_seconds)
    math(EXPR tenths "10 * ${cpu_seconds} / ${seconds}")
  endif()
  if(tenths GREATER 10 OR VARVE_SANITIZE)  # A sanitizer multiplies the listed load.
    set(tenths 10)
  elseif(tenths LESS 2)
    set(tenths 2)
  endif()
  set_tests_properties(${name} PROPERTIES COST ${seconds} PROCESSORS ${tenths})
endfunction()

# varve_add_test(NAME COMMAND program argument ... [LABELS process ...] [TIMEOUT seconds] [SOURCE file]
#                [NEEDS target ...] [WORKING_DIRECTORY directory])
# Adds a ctest entry. docs/development/testing.md lists the labels. An entry with any label but the default ones runs
# only with `ctest -C All`, and serial keeps other tests off the machine. Temporary files stay inside the build
# directory. A script that cannot run here exits with 77 and prints "SKIP: reason".
# A timeout only ends a hang, so it is half an hour unless the test needs more.
# scripts/test reads SOURCE and NEEDS from tests.txt in the build directory, to choose tests and build only theirs.
# Brokers take free Kafka and AMQP ports, so that tests do not compete for 9092 and 5672. No test may ask
# the machine's instance metadata service for a role.
function(varve_add_test name)
  cmake_parse_arguments(PARSE_ARGV 1 T "" "TIMEOUT;SOURCE;WORKING_DIRECTORY" "COMMAND;LABELS;NEEDS")
  if(NOT T_LABELS)
    set(T_LABELS process)
  endif()
  if(NOT T_TIMEOUT)
    set(T_TIMEOUT 1800)
  endif()
  if(NOT T_WORKING_DIRECTORY)
    set(T_WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  endif()
  set(opt_in ${T_LABELS})
  list(REMOVE_ITEM opt_in unit compile sim fuzz process serial)
  if(opt_in)
    set(configurations CONFIGURATIONS All)
  endif()
  add_test(NAME ${name} ${configurations} WORKING_DIRECTORY ${T_WORKING_DIRECTORY}
    COMMAND ${CMAKE_SOURCE_DIR}/cmake/test-launcher ${name} ${CMAKE_BINARY_DIR}/reports/durations.txt ${T_COMMAND})
  set(environment TMPDIR=${CMAKE_BINARY_DIR}/tmp TEST_TMPDIR=${CMAKE_BINARY_DIR}/tmp AWS_EC2_METADATA_DISABLED=true
    VARVE_KAFKA_ADDRESS=127.0.0.1:0 VARVE_AMQP_ADDRESS=127.0.0.1:0 PYTHONPYCACHEPREFIX=${CMAKE_BINARY_DIR}/pycache)
  set_tests_properties(${name} PROPERTIES LABELS "${T_LABELS}" TIMEOUT ${T_TIMEOUT} SKIP_RETURN_CODE 77
    ENVIRONMENT "${environment}")
  varve_set_test_cost(${name})
  if("serial" IN_LIST T_LABELS)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL TRUE)
  endif()

  set(source -)
  if(T_SOURCE)
    cmake_path(ABSOLUTE_PATH T_SOURCE NORMALIZE)
    cmake_path(RELATIVE_PATH T_SOURCE BASE_DIRECTORY ${CMAKE_SOURCE_DIR} OUTPUT_VARIABLE source)
  endif()
  list(JOIN T_NEEDS " " needs)
  file(APPEND ${CMAKE_BINARY_DIR}/tests.txt "${name} ${source} ${needs}\n")
endfunction()
file(WRITE ${CMAKE_BINARY_DIR}/tests.txt "")

add_custom_target(varve_unit_tests)

# Under ThreadSanitizer, the programs that the stage tsan runs link this object and export its functions.
if(VARVE_SANITIZE MATCHES thread)
  add_library(varve_tsan_ordering OBJECT ${CMAKE_SOURCE_DIR}/tests/support/tsan_ordering.cc)
  target_link_libraries(varve_tsan_ordering PRIVATE gRPC::grpc++ absl::synchronization)
  target_link_options(varve_tsan_ordering INTERFACE -rdynamic)
  add_executable(tsan_probe ${CMAKE_SOURCE_DIR}/tests/support/tsan_probe_main.cc)
  foreach(program varved varve tsan_probe)
    target_link_libraries(${program} PRIVATE varve_tsan_ordering)
  endforeach()
endif()

# One program of a varve_test call, whose A_* variables it reads.
function(varve_test_program name sources)
  add_executable(${name} ${sources})
  varve_group_sources(${name} "${sources}" "${A_ALONE}")
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  if(sources MATCHES "_main\\.cc")  # the program has its own main()
    target_link_libraries(${name} PRIVATE ${A_DEPS} GTest::gmock GTest::gtest)
  else()
    target_link_libraries(${name} PRIVATE ${A_DEPS} varve_test_main)
  endif()
  target_link_libraries(${name} PRIVATE varve_source_path)
  target_compile_definitions(${name} PRIVATE ${A_DEFINES})
  if(VARVE_EDIT_LOOP OR NOT A_OPTIMISED)
    target_compile_options(${name} PRIVATE ${VARVE_COLD_OPTIONS})
    if(TARGET varve_broker_test_pch AND "varve_sim_cluster" IN_LIST A_DEPS)
      target_precompile_headers(${name} REUSE_FROM varve_broker_test_pch)
    else()
      target_precompile_headers(${name} REUSE_FROM varve_test_pch)
    endif()
  endif()
  if(TARGET varve_tsan_ordering AND A_DEPS MATCHES "varve::client|varve_client_rpc")
    target_link_libraries(${name} PRIVATE varve_tsan_ordering)
  endif()
  if(A_NEEDS)
    add_dependencies(${name} ${A_NEEDS})
  endif()
  if(A_LABELS STREQUAL "unit")
    add_dependencies(varve_unit_tests ${name})
  endif()
endfunction()

# One ctest entry of a varve_test call. scripts/test adds up the cases from build/<preset>/reports/NAME.xml
# (XML, because the JSON of GoogleTest 1.12 leaves out why a case was skipped).
function(varve_test_entry name program source)
  varve_add_test(${name} LABELS ${A_LABELS} SOURCE ${source} NEEDS ${program}
    COMMAND $<TARGET_FILE:${program}> ${ARGN} --gtest_output=xml:${CMAKE_BINARY_DIR}/reports/${name}.xml)
endfunction()

# varve_test(NAME [FOLDERS folder ...] [SOURCES a_test.cc ...] [EXCEPT a.cc ...] [ALONE a_test.cc ...]
#            DEPS target ... [NEEDS program ...] [DEFINES name=value ...] [LABELS unit|sim|process|slow ...]
#            [PLAIN] [OPTIMISED] [WHOLE])
# Builds one GoogleTest program. Each *_test.cc is a ctest entry of its own, named after its path:
# tests/server/service/retention_test.cc is server.service.retention_test. With VARVE_EDIT_LOOP each is also a
# program of that name, so that it builds without its neighbours. Otherwise the files that tests/core.txt lists are
# the program NAME_core, so that scripts/test compiles no others.
# PLAIN: never built with sanitizers, because it tests that a checker notices a defect.
# WHOLE: always one program and one ctest entry.
function(varve_test name)
  cmake_parse_arguments(A "PLAIN;OPTIMISED;WHOLE" "" "FOLDERS;SOURCES;EXCEPT;ALONE;DEPS;NEEDS;DEFINES;LABELS" ${ARGN})
  if(VARVE_SANITIZE AND A_PLAIN)
    return()
  endif()
  if(NOT A_LABELS)
    set(A_LABELS unit)
  endif()
  varve_sources_in(sources ${A_FOLDERS})
  if(A_EXCEPT)
    list(REMOVE_ITEM sources ${A_EXCEPT})
  endif()
  list(APPEND sources ${A_SOURCES})
  set(tests ${sources})
  list(FILTER tests INCLUDE REGEX "_test\\.cc$")
  if(A_WHOLE)
    varve_test_program(${name} "${sources}")
    list(GET tests 0 first)
    varve_test_entry(${name} ${name} ${first})
    return()
  endif()

  set(programs)
  foreach(test ${tests})
    file(RELATIVE_PATH path ${CMAKE_SOURCE_DIR}/tests ${CMAKE_CURRENT_SOURCE_DIR}/${test})
    string(REGEX REPLACE "\\.cc$" "" entry ${path})
    string(REPLACE "/" "." entry ${entry})
    set(program ${name})
    if(VARVE_EDIT_LOOP)
      set(program ${entry})
    elseif(entry IN_LIST VARVE_CORE_TESTS AND CMAKE_BUILD_TYPE STREQUAL "Quick")
      set(program ${name}_core)
    endif()
    list(APPEND programs ${program})
    list(APPEND sources_of_${program} ${test})
    varve_test_entry(${entry} ${program} ${test} --only_file=tests/${path})
  endforeach()
  list(REMOVE_DUPLICATES programs)

  list(REMOVE_ITEM sources ${tests})
  if(sources AND NOT programs STREQUAL name)
    varve_library(${name}_support SOURCES ${sources} ALONE ${A_ALONE} DEPS ${A_DEPS} GTest::gmock COLD)
    target_compile_definitions(${name}_support PRIVATE ${A_DEFINES})
    list(PREPEND A_DEPS ${name}_support)
  else()
    list(APPEND sources_of_${name} ${sources})
  endif()
  foreach(program ${programs})
    varve_test_program(${program} "${sources_of_${program}}")
  endforeach()
  if(VARVE_EDIT_LOOP)
    set_target_properties(${programs} PROPERTIES UNITY_BUILD OFF)
  endif()
  if(NOT name IN_LIST programs)
    add_custom_target(${name})
    add_dependencies(${name} ${programs})
  endif()
endfunction()

# varve_script_test(NAME COMMAND program argument ... [argument of varve_add_test ...])
# A test that is a program of its own. It counts as one, or as what its last line of the form
# "N passed, N failed, N skipped" says; lines "SKIP: name: reason" and "FAIL: name: reason" say which.
function(varve_script_test name)
  varve_add_test(${name} ${ARGN} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
endfunction()

# varve_pytest(NAME FILE [CASES expression] [PROGRAMS target ...] [REQUIREMENTS file] [LABELS process ...]
#              [TIMEOUT seconds])
# Registers a Python test. CASES is the argument of pytest's -k. The test finds varved, varve and each of PROGRAMS
# in a variable: the target's name in capitals without the prefix "varve", such as HISTORY_CHECK for
# varve-history-check. With REQUIREMENTS it runs with those packages from PyPI in place of Debian's.
# scripts/test --programs sets VARVE_GIVEN_PROGRAMS to the variables of programs that were built elsewhere.
function(varve_pytest name file)
  cmake_parse_arguments(P "" "CASES;REQUIREMENTS;TIMEOUT" "PROGRAMS;LABELS" ${ARGN})
  foreach(target varved varve)
    if(TARGET ${target})
      list(APPEND P_PROGRAMS ${target})
    endif()
  endforeach()
  set(variables)
  foreach(target IN LISTS P_PROGRAMS)
    string(REGEX REPLACE "^varve[-_](.*)" "\\1" variable ${target})
    string(MAKE_C_IDENTIFIER ${variable} variable)
    string(TOUPPER ${variable} variable)
    list(APPEND variables ${variable}=$<TARGET_FILE:${target}>)
  endforeach()
  if(VARVE_GIVEN_PROGRAMS)
    set(variables ${VARVE_GIVEN_PROGRAMS} ONLY_PROGRAMS=1)
  endif()
  set(pytest -m pytest)
  if(P_REQUIREMENTS)
    set(pytest ${CMAKE_SOURCE_DIR}/tests/support/with_current_python.py ${CMAKE_CURRENT_SOURCE_DIR}/${P_REQUIREMENTS})
  endif()
  get_filename_component(arguments ${file} ABSOLUTE)
  if(P_CASES)
    list(APPEND arguments -k "${P_CASES}")
  endif()
  varve_script_test(${name} LABELS ${P_LABELS} TIMEOUT ${P_TIMEOUT} SOURCE ${file} NEEDS ${P_PROGRAMS}
    COMMAND env TESTED_BUILD=${CMAKE_BINARY_DIR} ${variables} /usr/bin/python3 ${pytest} --verbose ${arguments})
endfunction()

# varve_bench(NAME SOURCES a_bench.cc DEPS target ...)   Google Benchmark; never a timed test
function(varve_bench name)
  if(NOT VARVE_BENCH)
    return()
  endif()
  cmake_parse_arguments(A "" "" "SOURCES;DEPS" ${ARGN})
  add_executable(${name} ${A_SOURCES})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${A_DEPS} benchmark::benchmark_main)
endfunction()

# varve_fuzzer(NAME SOURCES a_fuzz.cc DEPS target ...)
# LLVMFuzzerTestOneInput; with VARVE_FUZZ a libFuzzer binary in fuzzers/ of the build directory, else a
# test that replays tests/fuzz/corpus/NAME. The target varve_fuzzers builds all of them.
add_custom_target(varve_fuzzers)
add_library(varve_replay_corpus OBJECT EXCLUDE_FROM_ALL ${CMAKE_SOURCE_DIR}/tests/fuzz/replay_corpus_main.cc)
target_compile_options(varve_replay_corpus PRIVATE ${VARVE_COLD_OPTIONS})
function(varve_fuzzer name)
  cmake_parse_arguments(A "" "" "SOURCES;DEPS" ${ARGN})
  add_executable(${name} ${A_SOURCES})
  varve_cold_target(${name})
  if(VARVE_FUZZ)
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzzers)
  else()
    target_link_libraries(${name} PRIVATE varve_replay_corpus)
    varve_add_test(${name} LABELS fuzz SOURCE ${A_SOURCES} NEEDS ${name}
      COMMAND $<TARGET_FILE:${name}> ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus/${name})
  endif()
  add_dependencies(varve_fuzzers ${name})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${A_DEPS})
endfunction()
