#include "server/listeners/grpc/convert/status_codec.h"

#include <string>

#include "common/base/error_detail.h"
#include "common/base/error_outcome.h"
#include "common/base/text.h"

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

void EncodeStatus(const absl::Status& status, varve::v1::Status* out) {
  if (status.ok()) return;
  const ErrorInfo& info = InfoOf(ReasonOf(status));
  out->set_code(static_cast<int>(status.code()));
  out->set_message(EscapeText(MessageOf(status), kMaxErrorTextBytes));
  varve::v1::ErrorInfo details;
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

absl::Status DecodeStatus(const varve::v1::Status& encoded) {
  if (encoded.code() == 0) return absl::OkStatus();
  varve::v1::ErrorInfo details;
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

grpc::Status ToGrpcStatus(const absl::Status& status) {
  if (status.ok()) return grpc::Status::OK;
  varve::v1::Status encoded;
  EncodeStatus(status, &encoded);
  return {static_cast<grpc::StatusCode>(encoded.code()), encoded.message(),
          encoded.SerializeAsString()};
}

}  // namespace varve::server
