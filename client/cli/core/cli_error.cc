#include "client/cli/core/cli_error.h"

#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// The details that the JSON of an error shows. Once released, a key must stay.
constexpr const char* kDetailNames[] = {"topic",     "partition", "leader_address", "leader_node",
                                        "log_start", "log_end",   "high_watermark", "limit",
                                        "record",    "done",      "failed",         "not_tried",
                                        "resume_at", "stored",    "maybe_stored"};

std::string_view OutcomeName(RequestOutcome outcome) {
  switch (outcome) {
    case RequestOutcome::kNotApplied:
      return "not_applied";
    case RequestOutcome::kApplied:
      return "applied";
    case RequestOutcome::kUnknown:
      break;
  }
  return "unknown";
}

// An unknown outcome in general, but of this request it is known that nothing was sent: as if no
// broker had answered.
bool NeverSent(const Status& status) {
  // These are timeouts of a read to the end, to which the brokers did answer.
  if (!status.Detail("last_stable_offset").empty() || !status.Detail("read_rounds").empty())
    return false;
  const Reason reason = ReasonNamed(status.reason());
  return status.outcome() == RequestOutcome::kNotApplied &&
         (reason == Reason::DEADLINE_EXCEEDED || reason == Reason::OUTCOME_UNKNOWN);
}

std::string AdviceOf(const Status& status) {
  return std::string(NeverSent(status) ? InfoOf(Reason::UNAVAILABLE).advice : status.advice());
}

bool EndsSentence(std::string_view text) {
  return !text.empty() && (text.back() == '.' || text.back() == '!' || text.back() == '?');
}

}  // namespace

Status RefusalError(std::string reason, std::string what, std::string advice) {
  return Status({.reason = std::move(reason),
                 .message = std::move(what),
                 .advice = std::move(advice),
                 .outcome = RequestOutcome::kNotApplied});
}

Status UsageError(std::string what, std::string advice) {
  return RefusalError("INVALID_REQUEST", std::move(what), std::move(advice));
}

Status LocalError(std::string what, int error_number, std::string advice) {
  if (error_number != 0) what += std::string(": ") + std::strerror(error_number);
  return RefusalError("LOCAL_ERROR", std::move(what), std::move(advice));
}

int ExitCodeOf(const Status& status) {
  if (status.ok()) return kExitOk;
  if (NeverSent(status)) return InfoOf(Reason::UNAVAILABLE).exit_code;
  return InfoOf(ReasonNamed(status.reason())).exit_code;
}

std::string ErrorText(const Status& status) {
  std::string text = "error: " + EscapeText(status.message());
  const std::string advice = AdviceOf(status);
  if (advice.empty()) return text;
  text += EndsSentence(text) ? " " : ". ";
  text += EscapeText(advice);
  return text;
}

std::string ErrorJson(const Status& status) {
  nlohmann::ordered_json error;
  error["reason"] = std::string(status.reason());
  error["message"] = std::string(status.message());
  error["advice"] = AdviceOf(status);
  error["retryable"] = status.retryable();
  error["outcome"] = std::string(OutcomeName(status.outcome()));
  nlohmann::ordered_json details = nlohmann::ordered_json::object();
  for (const char* name : kDetailNames) {
    if (const std::string_view value = status.Detail(name); !value.empty())
      details[name] = std::string(value);
  }
  error["details"] = std::move(details);
  nlohmann::ordered_json out;
  out["error"] = std::move(error);
  // A message may quote bytes that are not UTF-8, which would make dump throw.
  return EscapeJson(out.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
}

std::string EscapeJson(std::string_view json) {
  std::string out;
  while (true) {
    const size_t end = json.find_first_of("\n\x7f");
    out += EscapeText(json.substr(0, end));  // only \uNNNN, since dump has escaped the rest
    if (end == std::string_view::npos) return out;
    out += json[end] == '\n' ? "\n" : "\\u007f";
    json.remove_prefix(end + 1);
  }
}

Status InContext(const std::string& context, const Status& status) {
  StatusParts parts = status.parts();
  parts.message = context + ": " + parts.message;
  return Status(std::move(parts));
}

}  // namespace varve::cli
