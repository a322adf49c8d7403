// Machines: starts and stops the brokers' processes, and notices when one exits.
#ifndef VARVE_TESTS_SIM_CLUSTER_MACHINES_H_
#define VARVE_TESTS_SIM_CLUSTER_MACHINES_H_

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "tests/sim/cluster/world.h"

namespace varve::clustersim {

// Nodes are named by their positions in the cluster. Driven from outside events.
class Machines {
 public:
  explicit Machines(World& world) : world_(world) {}

  // Starts a new broker, and adds it to bootstrap.nodes once it has joined.
  size_t Add();
  void Start(size_t node) { world_.cluster.node(node).Start(); }
  void Stop(size_t node);
  void Kill(size_t node);
  // Kills the process and gives the node another disk, by default an empty one.
  server::SimVolume SwapVolume(size_t node, server::SimVolume other = {});
  // The nodes still reach each other, but no other.
  void Isolate(const std::set<size_t>& nodes);
  void Reconnect();

  // The node's process may exit once, and `then` follows. Any other exit is a violation.
  void AllowExit(size_t node, std::function<void()> then) { on_exit_[node] = std::move(then); }
  void AllowNoExit() { on_exit_.clear(); }
  // The node is switched off as soon as the cluster has removed it.
  void ExpectRemoval(size_t node) { leaving_.insert(node); }
  // Handles exits and removals. Call it after each passage of time.
  void Supervise();

  // The members that have started and are not isolated.
  [[nodiscard]] std::vector<size_t> Reachable() const;
  // Of those, the one with the newest metadata; null if there is none.
  [[nodiscard]] server::Broker* Newest() const;
  [[nodiscard]] std::vector<server::TopicRef> Topics() const;
  // The reachable broker that leads the group, as far as Newest() knows.
  [[nodiscard]] std::optional<size_t> LeaderOf(GroupId group) const;

 private:
  void HandleExit(size_t node);
  void UpdateSeeds();

  World& world_;
  std::map<size_t, std::function<void()>> on_exit_;
  std::set<size_t> joining_;
  std::set<size_t> leaving_;
  std::set<size_t> isolated_;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_MACHINES_H_
