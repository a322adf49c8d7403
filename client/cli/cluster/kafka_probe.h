// Checks from this machine that the Kafka addresses which brokers advertise can be used.
#ifndef VARVE_CLIENT_CLI_CLUSTER_KAFKA_PROBE_H_
#define VARVE_CLIENT_CLI_CLUSTER_KAFKA_PROBE_H_

#include <string>
#include <vector>

#include "varve/admin.h"

namespace varve::cli {

// Adds the condition kafka_unreachable for each broker that answered over gRPC and whose Kafka
// address does not answer ApiVersions, or is another broker's too. Blocks for up to 3 s, plus name
// look-ups. A loopback address of a broker on another machine cannot be checked and is the
// default, so it gives one of the returned notes instead. The probe uses TLS if `security` does.
std::vector<std::string> ProbeKafkaAddresses(ClusterStatus& cluster,
                                             const SecurityOptions& security);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_KAFKA_PROBE_H_
