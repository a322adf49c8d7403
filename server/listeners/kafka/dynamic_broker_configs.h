// The brokers' dynamic settings in Kafka's config APIs. The caller checks the user's rights.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_DYNAMIC_BROKER_CONFIGS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_DYNAMIC_BROKER_CONFIGS_H_

#include <vector>
#include "absl/functional/any_invocable.h"
#include "server/api/messages.h"
#include "server/cluster/topic_setting_table.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// Appends the broker settings behind a topic setting: the cluster's default, then the built-in one.
void AddDefaultSynonyms(const TopicSettingRow& row, const TopicConfig& defaults,
                        wire::DescribeConfigsResponse::DescribeConfigsResourceResult* config);

// Appends the settings that can change. For node 0, these are only those that are set for the
// cluster. A broker also lists the built-in defaults of topics.
void DescribeDynamicConfigs(
    const Call& call, NodeId node,
    std::vector<wire::DescribeConfigsResponse::DescribeConfigsResourceResult>* out);

// `change` is a call of alter_topic whose name is a broker id, or empty for the defaults. `done`
// runs on the call's executor.
void AlterDynamicConfigs(Call& call, const RequestContext& context, ControllerCall change,
                         absl::AnyInvocable<void(const absl::Status&)> done);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_DYNAMIC_BROKER_CONFIGS_H_
