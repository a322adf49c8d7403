#include "server/cluster/racks.h"

#include <algorithm>

namespace varve::server {

size_t Racks::Add(NodeId node, std::string_view rack) {
  const size_t number = rack.empty() ? size() : named_.emplace(rack, size()).first->second;
  if (number == size()) brokers_in_.push_back(0);
  ++brokers_in_[number];
  rack_of_[node] = number;
  return number;
}

std::optional<size_t> Racks::Of(NodeId node) const {
  const auto at = rack_of_.find(node);
  if (at == rack_of_.end()) return std::nullopt;
  return at->second;
}

size_t Racks::CountBeside(NodeId node, const std::vector<NodeId>& nodes) const {
  const std::optional<size_t> rack = Of(node);
  if (!rack) return 0;
  return static_cast<size_t>(
      std::count_if(nodes.begin(), nodes.end(), [&](NodeId other) { return Of(other) == rack; }));
}

std::optional<NodeId> Racks::FindCrowded(const std::vector<NodeId>& nodes) const {
  std::map<size_t, size_t> used;
  NodeId crowded;
  size_t most = 0;
  for (const NodeId node : nodes) {
    const std::optional<size_t> rack = Of(node);
    if (!rack || ++used[*rack] <= most) continue;
    most = used[*rack];
    crowded = node;
  }
  if (most < 2) return std::nullopt;
  if (used.size() < size()) return crowded;
  for (const auto& [rack, count] : used)
    if (count + 2 <= most && count < BrokersIn(rack)) return crowded;
  return std::nullopt;
}

NodeId Racks::InFullestRack(const std::vector<NodeId>& nodes) const {
  return *std::ranges::max_element(nodes, {},
                                   [&](NodeId node) { return CountBeside(node, nodes); });
}

}  // namespace varve::server
