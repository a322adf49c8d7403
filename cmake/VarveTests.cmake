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

# ctest starts the longest tests first. A test that tests/durations.txt does not list is ranked by its timeout.
file(STRINGS ${CMAKE_SOURCE_DIR}/tests/durations.txt VARVE_TEST_DURATIONS REGEX "^[^#]")

# varve_add_test(NAME TIMEOUT LABELS COMMAND ...)
# Adds a ctest entry. docs/development/testing.md lists the labels. An entry with any label but the default ones runs
# only with `ctest -C All`, and serial keeps other tests off the machine. Temporary files stay inside the build
# directory. A script that cannot run here exits with 77 and prints "SKIP: reason".
# Brokers take free Kafka and AMQP ports, so that tests do not compete for 9092 and 5672. No test may ask
# the machine's instance metadata service for a role.
function(varve_add_test name timeout labels)
  set(opt_in ${labels})
  list(REMOVE_ITEM opt_in unit compile sim fuzz process serial)
  if(opt_in)
    list(APPEND ARGN CONFIGURATIONS All)
  endif()
  add_test(NAME ${name} ${ARGN})
  set(free_ports "VARVE_KAFKA_ADDRESS=127.0.0.1:0;VARVE_AMQP_ADDRESS=127.0.0.1:0")
  set(no_role "AWS_EC2_METADATA_DISABLED=true")
  math(EXPR seconds "${timeout} / 100")
  if(";${VARVE_TEST_DURATIONS}" MATCHES ";${name} ([0-9]+)")
    set(seconds ${CMAKE_MATCH_1})
  endif()
  # A timeout ends a hang. On a slow or busy machine, a sound test takes several times its listed duration.
  math(EXPR least_timeout "${seconds} * 10")
  if(timeout LESS least_timeout)
    set(timeout ${least_timeout})
  endif()
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" TIMEOUT ${timeout} COST ${seconds} SKIP_RETURN_CODE 77
    ENVIRONMENT "TMPDIR=${CMAKE_BINARY_DIR}/tmp;TEST_TMPDIR=${CMAKE_BINARY_DIR}/tmp;${free_ports};${no_role}")
  if("serial" IN_LIST labels)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL TRUE)
  endif()
endfunction()
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/tmp ${CMAKE_BINARY_DIR}/reports)

add_custom_target(varve_unit_tests)
# Everything that process tests run or install. scripts/test starts them while the other programs still compile.
add_custom_target(varve_process_programs)
if(TARGET varve_testing)
  add_dependencies(varve_process_programs varve_testing varve_example_test_cluster)
endif()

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
  elseif("process" IN_LIST A_LABELS)
    add_dependencies(varve_process_programs ${name})
  endif()
endfunction()

# One ctest entry of a varve_test call. scripts/test adds up the cases from build/<preset>/reports/NAME.xml
# (XML, because the JSON of GoogleTest 1.12 leaves out why a case was skipped).
function(varve_test_entry name program)
  varve_add_test(${name} ${A_TIMEOUT} "${A_LABELS}"
    COMMAND ${program} ${ARGN} --gtest_output=xml:${CMAKE_BINARY_DIR}/reports/${name}.xml)
endfunction()

