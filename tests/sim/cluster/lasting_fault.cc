#include "tests/sim/cluster/lasting_fault.h"

#include <algorithm>

namespace varve::clustersim {
namespace {

class LastingFault {
 public:
  explicit LastingFault(World& world) : world_(world), cluster_(world.cluster) {
    const uint64_t kind = world.options.seed % 4;
    if (kind == 0) {
      SlowDownDisks();
    } else {
      CutLink(/*both_ways=*/kind != 1, /*reset=*/kind == 3);
    }
  }

  void End() {
    cluster_.network.Heal();
    for (size_t i = 0; i < next_syncs_.size(); ++i) SimScheduler::Thaw(cluster_.node(i).journal());
  }

  // Stalls of the simulated file system nest, so several disks cannot stall all the time. Instead
  // each journal runs only for a moment in each period.
  void RunFor(Nanos span) {
    const MonoTime end = world_.Now() + span;
    while (world_.Now() < end && !world_.oracle.broken()) {
      cluster_.scheduler.RunFor(20 * kMillisecond);
      for (size_t i = 0; i < next_syncs_.size(); ++i) {
        if (world_.Now() < next_syncs_[i]) continue;
        next_syncs_[i] = world_.Now() + sync_;
        SimScheduler::Thaw(cluster_.node(i).journal());
        cluster_.scheduler.RunFor(20 * kMicrosecond);
        SimScheduler::Freeze(cluster_.node(i).journal());
      }
    }
  }

  // Runs until every client has made progress.
  void DemandProgress() {
    const MonoTime since = world_.Now();
    // A client that reconnects needs a dozen commits before it publishes.
    const Nanos limit = 20 * kSecond + 80 * sync_;
    while (!world_.oracle.broken()) {
      RunFor(kSecond);
      const std::string stuck = StuckSince(since);
      if (stuck.empty()) return;
      if (world_.Now() - since > limit)
        world_.oracle.Violate("L5: ", stuck, " made no progress for ", limit / kSecond, " s with ",
                              name_);
    }
  }

  [[nodiscard]] const std::string& name() const { return name_; }

 private:
  void SlowDownDisks() {
    const uint64_t period_ms = 1000 + world_.random->Below(1000);
    sync_ = static_cast<Nanos>(period_ms) * kMillisecond;
    name_ = StrCat("syncs of ", period_ms, " ms");
    for (size_t i = 0; i < cluster_.size(); ++i) {
      SimScheduler::Freeze(cluster_.node(i).journal());
      next_syncs_.push_back(world_.Now() +
                            static_cast<Nanos>(world_.random->Below(period_ms)) * kMillisecond);
    }
  }

  void CutLink(bool both_ways, bool reset) {
    const std::vector<NodeId> ids = cluster_.Ids();
    const size_t first = world_.random->Below(ids.size());
    const NodeId one = ids[first];
    const NodeId other = ids[(first + 1 + world_.random->Below(ids.size() - 1)) % ids.size()];
    name_ = StrCat("a cut from broker ", one, " to ", other, both_ways ? " and back" : "");
    cluster_.calls().ObeyCuts(cluster_.network);
    cluster_.network.Cut(one, other);
    if (both_ways) cluster_.network.Cut(other, one);
    if (reset) cluster_.network.BreakConnections(one, other);
  }

  [[nodiscard]] std::string StuckSince(MonoTime since) const {
    for (const Place& place : world_.Places())
      if (world_.acknowledged_at[place] < since) return World::RouteOf(place);
    for (const auto& [client, at] : world_.progress_at)
      if (at < since) return client;
    const size_t clients = world_.options.transactional_writers + cluster_.size();
    return world_.progress_at.size() < clients ? "a client that has never succeeded" : "";
  }

  World& world_;
  server::SimCluster& cluster_;
  std::string name_;
  Nanos sync_ = 0;
  std::vector<MonoTime> next_syncs_;  // by broker; empty while the disks are fast
};

}  // namespace

void CheckProgressUnderLastingFault(World& world, Checker& checker) {
  const auto elections = [&] {
    checker.Look();
    world.cluster.scheduler.RunFor(kMillisecond);
    return checker.elections();
  };
  world.Work();
  world.cluster.scheduler.RunFor(kSecond);
  LastingFault fault(world);
  fault.RunFor(10 * kSecond);
  const uint64_t before = elections();
  for (int round = 0; round < 3; ++round) fault.DemandProgress();
  if (const uint64_t held = elections() - before; held > 0)
    world.oracle.Violate("L5: ", held, " leaders were elected with ", fault.name());
  fault.End();
  // The clients go on while the traffic returns to the direct link.
  world.cluster.scheduler.RunFor(10 * kSecond);
  world.Rest();
  world.cluster.scheduler.RunFor(world.options.request_timeout);  // abandoned transactions end
}

}  // namespace varve::clustersim
