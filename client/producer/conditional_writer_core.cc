#include "client/producer/conditional_writer_core.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "client/core/admin_call.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "common/record/record_batch.h"

namespace varve::client {
namespace {

constexpr size_t kMostPendingAppends = 100;
constexpr Nanos kAppendWatchInterval = 200 * kMillisecond;
// After this time without an answer, another broker is asked whether the leader has changed.
constexpr Nanos kAppendPatience = 500 * kMillisecond;
// A crowded partition forgets a producer after 15 minutes, and then misses its own write.
constexpr Nanos kProducerRemembered = 600 * kSecond;

}  // namespace

ConditionalWriterCore::~ConditionalWriterCore() {
  DropLink();
  for (Pending& pending : pending_)
    pending.append.done(ErrorOfWrite(Closed("writer"), pending.in_doubt));
}

void ConditionalWriterCore::Submit(ConditionalAppend append) {
  Pending pending{std::move(append), core_->Now()};
  // Waking the client's thread costs more than writing to an open stream does.
  const auto send_here = [&] {
    if (link_ == nullptr || !link_->usable()) return false;
    Enqueue(std::move(pending));
    return true;
  };
  if (core_->mailbox()->TryHere(send_here)) return;
  core_->executor().Post([weak = weak_from_this(), pending = std::move(pending)]() mutable {
    if (const auto self = weak.lock()) return self->Enqueue(std::move(pending));
    pending.append.done(Closed("writer"));
  });
}

void ConditionalWriterCore::Enqueue(Pending pending) {
  if (pending_.size() >= kMostPendingAppends)
    return pending.append.done(
        Error(Reason::OVERLOADED, "the writer has ", pending_.size(), " appends pending"));
  pending.reused_link = link_ != nullptr;
  pending_.push_back(std::move(pending));
  ArmWatch();
  if (pending_.size() == 1) Attempt();
}

// No sequence is used for two appends, so a late attempt cannot be mistaken for a newer one.
void ConditionalWriterCore::Attempt() {
  Pending& first = pending_.front();
  ConditionalAppend& append = first.append;
  if (!first.stamped) {
    if (!producer_ || append.records > INT32_MAX - producer_->next) return RequestProducerId();
    StampProducer(&append.batch, producer_->id, producer_->epoch, producer_->next);
    producer_->next += append.records;
    first.stamped = true;
  }
  if (link_ == nullptr || !link_->usable() || !link_->Supports(append.scope)) return FindLeader();
  check_leader_at_ = core_->Now() + kAppendPatience;
  link_->Send(partition_.partition, append.batch, append.expected, append.scope,
              InThisAttempt(std::mem_fn(&ConditionalWriterCore::OnAnswer)));
}

void ConditionalWriterCore::RequestProducerId() {
  const auto reply = std::make_shared<wire::InitProducerReply>();
  const auto done = [reply](ConditionalWriterCore& self, const Status& status, const auto&) {
    if (!status.ok()) return self.OnFailure(WithOutcome(status, RequestOutcome::kNotApplied));
    self.producer_ =
        ProducerSequence{reply->producer_id(), static_cast<int16_t>(reply->producer_epoch())};
    self.Attempt();
  };
  core_->Call(CallKind::kRead, "/varve.v1.LogService/InitProducer",
              std::make_shared<wire::InitProducerRequest>(), reply, CallDeadline(*core_),
              InThisAttempt(done));
}

void ConditionalWriterCore::FindLeader() {
  const auto done = [](ConditionalWriterCore& self, const Status& status, const auto& topic) {
    if (!status.ok()) return self.OnFailure(WithOutcome(status, RequestOutcome::kNotApplied));
    const uint32_t number = self.partition_.partition;
    if (number >= topic->leaders.size())
      return self.OnFailure(Error(Reason::UNKNOWN_PARTITION, "topic \"", topic->name,
                                  "\" has no partition ", number));
    if (topic->leaders[number].empty())
      return self.OnFailure(Error(Reason::LEADER_UNKNOWN, "the partition has no leader"));
    self.Connect(topic->leaders[number]);
  };
  core_->metadata().Refresh(partition_.topic, InThisAttempt(done));
}

void ConditionalWriterCore::Connect(const std::string& address) {
  link_ = std::make_shared<AppendLink>(address, pending_.front().append.scope);
  link_->Start(*core_, partition_.topic);
  Attempt();
}

void ConditionalWriterCore::OnAnswer(const Result<LogPosition>& base) {
  if (HasReason(base.status(), Reason::OFFSET_CONFLICT)) return OnConflict(base.status());
  if (!base.ok()) return OnFailure(base.status());
  LogPosition next = *base;
  next.offset += pending_.front().append.records;
  Finish(std::move(next));
}

// The leader has found no earlier attempt, and none can succeed once the log has passed its offset.
void ConditionalWriterCore::OnConflict(const Status& conflict) {
  const Pending& first = pending_.front();
  int64_t end = 0;
  const bool passed = absl::SimpleAtoi(std::string(conflict.Detail("log_end")), &end) &&
                      end > first.append.expected.offset;
  if (!first.in_doubt || (passed && core_->Now() - first.began < kProducerRemembered))
    return Finish(conflict);
  Fail(conflict);
}

void ConditionalWriterCore::OnFailure(const Status& error) {
  Pending& first = pending_.front();
  first.in_doubt = first.in_doubt || error.outcome() != RequestOutcome::kNotApplied;
  first.last_error = error;
  DropLink();
  if (HasReason(error, Reason::PRODUCER_STATE_LOST)) {
    producer_.reset();
    first.stamped = false;
    if (first.in_doubt) return Fail(error);
  }
  // An old stream may belong to a deleted topic or a replaced password, so a new one decides.
  const bool stale = std::exchange(first.reused_link, false);
  // A broker may not yet know a topic that has just been created.
  const bool early = HasReason(error, Reason::UNKNOWN_TOPIC, Reason::UNKNOWN_PARTITION) &&
                     first.failures <= kFailuresPerBroker;
  if (!error.retryable() && !HasReason(error, Reason::DEADLINE_EXCEEDED) && !stale && !early)
    return Fail(error);
  const std::string leader(error.Detail("leader_address"));
  if (error.retryable())
    core_->metadata().NoteLeader(partition_.topic, partition_.partition, leader);
  core_->RunAfter(core_->SeekPauseFor(first.failures++),
                  InThisAttempt([leader](ConditionalWriterCore& self) {
                    leader.empty() ? self.Attempt() : self.Connect(leader);
                  }));
}

void ConditionalWriterCore::DropLink() {
  if (link_ != nullptr && link_->in_flight()) pending_.front().in_doubt = true;
  link_.reset();
  check_leader_at_.reset();
  ++attempt_;
}

// Repeating the call would not be a retry, but a new append that may conflict with this one.
void ConditionalWriterCore::Fail(const Status& error) {
  const Pending& first = pending_.front();
  if (!first.in_doubt) return Finish(WithOutcome(error, RequestOutcome::kNotApplied));
  const std::string advice =
      StrCat("Read the partition ", first.append.scope == AppendScope::kKeys ? "from" : "at",
             " offset ", first.append.expected.offset, " to see whose records are there.");
  Finish(NotRetryable(WithAdvice(ErrorOfWrite(error, /*in_doubt=*/true), advice)));
}

void ConditionalWriterCore::Finish(Result<LogPosition> result) {
  auto done = std::move(pending_.front().append.done);
  pending_.pop_front();
  check_leader_at_.reset();
  ++attempt_;
  ExecutorLoan::AfterReturn([done = std::move(done), result = std::move(result)] { done(result); });
  if (!pending_.empty()) Attempt();
}

void ConditionalWriterCore::ArmWatch() {
  if (pending_.empty() || std::exchange(watching_, true)) return;
  const Nanos left = (pending_.front().began + ToNanos(options_.timeout)) - core_->Now();
  After(std::clamp<Nanos>(left, 0, kAppendWatchInterval), [](ConditionalWriterCore& self) {
    self.watching_ = false;
    if (!self.pending_.empty()) self.Watch();
    self.ArmWatch();
  });
}

// A frozen leader keeps its connections, so only another broker can report its replacement.
void ConditionalWriterCore::Watch() {
  if (const Pending& first = pending_.front();
      core_->Now() - first.began >= ToNanos(options_.timeout)) {
    DropLink();
    return Fail(
        Error(Reason::DEADLINE_EXCEEDED, "no result within ", options_.timeout.count(), " ms",
              first.last_error.ok() ? "" : "; the last error was: ", first.last_error.message()));
  }
  if (!check_leader_at_ || core_->Now() < *check_leader_at_) return;
  check_leader_at_.reset();
  const auto done = [](ConditionalWriterCore& self, const Status& status, const auto& topic) {
    self.check_leader_at_ = self.core_->Now();
    if (!status.ok() || self.partition_.partition >= topic->leaders.size()) return;
    const std::string& leader = topic->leaders[self.partition_.partition];
    if (leader.empty() || leader == self.link_->address()) return;
    self.link_->OnClosed(WithDetails(
        Error(Reason::UNAVAILABLE, "broker ", self.link_->address(), " is unresponsive"),
        {{"leader_address", leader}}));
  };
  core_->AskSomebodyElse(link_->address());
  core_->metadata().Refresh(partition_.topic, InThisAttempt(done));
}

}  // namespace varve::client
