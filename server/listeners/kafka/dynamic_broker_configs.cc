#include "server/listeners/kafka/dynamic_broker_configs.h"

#include <algorithm>
#include <utility>
#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "server/api/broker_service.h"
#include "server/api/topology.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/cluster_configs.h"

namespace varve::server::kafka {
namespace {

using DynamicConfig = wire::DescribeConfigsResponse::DescribeConfigsResourceResult;

// The first synonym is the one that acts.
void AddIfItHasAValue(DynamicConfig config, TopicSettingType type,
                      std::vector<DynamicConfig>* out) {
  if (config.synonyms.empty()) return;
  config.name = config.synonyms.front().name;
  config.value = config.synonyms.front().value;
  config.config_source = config.synonyms.front().source;
  config.config_type = static_cast<int8_t>(type);
  out->push_back(std::move(config));
}

// AlterConfigs replaces all settings of the broker, or all defaults.
void UnsetAllOthers(const Topology& topology, v1::AlterTopicRequest* change) {
  std::vector<std::string> names(kDynamicBrokerSettings.begin(), kDynamicBrokerSettings.end());
  const TopicConfig defaults = change->name().empty() ? topology.TopicDefaults() : TopicConfig{};
  for (const TopicSettingRow& row : TopicSettingRows())
    if (HasSetting(row, defaults) && !IsAliasRow(row)) names.push_back(BrokerNameOf(row));
  for (std::string& name : names)
    if (std::ranges::count(change->set(), name, &v1::TopicSetting::name) == 0)
      change->add_unset(std::move(name));
}

}  // namespace

void AddDefaultSynonyms(const TopicSettingRow& row, const TopicConfig& defaults,
                        DynamicConfig* config) {
  if (HasSetting(row, defaults))
    config->synonyms.push_back({BrokerNameOf(row),
                                DescribeAsWritten(row, defaults).value_or(TopicSetting{}).value,
                                kClusterConfigSource});
  if (!row.broker_name.empty())
    config->synonyms.push_back({BrokerNameOf(row), DefaultText(row), kDefaultConfigSource});
}

void DescribeDynamicConfigs(const Call& call, NodeId node, std::vector<DynamicConfig>* out) {
  DescribeClusterConfigs(call.settings(), /*only_dynamic=*/node == NodeId{}, out);
  const BrokerService& broker = call.services().broker;
  for (const std::string_view name : kDynamicBrokerSettings) {
    DynamicConfig config;
    if (const auto own = broker.FindBrokerSetting(node, name); own && node != NodeId{})
      config.synonyms.push_back({std::string(name), *own, kBrokerConfigSource});
    if (const auto shared = broker.FindBrokerSetting(NodeId{}, name))
      config.synonyms.push_back({std::string(name), *shared, kClusterConfigSource});
    AddIfItHasAValue(std::move(config), TopicSettingType::kLong, out);
  }
  const TopicConfig defaults = call.services().topology.TopicDefaults();
  for (const TopicSettingRow& row : TopicSettingRows()) {
    if (IsAliasRow(row) || (node == NodeId{} && !HasSetting(row, defaults))) continue;
    DynamicConfig config;
    AddDefaultSynonyms(row, defaults, &config);
    if (node == NodeId{}) config.synonyms.resize(1);
    AddIfItHasAValue(std::move(config), row.type, out);
  }
}

void AlterDynamicConfigs(Call& call, const RequestContext& context, ControllerCall change,
                         absl::AnyInvocable<void(const absl::Status&)> done) {
  v1::AlterTopicRequest asked = change.alter_topic();
  uint32_t node = 0;
  if (!asked.name().empty() && (!absl::SimpleAtoi(asked.name(), &node) || node == 0))
    return done(
        MakeError(Reason::INVALID_REQUEST, QuotedSetting(asked.name()), " is not a broker id"));
  const bool replace = change.kafka().replace_settings();
  if (replace) UnsetAllOthers(call.services().topology, &asked);
  change.mutable_kafka()->clear_replace_settings();
  auto& settings = *change.mutable_alter_broker_settings();
  settings.set_node(node);
  *settings.mutable_set() = asked.set();
  *settings.mutable_unset() = asked.unset();
  settings.set_validate_only(asked.validate_only());
  if (const absl::Status read = TranslateClusterConfigs(call.settings(), replace, &change);
      !read.ok())
    return done(read);
  call.services().broker.CallController(
      context, std::move(change),
      call.Then([done = std::move(done)](const absl::StatusOr<TopicRef>& reply) mutable {
        done(reply.status());
      }));
}

}  // namespace varve::server::kafka
