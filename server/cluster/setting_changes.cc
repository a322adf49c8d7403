#include "server/cluster/setting_changes.h"

#include <algorithm>

#include "absl/strings/str_join.h"
#include "common/base/advice.h"
#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/topic_settings.h"
#include "server/config/settings.h"

namespace varve::server {
namespace {

absl::Status NoClusterSetting(std::string_view name) {
  if (FindSetting(name) != nullptr)
    return WithAdvice(MakeError(Reason::INVALID_CONFIG, name, " is a setting of each broker"),
                      "Change it in that broker's configuration, and restart the broker.");
  if (const ClusterSettingRow* row = FindClusterSettingOfKafka(name))
    return WithAdvice(MakeError(Reason::INVALID_CONFIG, name, " is Kafka's name for ", row->name),
                      "Use the latter name, and give a duration with its unit.");
  const std::string_view nearest = NearestSetting(name.substr(0, 256)).key;
  return WithAdvice(
      MakeError(Reason::INVALID_CONFIG, "the cluster has no setting ", QuotedSetting(name),
                FindClusterSetting(nearest) != nullptr ? StrCat("; the nearest is ", nearest) : ""),
      "'varve cluster settings' lists the settings, and 'varve topic defaults' those of topics.");
}

}  // namespace

bool ChangesClusterSettings(const ControllerCall& call) {
  const auto& request = call.alter_broker_settings();
  return request.set_for_cluster_size() + request.unset_for_cluster_size() > 0;
}

absl::Status CheckClusterSettings(const ControllerCall& call) {
  const auto& request = call.alter_broker_settings();
  std::set<std::string_view> seen;
  const auto check_name = [&seen](std::string_view name) {
    if (FindClusterSetting(name) == nullptr) return NoClusterSetting(name);
    if (seen.insert(name).second) return absl::OkStatus();
    return MakeError(Reason::INVALID_REQUEST, "the request names ", name, " more than once");
  };
  for (const std::string& name : request.unset_for_cluster())
    VARVE_RETURN_IF_ERROR(check_name(name));
  for (const v1::TopicSetting& setting : request.set_for_cluster()) {
    VARVE_RETURN_IF_ERROR(check_name(setting.name()));
    VARVE_RETURN_IF_ERROR(
        CheckClusterSetting(*FindClusterSetting(setting.name()), setting.value()).status());
  }
  return absl::OkStatus();
}

StoredSettings WithChanges(StoredSettings settings, const ControllerCall& call,
                           const std::set<NodeId>& members) {
  const auto& request = call.alter_broker_settings();
  for (const std::string& name : request.unset_for_cluster())
    settings.Unset(*FindClusterSetting(name));
  for (const v1::TopicSetting& setting : request.set_for_cluster()) {
    const ClusterSettingRow& row = *FindClusterSetting(setting.name());
    settings.Set(row, *CheckClusterSetting(row, setting.value()));
  }
  settings.FollowFiles(members);
  return settings;
}

std::vector<SettingChange> ChangesBetween(const StoredSettings& before,
                                          const StoredSettings& after) {
  std::vector<SettingChange> changes;
  for (const ClusterSettingRow& row : ClusterSettingRows())
    if (!IsSameValue(row, before.ValueOf(row), after.ValueOf(row)))
      changes.push_back({&row, before.ValueOf(row), after.ValueOf(row)});
  return changes;
}

std::set<NodeId> MembersIn(const ClusterView& view, NodeId self) {
  std::set<NodeId> members = {self};
  for (const BrokerInfo& broker : view.brokers()) members.insert(broker.node);
  return members;
}

bool NeedsObjectStore(std::string_view name) {
  return name.starts_with("backup.") || name.starts_with("archive.") ||
         name.starts_with("restore.");
}

std::string_view ShownValue(std::string_view value) { return value.empty() ? "empty" : value; }

// Without its blanks, a value is one word for a shell.
std::string CommandToSet(const ClusterSettingRow& row, std::string_view value) {
  const bool is_list = row.safer == ClusterSettingRow::Safer::kFewerItems;
  return StrCat("varve cluster settings --set ", row.name, "=",
                absl::StrJoin(ItemsIn(value), is_list ? "," : ""));
}

}  // namespace varve::server