# varve_test(NAME [FOLDERS folder ...] [SOURCES a_test.cc ...] [EXCEPT a.cc ...] [ALONE a_test.cc ...]
#            DEPS target ... [NEEDS program ...] [DEFINES name=value ...] [LABELS unit|sim|process|slow ...]
#            [TIMEOUT seconds] [PLAIN] [OPTIMISED] [WHOLE])
# Builds one GoogleTest program. Each *_test.cc is a ctest entry of its own, named after its path:
# tests/server/service/retention_test.cc is server.service.retention_test. With VARVE_EDIT_LOOP each is also a
# program of that name, so that it builds without its neighbours.
# PLAIN: never built with sanitizers, because it tests that a checker notices a defect.
# WHOLE: always one program and one ctest entry.
function(varve_test name)
  cmake_parse_arguments(A "PLAIN;OPTIMISED;WHOLE" "TIMEOUT" "FOLDERS;SOURCES;EXCEPT;ALONE;DEPS;NEEDS;DEFINES;LABELS"
    ${ARGN})
  if(VARVE_SANITIZE AND A_PLAIN)
    return()
  endif()
  if(NOT A_LABELS)
    set(A_LABELS unit)
  endif()
  if(NOT A_TIMEOUT)
    set(A_TIMEOUT 900)
  endif()
  varve_sources_in(sources ${A_FOLDERS})
  if(A_EXCEPT)
    list(REMOVE_ITEM sources ${A_EXCEPT})
  endif()
  list(APPEND sources ${A_SOURCES})
  if(A_WHOLE)
    varve_test_program(${name} "${sources}")
    varve_test_entry(${name} ${name})
    return()
  endif()

  set(tests ${sources})
  list(FILTER tests INCLUDE REGEX "_test\\.cc$")
  if(VARVE_EDIT_LOOP)
    add_custom_target(${name})
    list(REMOVE_ITEM sources ${tests})
    if(sources)
      varve_library(${name}_support SOURCES ${sources} ALONE ${A_ALONE} DEPS ${A_DEPS} GTest::gmock COLD)
      target_compile_definitions(${name}_support PRIVATE ${A_DEFINES})
      list(PREPEND A_DEPS ${name}_support)
    endif()
  else()
    varve_test_program(${name} "${sources}")
  endif()
  foreach(test ${tests})
    file(RELATIVE_PATH path ${CMAKE_SOURCE_DIR}/tests ${CMAKE_CURRENT_SOURCE_DIR}/${test})
    string(REGEX REPLACE "\\.cc$" "" entry ${path})
    string(REPLACE "/" "." entry ${entry})
    if(VARVE_EDIT_LOOP)
      varve_test_program(${entry} ${test})
      set_target_properties(${entry} PROPERTIES UNITY_BUILD OFF)
      add_dependencies(${name} ${entry})
      varve_test_entry(${entry} ${entry})
    else()
      varve_test_entry(${entry} ${name} --only_file=tests/${path})
    endif()
  endforeach()
endfunction()

# varve_script_test(NAME COMMAND program argument ... [LABELS process ...] [TIMEOUT seconds])
# A test that is a program of its own. It counts as one, or as what its last line of the form
# "N passed, N failed, N skipped" says; lines "SKIP: name: reason" and "FAIL: name: reason" say which.
function(varve_script_test name)
  cmake_parse_arguments(A "" "TIMEOUT" "COMMAND;LABELS" ${ARGN})
  if(NOT A_LABELS)
    set(A_LABELS process)
  endif()
  if(NOT A_TIMEOUT)
    set(A_TIMEOUT 600)
  endif()
  varve_add_test(${name} ${A_TIMEOUT} "${A_LABELS}" COMMAND ${A_COMMAND} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
endfunction()

# varve_pytest(NAME FILE [CASES expression] [PROGRAMS target ...] [REQUIREMENTS file] [LABELS process ...]
#              [TIMEOUT seconds])
# Registers a Python test. CASES is the argument of pytest's -k. The test finds varved, varve and each of PROGRAMS
# in a variable: the target's name in capitals without the prefix "varve", such as HISTORY_CHECK for
# varve-history-check. With REQUIREMENTS it runs with those packages from PyPI in place of Debian's.
function(varve_pytest name file)
  cmake_parse_arguments(P "" "CASES;REQUIREMENTS;TIMEOUT" "PROGRAMS;LABELS" ${ARGN})
  set(variables TESTED_BUILD=${CMAKE_BINARY_DIR})
  foreach(target varved varve)
    if(TARGET ${target})
      list(APPEND P_PROGRAMS ${target})
    endif()
  endforeach()
  foreach(target IN LISTS P_PROGRAMS)
    string(REGEX REPLACE "^varve[-_](.*)" "\\1" variable ${target})
    string(MAKE_C_IDENTIFIER ${variable} variable)
    string(TOUPPER ${variable} variable)
    list(APPEND variables ${variable}=$<TARGET_FILE:${target}>)
    add_dependencies(varve_process_programs ${target})
  endforeach()
  set(pytest -m pytest)
  if(P_REQUIREMENTS)
    set(pytest ${CMAKE_SOURCE_DIR}/tests/support/with_current_python.py ${CMAKE_CURRENT_SOURCE_DIR}/${P_REQUIREMENTS})
  endif()
  get_filename_component(arguments ${file} ABSOLUTE)
  if(P_CASES)
    list(APPEND arguments -k "${P_CASES}")
  endif()
  varve_script_test(${name} LABELS ${P_LABELS} TIMEOUT ${P_TIMEOUT}
    COMMAND env ${variables} /usr/bin/python3 -B ${pytest} --verbose ${arguments})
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
    varve_add_test(${name} 120 fuzz COMMAND ${name} ${CMAKE_SOURCE_DIR}/tests/fuzz/corpus/${name})
  endif()
  add_dependencies(varve_fuzzers ${name})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${A_DEPS})
endfunction()
