#include "client/consumer/consumer_lifecycle.h"

#include "client/core/status_mapping.h"

namespace varve::client {

bool ConsumerLifecycle::sends_heartbeats() const {
  const auto* closing = std::get_if<Closing>(&state_);
  return active() || (closing != nullptr && closing->leave == LeaveRequest::kAtClose);
}

Status ConsumerLifecycle::Check() const {
  if (const auto* resigned = std::get_if<Resigned>(&state_)) return resigned->why;
  return active() ? Status() : client::Closed("consumer");
}

bool ConsumerLifecycle::Resign(const Status& why, bool leave) {
  if (!sends_heartbeats()) return false;
  const LeaveRequest request = leave ? LeaveRequest::kDue : LeaveRequest::kNotNeeded;
  if (active()) {
    state_ = Resigned{why, request};
  } else {
    *leave_request() = request;
  }
  return true;
}

bool ConsumerLifecycle::BeginClose() {
  if (closing()) return false;
  state_ = Closing{active() ? LeaveRequest::kAtClose : *leave_request()};
  return true;
}

void ConsumerLifecycle::NoteResult(const Status& status) {
  auto* closing = std::get_if<Closing>(&state_);
  if (closing != nullptr && closing->result.ok()) closing->result = status;
}

ConsumerLifecycle::Action ConsumerLifecycle::Advance(bool commits_pending, bool leaves_at_close) {
  LeaveRequest* const leave = leave_request();
  if (leave == nullptr) return Action::kNone;
  const bool leaving = closing() && !commits_pending;
  if (leaving && *leave == LeaveRequest::kAtClose)
    *leave = leaves_at_close ? LeaveRequest::kDue : LeaveRequest::kNotNeeded;
  Action action = Action::kNone;
  if (*leave == LeaveRequest::kDue) {
    *leave = LeaveRequest::kInFlight;
    action = Action::kSendLeave;
  } else if (leaving && *leave == LeaveRequest::kNotNeeded) {
    action = Action::kEnd;
  }
  if (leaving) state_ = Leaving{result()};
  return action;
}

ConsumerLifecycle::Action ConsumerLifecycle::OnLeaveAnswered() {
  if (LeaveRequest* const leave = leave_request()) *leave = LeaveRequest::kNotNeeded;
  return std::holds_alternative<Leaving>(state_) ? Action::kEnd : Action::kNone;
}

void ConsumerLifecycle::End(bool late) {
  if (!closed()) state_ = Closed{result(), late};
}

Status ConsumerLifecycle::result() const {
  if (const auto* closing = std::get_if<Closing>(&state_)) return closing->result;
  if (const auto* leaving = std::get_if<Leaving>(&state_)) return leaving->result;
  return closed() ? std::get<Closed>(state_).result : Status();
}

ConsumerLifecycle::LeaveRequest* ConsumerLifecycle::leave_request() {
  if (auto* resigned = std::get_if<Resigned>(&state_)) return &resigned->leave;
  auto* closing = std::get_if<Closing>(&state_);
  return closing == nullptr ? nullptr : &closing->leave;
}

}  // namespace varve::client
