#include "server/listeners/grpc/convert/convert_groups.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/groups/group_limits.h"
#include "server/listeners/grpc/convert/convert.h"
#include "server/listeners/grpc/convert/convert_transactions.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;

absl::StatusOr<std::vector<TopicPartitions>> ReadTopics(
    const google::protobuf::RepeatedPtrField<v1::TopicPartitions>& in) {
  std::vector<TopicPartitions> out;
  size_t partitions = 0;
  for (const v1::TopicPartitions& topic : in) {
    partitions += static_cast<size_t>(topic.partitions_size());
    if (partitions > limits::kMaxPartitionsPerBroker)
      return MakeError(Reason::REQUEST_TOO_LARGE, "the request names more than ",
                       limits::kMaxPartitionsPerBroker, " partitions");
    out.push_back({topic.topic(), {}, {}});
    VARVE_RETURN_IF_ERROR(ReadTopicId(topic.topic_id(), &out.back().id));
    for (const uint32_t partition : topic.partitions())
      out.back().partitions.emplace_back(partition);
  }
  return out;
}

absl::StatusOr<Subscription> ReadSubscription(const v1::Subscription& in) {
  Subscription out;
  out.topics = {in.topics().begin(), in.topics().end()};
  out.pattern = in.pattern();
  switch (in.assignor()) {
    case v1::ASSIGNOR_UNSPECIFIED:
    case v1::ASSIGNOR_STICKY:
      out.assignor = Assignor::kSticky;
      break;
    case v1::ASSIGNOR_UNIFORM:
      out.assignor = Assignor::kUniform;
      break;
    case v1::ASSIGNOR_RANGE:
      out.assignor = Assignor::kRange;
      break;
    default:
      return MakeError(Reason::INVALID_REQUEST, "assignor ", static_cast<int>(in.assignor()),
                       " is not known");
  }
  out.session_timeout = in.session_timeout_ms() == 0 ? kDefaultSessionTimeout
                                                     : in.session_timeout_ms() * kMillisecond;
  out.progress_timeout = in.progress_timeout_ms() == 0
                             ? std::max(kDefaultProgressTimeout, out.session_timeout)
                             : in.progress_timeout_ms() * kMillisecond;
  out.disconnect_timeout = in.disconnect_timeout_ms() * kMillisecond;
  if (in.has_loop()) out.loop = {in.loop().dead_letter_topic()};
  return out;
}

v1::Assignor AssignorToProto(Assignor in) {
  switch (in) {
    case Assignor::kSticky:
      return v1::ASSIGNOR_STICKY;
    case Assignor::kUniform:
      return v1::ASSIGNOR_UNIFORM;
    case Assignor::kRange:
      return v1::ASSIGNOR_RANGE;
  }
  return v1::ASSIGNOR_UNSPECIFIED;
}

void WriteSubscription(const Subscription& in, v1::Subscription* out) {
  for (const std::string& topic : in.topics) out->add_topics(topic);
  out->set_pattern(in.pattern);
  out->set_assignor(AssignorToProto(in.assignor));
  out->set_session_timeout_ms(static_cast<uint32_t>(in.session_timeout / kMillisecond));
  out->set_progress_timeout_ms(static_cast<uint32_t>(in.progress_timeout / kMillisecond));
  out->set_disconnect_timeout_ms(static_cast<uint32_t>(in.disconnect_timeout / kMillisecond));
  if (in.loop) out->mutable_loop()->set_dead_letter_topic(in.loop->dead_letter_topic);
}

void WriteOffset(const FetchedOffset& in, v1::CommittedOffset* out) {
  out->set_topic(in.topic);
  if (!in.id.empty()) out->set_topic_id(IdBytes(in.id));
  out->set_partition(in.partition.value());
  if (!in.status.ok()) EncodeStatus(in.status, out->mutable_error());
  // Kafka clients may commit any negative number; this API has only -1 for "no position".
  out->set_offset(in.committed ? std::max<int64_t>(in.committed->offset.value(), -1) : -1);
  if (!in.committed) return;
  out->set_metadata(in.committed->metadata);
  out->set_leader_epoch(in.committed->leader_epoch);
  out->set_committed_ms(in.committed->committed.value());
}

