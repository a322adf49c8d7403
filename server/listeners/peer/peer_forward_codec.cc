// The messages of PeerService::Forward. The controller validates their content.
#include <memory>
#include <string>
#include <utility>
#include <variant>

#include "common/base/error.h"
#include "server/api/flat_call.h"
#include "server/listeners/peer/peer_codec.h"

namespace varve::server {
namespace {

using ForwardMessage = internal::v1::ForwardRequest;

void WriteOperation(const ControllerRequest& in, ForwardMessage* out) {
  if (in.flat) return out->CopyFrom(WriteFlatForm(*in.call));
  out->set_operation(ForwardMessage::OPERATION_CONTROLLER_CALL);
  *out->mutable_controller_call() = *in.call;
}
void WriteOperation(const ChangeSecurityRequest& in, ForwardMessage* out) {
  out->set_operation(ForwardMessage::OPERATION_CHANGE_SECURITY);
  out->set_security_change(in.change);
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

// The sender has dropped the fields that it does not know itself. Any that is unknown here
// therefore comes from a newer broker, whose client relies on it.
absl::StatusOr<ForwardRequest> ReadControllerCall(const ControllerCall& in) {
  auto call = std::make_shared<ControllerCall>(in);
  call->DiscardUnknownFields();
  if (call->ByteSizeLong() != in.ByteSizeLong())
    return MakeError(Reason::UNSUPPORTED_FEATURE,
                     "the controller's release does not know a part of this request: finish the "
                     "upgrade first");
  return ControllerRequest{std::move(call)};
}

}  // namespace

void ToProto(const ForwardRequest& in, internal::v1::ForwardRequest* out) {
  std::visit([out](const auto& request) { WriteOperation(request, out); }, in);
}

absl::StatusOr<ForwardRequest> FromProto(const internal::v1::ForwardRequest& in) {
  switch (in.operation()) {
    case ForwardMessage::OPERATION_CONTROLLER_CALL:
      return ReadControllerCall(in.controller_call());
    case ForwardMessage::OPERATION_CHANGE_SECURITY:
      return ChangeSecurityRequest{in.security_change()};
    case ForwardMessage::OPERATION_MIRROR:
      return MirrorPeerRequest{in.mirror_call()};
    case ForwardMessage::OPERATION_GROUP:
      return GroupPeerRequest{in.group_call()};
    case ForwardMessage::OPERATION_BACKUP:
      return BackupPeerRequest{in.backup_call()};
    default:
      VARVE_ASSIGN_OR_RETURN(ControllerCall call, ReadFlatForm(in));
      return ControllerRequest{std::make_shared<ControllerCall>(std::move(call)), /*flat=*/true};
  }
}

void ToProto(const ForwardReply& in, internal::v1::ForwardReply* out) {
  out->set_metadata_index(in.metadata.value());
  if (!in.topic.empty()) out->set_topic_id(std::string(in.topic.view()));
  out->set_topic_value(in.topic_value);
  out->set_result(in.encoded_result);
}

absl::StatusOr<ForwardReply> FromProto(const internal::v1::ForwardReply& in) {
  TopicId id;
  if (!in.topic_id().empty() && !id.Read(in.topic_id()))
    return MakeError(Reason::INVALID_REQUEST, "topic_id has ", in.topic_id().size(),
                     " bytes, not 16");
  return ForwardReply{Index(in.metadata_index()), id, in.topic_value(), in.result()};
}

}  // namespace varve::server
