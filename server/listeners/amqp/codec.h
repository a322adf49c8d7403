// Decodes methods and their field tables.
#ifndef VARVE_SERVER_LISTENERS_AMQP_CODEC_H_
#define VARVE_SERVER_LISTENERS_AMQP_CODEC_H_

#include <string_view>

#include "common/base/error.h"
#include "server/listeners/amqp/methods.h"
#include "server/queues/core/field_codec.h"

namespace varve::server::amqp {

namespace pb = ::varve::state::v1;
using queues::FieldReader;
using queues::FieldWriter;

// The id at the start of a method frame's payload, or 0 if the payload is too short.
inline MethodId MethodIdOf(std::string_view payload) {
  return payload.size() < sizeof(MethodId) ? 0 : LoadBig<MethodId>(payload.data());
}

// Returns false unless `payload` is exactly one method of this type.
template <class AnyMethod>
[[nodiscard]] bool DecodeMethod(std::string_view payload, AnyMethod& method) {
  FieldReader reader(payload);
  MethodId id = 0;
  reader(id);
  method.Fields(reader);
  return reader.done() && id == AnyMethod::kId;
}

inline Failure MalformedMethod(MethodId id) {
  return {ReplyCode::kFrameError, "the fields of the method do not match the size of its frame",
          id};
}

// A malformed table closes the connection, and one beyond the limits only the channel.
[[nodiscard]] inline MaybeFailure DecodeTable(TableBytes table, pb::FieldTable& out) {
  const absl::Status status = queues::DecodeFieldTable(table.bytes, out);
  if (status.ok()) return std::nullopt;
  Failure failure = FailureOf(status);
  if (ReasonOf(status) == Reason::INVALID_MESSAGE) failure.code = ReplyCode::kSyntaxError;
  return failure;
}

}  // namespace varve::server::amqp

#endif  // VARVE_SERVER_LISTENERS_AMQP_CODEC_H_