void WriteSummary(const GroupSummary& in, v1::GroupSummary* out) {
  out->set_group(in.group);
  out->set_type(std::string(NameOf(in.type)));
  out->set_members(static_cast<uint32_t>(in.members));
  out->set_state(in.members == 0 ? v1::GROUP_STATE_EMPTY
                 : in.stable     ? v1::GROUP_STATE_STABLE
                                 : v1::GROUP_STATE_REBALANCING);
}

void WriteMember(const DescribedMember& in, v1::GroupMember* out) {
  out->set_member(in.member);
  out->set_client_id(in.client_id);
  out->set_epoch(in.epoch.value());
  out->set_joined_ms(in.joined.value());
  WriteSubscription(in.subscription, out->mutable_subscription());
  WriteTopics(in.assigned, out->mutable_assigned());
  WriteTopics(in.giving_up, out->mutable_giving_up());
  WriteTopics(in.awaited, out->mutable_awaited());
  out->set_instance_id(in.kafka.instance_id);
  out->set_client_host(in.kafka.client_host);
  out->set_silent_ms(static_cast<uint32_t>(in.silent / kMillisecond));
}

void WriteGroupSettings(const GroupOverrides& overrides,
                        google::protobuf::RepeatedPtrField<v1::GroupSetting>* out) {
  for (const GroupSettingRow& row : GroupSettingRows()) {
    v1::GroupSetting* to = out->Add();
    to->set_name(std::string(row.name));
    const auto own = overrides.find(to->name());
    to->set_is_default(own == overrides.end());
    to->set_value(to->is_default() ? std::string(row.default_value) : own->second);
  }
}

}  // namespace

void WriteTopics(const std::vector<TopicPartitions>& in,
                 google::protobuf::RepeatedPtrField<v1::TopicPartitions>* out) {
  for (const TopicPartitions& topic : in) {
    v1::TopicPartitions* to = out->Add();
    to->set_topic(topic.topic);
    if (topic.id) to->set_topic_id(IdBytes(*topic.id));
    for (const PartitionId partition : topic.partitions) to->add_partitions(partition.value());
  }
}

// --- Requests
// -------------------------------------------------------------------------------------

absl::StatusOr<HeartbeatRequest> FromProto(const v1::HeartbeatRequest& in) {
  HeartbeatRequest out;
  out.group = in.group();
  out.member = in.member();
  out.session = in.session();
  out.epoch = GroupEpoch(in.epoch());
  if (in.has_subscription()) {
    VARVE_ASSIGN_OR_RETURN(out.subscription, ReadSubscription(in.subscription()));
  }
  if (in.has_held()) {
    VARVE_ASSIGN_OR_RETURN(out.held, ReadTopics(in.held().topics()));
  }
  out.progress = in.progress();
  out.rejoin = in.rejoin();
  out.max_wait = in.max_wait_ms() * kMillisecond;
  out.required_features = Features(in.required_features());
  return out;
}

absl::StatusOr<LeaveGroupRequest> FromProto(const v1::LeaveGroupRequest& in) {
  return LeaveGroupRequest{in.group(), in.member(), in.session(), Features(in.required_features())};
}

absl::StatusOr<CommitOffsetsRequest> FromProto(const v1::CommitOffsetsRequest& in) {
  CommitOffsetsRequest out;
  out.group = in.group();
  out.member = in.member();
  out.session = in.session();
  out.epoch = GroupEpoch(in.epoch());
  out.number = in.number();
  if (!in.transactional_id().empty()) {
    VARVE_ASSIGN_OR_RETURN(const ProducerPair pair,
                           ReadProducerPair(in.producer_id(), in.producer_epoch()));
    out.transaction = OffsetTransaction{in.transactional_id(), pair};
  }
  for (const v1::OffsetToCommit& offset : in.offsets()) {
    CommitOffsetsRequest::Item& item = out.offsets.emplace_back();
    item.topic = offset.topic();
    VARVE_RETURN_IF_ERROR(ReadTopicId(offset.topic_id(), &item.id));
    item.partition = PartitionId(offset.partition());
    item.offset = Offset(offset.offset());
    item.metadata = offset.metadata();
    item.leader_epoch = offset.leader_epoch();
    item.dead_letters.assign(offset.dead_letters().begin(), offset.dead_letters().end());
  }
  out.required_features = Features(in.required_features());
  return out;
}

