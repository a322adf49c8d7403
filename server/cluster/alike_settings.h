// The settings that each broker takes from its own configuration, but that should be alike on all,
// because a client gets the rules of whichever broker it reaches.
#ifndef VARVE_SERVER_CLUSTER_ALIKE_SETTINGS_H_
#define VARVE_SERVER_CLUSTER_ALIKE_SETTINGS_H_

#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/types.h"
#include "server/cluster/cluster_setting_table.h"

namespace varve::server {

// Brokers report only whether they have this one, since each may mount the store elsewhere.
inline constexpr std::string_view kObjectStoreSetting = "object_store.url";

std::span<const std::string_view> AlikeSettingNames();

struct UnlikeSetting {
  struct Value {
    std::string text;
    std::vector<NodeId> nodes;
  };
  std::string_view name;
  std::vector<Value> values;  // at least two; the most common one is first
};
// Compares the brokers' reports. One that lacks a setting has its default.
std::vector<UnlikeSetting> FindUnlikeSettings(const std::map<NodeId, SettingTexts>& files);
// Names each value with its brokers, and says how to end the difference.
std::string DescribeUnlikeSetting(const UnlikeSetting& setting);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_ALIKE_SETTINGS_H_
