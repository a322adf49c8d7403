# raft/core is pure: inputs in, effects out. The shell around it drives a core on a shard.
varve_library(varve_raft_core HOT FOLDERS core DEPS varve_common)
varve_library(varve_raft HOT FOLDERS shell DEPS varve_raft_core)
