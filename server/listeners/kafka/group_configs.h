// The settings of groups in Kafka's config APIs. The service checks the user's rights.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_GROUP_CONFIGS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_GROUP_CONFIGS_H_

#include "absl/functional/any_invocable.h"
#include "server/api/messages.h"
#include "server/kafka_protocol/wire/describe_configs.h"
#include "server/listeners/kafka/call.h"

namespace varve::server::kafka {

// Fills in the settings or the error of the group that `result` names. `result` must stay valid
// until `done` runs, on the call's executor.
void DescribeGroupConfigs(const CallPtr& call,
                          wire::DescribeConfigsResponse::DescribeConfigsResult* result, Task done);

// `change` is a call of alter_topic that names the group. `done` runs on the call's executor.
void AlterGroupConfigs(Call& call, const ControllerCall& change,
                       absl::AnyInvocable<void(const absl::Status&)> done);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_GROUP_CONFIGS_H_
