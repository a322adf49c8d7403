// Decodes the field tables of methods, and reports malformed ones.
#ifndef VARVE_SERVER_LISTENERS_AMQP_CODEC_H_
#define VARVE_SERVER_LISTENERS_AMQP_CODEC_H_

#include <optional>

#include "common/amqp/methods.h"
#include "common/base/error.h"
#include "server/listeners/amqp/protocol.h"
#include "server/queues/core/field_codec.h"

namespace varve::server::amqp {

namespace pb = ::varve::state::v1;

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
