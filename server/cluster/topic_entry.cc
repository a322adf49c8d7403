#include "server/cluster/topic_entry.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server {

std::vector<ReplicaId> PartitionPlacement::goal() const {
  std::vector<ReplicaId> out;
  out.reserve(replicas.size());
  for (const PlacedReplica& placed : replicas) out.push_back(placed.replica);
  return out;
}

std::vector<NodeId> PartitionPlacement::nodes() const {
  std::vector<NodeId> out;
  out.reserve(replicas.size());
  for (const PlacedReplica& placed : replicas) out.push_back(placed.replica.node);
  return out;
}

const PlacedReplica* PartitionPlacement::OnNode(NodeId node) const {
  const auto at = std::find_if(replicas.begin(), replicas.end(), [&](const PlacedReplica& placed) {
    return placed.replica.node == node;
  });
  return at == replicas.end() ? nullptr : &*at;
}

bool PartitionPlacement::MayBeOn(NodeId node) const {
  return OnNode(node) != nullptr ||
         std::any_of(leaving.begin(), leaving.end(),
                     [node](const PlacedReplica& placed) { return placed.replica.node == node; });
}

UnusedOffsets TopicEntry::GapsOf(size_t partition) const {
  UnusedOffsets gaps = partitions[partition].gaps;
  const auto i = static_cast<int>(partition);
  if (mirror == nullptr || mirrored || i >= mirror->first_client_offsets_size()) return gaps;
  const int64_t to = mirror->first_client_offsets(i);
  const int64_t copied = i < mirror->promoted_ends_size() ? mirror->promoted_ends(i) : -1;
  gaps.Add({Offset(copied >= 0 ? copied : to - mirror->offset_gap()), Offset(to)});
  return gaps;
}

void TopicEntry::RecordGap(size_t partition, Offset end, int64_t size) {
  UnusedOffsets gaps = GapsOf(partition).Below(end);
  gaps.Add({end, end + size});
  partitions[partition].gaps = gaps;
}

std::string FoldedTopicName(std::string_view name) {
  std::string out(name);
  std::replace(out.begin(), out.end(), '.', '_');
  return out;
}

absl::Status UnknownTopic(std::string_view name) {
  return MakeError(Reason::UNKNOWN_TOPIC, "topic \"", name, "\" does not exist");
}

absl::Status MirroredTopicError(const TopicEntry& topic) {
  return MakeError(Reason::TOPIC_MIRRORED, "topic \"", topic.name, "\" follows a mirror's source");
}

absl::Status CheckPartition(const TopicEntry& topic, PartitionId partition) {
  if (partition.value() < topic.partitions.size()) return absl::OkStatus();
  return MakeError(Reason::UNKNOWN_PARTITION, "topic \"", topic.name, "\" has ",
                   topic.partitions.size(), " partitions, not ", partition);
}

absl::Status CheckTopicName(std::string_view name) {
  const auto legal = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == '-';
  };
  if (name.empty()) return MakeError(Reason::INVALID_TOPIC_NAME, "the topic name is empty");
  if (name.size() > limits::kMaxTopicNameBytes)
    return MakeError(Reason::INVALID_TOPIC_NAME, "the topic name has ", name.size(),
                     " characters, more than ", limits::kMaxTopicNameBytes);
  if (name == "." || name == "..")
    return MakeError(Reason::INVALID_TOPIC_NAME, "\"", name, "\" is not a topic name");
  const auto bad = std::find_if_not(name.begin(), name.end(), legal);
  if (bad != name.end())
    return MakeError(Reason::INVALID_TOPIC_NAME, "the topic name has an illegal character (byte ",
                     static_cast<int>(static_cast<unsigned char>(*bad)), ") at position ",
                     bad - name.begin());
  return absl::OkStatus();
}

}  // namespace varve::server
