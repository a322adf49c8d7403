#include "client/core/status_mapping.h"

#include <algorithm>

#include "client_wire/error.pb.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr char kCauseDetail[] = "cause";

RequestOutcome OutcomeOf(Outcome outcome) {
  switch (outcome) {
    case Outcome::NOT_APPLIED:
      return RequestOutcome::kNotApplied;
    case Outcome::APPLIED:
      return RequestOutcome::kApplied;
    case Outcome::UNKNOWN:
      break;
  }
  return RequestOutcome::kUnknown;
}

StatusParts PartsOf(Reason reason, std::string text) {
  const ErrorInfo& row = InfoOf(reason);
  StatusParts parts;
  parts.reason = row.name;
  parts.message = std::move(text);
  parts.advice = row.advice;
  parts.retryable = row.retryable;
  parts.outcome = OutcomeOf(row.outcome);
  return parts;
}

// For errors of gRPC itself and of proxies, which carry no reason.
Reason ReasonOfCode(int code) {
  switch (static_cast<absl::StatusCode>(code)) {
    case absl::StatusCode::kCancelled:
      return Reason::CANCELLED;
    case absl::StatusCode::kInvalidArgument:
      return Reason::INVALID_REQUEST;
    case absl::StatusCode::kDeadlineExceeded:
      return Reason::DEADLINE_EXCEEDED;
    case absl::StatusCode::kPermissionDenied:
      return Reason::PERMISSION_DENIED;
    case absl::StatusCode::kUnauthenticated:
      return Reason::UNAUTHENTICATED;
    case absl::StatusCode::kResourceExhausted:
      return Reason::REQUEST_TOO_LARGE;
    case absl::StatusCode::kUnimplemented:
      return Reason::UNSUPPORTED_FEATURE;
    case absl::StatusCode::kUnavailable:
      return Reason::UNAVAILABLE;
    default:
      return Reason::INTERNAL;
  }
}

void TakeMetadata(const wire::ErrorInfo& info, StatusParts* parts) {
  for (const auto& [key, value] : info.metadata()) {
    if (key == "outcome") {
      parts->outcome = value == "NOT_APPLIED" ? RequestOutcome::kNotApplied
                       : value == "APPLIED"   ? RequestOutcome::kApplied
                                              : RequestOutcome::kUnknown;
    } else if (key == "retryable") {
      parts->retryable = value == "true";
    } else if (key == "advice") {
      parts->advice = value;
    } else {
      parts->details.emplace_back(key, value);
    }
  }
  std::sort(parts->details.begin(), parts->details.end());
}

}  // namespace

Status ErrorText(Reason reason, std::string text) {
  return Status(PartsOf(reason, std::move(text)));
}

Status WithOutcome(const Status& status, RequestOutcome outcome) {
  StatusParts parts = status.parts();
  // The advice of a refusal may say to retry. An aborted transaction has no effect in any case.
  if (outcome == RequestOutcome::kUnknown && parts.outcome == RequestOutcome::kNotApplied &&
      !HasReason(status, Reason::TRANSACTION_ABORTED))
    parts.advice = InfoOf(Reason::OUTCOME_UNKNOWN).advice;
  parts.outcome = outcome;
  // It describes one attempt, and the outcome the whole request.
  std::erase_if(parts.details, [](const auto& detail) { return detail.first == kUnsent; });
  return Status(std::move(parts));
}

Status ErrorOfWrite(const Status& last, bool in_doubt) {
  if (last.outcome() == RequestOutcome::kApplied) return last;
  if (!in_doubt && last.outcome() == RequestOutcome::kNotApplied) return last;
  if ((!in_doubt && !last.Detail(kUnsent).empty()) || HasReason(last, Reason::TRANSACTION_ABORTED))
    return WithOutcome(last, RequestOutcome::kNotApplied);
  if (HasReason(last, Reason::OUTCOME_UNKNOWN)) return WithOutcome(last, RequestOutcome::kUnknown);
  StatusParts parts =
      PartsOf(Reason::OUTCOME_UNKNOWN, StrCat("the write may have taken effect; it ended with ",
                                              last.reason(), ": ", last.message()));
  // The refusal of a batch that could not be split says nothing against most of its records.
  parts.retryable = last.retryable() || BlamesRecord(last);
  parts.details = WithOutcome(last, RequestOutcome::kUnknown).parts().details;
  return WithDetails(Status(std::move(parts)), {{kCauseDetail, std::string(last.reason())}});
}

