// The cluster's settings under the names and in the units of Kafka's broker configs.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_CLUSTER_CONFIGS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_CLUSTER_CONFIGS_H_

#include <vector>

#include "absl/status/status.h"
#include "server/cluster/cluster_settings.h"
#include "server/listeners/kafka/dynamic_broker_configs.h"

namespace varve::server::kafka {

// What an operator has set is a dynamic default of all brokers, and the rest is static. With
// `only_dynamic`, the rest is left out.
void DescribeClusterConfigs(
    const ClusterSettings& settings, bool only_dynamic,
    std::vector<wire::DescribeConfigsResponse::DescribeConfigsResourceResult>* out);

// Moves the cluster's settings in a call of alter_broker_settings to their own fields. With
// `replace`, it also unsets those that an operator has set and the call does not name.
absl::Status TranslateClusterConfigs(const ClusterSettings& settings, bool replace,
                                     ControllerCall* call);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_CLUSTER_CONFIGS_H_
