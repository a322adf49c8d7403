// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.
#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "server/api/admin_methods.h"
#include "server/api/broker_service.h"
#include "server/api/topology.h"
#include "server/cluster/internal_topics.h"
#include "server/cluster/topic_entry.h"
#include "server/cluster/topic_settings.h"
#include "server/kafka_protocol/partition_counts.h"
#include "server/kafka_protocol/wire/alter_configs.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/kafka_protocol/wire/incremental_alter_configs.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/dynamic_broker_configs.h"
#include "server/listeners/kafka/group_configs.h"
#include "server/listeners/kafka/login.h"

namespace varve::server::kafka {
namespace {

using DescribedResource = wire::DescribeConfigsResponse::DescribeConfigsResult;
using DescribedConfig = wire::DescribeConfigsResponse::DescribeConfigsResourceResult;

constexpr int8_t kTopicResource = 2;
constexpr int8_t kBrokerResource = 4;
constexpr int8_t kGroupResource = 32;
constexpr char kNoSuchConfigs[] = "only topics, groups and brokers have settings";
enum class ConfigOperation : int8_t { kSet = 0, kDelete = 1, kAppend = 2, kSubtract = 3 };

std::vector<DescribedConfig> DescribeTopicConfigs(const TopicConfig& config,
                                                  const TopicConfig& defaults) {
  std::vector<DescribedConfig> out;
  for (const TopicSetting& setting : DescribeKafkaTopicConfig(config)) {
    const TopicSettingRow& row = *FindTopicSetting(setting.name);
    DescribedConfig& described = out.emplace_back();
    described.name = setting.name;
    described.value = setting.value;
    described.config_source = ConfigSourceOf(setting);
    described.config_type = static_cast<int8_t>(row.type);
    if (!setting.is_default)
      described.synonyms.push_back({setting.name, setting.value, kTopicConfigSource});
    // A default that the topic neither inherits nor overrides does not apply to it.
    const bool applies = setting.from_cluster || !setting.is_default;
    AddDefaultSynonyms(row, applies ? defaults : TopicConfig{}, &described);
  }
  return out;
}

std::string SecurityProtocolOf(const Login& login) {
  return StrCat(login.Mechanisms().empty() ? "" : "SASL_",
                login.context().origin.tls ? "SSL" : "PLAINTEXT");
}

absl::Status AuthorizeConfigs(const Call& call, int8_t resource_type, const std::string& name) {
  if (resource_type == kGroupResource) return call.Authorize({Resource::Kind::kGroup, name});
  return call.Authorize(resource_type == kTopicResource ? Resource{Resource::Kind::kTopic, name}
                                                        : kClusterResource);
}

// Those of Kafka's read-only broker settings that have a counterpart here.
std::vector<DescribedConfig> DescribeBrokerConfigs(const Call& call, const ClusterRoutes& cluster) {
  using Type = TopicSettingType;
  std::vector<DescribedConfig> out;
  const auto add = [&out](const std::string& name, const std::string& value, Type type,
                          int8_t source = kStaticBrokerConfigSource) {
    out.push_back({name,
                   value,
                   /*read_only=*/true,
                   source,
                   /*is_sensitive=*/false,
                   {{name, value, source}},
                   static_cast<int8_t>(type)});
  };
  const HandlerOptions& options = call.options();
  const std::string replicas = StrCat(std::min(cluster.brokers.size(), kMaxDefaultReplicas));
  add("advertised.listeners",
      StrCat(SecurityProtocolOf(call.login()), "://", call.advertised_address()), Type::kList);
  add("broker.id", StrCat(cluster.self), Type::kInt);
  for (const BrokerRoute& broker : cluster.brokers)
    if (broker.node == cluster.self && !broker.rack.empty())
      add("broker.rack", broker.rack, Type::kString);
  add("connections.max.idle.ms", StrCat(options.idle_timeout / kMillisecond), Type::kLong);
  add("connections.max.reauth.ms", StrCat(options.session_lifetime / kMillisecond), Type::kLong);
  add("default.replication.factor", replicas, Type::kInt);
  add("delete.topic.enable", "true", Type::kBoolean, kDefaultConfigSource);
  add("log.dirs", call.services().topology.Storage().path, Type::kList);
  add("node.id", StrCat(cluster.self), Type::kInt);
  add("offsets.topic.num.partitions", StrCat(kGroupsPartitions), Type::kInt);
  add("offsets.topic.replication.factor", replicas, Type::kInt);
  add("transaction.state.log.num.partitions", StrCat(kTransactionsPartitions), Type::kInt);
  add("transaction.state.log.replication.factor", replicas, Type::kInt);
  return out;
}

void DescribeResource(const Call& call, DescribedResource* result) {
  const absl::Status allowed = AuthorizeConfigs(call, result->resource_type, result->resource_name);
  if (!allowed.ok()) return SetAdminStatus(call, allowed, result);
  const Topology& topology = call.services().topology;
  if (result->resource_type == kTopicResource) {
    const absl::StatusOr<TopicConfig> config = topology.FindTopicConfig(result->resource_name);
    SetAdminStatus(call, config.status(), result);
    if (config.ok()) result->configs = DescribeTopicConfigs(*config, topology.TopicDefaults());
    return;
  }
  if (result->resource_type != kBrokerResource)
    return SetAdminError(ErrorCode::INVALID_REQUEST, kNoSuchConfigs, result);
  // The empty name asks for the dynamic defaults of all brokers.
  if (result->resource_name.empty())
    return DescribeDynamicConfigs(call, NodeId{}, &result->configs);
  const ClusterRoutes cluster = topology.Cluster();
  if (result->resource_name != StrCat(cluster.self))
    return SetAdminError(
        ErrorCode::INVALID_REQUEST,
        StrCat("this is broker ", cluster.self, ", not ", QuotedSetting(result->resource_name)),
        result);
  result->configs = DescribeBrokerConfigs(call, cluster);
  DescribeDynamicConfigs(call, cluster.self, &result->configs);
}

void DescribeEarlierCounts(const CallPtr& call, DescribedResource* result, Task done) {
  v1::GetTopicRequest request;
  request.set_name(result->resource_name);
  auto add = [call, result,
              done = std::move(done)](const absl::StatusOr<v1::GetTopicReply>& reply) mutable {
    SetAdminStatus(*call, reply.status(), result);
    if (reply.ok()) {
      DescribedConfig& described = result->configs.emplace_back();
      described.name = kEarlierPartitionCounts;
      described.value = absl::StrJoin(reply->topic().earlier_partition_counts(), ",");
      described.read_only = true;
      described.config_source = kDefaultConfigSource;
      described.config_type = static_cast<int8_t>(TopicSettingType::kList);
    }
    done();
  };
  call->services().broker.CallAdmin(call->Context(), std::move(request),
                                    Reply<v1::GetTopicReply>(call->Then(std::move(add))));
}

constexpr auto kResourceKey = [](const auto& resource) {
  return std::pair(resource.resource_type, resource.resource_name);
};

void KeepAskedConfigs(const std::optional<std::vector<std::string>>& asked, bool with_synonyms,
                      DescribedResource* result) {
  if (asked && !asked->empty()) {
    const std::set<std::string> keys(asked->begin(), asked->end());
    std::erase_if(result->configs,
                  [&](const DescribedConfig& config) { return !keys.contains(config.name); });
  }
  if (!with_synonyms)
    for (DescribedConfig& config : result->configs) config.synonyms.clear();
}

void HandleDescribeConfigs(const CallPtr& call, wire::DescribeConfigsRequest request) {
  if (!AdmitLookUp(*call)) return;
  // Repeating a resource must not inflate the response.
  RemoveRepeated(&request.resources, kResourceKey);
  const auto run = [call, with_synonyms = request.include_synonyms](
                       const auto& resource, DescribedResource* result, Task done) {
    result->resource_type = resource.resource_type;
    result->resource_name = resource.resource_name;
    Task finish = [&resource, with_synonyms, result, done = std::move(done)]() mutable {
      KeepAskedConfigs(resource.configuration_keys, with_synonyms, result);
      done();
    };
    if (resource.resource_type == kGroupResource)
      return DescribeGroupConfigs(call, result, std::move(finish));
    DescribeResource(*call, result);
    if (resource.resource_type == kTopicResource && result->error_code == ErrorCode::NONE &&
        resource.configuration_keys &&
        std::ranges::count(*resource.configuration_keys, kEarlierPartitionCounts) > 0)
      return DescribeEarlierCounts(call, result, std::move(finish));
    finish();
  };
  RespondPerItem(call, std::move(request.resources), &wire::DescribeConfigsResponse::results, run);
}

// AlterConfigs replaces all settings, so a null value means the default.
absl::Status ReadConfigChange(const wire::AlterConfigsRequest::AlterableConfig& config,
                              ControllerCall* out) {
  if (config.value)
    AddSetting(config.name, *config.value, out->mutable_alter_topic()->mutable_set());
  return absl::OkStatus();
}

absl::Status ReadConfigChange(const wire::IncrementalAlterConfigsRequest::AlterableConfig& config,
                              ControllerCall* out) {
  const auto operation = static_cast<ConfigOperation>(config.config_operation);
  if (operation == ConfigOperation::kDelete) {
    out->mutable_alter_topic()->add_unset(config.name);
    return absl::OkStatus();
  }
  SettingMessages* list =
      operation == ConfigOperation::kSet        ? out->mutable_alter_topic()->mutable_set()
      : operation == ConfigOperation::kAppend   ? out->mutable_kafka()->mutable_append()
      : operation == ConfigOperation::kSubtract ? out->mutable_kafka()->mutable_subtract()
                                                : nullptr;
  if (list == nullptr)
    return MakeError(Reason::INVALID_REQUEST, "there is no config operation ",
                     +config.config_operation);
  if (!config.value)
    return MakeError(Reason::INVALID_REQUEST, "the setting ", QuotedSetting(config.name),
                     " has no value");
  AddSetting(config.name, *config.value, list);
  return absl::OkStatus();
}

// Returns whether a service has anything to do for the resource.
template <class Alterable>
absl::StatusOr<bool> ReadAlterableResource(const Call& call, const Alterable& resource,
                                           ControllerCall* out) {
  VARVE_RETURN_IF_ERROR(AuthorizeConfigs(call, resource.resource_type, resource.resource_name));
  for (const auto& config : resource.configs) VARVE_RETURN_IF_ERROR(ReadConfigChange(config, out));
  if (resource.resource_type == kBrokerResource || resource.resource_type == kGroupResource)
    return true;
  if (resource.resource_type != kTopicResource)
    return MakeError(Reason::INVALID_REQUEST, kNoSuchConfigs);
  if (out->kafka().replace_settings() || !resource.configs.empty()) return true;
  VARVE_RETURN_IF_ERROR(call.services().topology.FindTopic(resource.resource_name).status());
  return false;
}

template <class Request>
void HandleAlterConfigs(const CallPtr& call, Request request) {
  using Response = typename Request::Response;
  auto repeated = RemoveRepeated(&request.resources, kResourceKey);
  const auto run = [call, repeated = std::move(repeated), validate_only = request.validate_only,
                    context = ControllerContext(*call)](const auto& resource, auto* result,
                                                        Task done) {
    result->resource_type = resource.resource_type;
    result->resource_name = resource.resource_name;
    ControllerCall alter;
    alter.mutable_alter_topic()->set_name(resource.resource_name);
    alter.mutable_alter_topic()->set_validate_only(validate_only);
    alter.mutable_kafka()->set_kafka_ranges(true);
    alter.mutable_kafka()->set_replace_settings(std::is_same_v<Request, wire::AlterConfigsRequest>);
    absl::StatusOr<bool> changes = ReadAlterableResource(*call, resource, &alter);
    if (repeated.contains(kResourceKey(resource)))
      changes =
          MakeError(Reason::INVALID_REQUEST, "the request names this resource more than once");
    if (!changes.value_or(false)) {
      SetAdminStatus(*call, changes.status(), result);
      return done();
    }
    const ErrorCode bad_value = resource.resource_type == kBrokerResource
                                    ? ErrorCode::INVALID_REQUEST
                                    : ErrorCode::INVALID_CONFIG;
    auto altered = [call, result, bad_value,
                    done = std::move(done)](const absl::Status& status) mutable {
      SetAdminStatus(*call, status, result,
                     {{Reason::UNSUPPORTED_FEATURE, ErrorCode::POLICY_VIOLATION},
                      {Reason::INVALID_CONFIG, bad_value}});
      done();
    };
    if (resource.resource_type == kBrokerResource) {
      AlterDynamicConfigs(*call, context, std::move(alter), std::move(altered));
    } else if (resource.resource_type == kGroupResource) {
      AlterGroupConfigs(*call, alter, std::move(altered));
    } else {
      call->services().broker.CallController(
          context, std::move(alter),
          call->Then([altered = std::move(altered)](const absl::StatusOr<TopicRef>& info) mutable {
            altered(info.status());
          }));
    }
  };
  RespondPerItem(call, std::move(request.resources), &Response::responses, run);
}

}  // namespace

void AddConfigApis(ApiTable& table) {
  table.Add<wire::DescribeConfigsRequest>(1, 4, HandleDescribeConfigs);
  table.Add<wire::AlterConfigsRequest>(0, 2, HandleAlterConfigs<wire::AlterConfigsRequest>);
  table.Add<wire::IncrementalAlterConfigsRequest>(
      0, 1, HandleAlterConfigs<wire::IncrementalAlterConfigsRequest>);
}

}  // namespace varve::server::kafka
