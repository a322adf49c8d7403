// The Kafka APIs for writing and reading records, and what their handlers share.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_RECORD_APIS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_RECORD_APIS_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "server/api/broker_service.h"
#include "server/api/topology.h"
#include "server/listeners/kafka/api_table.h"
#include "server/listeners/kafka/endpoints.h"

namespace varve::server::kafka {

// A topic that a request names, or the error for all of its partitions.
struct NamedTopic {
  ErrorCode error = ErrorCode::NONE;
  TopicSummary summary;
  // Also checks that the partition exists, and counts the refusal if it does not.
  [[nodiscard]] ErrorCode ErrorOf(const Call& call, int32_t partition) const;
};
// These also authorise. A client without the right does not learn whether the name exists.
NamedTopic ResolveTopicName(const Call& call, const std::string& name);
NamedTopic ResolveTopicId(const Call& call, TopicId id);

// The code for the failure of one partition, limited to the codes that this version knows.
ErrorCode PartitionError(const Call& call, const absl::Status& status, bool knows_storage_error);

// Compares a request's current_leader_epoch with the leader's. A negative one is not checked.
ErrorCode CheckLeaderEpoch(int32_t expected, Term actual);
// Kafka checks the epoch before the role and the offset. Returns the error of that check against
// the leader that this broker knows, or else `error`.
ErrorCode WithEpochCheckedFirst(const Call& call, const std::string& topic, PartitionId partition,
                                int32_t expected_epoch, ErrorCode error);

inline Isolation IsolationOfLevel(int8_t level) {
  return level == 0 ? Isolation::kReadUncommitted : Isolation::kReadCommitted;
}

// Names the current leaders in one response, which saves the client a Metadata request (KIP-951).
// Not thread-safe; the call must outlive it.
class LeaderHints {
 public:
  explicit LeaderHints(const Call& call) : call_(call) {}

  // Fills `hint` if `error` says that the client's leader is stale and the new one is known.
  template <class Hint>
  void Add(const std::string& topic, int32_t partition, ErrorCode error, Hint* hint) {
    if (const std::optional<PartitionRoute> route = Find(topic, partition, error)) {
      hint->leader_id = BrokerId(route->leader);
      hint->leader_epoch = static_cast<int32_t>(route->leader_epoch.value());
    }
  }
  template <class Response>
  void AddEndpoints(Response* response) const {
    for (const NodeId node : named_) {
      // Java compares all four fields with those of Metadata, and takes a mismatch for two brokers.
      const Endpoint& endpoint = endpoints_->reachable().at(node);
      response->node_endpoints.push_back(
          {BrokerId(node), endpoint.host, endpoint.port, endpoint.rack});
    }
  }

 private:
  std::optional<PartitionRoute> Find(const std::string& topic, int32_t partition, ErrorCode error);

  const Call& call_;
  std::optional<Endpoints> endpoints_;
  std::set<NodeId> named_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_RECORD_APIS_H_
