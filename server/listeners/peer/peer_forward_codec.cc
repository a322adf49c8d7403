// The messages of PeerService::Forward. The controller validates their content.
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/peer/peer_codec.h"

namespace varve::server {
namespace {

using ForwardMessage = internal::v1::ForwardRequest;
using ForwardedSettings = google::protobuf::RepeatedPtrField<internal::v1::ForwardedSetting>;

void WriteForwardedSettings(const std::vector<TopicSetting>& settings, ForwardedSettings* out) {
  for (const TopicSetting& setting : settings) {
    internal::v1::ForwardedSetting* written = out->Add();
    written->set_name(setting.name);
    written->set_value(setting.value);
  }
}

std::vector<TopicSetting> ReadForwardedSettings(const ForwardedSettings& in) {
  std::vector<TopicSetting> out;
  for (const auto& setting : in) out.push_back({setting.name(), setting.value()});
  return out;
}

void WriteAssignments(const std::vector<std::vector<NodeId>>& assignments, ForwardMessage* out) {
  for (const std::vector<NodeId>& nodes : assignments) {
    internal::v1::NodeList* list = out->add_assignments();
    for (const NodeId node : nodes) list->add_nodes(node.value());
  }
}

std::vector<std::vector<NodeId>> ReadAssignments(const ForwardMessage& in) {
  std::vector<std::vector<NodeId>> out;
  for (const internal::v1::NodeList& list : in.assignments()) {
    std::vector<NodeId>& nodes = out.emplace_back();
    for (const uint32_t node : list.nodes()) nodes.emplace_back(node);
  }
  return out;
}

void WriteAuthor(const Author& author, ForwardMessage* out) {
  if (author == Author{}) return;
  internal::v1::ForwardedAuthor* written = out->mutable_author();
  written->set_user(author.user);
  written->set_client_id(author.client_id);
  written->set_protocol(author.protocol);
  written->set_address(author.address);
}

Author ReadAuthor(const ForwardMessage& in) {
  const internal::v1::ForwardedAuthor& author = in.author();
  return {author.user(), author.client_id(), author.protocol(), author.address()};
}

absl::StatusOr<std::optional<TopicId>> ReadForwardedTopicId(const std::string& bytes) {
  if (bytes.empty()) return std::nullopt;
  if (TopicId id; id.Read(bytes)) return id;
  return MakeError(Reason::INVALID_REQUEST, "topic_id has ", bytes.size(), " bytes, not 16");
}

void WriteOperation(const CreateTopicRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_CREATE_TOPIC);
  out->set_name(in.name);
  out->set_partitions(in.partitions);
  out->set_replication_factor(in.replication_factor);
  out->set_validate_only(in.validate_only);
  out->set_kafka_ranges(in.kafka_ranges);
  // These two are all that a listener puts into `config`.
  if (in.config.max_batch_bytes != 0)
    WriteForwardedSettings({{"max.batch.bytes", StrCat(in.config.max_batch_bytes)}},
                           out->mutable_set());
  if (in.config.segment_bytes != 0)
    WriteForwardedSettings({{"segment.bytes", StrCat(in.config.segment_bytes)}},
                           out->mutable_set());
  WriteForwardedSettings(in.settings, out->mutable_set());
  WriteAssignments(in.assignments, out);
}

void WriteOperation(const AlterTopicRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_ALTER_TOPIC);
  out->set_name(in.name);
  if (in.id) out->set_topic_id(std::string(in.id->view()));
  out->set_replication_factor(in.replication_factor);
  out->set_validate_only(in.validate_only);
  out->set_kafka_ranges(in.kafka_ranges);
  out->set_replace_settings(in.replace_settings);
  WriteForwardedSettings(in.set, out->mutable_set());
  WriteForwardedSettings(in.append, out->mutable_append());
  WriteForwardedSettings(in.subtract, out->mutable_subtract());
  for (const std::string& name : in.unset) out->add_unset(name);
  WriteAuthor(in.author, out);
}

void WriteOperation(const AddPartitionsRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_ADD_PARTITIONS);
  out->set_name(in.name);
  if (in.id) out->set_topic_id(std::string(in.id->view()));
  out->set_partitions(in.partitions);
  out->set_validate_only(in.validate_only);
  WriteAssignments(in.assignments, out);
}

void WriteOperation(const DeleteTopicRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_DELETE_TOPIC);
  out->set_name(in.name);
  if (in.id) out->set_topic_id(std::string(in.id->view()));
}

void WriteOperation(const MovePartitionRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_MOVE_PARTITION);
  out->set_name(in.topic);
  out->set_partitions(in.partition.value());
  out->set_any_count(in.any_count);
  out->set_cancel(in.cancel);
  WriteAssignments({in.nodes}, out);
}

void WriteOperation(const EnsureTopicRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_ENSURE_TOPIC);
  out->set_name(in.name);
  out->set_partitions(in.partitions);
}

void WriteOperation(const ChangeSecurityRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_CHANGE_SECURITY);
  out->set_security_change(in.change);
}

