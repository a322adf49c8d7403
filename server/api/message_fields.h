// Reads and writes the fields of public messages that have a type of their own in the broker.
#ifndef VARVE_SERVER_API_MESSAGE_FIELDS_H_
#define VARVE_SERVER_API_MESSAGE_FIELDS_H_

#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/clock.h"
#include "server/api/messages.h"

namespace varve::v1 {
class Position;
class Status;
}  // namespace varve::v1

namespace varve::server {

// "NOT_APPLIED", "APPLIED", "UNKNOWN"
std::string_view NameOf(Outcome outcome);
// Code, text and one ErrorInfo with reason, outcome, retryable and advice. An OK status gives an
// empty one.
void EncodeStatus(const absl::Status& status, v1::Status* out);
// The reverse of EncodeStatus. An unknown reason becomes INTERNAL.
absl::Status DecodeStatus(const v1::Status& encoded);
// Sets the field `error` of one item's result, unless the status is OK.
template <class Result>
void SetItemError(const absl::Status& status, Result* result) {
  if (!status.ok()) EncodeStatus(status, result->mutable_error());
}
// The errors among the `results` of a reply.
template <class Message>
std::vector<absl::Status> ItemErrorsOf(const Message& reply) {
  std::vector<absl::Status> errors;
  for (const auto& result : reply.results())
    if (result.has_error()) errors.push_back(DecodeStatus(result.error()));
  return errors;
}

inline uint64_t ElapsedMs(Nanos span) {
  return span <= 0 ? 0 : static_cast<uint64_t>(span / kMillisecond);
}

// INVALID_REQUEST if the message is empty.
absl::StatusOr<Position> ReadPosition(const v1::Position& in);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_MESSAGE_FIELDS_H_
