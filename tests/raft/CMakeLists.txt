# Scenarios as text (tests/raft/script/README.md). The program is built with the tests and not installed.
varve_library(varve_raft_script COLD FOLDERS script DEPS varve_raft_test_support nlohmann_json::nlohmann_json)
add_executable(varve-raft-script script/main.cc)
target_link_libraries(varve-raft-script PRIVATE varve_raft_script GTest::gtest)
varve_cold_target(varve-raft-script)

set(raft_sources script/scenario_test.cc)
if(VARVE_PLANTED_DEFECTS)
  # The cases of the core. raft_traps_test runs them with the guard of each trap removed, and expects a failure.
  varve_library(varve_raft_defect_names COLD SOURCES ../sim/raft/defect_names.cc DEPS varve_raft_core)
  varve_test(raft_core_test WHOLE
    FOLDERS core SOURCES core/core_test_main.cc
    DEPS varve_raft_test_support varve_raft_defect_names
    ALONE core/core_replication_test.cc)
  list(APPEND raft_sources raft_traps_test.cc)
  set(traps DEPS varve_raft_defect_names NEEDS raft_core_test
    DEFINES VARVE_RAFT_CORE_TEST="$<TARGET_FILE:raft_core_test>"
      VARVE_RAFT_TRAPS="${CMAKE_SOURCE_DIR}/tests/raft/traps.md")
endif()
varve_test(raft_test ${traps}
  FOLDERS shell SOURCES ${raft_sources}
  DEPS varve_raft_script varve_sim_network
  DEFINES VARVE_RAFT_SCENARIOS="${CMAKE_CURRENT_SOURCE_DIR}/scenarios")
