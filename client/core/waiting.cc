#include "client/core/waiting.h"

#include <utility>

#include "client/core/status_mapping.h"
#include "varve/stop_scope.h"

namespace varve {
namespace client {
namespace {

thread_local const std::stop_token* current_stop_token = nullptr;

}  // namespace

const std::stop_token* CurrentStopToken() { return current_stop_token; }

bool StopRequested() {
  return current_stop_token != nullptr && current_stop_token->stop_requested();
}

Status Interrupted(RequestOutcome outcome) {
  return Status({.reason = "CANCELLED",
                 .message = "the call was interrupted by its thread's StopScope",
                 .outcome = outcome});
}

Status OrInterrupted(const Status& status) {
  const bool interrupted =
      HasReason(status, Reason::DEADLINE_EXCEEDED) && status.retryable() && StopRequested();
  return interrupted ? Interrupted(status.outcome()) : status;
}

}  // namespace client

inline namespace v0 {

StopScope::StopScope(std::stop_token token)
    : token_(std::move(token)),
      outer_(
          std::exchange(client::current_stop_token, token_.stop_possible() ? &token_ : nullptr)) {}

StopScope::~StopScope() { client::current_stop_token = outer_; }

}  // namespace v0
}  // namespace varve
