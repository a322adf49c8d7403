// Checks, applies and describes changes of the cluster's settings.
#ifndef VARVE_SERVER_CLUSTER_SETTING_CHANGES_H_
#define VARVE_SERVER_CLUSTER_SETTING_CHANGES_H_

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "server/api/controller_call.h"
#include "server/cluster/stored_settings.h"

namespace varve::server {

class ClusterView;

// These three take a call of alter_broker_settings.
[[nodiscard]] bool ChangesClusterSettings(const ControllerCall& call);
// INVALID_CONFIG for an unknown name or a bad value, and INVALID_REQUEST for a repeated name.
absl::Status CheckClusterSettings(const ControllerCall& call);
// The call must have been checked.
StoredSettings WithChanges(StoredSettings settings, const ControllerCall& call,
                           const std::set<NodeId>& members);

struct SettingChange {
  const ClusterSettingRow* row = nullptr;
  std::string from;
  std::string to;
};
std::vector<SettingChange> ChangesBetween(const StoredSettings& before,
                                          const StoredSettings& after);

// A broker that runs alone may not have registered yet, so `self` is always among them.
std::set<NodeId> MembersIn(const ClusterView& view, NodeId self);
[[nodiscard]] bool NeedsObjectStore(std::string_view name);
// For messages: the value, or the word "empty".
std::string_view ShownValue(std::string_view value);
// The command line that sets the value.
std::string CommandToSet(const ClusterSettingRow& row, std::string_view value);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_SETTING_CHANGES_H_
