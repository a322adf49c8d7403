# Raft replicas on a simulated network and disk, watched by the invariants of Raft.
varve_library(varve_raft_sim_world HOT
  FOLDERS . EXCEPT defect_names.cc
  DEPS varve_raft_defect_names varve_common_sim)
add_executable(varve_raft_sim main.cc)
varve_cold_target(varve_raft_sim)
target_link_libraries(varve_raft_sim PRIVATE varve_raft_sim_world)

varve_test(raft_sim_test SOURCES checker_test.cc raft_sim_test.cc DEPS varve_raft_sim_world LABELS sim
  DEFINES VARVE_RAFT_SIM_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus.txt")
# This tests the simulator, and takes eight times as long as the simulation itself.
varve_test(raft_sim_defects_test PLAIN SOURCES planted_defects_test.cc DEPS varve_raft_sim_world LABELS sim slow DEFINES VARVE_RAFT_SIM_CORPUS="${CMAKE_CURRENT_SOURCE_DIR}/corpus.txt")
