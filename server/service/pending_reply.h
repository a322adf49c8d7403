// PendingReply: answers a request exactly once: by its deadline, or when the caller goes, at the
// latest.
#ifndef VARVE_SERVER_SERVICE_PENDING_REPLY_H_
#define VARVE_SERVER_SERVICE_PENDING_REPLY_H_

#include <memory>
#include <mutex>
#include <string_view>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/env/executor.h"
#include "server/api/broker_metrics.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/message_fields.h"
#include "server/api/slow_requests.h"

namespace varve::server {

// Shared between the work, a deadline timer and the door's cancellation; whoever is first answers.
// Thread-safe. Counts the request and its latency. Holds the memory permit until it is destroyed,
// since work that is queued keeps its memory after the caller has gone.
template <class T>
class PendingReply : public std::enable_shared_from_this<PendingReply<T>> {
 public:
  // `home` runs the deadline and the posted answers.
  PendingReply(Gate& gate, ClientRef client, BrokerMetrics& metrics, const Clock& clock,
               Executor& home, Rpc rpc, MemoryPermit permit, Reply<T> reply, MetricsApi api)
      : gate_(gate),
        client_(std::move(client)),
        metrics_(metrics),
        clock_(clock),
        home_(home),
        rpc_(rpc),
        api_(api),
        began_(clock.Now()),
        permit_(std::move(permit)),
        reply_(std::move(reply)) {
    ++metrics_.requests_in_flight;
  }

  // Answers DEADLINE_EXCEEDED on `home` at `deadline` unless answered before. The timer keeps
  // the request: work that is dropped half way is answered then, too.
  void ArmDeadline(MonoTime deadline) {
    const TimerId timer = home_.RunAt(deadline, [self = this->shared_from_this()] {
      self->Answer(MakeError(Reason::DEADLINE_EXCEEDED, "no answer within the deadline"));
    });
    std::unique_lock lock(mutex_);
    if (!reply_) {
      lock.unlock();
      home_.Cancel(timer);
      return;
    }
    timer_ = timer;
  }

  // Answers CANCELLED when the caller goes away, from there or from `home`.
  void WatchCaller(Cancellation& caller) {
    const auto cancel = [weak = this->weak_from_this()] {
      if (auto self = weak.lock())
        self->Answer(MakeError(Reason::CANCELLED, "the caller went away"));
    };
    if (!caller.Notify(cancel)) home_.Post(cancel);
  }
  // For a request that waits for a coordinator's commit. Call it before the work begins.
  void ReportIfSlow(const RequestContext& context, std::string_view name) {
    requester_ = std::make_unique<Requester>(context);
    name_ = name;
  }
  // Runs `task` once answered, on whichever thread that is; on this one when it is already.
  void WhenAnswered(Task task) {
    {
      std::lock_guard lock(mutex_);
      if (reply_) {
        when_answered_ = std::move(task);
        return;
      }
    }
    task();
  }

  // Call it before building a reply whose size depends on the broker's state, since a small request
  // may ask for much. A later call replaces the earlier one. OVERLOADED as Gate::Reserve.
  absl::Status ReserveReply(size_t bytes) {
    if (bytes <= limits::kUncountedCallBytes) return absl::OkStatus();
    std::lock_guard lock(mutex_);
    reply_memory_ = MemoryPermit();
    VARVE_ASSIGN_OR_RETURN(reply_memory_, gate_.Reserve(client_, MemoryUse::kReplies, bytes));
    return absl::OkStatus();
  }

  [[nodiscard]] MetricsApi api() const { return api_; }

  [[nodiscard]] bool answered() const {
    std::lock_guard lock(mutex_);
    return !reply_;
  }

  // Answers on `home`, because a service must never answer within the call of a request.
  void AnswerLater(absl::StatusOr<T> result) {
    home_.Post([self = this->shared_from_this(), result = std::move(result)]() mutable {
      self->Answer(std::move(result));
    });
  }

  void Answer(absl::StatusOr<T> result) {
    Reply<T> reply;
    Task when_answered;
    {
      std::lock_guard lock(mutex_);
      if (!reply_) return;
      reply = std::exchange(reply_, {});
      when_answered = std::exchange(when_answered_, {});
      if (result.ok()) reply_memory_ = MemoryPermit();  // the listener counts the reply
    }
    if (timer_ != TimerId{}) home_.Cancel(timer_);
    --metrics_.requests_in_flight;
    const Nanos duration = clock_.Now() - began_;
    metrics_.CountRequest(rpc_, result.status(), duration, api_);
    if (result.ok()) CountItemErrors(*result);
    if (SlowRequests& slow = gate_.slow_requests(); requester_ && slow.IsSlow(duration))
      slow.ReportCommit(*requester_, {.name = name_, .broker = slow.self()}, duration);
    reply(std::move(result));
    if (when_answered) when_answered();
  }

 private:
  void CountItemErrors([[maybe_unused]] const T& reply) {
    if constexpr (requires { reply.results(0).error(); })
      metrics_.CountItemErrors(rpc_, ItemErrorsOf(reply), api_);
    else if constexpr (requires { reply.results; })
      metrics_.CountItemErrors(rpc_, reply.results, api_);
    else if constexpr (requires { reply.offsets.front().status; })
      metrics_.CountItemErrors(rpc_, reply.offsets, api_);
  }

  Gate& gate_;
  const ClientRef client_;
  BrokerMetrics& metrics_;
  const Clock& clock_;
  Executor& home_;
  const Rpc rpc_;
  const MetricsApi api_;
  const MonoTime began_;
  std::unique_ptr<Requester> requester_;
  std::string_view name_;
  mutable std::mutex mutex_;  // guards the next four; never held while calling out
  MemoryPermit permit_;
  MemoryPermit reply_memory_;
  Reply<T> reply_;
  Task when_answered_;
  TimerId timer_;  // set before the work begins
};

template <class T>
using PendingRef = std::shared_ptr<PendingReply<T>>;

// A callback that answers with its argument.
template <class T>
auto AnswerWith(PendingRef<T> pending) {
  return [pending = std::move(pending)](absl::StatusOr<T> got) { pending->Answer(std::move(got)); };
}

// A callback for a Status or a StatusOr. It answers with the error, or else with an empty reply.
template <class T>
auto AnswerDone(PendingRef<T> pending) {
  return [pending = std::move(pending)](const auto& result) {
    if (result.ok()) return pending->Answer(T{});
    if constexpr (requires { result.status(); })
      pending->Answer(result.status());
    else
      pending->Answer(result);
  };
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_PENDING_REPLY_H_