void WriteOperation(const AlterBrokerSettingsRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_ALTER_BROKER_SETTINGS);
  out->add_assignments()->add_nodes(in.node.value());
  out->set_kafka_ranges(in.kafka_ranges);
  WriteForwardedSettings(in.append, out->mutable_append());
  WriteForwardedSettings(in.subtract, out->mutable_subtract());
  out->set_validate_only(in.validate_only);
  WriteForwardedSettings(in.set, out->mutable_set());
  for (const std::string& name : in.unset) out->add_unset(name);
  WriteAuthor(in.author, out);
}

void WriteOperation(const MirrorPeerRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_MIRROR);
  out->set_mirror_call(in.call);
}
void WriteOperation(const GroupPeerRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_GROUP);
  out->set_group_call(in.call);
}
void WriteOperation(const BackupPeerRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_BACKUP);
  out->set_backup_call(in.call);
}
void WriteOperation(const DescribeQuorumRequest& /*in*/, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_DESCRIBE_QUORUM);
}

CreateTopicRequest ReadForwardedCreate(const ForwardMessage& in) {
  CreateTopicRequest out;
  out.name = in.name();
  out.partitions = in.partitions();
  out.replication_factor = in.replication_factor();
  out.validate_only = in.validate_only();
  out.kafka_ranges = in.kafka_ranges();
  out.settings = ReadForwardedSettings(in.set());
  out.assignments = ReadAssignments(in);
  return out;
}

AlterTopicRequest ReadForwardedAlter(const ForwardMessage& in, const std::optional<TopicId>& id) {
  AlterTopicRequest out;
  out.name = in.name();
  out.id = id;
  out.replication_factor = in.replication_factor();
  out.validate_only = in.validate_only();
  out.kafka_ranges = in.kafka_ranges();
  out.replace_settings = in.replace_settings();
  out.set = ReadForwardedSettings(in.set());
  out.append = ReadForwardedSettings(in.append());
  out.subtract = ReadForwardedSettings(in.subtract());
  out.unset.assign(in.unset().begin(), in.unset().end());
  out.author = ReadAuthor(in);
  return out;
}

}  // namespace

void ToProto(const ForwardRequest& in, internal::v1::ForwardRequest* out) {
  std::visit([out](const auto& request) { WriteOperation(request, out); }, in);
}

absl::StatusOr<ForwardRequest> FromProto(const internal::v1::ForwardRequest& in) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<TopicId> id, ReadForwardedTopicId(in.topic_id()));
  switch (in.operation()) {
    case ForwardMessage::OPERATION_CREATE_TOPIC:
      return ReadForwardedCreate(in);
    case ForwardMessage::OPERATION_ALTER_TOPIC:
      return ReadForwardedAlter(in, id);
    case ForwardMessage::OPERATION_ADD_PARTITIONS:
      return AddPartitionsRequest{in.name(),          id, in.partitions(),
                                  in.validate_only(), {}, ReadAssignments(in)};
    case ForwardMessage::OPERATION_DELETE_TOPIC:
      return DeleteTopicRequest{in.name(), id, {}};
    case ForwardMessage::OPERATION_MOVE_PARTITION:
      if (in.assignments_size() != 1)
        return MakeError(Reason::INVALID_REQUEST, "a move needs exactly one list of nodes");
      return MovePartitionRequest{
          in.name(),  PartitionId(in.partitions()), ReadAssignments(in).front(), {}, in.any_count(),
          in.cancel()};
    case ForwardMessage::OPERATION_ENSURE_TOPIC:
      return EnsureTopicRequest{in.name(), in.partitions()};
    case ForwardMessage::OPERATION_CHANGE_SECURITY:
      return ChangeSecurityRequest{in.security_change()};
    case ForwardMessage::OPERATION_ALTER_BROKER_SETTINGS:
      if (in.assignments_size() != 1 || in.assignments(0).nodes_size() != 1)
        return MakeError(Reason::INVALID_REQUEST, "a change of settings needs exactly one node");
      return AlterBrokerSettingsRequest{NodeId(in.assignments(0).nodes(0)),
                                        ReadForwardedSettings(in.set()),
                                        {in.unset().begin(), in.unset().end()},
                                        in.validate_only(),
                                        {},
                                        in.kafka_ranges(),
                                        ReadForwardedSettings(in.append()),
                                        ReadForwardedSettings(in.subtract()),
                                        ReadAuthor(in)};
    case ForwardMessage::OPERATION_MIRROR:
      return MirrorPeerRequest{in.mirror_call()};
    case ForwardMessage::OPERATION_GROUP:
      return GroupPeerRequest{in.group_call()};
    case ForwardMessage::OPERATION_BACKUP:
      return BackupPeerRequest{in.backup_call()};
    case ForwardMessage::OPERATION_DESCRIBE_QUORUM:
      return DescribeQuorumRequest{};
    default:
      return MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know operation ",
                       static_cast<int>(in.operation()));
  }
}

void ToProto(const ForwardReply& in, internal::v1::ForwardReply* out) {
  out->set_metadata_index(in.metadata.value());
  if (!in.topic.empty()) out->set_topic_id(std::string(in.topic.view()));
  out->set_topic_value(in.topic_value);
  out->set_result(in.encoded_result);
}

absl::StatusOr<ForwardReply> FromProto(const internal::v1::ForwardReply& in) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<TopicId> id, ReadForwardedTopicId(in.topic_id()));
  return ForwardReply{Index(in.metadata_index()), id.value_or(TopicId{}), in.topic_value(),
                      in.result()};
}

}  // namespace varve::server
