#include "server/listeners/grpc/convert/failed_items.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "varve/v1/queue.pb.h"

namespace varve::server {
namespace {

// The field `error` of the results that `list` holds, or null if it holds no results.
const google::protobuf::FieldDescriptor* ErrorFieldOf(
    const google::protobuf::FieldDescriptor& list) {
  if (!list.is_repeated() || list.message_type() == nullptr) return nullptr;
  const google::protobuf::FieldDescriptor* error = list.message_type()->FindFieldByName("error");
  return error != nullptr && error->message_type() != nullptr &&
                 error->message_type()->full_name() == "varve.v1.Status"
             ? error
             : nullptr;
}

std::pair<bool, bool> GravityOf(const absl::Status& error) {
  return {OutcomeOf(error) != Outcome::NOT_APPLIED, InfoOf(ReasonOf(error)).retryable};
}

void KeepGravest(absl::Status error, FailedItems& found) {
  if (found.error.ok() || GravityOf(error) > GravityOf(found.error)) found.error = std::move(error);
}

void NoteItemError(const varve::v1::Status& encoded, FailedItems& found) {
  // An error without details only refers to an earlier one.
  if (!found.error.ok() && encoded.details().empty()) return;
  KeepGravest(DecodeStatus(encoded), found);
}

void NoteResults(const google::protobuf::Message& message, FailedItems& found) {
  const google::protobuf::Reflection& fields = *message.GetReflection();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const google::protobuf::FieldDescriptor* list = message.GetDescriptor()->field(i);
    const google::protobuf::FieldDescriptor* error = ErrorFieldOf(*list);
    for (int at = 0; error != nullptr && at < fields.FieldSize(message, list); ++at) {
      const google::protobuf::Message& result = fields.GetRepeatedMessage(message, list, at);
      const auto& status =
          static_cast<const varve::v1::Status&>(result.GetReflection()->GetMessage(result, error));
      if (status.code() == 0) {
        found.some_succeeded = true;
        continue;
      }
      // The error of an item that has partly succeeded only sums up those of its parts.
      FailedItems parts;
      NoteResults(result, parts);
      found.some_succeeded = found.some_succeeded || parts.some_succeeded;
      if (!parts.some_succeeded || parts.error.ok()) NoteItemError(status, found);
      if (!parts.error.ok()) KeepGravest(std::move(parts.error), found);
    }
  }
}

}  // namespace

bool HasItemErrors(const google::protobuf::Descriptor& reply_type) {
  for (int i = 0; i < reply_type.field_count(); ++i)
    if (ErrorFieldOf(*reply_type.field(i)) != nullptr) return true;
  return reply_type.full_name() == varve::v1::RedriveQueueReply::descriptor()->full_name();
}

FailedItems FindFailedItems(const google::protobuf::Message& reply) {
  if (reply.GetDescriptor() == varve::v1::RedriveQueueReply::descriptor()) {
    const auto& redrive = static_cast<const varve::v1::RedriveQueueReply&>(reply);
    return {DecodeStatus(redrive.first_skip()), redrive.moved() > 0};
  }
  FailedItems found;
  NoteResults(reply, found);
  return found;
}

absl::Status PartlyWritten(const absl::Status& error) {
  absl::Status whole = AddContext(error, "a part has succeeded, and the rest has failed");
  KeepUnknownOutcome("UNKNOWN", &whole);
  return whole;
}

}  // namespace varve::server
