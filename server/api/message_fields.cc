#include "server/api/message_fields.h"

#include <string>

#include "common/base/error_detail.h"
#include "common/base/error_outcome.h"
#include "common/base/text.h"
#include "varve/v1/error.pb.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

// A call's status travels twice in its trailers, of which a stock client accepts 8 KiB.
constexpr size_t kMaxErrorTextBytes = 1024;

}  // namespace

std::string_view NameOf(Outcome outcome) {
  switch (outcome) {
    case Outcome::NOT_APPLIED:
      return "NOT_APPLIED";
    case Outcome::APPLIED:
      return "APPLIED";
    case Outcome::UNKNOWN:
      return "UNKNOWN";
  }
  return "UNKNOWN";
}

void EncodeStatus(const absl::Status& status, v1::Status* out) {
  if (status.ok()) return;
  const ErrorInfo& info = InfoOf(ReasonOf(status));
  out->set_code(static_cast<int>(status.code()));
  out->set_message(EscapeText(MessageOf(status), kMaxErrorTextBytes));
  v1::ErrorInfo details;
  details.set_reason(std::string(info.name));
  details.set_domain("varve");
  auto& metadata = *details.mutable_metadata();
  metadata["outcome"] = std::string(NameOf(info.outcome));
  metadata["retryable"] = info.retryable ? "true" : "false";
  // The advice of a refusal may say to retry, although an earlier attempt may have taken effect.
  const bool in_doubt = ::varve::OutcomeOf(status) != info.outcome;
  metadata["advice"] = std::string((in_doubt ? InfoOf(Reason::OUTCOME_UNKNOWN) : info).advice);
  for (const auto& [name, value] : ErrorDetails(status))
    metadata[name] = EscapeText(value, kMaxErrorTextBytes);
  // The type URL of the standard message, which has the same fields: any gRPC tool decodes it.
  auto* any = out->add_details();
  any->set_type_url("type.googleapis.com/google.rpc.ErrorInfo");
  any->set_value(details.SerializeAsString());
}

absl::Status DecodeStatus(const v1::Status& encoded) {
  if (encoded.code() == 0) return absl::OkStatus();
  v1::ErrorInfo details;
  if (encoded.details().empty() || !details.ParseFromString(encoded.details(0).value()))
    details.Clear();
  absl::Status status = MakeErrorText(ReasonNamed(details.reason()), encoded.message());
  const ErrorInfo& info = InfoOf(ReasonOf(status));
  // EncodeStatus adds the reason's own values again.
  for (const auto& [name, value] : details.metadata()) {
    if (name == "retryable" || (name == "advice" && value == info.advice)) continue;
    if (name == "outcome" && (value != "UNKNOWN" || info.outcome == Outcome::UNKNOWN)) continue;
    SetErrorDetail(name, value, &status);
  }
  return status;
}

absl::StatusOr<Position> ReadPosition(const v1::Position& in) {
  switch (in.at_case()) {
    case v1::Position::kOffset:
      return Position(Offset(in.offset()));
    case v1::Position::kStart:
      if (!in.start()) break;
      return Position(StartPosition{});
    case v1::Position::kEnd:
      if (!in.end()) break;
      return Position(EndPosition{});
    case v1::Position::kAppendTimeMs:
      return Position(TimePosition{WallTime(in.append_time_ms())});
    case v1::Position::kTimestampMs:
      return Position(TimestampPosition{WallTime(in.timestamp_ms())});
    case v1::Position::AT_NOT_SET:
      break;
  }
  return MakeError(Reason::INVALID_REQUEST,
                   "the position names neither offset, start, end nor time");
}

}  // namespace varve::server
