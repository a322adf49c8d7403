# The whole broker in one thread on simulated seams; links neither gRPC nor RocksDB.
varve_library(varve_sim
  FOLDERS .
  DEPS varve_server varve_common_sim varve_state_store_memory)
varve_test(varve_sim_test SOURCES broker_sim_test.cc DEPS varve_sim LABELS sim WHOLE)

# Below brokers: Raft replicas alone. Above them: whole clusters, which would take too long with sanitizers.
if(VARVE_PLANTED_DEFECTS)
  add_subdirectory(raft)
  if(NOT VARVE_SANITIZE)
    add_subdirectory(cluster)
  endif()
endif()

# The controller alone, at a scale at which whole brokers would not fit. It measures the C library's heap.
if(NOT VARVE_SANITIZE)
  add_subdirectory(scale)
endif()
