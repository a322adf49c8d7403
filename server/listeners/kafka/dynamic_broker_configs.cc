#include "server/listeners/kafka/dynamic_broker_configs.h"

#include <algorithm>
#include <utility>
#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "server/api/broker_service.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/topic_settings.h"

namespace varve::server::kafka {

void DescribeDynamicConfigs(
    const Call& call, NodeId node,
    std::vector<wire::DescribeConfigsResponse::DescribeConfigsResourceResult>* out) {
  constexpr int8_t kOfBroker = 2, kOfAllBrokers = 3;  // Kafka's sources of a value
  const BrokerService& broker = call.services().broker;
  for (const std::string_view name : kDynamicBrokerSettings) {
    wire::DescribeConfigsResponse::DescribeConfigsResourceResult config;
    config.name = name;
    if (const auto own = broker.FindBrokerSetting(node, name); own && node != NodeId{})
      config.synonyms.push_back({config.name, *own, kOfBroker});
    if (const auto shared = broker.FindBrokerSetting(NodeId{}, name))
      config.synonyms.push_back({config.name, *shared, kOfAllBrokers});
    if (config.synonyms.empty()) continue;
    config.value = config.synonyms.front().value;
    config.config_source = config.synonyms.front().source;
    config.config_type = static_cast<int8_t>(TopicSettingType::kLong);
    out->push_back(std::move(config));
  }
}

void AlterDynamicConfigs(Call& call, const RequestContext& context, AlterTopicRequest change,
                         absl::AnyInvocable<void(const absl::Status&)> done) {
  uint32_t node = 0;
  if (!change.name.empty() && (!absl::SimpleAtoi(change.name, &node) || node == 0))
    return done(
        MakeError(Reason::INVALID_REQUEST, QuotedSetting(change.name), " is not a broker id"));
  if (!change.append.empty() || !change.subtract.empty())
    return done(MakeError(Reason::INVALID_REQUEST, "no broker setting that can change is a list"));
  // kafka-reassign-partitions also deletes this one, which is never set.
  std::erase(change.unset, "replica.alter.log.dirs.io.max.bytes.per.second");
  for (const std::string_view name : kDynamicBrokerSettings) {
    const auto names_it = [name](const TopicSetting& setting) { return setting.name == name; };
    if (change.replace_settings && std::none_of(change.set.begin(), change.set.end(), names_it))
      change.unset.emplace_back(name);
  }
  call.services().broker.AlterBrokerSettings(
      context, {NodeId(node), std::move(change.set), std::move(change.unset), change.validate_only},
      call.Then(
          [done = std::move(done)](const absl::StatusOr<AlterBrokerSettingsReply>& reply) mutable {
            done(reply.status());
          }));
}

}  // namespace varve::server::kafka
