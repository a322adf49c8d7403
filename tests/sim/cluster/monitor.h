// Monitor: the checks that hold at every moment of an operator's run.
#ifndef VARVE_TESTS_SIM_CLUSTER_MONITOR_H_
#define VARVE_TESTS_SIM_CLUSTER_MONITOR_H_

#include <deque>
#include <map>
#include <set>
#include <utility>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// A ready broker has current metadata, and no replica that arrives takes a small disk past the
// limit. Driven from outside events.
class Monitor {
 public:
  explicit Monitor(World& world) : world_(world) {}
  void Look();

  // While no controller exists, brokers stay ready with the metadata that they have. A recovery may
  // also take its revision back.
  void SetControllerLost(bool lost);
  // Shrinks the disk of a running broker until `percent` of it are in use.
  void ShrinkDisk(size_t node, uint64_t percent);
  void GrowAllDisks();

 private:
  // A disk at the time when it was shrunk.
  struct SmallDisk {
    uint64_t capacity = 0;
    uint64_t used = 0;
    std::map<GroupId, uint64_t> log_bytes;
  };
  void CheckMetadata();
  void CheckDisk(size_t node, SmallDisk& before);
  std::map<GroupId, uint64_t> LogBytes(size_t node);

  World& world_;
  std::deque<std::pair<MonoTime, Index>> revisions_;  // when each was first seen on any broker
  Index required_;
  std::map<size_t, MonoTime> starting_at_;  // when each node was last seen before its start ended
  bool controller_lost_ = false;
  std::map<size_t, SmallDisk> small_disks_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_MONITOR_H_
