#include "server/listeners/forward/forwarded_call.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/error_outcome.h"
#include "common/base/limits.h"
#include "server/api/broker_metrics.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/slow_requests.h"

namespace varve::server {
namespace {

constexpr Nanos kLongestReplyMargin = 200 * kMillisecond;
// A topic that another broker has just created may be unknown here for a moment.
constexpr Nanos kMetadataLag = 300 * kMillisecond;
// An addressed call waits only for the connection to its broker.
constexpr Nanos kConnectPatience = 700 * kMillisecond;
constexpr Nanos kLivenessInterval = 250 * kMillisecond;

MonoTime GiveUpTime(MonoTime now, MonoTime deadline) {
  return deadline - std::min((deadline - now) / 10, kLongestReplyMargin);
}

bool WaitsForRecords(Rpc rpc) { return RowOf(rpc).policy.long_poll == LongPoll::kForRecords; }

}  // namespace

void ForwardedCall::Begin(const ForwardingParts& parts, Rpc rpc, const RequestContext& caller,
                          std::unique_ptr<CallPlan> plan, Forwarder::Done done) {
  absl::StatusOr<MemoryPermit> memory = parts.gate.Admit(caller, rpc, plan->Scope());
  if (!memory.ok()) {
    parts.gate.metrics().CountRefusal(rpc, ReasonOf(memory.status()));
    return done(memory.status());
  }
  const auto call =
      std::make_shared<ForwardedCall>(parts, rpc, caller, std::move(plan), std::move(done));
  call->request_memory_ = *std::move(memory);
  const auto cancel = [weak = call->weak_from_this()] {
    if (const auto self = weak.lock())
      self->Post(
          [&ended = *self] { ended.End(MakeError(Reason::CANCELLED, "the caller went away")); });
  };
  call->Post([&begun = *call, cancel] {
    if (begun.caller_.cancellation->Notify(cancel)) return begun.BeginRound();
    begun.End(MakeError(Reason::CANCELLED, "the caller went away"));
  });
}

ForwardedCall::ForwardedCall(const ForwardingParts& parts, Rpc rpc, RequestContext caller,
                             std::unique_ptr<CallPlan> plan, Forwarder::Done done)
    : parts_(parts),
      rpc_(rpc),
      caller_(std::move(caller)),
      plan_(std::move(plan)),
      read_only_(plan_->RepeatOf(0) == Repeat::kReadOnly),
      give_up_(GiveUpTime(parts.clock.Now(), caller_.deadline)),
      done_(std::move(done)) {}

void ForwardedCall::Post(Task step) {
  parts_.workers.Post(caller_.client,
                      [self = shared_from_this(), step = std::move(step)]() mutable {
                        step();
                        self->Advance();
                      });
}

void ForwardedCall::After(Nanos delay, Task step) {
  const auto timer = timers_.emplace(timers_.end());
  Task due = [this, timer, step = std::move(step)]() mutable {
    timers_.erase(timer);
    if (!end_) step();
  };
  *timer = parts_.timers.RunAt(
      parts_.clock.Now() + delay,
      [self = shared_from_this(), due = std::move(due)]() mutable { self->Post(std::move(due)); });
}

void ForwardedCall::BeginRound() {
  open_items_ = plan_->size();
  items_.clear();
  for (size_t item = 0; item < open_items_; ++item) items_.emplace_back(plan_->RepeatOf(item));
  Items all(open_items_);
  std::iota(all.begin(), all.end(), size_t{0});
  Send(all);
}

void ForwardedCall::Send(const Items& items) {
  const std::vector<absl::StatusOr<NodeId>> nodes = plan_->Locate(items);
  std::map<NodeId, Items> parts;
  Attempt unsent{.node = {}, .items = {}};
  CallPlan::Statuses reasons;
  for (size_t i = 0; i < items.size(); ++i) {
    if (nodes[i].ok() && *nodes[i] == NodeId()) {
      --open_items_;
      continue;
    }
    (nodes[i].ok() ? parts[*nodes[i]] : unsent.items).push_back(items[i]);
    if (!nodes[i].ok()) reasons.push_back(nodes[i].status());
  }
  for (auto& [node, part] : parts) BeginAttempt(node, std::move(part));
  if (reasons.empty()) return;
  // The broker that gets an attempt counts it, and these items have reached none.
  parts_.gate.metrics().CountRefusal(rpc_, ReasonOf(reasons.front()));
  Judge(unsent, reasons, /*of_call=*/true);
}

void ForwardedCall::BeginAttempt(NodeId node, Items items) {
  if (end_) return;
  const auto attempt =
      attempts_.insert(attempts_.end(), {node, std::move(items), std::make_shared<Cancellation>()});
  attempt->began = parts_.clock.Now();
  attempt->repeatable = std::ranges::all_of(
      attempt->items, [this](size_t item) { return items_[item].repeat() != Repeat::kNever; });
  if (node != parts_.cluster.Self()) {
    auto memory = parts_.gate.Reserve(caller_.client, MemoryUse::kStreams, kForwardedCallBytes);
    attempt->refused_here = !memory.ok();
    if (!memory.ok()) return EndAttempt(attempt, memory.status());
    attempt->state_memory = *std::move(memory);
    if (!std::exchange(watching_, true)) After(kLivenessInterval, [this] { WatchBrokers(); });
  }
  std::string request = plan_->Request(attempt->items, attempt->began);
  if (node != parts_.cluster.Self() && request.size() > limits::kUncountedCallBytes)
    attempt->request_memory =
        parts_.gate.Charge(caller_.client, MemoryUse::kRequests, request.size());
  RequestContext context = caller_;
  context.deadline = give_up_;
  context.cancellation = attempt->cancellation;
  const auto answered = [self = shared_from_this(), attempt](absl::StatusOr<std::string> reply) {
    absl::StatusOr<MemoryPermit> memory = self->HoldReply(reply);
    if (!memory.ok()) reply = memory.status();
    self->Post(
        [&call = *self, attempt, reply = std::move(reply), memory = std::move(memory)]() mutable {
          if (memory.ok() && reply.ok()) call.reply_memory_.push_back(*std::move(memory));
          call.EndAttempt(attempt, reply);
        });
  };
  parts_.cluster.Send(node, rpc_, context, std::move(request), answered);
}

// Runs on any thread. Only the reply to a read may be dropped for lack of memory.
absl::StatusOr<MemoryPermit> ForwardedCall::HoldReply(
    const absl::StatusOr<std::string>& reply) const {
  if (!reply.ok() || reply->size() <= limits::kUncountedCallBytes) return MemoryPermit();
  if (read_only_) return parts_.gate.Reserve(caller_.client, MemoryUse::kReplies, reply->size());
  return parts_.gate.Charge(caller_.client, MemoryUse::kReplies, reply->size());
}

void ForwardedCall::EndAttempt(AttemptRef ended, const absl::StatusOr<std::string>& reply) {
  const Attempt attempt = std::move(*ended);
  attempts_.erase(ended);
  // Only the leader knows whether a fetch has waited for records.
  if (!WaitsForRecords(rpc_) && attempt.node != parts_.cluster.Self())
    NoteLeaderWait(attempt.node, attempt.began, parts_.clock.Now());
  if (end_) return;
  absl::StatusOr<CallPlan::Statuses> statuses =
      reply.ok() ? plan_->Take(attempt.items, attempt.node, *reply)
                 : absl::StatusOr<CallPlan::Statuses>(reply.status());
  if (statuses.ok()) return Judge(attempt, *statuses, /*of_call=*/false);
  absl::Status error = statuses.status();
  if (attempt.cancellation->cancelled())
    error = MakeError(Reason::UNAVAILABLE, "node ", attempt.node, " has stopped answering");
  Judge(attempt, CallPlan::Statuses(attempt.items.size(), error), /*of_call=*/true);
}

// The connection to a frozen broker breaks seconds after its partitions have new leaders.
void ForwardedCall::WatchBrokers() {
  for (const Attempt& attempt : attempts_)
    if (attempt.repeatable && !parts_.cluster.IsLive(attempt.node)) attempt.cancellation->Cancel();
  After(kLivenessInterval, [this] { WatchBrokers(); });
}

void ForwardedCall::Judge(const Attempt& attempt, const CallPlan::Statuses& statuses,
                          bool of_call) {
  std::vector<bool> again(statuses.size());
  for (size_t i = 0; i < statuses.size(); ++i) {
    some_succeeded_ = some_succeeded_ || statuses[i].ok();
    again[i] = !statuses[i].ok() && MayRetry(attempt.items[i], statuses[i], attempt);
  }
  plan_->KeepOrder(attempt.items, statuses, &again);
  const MonoTime now = parts_.clock.Now();
  Items retried;
  for (size_t i = 0; i < statuses.size(); ++i) {
    const size_t item = attempt.items[i];
    if (again[i]) {
      retried.push_back(item);
      if (!read_only_ && OutcomeOf(statuses[i]) == Outcome::UNKNOWN)
        plan_->NoteUnknownOutcome(item);
      items_[item].NoteFailure(now, statuses[i]);
      continue;
    }
    --open_items_;
    if (!statuses[i].ok() && !(items_[item].in_doubt() && plan_->Confirms(statuses[i])))
      FailItem(item, statuses[i], of_call);
  }
  if (retried.empty() || end_) return;
  // The items of one attempt have failed equally often.
  const Nanos pause = items_[retried.front()].next_attempt() - now;
  NoteLeaderWait(attempt.node, now, now + pause);
  After(pause, [this, retried = std::move(retried)] { Send(retried); });
}

bool ForwardedCall::MayRetry(size_t item, const absl::Status& error, const Attempt& attempt) const {
  const CallRetries& retries = items_[item];
  const MonoTime now = parts_.clock.Now();
  const Nanos failing = retries.FailingFor(now) + retries.next_pause();
  if (!retries.IsSafe(error) || now + 2 * retries.next_pause() >= give_up_) return false;
  if (plan_->Addressed())
    return ReasonOf(error) == Reason::LEADER_UNKNOWN && failing < kConnectPatience;
  if (const std::optional<Nanos> patience = plan_->Patience();
      patience && some_succeeded_ && failing > *patience)
    return false;
  const ErrorInfo& info = InfoOf(ReasonOf(error));
  switch (info.reason) {
    case Reason::UNKNOWN_TOPIC:
    case Reason::UNKNOWN_PARTITION:
      return failing < kMetadataLag;
    case Reason::SHUTTING_DOWN:
    case Reason::BROKER_LEFT:
      return attempt.node != parts_.cluster.Self();
    case Reason::OVERLOADED:  // A fetch waits for memory also without forwarding.
      return WaitsForRecords(rpc_) && !attempt.refused_here;
    case Reason::QUOTA_EXCEEDED:
    case Reason::NO_SPACE:
      return false;
    default:
      return info.retryable;
  }
}

void ForwardedCall::FailItem(size_t item, absl::Status error, bool of_call) {
  if (items_[item].in_doubt() && ReasonOf(error) == Reason::OFFSET_CONFLICT) {
    error = plan_->ConflictOfRetry(error);
  } else if (!plan_->Addressed()) {
    error = items_[item].FinalError(error);
  }
  if (!plan_->Fail(item, error)) return End(std::move(error));
  // A failover that outlasts the call fails it as a whole, so that a client's retry policy applies.
  if (!of_call && error.code() != absl::StatusCode::kUnavailable) return;
  if (call_error_.ok()) call_error_ = error;
  if (ReasonOf(error) == ReasonOf(call_error_) &&
      ErrorDetail("outcome", error) == ErrorDetail("outcome", call_error_))
    ++call_errors_;
}

void ForwardedCall::End(absl::Status status) {
  if (end_) return;
  end_ = std::move(status);
  for (const Attempt& attempt : attempts_) attempt.cancellation->Cancel();
  std::erase_if(timers_, [this](TimerId timer) { return parts_.timers.Cancel(timer); });
}

void ForwardedCall::NoteLeaderWait(NodeId node, MonoTime from, MonoTime until) {
  if (until <= leader_wait_ends_) return;
  leader_wait_ += until - std::max(from, leader_wait_ends_);
  leader_wait_ends_ = until;
  awaited_leader_ = node;
}

// The leader reports where its own time went, under the same client's name.
void ForwardedCall::ReportIfSlow() const {
  SlowRequests& slow = parts_.gate.slow_requests();
  if (!slow.IsSlow(leader_wait_)) return;
  if (const std::string_view name = RowOf(rpc_).policy.report_name; !name.empty())
    slow.Report(Requester(caller_), {name, {.leader = leader_wait_}, {}, awaited_leader_});
}

// Runs after every step.
void ForwardedCall::Advance() {
  while (!end_ && open_items_ == 0 && plan_->BeginNextRound(parts_.clock.Now())) BeginRound();
  if (!end_ && (open_items_ == 0 || plan_->Satisfied()))
    End(call_errors_ == items_.size() ? call_error_ : absl::OkStatus());
  if (!end_ || !attempts_.empty() || !timers_.empty() || !done_) return;
  ReportIfSlow();
  // Other brokers cannot see that the caller's token has expired during the call.
  if (end_->ok() && read_only_)
    end_ = parts_.gate.Authorize(caller_, Operation::kNone, kClusterResource);
  request_memory_ = MemoryPermit();
  reply_memory_.clear();  // The listener counts the reply from here on.
  const Forwarder::Done done = std::exchange(done_, nullptr);
  if (!end_->ok()) return done(*end_);
  done(&plan_->Reply());
}

}  // namespace varve::server
