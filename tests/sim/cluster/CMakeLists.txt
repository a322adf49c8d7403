# Whole brokers and their clients in one thread.
varve_library(varve_cluster_sim
  FOLDERS .
  DEPS varve_sim_cluster varve_raft_sim_world varve_inspect PkgConfig::JEMALLOC)
add_executable(varve-sim main.cc)
varve_cold_target(varve-sim)
target_link_libraries(varve-sim PRIVATE varve_cluster_sim)

varve_sources_in(tests .)
list(FILTER tests INCLUDE REGEX "_test\\.cc$")
varve_test(cluster_sim_test SOURCES ${tests} DEPS varve_cluster_sim LABELS sim)