Status ErrorOfChange(const Status& last, bool in_doubt) {
  if (last.retryable()) return ErrorOfWrite(last, in_doubt);
  return in_doubt && !last.ok() ? WithOutcome(last, RequestOutcome::kUnknown) : last;
}

Reason ReasonBehind(const Status& error) {
  const bool has_cause =
      HasReason(error, Reason::OUTCOME_UNKNOWN) && !error.Detail(kCauseDetail).empty();
  return ReasonNamed(has_cause ? error.Detail(kCauseDetail) : error.reason());
}

Status WithDetails(const Status& status, std::vector<std::pair<std::string, std::string>> more) {
  StatusParts parts = status.parts();
  for (auto& detail : more) {
    std::erase_if(parts.details, [&](const auto& old) { return old.first == detail.first; });
    parts.details.push_back(std::move(detail));
  }
  return Status(std::move(parts));
}

Status WithAdvice(const Status& status, std::string advice) {
  StatusParts parts = status.parts();
  parts.advice = std::move(advice);
  return Status(std::move(parts));
}

Status WithReadAdvice(const Status& status) {
  if (!HasReason(status, Reason::DEADLINE_EXCEEDED)) return status;
  return WithAdvice(status, "Allow more time, or check the cluster with 'varve doctor'.");
}

bool BlamesRecord(const Status& status) {
  return !status.ok() && InfoOf(ReasonNamed(status.reason())).blames_record;
}

Status NotRetryable(const Status& status) {
  StatusParts parts = status.parts();
  parts.retryable = false;
  return Status(std::move(parts));
}

Status Closed(std::string_view what, Reason reason) {
  return NotRetryable(WithAdvice(Error(reason, "the ", what, " is closed"), ""));
}

Status CheckUtf8(std::string_view what, std::string_view text) {
  if (IsUtf8(text)) return {};
  return WithAdvice(Error(Reason::INVALID_REQUEST, what, " is not UTF-8"), "Convert it to UTF-8.");
}

Status FromAbsl(const absl::Status& status) {
  if (status.ok()) return {};
  return ErrorText(ReasonOf(status), std::string(MessageOf(status)));
}

Status FromWire(const wire::Status& status) {
  if (status.code() == 0) return {};
  for (const wire::Any& detail : status.details()) {
    wire::ErrorInfo info;
    if (!detail.type_url().ends_with("ErrorInfo") || !info.ParseFromString(detail.value()))
      continue;
    const Reason known = ReasonNamed(info.reason());
    StatusParts parts = PartsOf(known, status.message());
    if (parts.reason != info.reason()) {  // of a newer broker: believe what it says
      parts.reason = info.reason();
      parts.advice.clear();
    }
    TakeMetadata(info, &parts);
    return Status(std::move(parts));
  }
  return ErrorText(ReasonOfCode(status.code()), status.message());
}

Status FromRpc(const RpcStatus& status, std::string_view address) {
  if (status.code == 0) return {};
  if (!status.cause.ok()) return status.cause;
  wire::Status details;
  if (!status.details.empty() && details.ParseFromString(status.details) && details.code() != 0) {
    return FromWire(details);
  }
  // A broker's own errors have details. These come from a proxy, or from a stream that was reset,
  // as by a broker that is short of memory.
  const auto code = static_cast<absl::StatusCode>(status.code);
  const auto says = [&](const char* words) {
    // check-allow(error-text): no code of gRPC identifies a reset or an HTTP port
    return status.message.find(words) != std::string::npos;
  };
  const bool reset = code == absl::StatusCode::kInternal || code == absl::StatusCode::kUnknown ||
                     code == absl::StatusCode::kAborted || code == absl::StatusCode::kDataLoss ||
                     says("RST_STREAM");
  const Reason reason = reset ? Reason::UNAVAILABLE : ReasonOfCode(status.code);
  if (reason == Reason::UNSUPPORTED_FEATURE && status.message.empty()) {
    return WithAdvice(Error(reason, address,
                            " is not a client port of a varve broker (it may be the peer port), "
                            "or the broker is too old for this request"),
                      kUseClientPort);
  }
  if (says("http1.x")) {
    return WithAdvice(Error(reason, address, " is an HTTP port, not a client port"),
                      kUseClientPort);
  }
  if (status.unsent)
    return WithDetails(Error(reason, "cannot connect to broker ", address, ": ", status.message),
                       {{kUnsent, "true"}});
  return Error(reason, "broker ", address, ": ", status.message);
}

}  // namespace varve::client
