#include "tests/sim/cluster/machines.h"

#include <algorithm>
#include <utility>

#include "server/cluster/catalogue.h"

namespace varve::clustersim {

size_t Machines::Add() {
  const size_t node = world_.AddBroker();
  joining_.insert(node);
  return node;
}

void Machines::Stop(size_t node) {
  server::SimNode& machine = world_.cluster.node(node);
  if (machine.ready())
    if (const absl::Status stopped = machine.TryStop(); !stopped.ok())
      world_.oracle.Violate("broker ", node + 1, " does not stop cleanly: ", MessageOf(stopped));
  world_.Crash(node, /*power_loss=*/false);
}

void Machines::Kill(size_t node) { world_.Crash(node, /*power_loss=*/world_.random->OneIn(2)); }

server::SimVolume Machines::SwapVolume(size_t node, server::SimVolume other) {
  Kill(node);
  return world_.cluster.node(node).SwapVolume(std::move(other));
}

void Machines::Isolate(const std::set<size_t>& nodes) {
  isolated_ = nodes;
  world_.cluster.calls().ObeyCuts(world_.cluster.network);
  std::vector<NodeId> others = world_.cluster.Ids();
  for (const size_t node : nodes) std::erase(others, world_.cluster.node(node).id());
  for (const size_t node : nodes)
    world_.cluster.network.Isolate(world_.cluster.node(node).id(), others);
}

void Machines::Reconnect() {
  isolated_.clear();
  world_.cluster.network.Heal();
}

void Machines::UpdateSeeds() {
  std::vector<size_t> seeds = world_.Members();
  std::erase_if(seeds, [this](size_t node) { return joining_.contains(node); });
  world_.cluster.SetSeeds(seeds);
}

void Machines::Supervise() {
  if (std::erase_if(joining_, [this](size_t node) { return world_.Serves(node); }) > 0)
    UpdateSeeds();
  for (const size_t node : std::set(leaving_)) {
    const server::Broker* newest = Newest();
    if (newest == nullptr || newest->cluster_view().FindBroker(world_.cluster.node(node).id()))
      continue;
    leaving_.erase(node);
    Kill(node);
    world_.removed.insert(node);
    UpdateSeeds();
  }
  for (size_t node = 0; node < world_.cluster.size(); ++node) {
    const server::SimNode& machine = world_.cluster.node(node);
    if (machine.running() && (!machine.failure().ok() || !machine.exit_cause().ok()))
      HandleExit(node);
  }
}

void Machines::HandleExit(size_t node) {
  server::SimNode& machine = world_.cluster.node(node);
  const absl::Status cause = machine.exit_cause().ok() ? machine.failure() : machine.exit_cause();
  // The controller refuses an empty directory while it takes the node's former process for alive.
  const bool too_early = !machine.has_broker() && ReasonOf(cause) == Reason::FOREIGN_DIRECTORY;
  world_.Crash(node, /*power_loss=*/false);
  if (too_early) return Start(node);
  if (auto allowed = on_exit_.extract(node); !allowed.empty()) return allowed.mapped()();
  if (!leaving_.contains(node))
    world_.oracle.Violate("broker ", node + 1, " exits: ", MessageOf(cause));
}

std::vector<size_t> Machines::Reachable() const {
  std::vector<size_t> out = world_.Members();
  std::erase_if(out,
                [this](size_t node) { return isolated_.contains(node) || !world_.Serves(node); });
  return out;
}

server::Broker* Machines::Newest() const {
  server::Broker* newest = nullptr;
  for (const size_t node : Reachable()) {
    server::Broker& broker = world_.cluster.node(node).broker();
    if (newest == nullptr || broker.catalogue().revision() > newest->catalogue().revision())
      newest = &broker;
  }
  return newest;
}

std::vector<server::TopicRef> Machines::Topics() const {
  const server::Broker* newest = Newest();
  if (newest == nullptr) return {};
  return newest->catalogue().List("", SIZE_MAX);
}

std::optional<size_t> Machines::LeaderOf(GroupId group) const {
  const server::Broker* newest = Newest();
  const auto leader = newest == nullptr ? std::nullopt : newest->cluster_view().LeaderOf(group);
  if (!leader) return std::nullopt;
  const size_t node = leader->node.value() - 1;
  return std::ranges::count(Reachable(), node) > 0 ? std::optional(node) : std::nullopt;
}

}  // namespace varve::clustersim
