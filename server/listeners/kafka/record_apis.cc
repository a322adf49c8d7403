#include "server/listeners/kafka/record_apis.h"

#include <utility>

namespace varve::server::kafka {
namespace {

// A broker that starts or stops may lack topics that exist, so the client must ask another one.
NamedTopic MissingTopic(const Call& call, ErrorCode error) {
  const absl::Status admitted = call.services().topology.Admit(call.Context());
  call.CountRefusal(admitted.ok() ? Reason::UNKNOWN_TOPIC : ReasonOf(admitted));
  return {admitted.ok() ? error : call.Error(admitted), {}};
}

}  // namespace

ErrorCode NamedTopic::ErrorOf(const Call& call, int32_t partition) const {
  if (error != ErrorCode::NONE) return error;
  if (partition >= 0 && static_cast<uint32_t>(partition) < summary.partitions)
    return ErrorCode::NONE;
  call.CountRefusal(Reason::UNKNOWN_PARTITION);
  return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
}

NamedTopic ResolveTopicName(const Call& call, const std::string& name) {
  if (const ErrorCode denied = call.AuthorizeTopic(name); denied != ErrorCode::NONE)
    return {denied, {}};
  absl::StatusOr<TopicSummary> topic = call.services().topology.FindTopic(name);
  if (!topic.ok()) return MissingTopic(call, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  return {ErrorCode::NONE, *std::move(topic)};
}

NamedTopic ResolveTopicId(const Call& call, TopicId id) {
  std::optional<TopicSummary> topic = call.services().topology.FindTopicById(id);
  if (!topic) return MissingTopic(call, ErrorCode::UNKNOWN_TOPIC_ID);
  const ErrorCode denied = call.AuthorizeTopic(topic->name);
  return {denied, *std::move(topic)};
}

ErrorCode PartitionError(const Call& call, const absl::Status& status, bool knows_storage_error) {
  const ErrorCode code = call.Error(status);
  // Every client refreshes its metadata and retries after NOT_LEADER_OR_FOLLOWER.
  const bool unexpected = code == ErrorCode::OFFSET_NOT_AVAILABLE ||
                          (code == ErrorCode::KAFKA_STORAGE_ERROR && !knows_storage_error);
  return unexpected ? ErrorCode::NOT_LEADER_OR_FOLLOWER : code;
}

ErrorCode CheckLeaderEpoch(int32_t expected, Term actual) {
  if (expected < 0 || static_cast<uint64_t>(expected) == actual.value()) return ErrorCode::NONE;
  return static_cast<uint64_t>(expected) < actual.value() ? ErrorCode::FENCED_LEADER_EPOCH
                                                          : ErrorCode::UNKNOWN_LEADER_EPOCH;
}

ErrorCode WithEpochCheckedFirst(const Call& call, const std::string& topic, PartitionId partition,
                                int32_t expected_epoch, ErrorCode error) {
  const std::optional<PartitionRoute> route = call.services().topology.Route(topic, partition);
  if (!route || (route->leader == NodeId{} && error == ErrorCode::NOT_LEADER_OR_FOLLOWER))
    return error;
  const ErrorCode stale = CheckLeaderEpoch(expected_epoch, route->leader_epoch);
  return stale == ErrorCode::NONE ? error : stale;
}

std::optional<PartitionRoute> LeaderHints::Find(const std::string& topic, int32_t partition,
                                                ErrorCode error) {
  if (error != ErrorCode::NOT_LEADER_OR_FOLLOWER && error != ErrorCode::FENCED_LEADER_EPOCH)
    return std::nullopt;
  std::optional<PartitionRoute> route =
      call_.services().topology.Route(topic, PartitionAt(partition));
  if (!endpoints_) endpoints_.emplace(call_);
  if (!route || !endpoints_->reachable().contains(route->leader)) return std::nullopt;
  named_.insert(route->leader);
  return route;
}

}  // namespace varve::server::kafka