absl::StatusOr<FetchOffsetsRequest> FromProto(const v1::FetchOffsetsRequest& in) {
  FetchOffsetsRequest out;
  out.group = in.group();
  VARVE_ASSIGN_OR_RETURN(out.topics, ReadTopics(in.topics()));
  out.required_features = Features(in.required_features());
  return out;
}

absl::StatusOr<DescribeGroupRequest> FromProto(const v1::DescribeGroupRequest& in) {
  return DescribeGroupRequest{in.group(), Features(in.required_features())};
}

absl::StatusOr<GroupSettingsRequest> FromProto(const v1::GetGroupConfigRequest& in) {
  return GroupSettingsRequest{in.group(), {}, false, Features(in.required_features())};
}

absl::StatusOr<GroupSettingsRequest> FromProto(const v1::AlterGroupConfigRequest& in) {
  VARVE_ASSIGN_OR_RETURN(GroupSettingsChange change, GroupSettingsChangeOf(in));
  return GroupSettingsRequest{in.group(), std::move(change), in.validate_only(),
                              Features(in.required_features())};
}

// --- Replies
// --------------------------------------------------------------------------------------

void ToProto(const HeartbeatReply& in, v1::HeartbeatReply* out) {
  out->set_epoch(in.epoch.value());
  if (in.assignment) WriteTopics(*in.assignment, out->mutable_assignment()->mutable_topics());
  out->set_heartbeat_interval_ms(static_cast<uint32_t>(in.heartbeat_interval / kMillisecond));
}

void ToProto(const CommitOffsetsReply& in, v1::CommitOffsetsReply* out) {
  for (const CommitOffsetsReply::Result& result : in.results) {
    v1::CommitOffsetResult* to = out->add_results();
    to->set_topic(result.topic);
    to->set_partition(result.partition.value());
    if (!result.status.ok()) EncodeStatus(result.status, to->mutable_error());
  }
}

void ToProto(const FetchOffsetsReply& in, v1::FetchOffsetsReply* out) {
  for (const FetchedOffset& offset : in.offsets) WriteOffset(offset, out->add_offsets());
}

void ToProto(const ListGroupsReply& in, v1::ListGroupsReply* out) {
  for (const GroupSummary& group : in.groups) WriteSummary(group, out->add_groups());
  out->set_next_page_token(in.next_page_token);
}

void ToProto(const DescribeGroupReply& in, v1::DescribeGroupReply* out) {
  WriteSummary(in.summary, out->mutable_group());
  out->set_group_id(in.id.value());
  out->set_epoch(in.epoch.value());
  out->set_assignor(AssignorToProto(in.assignor));
  out->set_dead_letters(in.dead_letters.count);
  for (const std::string& topic : in.dead_letters.topics) out->add_dead_letter_topics(topic);
  out->set_last_member_was_loop(in.dead_letters.last_member_was_loop);
  if (in.summary.type == GroupType::kClassic) {
    out->set_assignor(v1::ASSIGNOR_UNSPECIFIED);
    out->set_protocol_type(in.summary.classic.protocol_type);
    out->set_protocol(in.summary.classic.protocol);
  }
  for (const DescribedMember& member : in.members) WriteMember(member, out->add_members());
  for (const DescribedPartition& partition : in.partitions) {
    v1::GroupPartition* to = out->add_partitions();
    WriteOffset(partition.committed, to->mutable_committed());
    to->set_member(partition.member);
    if (partition.pending) {
      to->mutable_pending()->set_offset(partition.pending->offset.offset.value());
      to->mutable_pending()->set_transactional_id(partition.pending->transaction.id);
    }
    if (!partition.lag_records) continue;
    to->set_lag_records(*partition.lag_records);
    to->set_lag_ms(partition.lag / kMillisecond);
  }
}

void ToProto(const GroupSettingsReply& in, v1::GetGroupConfigReply* out) {
  WriteGroupSettings(in.overrides, out->mutable_settings());
}

void ToProto(const GroupSettingsReply& in, v1::AlterGroupConfigReply* out) {
  WriteGroupSettings(in.overrides, out->mutable_settings());
}

}  // namespace varve::server
