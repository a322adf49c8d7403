// Add no field here: release 0.7.0 would ignore it.
#include "server/api/flat_call.h"

#include <google/protobuf/util/message_differencer.h>

#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/api/feature_level.h"

namespace varve::server {
namespace {

static_assert(kLeastFeatureLevel < kFeatureLevel13, "No broker reads only the flat form any more.");

using FlatForm = internal::v1::ForwardRequest;

template <class From, class To>
void CopySettings(const From& from, To* to) {
  for (const auto& setting : from) {
    auto* copy = to->Add();
    copy->set_name(setting.name());
    copy->set_value(setting.value());
  }
}

// The flat form has fields of these names for every operation.
template <class From, class To>
void CopyKafkaOptions(const From& from, To* to) {
  to->set_kafka_ranges(from.kafka_ranges());
  to->set_replace_settings(from.replace_settings());
  CopySettings(from.append(), to->mutable_append());
  CopySettings(from.subtract(), to->mutable_subtract());
  *to->mutable_assignments() = from.assignments();
  to->set_any_count(from.any_count());
  to->set_cancel(from.cancel());
}

// These copy what release 0.7.0 reads for an operation, in either direction.
template <class From, class To>
void CopyNameAndId(const From& from, To* to) {
  to->set_name(from.name());
  to->set_id(from.id());
}
template <class From, class To>
void CopyNameAndCount(const From& from, To* to) {
  to->set_name(from.name());
  to->set_partitions(from.partitions());
}
template <class From, class To>
void CopyEdits(const From& from, To* to) {
  CopySettings(from.set(), to->mutable_set());
  *to->mutable_unset() = from.unset();
  to->set_validate_only(from.validate_only());
}
template <class From, class To>
void CopyCreation(const From& from, To* to) {
  CopyNameAndCount(from, to);
  to->set_replication_factor(from.replication_factor());
  to->set_validate_only(from.validate_only());
}
template <class From, class To>
void CopyAlteration(const From& from, To* to) {
  CopyNameAndId(from, to);
  CopyEdits(from, to);
  to->set_replication_factor(from.replication_factor());
}
template <class From, class To>
void CopyAddition(const From& from, To* to) {
  CopyNameAndId(from, to);
  to->set_partitions(from.partitions());
  to->set_validate_only(from.validate_only());
}

// Returns a call with the same effect, as ReadFlatForm would spell it.
ControllerCall InFlatSpelling(ControllerCall call) {
  call.mutable_kafka();
  // The broker that admitted the call has checked the features.
  if (const auto* field = RequestFieldOf(call)) {
    auto* request = ControllerCall::GetReflection()->MutableMessage(&call, field);
    if (const auto* features = field->message_type()->FindFieldByName("required_features"))
      request->GetReflection()->ClearField(request, features);
  }
  if (!call.create_topic().has_config()) return call;
  v1::CreateTopicRequest& create = *call.mutable_create_topic();
  v1::TopicConfig& config = *create.mutable_config();
  SettingMessages settings;
  if (config.max_batch_bytes() != 0)
    AddSetting("max.batch.bytes", StrCat(config.max_batch_bytes()), &settings);
  if (config.segment_bytes() != 0)
    AddSetting("segment.bytes", StrCat(config.segment_bytes()), &settings);
  settings.MergeFrom(create.settings());
  create.mutable_settings()->Swap(&settings);
  config.clear_max_batch_bytes();
  config.clear_segment_bytes();
  if (config.ByteSizeLong() == 0) create.clear_config();
  return call;
}

// Returns the name of the first field that is set in `sent` and not in `read`, or an empty one.
std::string FindLostField(const google::protobuf::Message& sent,
                          const google::protobuf::Message& read) {
  const google::protobuf::Reflection& access = *sent.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  access.ListFields(sent, &fields);
  for (const auto* field : fields) {
    if (field->is_repeated() ? access.FieldSize(read, field) == 0 : !access.HasField(read, field))
      return std::string(field->name());
    if (field->is_repeated() || field->message_type() == nullptr) continue;
    std::string lost =
        FindLostField(access.GetMessage(sent, field), access.GetMessage(read, field));
    if (!lost.empty()) return lost;
  }
  return "";
}

}  // namespace

absl::Status CheckFitsFlatForm(const ControllerCall& call) {
  const ControllerCall sent = InFlatSpelling(call);
  const ControllerCall read = ReadFlatForm(WriteFlatForm(call)).value_or(ControllerCall());
  google::protobuf::util::MessageDifferencer differencer;
  for (const char* only_in_replies : {"is_default", "from_cluster"})
    differencer.IgnoreField(v1::TopicSetting::descriptor()->FindFieldByName(only_in_replies));
  if (differencer.Compare(sent, read)) return absl::OkStatus();
  const std::string lost = FindLostField(sent, read);
  return MakeError(Reason::UNSUPPORTED_FEATURE, "below feature level 13, a broker cannot pass ",
                   lost.empty() ? "this request" : lost, " on to the controller");
}

FlatForm WriteFlatForm(const ControllerCall& call) {
  const ControllerCall in = InFlatSpelling(call);
  FlatForm out;
  CopyKafkaOptions(in.kafka(), &out);
  if (in.has_author()) *out.mutable_author() = in.author();
  if (in.has_create_topic()) {
    out.set_operation(FlatForm::OPERATION_CREATE_TOPIC);
    CopyCreation(in.create_topic(), &out);
    CopySettings(in.create_topic().settings(), out.mutable_set());
  } else if (in.has_alter_topic()) {
    out.set_operation(FlatForm::OPERATION_ALTER_TOPIC);
    CopyAlteration(in.alter_topic(), &out);
  } else if (in.has_add_partitions()) {
    out.set_operation(FlatForm::OPERATION_ADD_PARTITIONS);
    CopyAddition(in.add_partitions(), &out);
  } else if (in.has_delete_topic()) {
    out.set_operation(FlatForm::OPERATION_DELETE_TOPIC);
    CopyNameAndId(in.delete_topic(), &out);
  } else if (in.has_ensure_topic()) {
    out.set_operation(FlatForm::OPERATION_ENSURE_TOPIC);
    CopyNameAndCount(in.ensure_topic(), &out);
  } else if (in.has_describe_quorum()) {
    out.set_operation(FlatForm::OPERATION_DESCRIBE_QUORUM);
  } else if (in.has_move_partition()) {
    out.set_operation(FlatForm::OPERATION_MOVE_PARTITION);
    out.set_name(in.move_partition().topic());
    out.set_partitions(in.move_partition().partition());
    *out.add_assignments()->mutable_nodes() = in.move_partition().replica_nodes();
  } else if (in.has_alter_broker_settings()) {
    out.set_operation(FlatForm::OPERATION_ALTER_BROKER_SETTINGS);
    CopyEdits(in.alter_broker_settings(), &out);
    out.add_assignments()->add_nodes(in.alter_broker_settings().node());
  }
  return out;
}

absl::StatusOr<ControllerCall> ReadFlatForm(const FlatForm& flat) {
  ControllerCall out;
  CopyKafkaOptions(flat, out.mutable_kafka());
  if (flat.has_author()) *out.mutable_author() = flat.author();
  const FlatForm::Operation operation = flat.operation();
  if (operation == FlatForm::OPERATION_CREATE_TOPIC) {
    CopyCreation(flat, out.mutable_create_topic());
    CopySettings(flat.set(), out.mutable_create_topic()->mutable_settings());
  } else if (operation == FlatForm::OPERATION_ALTER_TOPIC) {
    CopyAlteration(flat, out.mutable_alter_topic());
  } else if (operation == FlatForm::OPERATION_ADD_PARTITIONS) {
    CopyAddition(flat, out.mutable_add_partitions());
  } else if (operation == FlatForm::OPERATION_DELETE_TOPIC) {
    CopyNameAndId(flat, out.mutable_delete_topic());
  } else if (operation == FlatForm::OPERATION_ENSURE_TOPIC) {
    CopyNameAndCount(flat, out.mutable_ensure_topic());
  } else if (operation == FlatForm::OPERATION_DESCRIBE_QUORUM) {
    out.mutable_describe_quorum();
  } else if (operation == FlatForm::OPERATION_MOVE_PARTITION) {
    if (flat.assignments_size() != 1)
      return MakeError(Reason::INVALID_REQUEST, "a move needs exactly one list of nodes");
    out.mutable_move_partition()->set_topic(flat.name());
    out.mutable_move_partition()->set_partition(flat.partitions());
    *out.mutable_move_partition()->mutable_replica_nodes() = flat.assignments(0).nodes();
    out.mutable_kafka()->clear_assignments();
  } else if (operation == FlatForm::OPERATION_ALTER_BROKER_SETTINGS) {
    if (flat.assignments_size() != 1 || flat.assignments(0).nodes_size() != 1)
      return MakeError(Reason::INVALID_REQUEST, "a change of settings needs exactly one node");
    CopyEdits(flat, out.mutable_alter_broker_settings());
    out.mutable_alter_broker_settings()->set_node(flat.assignments(0).nodes(0));
    out.mutable_kafka()->clear_assignments();
  } else {
    return MakeError(Reason::UNSUPPORTED_FEATURE, "this broker does not know operation ",
                     static_cast<int>(operation));
  }
  return out;
}

}  // namespace varve::server
