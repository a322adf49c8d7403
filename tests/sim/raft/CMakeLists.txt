# Raft replicas on a simulated network and disk, watched by the invariants of Raft.
varve_library(varve_raft_sim_world HOT
  FOLDERS . EXCEPT defect_names.cc
  DEPS varve_raft_defect_names varve_common_sim)
add_executable(varve_raft_sim main.cc)
varve_cold_target(varve_raft_sim)
target_link_libraries(varve_raft_sim PRIVATE varve_raft_sim_world)

set(tests checker_test.cc raft_sim_test.cc)
if(NOT VARVE_SANITIZE)  # the checkers must notice a wrong core without the help of a sanitizer
  list(APPEND tests planted_defects_test.cc)
endif()
varve_test(raft_sim_test SOURCES ${tests} DEPS varve_raft_sim_world LABELS sim TIMEOUT 300
  DEFINES VARVE_RAFT_SIM_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus.txt")
if(NOT VARVE_SANITIZE)  # it tests the simulator, and takes eight times as long as the simulation itself
  varve_set_test_rules(sim.raft.planted_defects_test 300 sim slow)
endif()
