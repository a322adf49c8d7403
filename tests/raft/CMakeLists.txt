# tests of raft
add_library(varve_raft_test_support STATIC EXCLUDE_FROM_ALL ../support/raft/core_cluster.cc ../support/raft/core_harness.cc ../support/raft/memory_log.cc)
target_link_libraries(varve_raft_test_support PUBLIC varve_raft_core GTest::gtest)
varve_test(raft_core_property_test SOURCES core/core_property_test.cc DEPS varve_raft_test_support)
varve_test(raft_group_test
  SOURCES shell/group_test.cc ../support/raft/memory_log_store.cc
  DEPS varve_raft varve_raft_test_support varve_common_sim)
varve_test(raft_shell_test
  SOURCES shell/group_watch_test.cc shell/led_table_test.cc shell/packet_test.cc shell/peer_hub_test.cc
    shell/peer_lanes_test.cc shell/vouching_test.cc
    shell/shell_cluster.cc ../support/raft/memory_log_store.cc ../support/sim_network.cc
  DEPS varve_raft varve_raft_test_support varve_common_sim)

# Scenarios as text (docs/development/raft_script.md). The program is built with the tests and not installed.
set(VARVE_RAFT_SCRIPT_SOURCES
  script/command.cc script/parse.cc script/script.cc script/script_disk.cc
  script/script_membership.cc script/script_network.cc script/snapshot.cc)
add_library(varve_raft_script STATIC EXCLUDE_FROM_ALL ${VARVE_RAFT_SCRIPT_SOURCES})
target_link_libraries(varve_raft_script
  PUBLIC varve_raft_test_support nlohmann_json::nlohmann_json)
add_executable(varve-raft-script script/main.cc)
target_link_libraries(varve-raft-script PRIVATE varve_raft_script GTest::gtest)
set_target_properties(varve-raft-script PROPERTIES EXCLUDE_FROM_ALL "${VARVE_SANITIZED_APART}")
varve_test(raft_scenario_test SOURCES script/scenario_test.cc DEPS varve_raft_script)
target_compile_definitions(raft_scenario_test PRIVATE
  VARVE_RAFT_SCENARIOS="${CMAKE_CURRENT_SOURCE_DIR}/scenarios")
# The cases of the core, and docs/development/raft_traps.md: each trap's tests fail when its guard is removed.
if(VARVE_PLANTED_DEFECTS)
  add_library(varve_raft_defect_names STATIC EXCLUDE_FROM_ALL ../sim/raft/defect_names.cc)
  target_link_libraries(varve_raft_defect_names PUBLIC varve_raft_core)
  varve_test(raft_core_test
    SOURCES core/core_commit_test.cc core/core_election_test.cc core/core_hostile_test.cc core/core_liveness_test.cc
      core/core_propose_test.cc core/core_replication_test.cc core/core_room_test.cc core/core_test_main.cc core/core_vouching_test.cc
      core/paper_test.cc core/quorum_test.cc
    DEPS varve_raft_test_support varve_raft_defect_names ALONE core/core_replication_test.cc)
  varve_test(raft_traps_test
    SOURCES raft_traps_test.cc
    DEPS varve_raft_script varve_raft_defect_names)
  add_dependencies(raft_traps_test raft_core_test)
  target_compile_definitions(raft_traps_test PRIVATE
    VARVE_RAFT_CORE_TEST="$<TARGET_FILE:raft_core_test>"
    VARVE_RAFT_TRAPS="${CMAKE_SOURCE_DIR}/docs/development/raft_traps.md"
    VARVE_RAFT_SCENARIOS="${CMAKE_CURRENT_SOURCE_DIR}/scenarios")
endif()
