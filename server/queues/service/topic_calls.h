// The leader's side of the calls that append to a topic and read from it.
#ifndef VARVE_SERVER_QUEUES_SERVICE_TOPIC_CALLS_H_
#define VARVE_SERVER_QUEUES_SERVICE_TOPIC_CALLS_H_

#include <optional>

#include "server/queues/service/service_parts.h"

namespace varve::server {
class PartitionHost;
class WorkPool;
}  // namespace varve::server

namespace varve::server::queueing {

// The partition of an `append`, or the first one of a `fetch`, if this broker knows it.
std::optional<GroupId> PartitionOfTopicCall(const Catalogue& catalogue, const pb::LinkCall& call);

// Runs an `append`, `fetch` or `find_end` call on this broker's partitions, and sends the result to
// `from`. The caller has authorised it. Thread-safe.
void ServeTopicCall(const ServiceParts& parts, PartitionHost& host, WorkPool& workers, NodeId from,
                    pb::LinkCall call);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_TOPIC_CALLS_H_
