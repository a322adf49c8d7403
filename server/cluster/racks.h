// Racks: which brokers can fail together.
#ifndef VARVE_SERVER_CLUSTER_RACKS_H_
#define VARVE_SERVER_CLUSTER_RACKS_H_

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/types.h"

namespace varve::server {

// Numbers the racks from 0. A broker without a rack is a rack of its own, so a cluster without
// racks needs no special case. A plain value.
class Racks {
 public:
  // Adds a broker once. Returns the number of its rack.
  size_t Add(NodeId node, std::string_view rack);

  // Null for a broker that was not added.
  [[nodiscard]] std::optional<size_t> Of(NodeId node) const;
  [[nodiscard]] size_t size() const { return brokers_in_.size(); }
  [[nodiscard]] size_t BrokersIn(size_t rack) const { return brokers_in_[rack]; }
  // How many of `nodes` are in the rack of `node`. Brokers that were not added are in none.
  [[nodiscard]] size_t CountBeside(NodeId node, const std::vector<NodeId>& nodes) const;
  // One of `nodes` whose rack holds at least two more of them than another rack that has a broker
  // to spare. Null if they are spread as widely as these racks allow.
  [[nodiscard]] std::optional<NodeId> FindCrowded(const std::vector<NodeId>& nodes) const;
  // One of `nodes` in a rack that holds the most of them. Requires at least one node.
  [[nodiscard]] NodeId InFullestRack(const std::vector<NodeId>& nodes) const;

 private:
  std::map<NodeId, size_t> rack_of_;
  std::map<std::string, size_t, std::less<>> named_;
  std::vector<size_t> brokers_in_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RACKS_H_
