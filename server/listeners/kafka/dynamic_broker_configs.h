// The brokers' dynamic settings in Kafka's config APIs. The caller checks the user's rights.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_DYNAMIC_BROKER_CONFIGS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_DYNAMIC_BROKER_CONFIGS_H_

#include <vector>
#include "absl/functional/any_invocable.h"
#include "server/api/messages.h"
#include "server/listeners/kafka/call.h"
#include "server/listeners/kafka/wire/describe_configs.h"

namespace varve::server::kafka {

// Appends the settings that are set for the node or by default. Node 0 stands for the defaults.
void DescribeDynamicConfigs(
    const Call& call, NodeId node,
    std::vector<wire::DescribeConfigsResponse::DescribeConfigsResourceResult>* out);

// `change.name` is a broker id, or empty for the defaults. `done` runs on the call's executor.
void AlterDynamicConfigs(Call& call, const RequestContext& context, AlterTopicRequest change,
                         absl::AnyInvocable<void(const absl::Status&)> done);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_DYNAMIC_BROKER_CONFIGS_H_
