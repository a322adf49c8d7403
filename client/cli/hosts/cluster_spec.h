// ClusterSpec: the hosts and settings from which `varve cluster prepare` makes a cluster's files.
#ifndef VARVE_CLIENT_CLI_HOSTS_CLUSTER_SPEC_H_
#define VARVE_CLIENT_CLI_HOSTS_CLUSTER_SPEC_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "varve/status.h"

namespace varve::cli {

struct BrokerHost {
  uint32_t node_id = 0;
  std::vector<std::string> names;  // in their canonical spelling; never empty
  std::string rack;

  // The name that the broker advertises, and that its folder has.
  [[nodiscard]] const std::string& name() const { return names.front(); }
};

struct ClusterSpec {
  std::vector<BrokerHost> hosts;
  uint32_t next_node_id = 1;  // A removed host's id is never used again.
  std::map<std::string, std::string> settings = {{"memory.limit", "2GiB"},
                                                 {"upgrade.hold", "true"}};
  std::string alertmanager;
};

// What the command line asks for. A host has the form NAME[,NAME...][=RACK].
struct SpecChange {
  std::vector<std::string> hosts;  // all of them, or none to keep the saved ones
  std::vector<std::string> add;
  std::vector<std::string> remove;
  std::vector<std::string> drop_names;  // further names, which all hosts lose
  std::string replace;
  std::string replacement;
  std::vector<std::string> settings;  // KEY=VALUE; an empty value removes the key
  std::string alertmanager;
};

// A host keeps its node id, and leaves only if `change` removes or replaces it by name. Its further
// names stay, also for its replacement, until `change` drops them. A new host gets those that all
// others share.
Result<ClusterSpec> ApplySpecChange(ClusterSpec spec, const SpecChange& change);

// The text of cluster.yaml. Users may edit it, so ParseSpec checks it like the command line.
std::string FormatSpec(const ClusterSpec& spec);
Result<ClusterSpec> ParseSpec(const std::string& text);

// A YAML scalar that holds exactly `text`.
std::string QuoteYaml(const std::string& text);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_HOSTS_CLUSTER_SPEC_H_
