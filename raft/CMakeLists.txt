# raft/core is pure: inputs in, effects out. The shell around it drives a core on a shard.
varve_library(varve_raft_core
  SOURCES
    core/commit.cc
    core/core.cc
    core/disk.cc
    core/election.cc
    core/fingerprint.cc
    core/follow.cc
    core/heartbeat.cc
    core/install.cc
    core/log_view.cc
    core/membership.cc
    core/message.cc
    core/progress.cc
    core/propose.cc
    core/quorum.cc
    core/read_barrier.cc
    core/receive.cc
    core/recent_entries.cc
    core/replicate.cc
    core/role.cc
    core/timer.cc
    core/transfer.cc
  DEPS varve_common)
varve_library(varve_raft
  SOURCES
    shell/group.cc
    shell/group_watch.cc
    shell/led_table.cc
    shell/packet_decode.cc
    shell/packet_encode.cc
    shell/peer_hub.cc
    shell/peer_lanes.cc
    shell/peer_liveness.cc
  DEPS varve_raft_core)
