// Unary requests of QueueService and QueueAdminService, which any broker answers.
#ifndef VARVE_CLIENT_QUEUE_QUEUE_REQUEST_H_
#define VARVE_CLIENT_QUEUE_QUEUE_REQUEST_H_

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/queue/queue_wire.h"
#include "client_wire/queue.pb.h"
#include "client_wire/queue_admin.pb.h"
#include "common/base/text.h"

namespace varve::client {

// With several brokers, one that does not answer for so long is passed over.
inline constexpr Nanos kQueueAttemptTimeout = 5 * kSecond;

// How long an attempt may take before the request goes to another broker. The unanswered requests
// may first have to cross a link of 1 Mbit/s. That extra time leaves room for one more attempt.
constexpr Nanos QueueAttemptTimeout(Nanos time_left, int64_t unanswered_bytes) {
  constexpr Nanos kSlowLinkTimePerByte = 10 * kMicrosecond;
  const Nanos transfer = std::min(unanswered_bytes * kSlowLinkTimePerByte,
                                  std::max<Nanos>(time_left - 2 * kQueueAttemptTimeout, 0));
  return std::min(time_left, kQueueAttemptTimeout + transfer);
}

enum class Repeat { kNever, kAtAnotherBroker };

// One unary request. It owns itself through its callbacks, which run on the executor.
class QueueRequest : public std::enable_shared_from_this<QueueRequest> {
 public:
  using Message = google::protobuf::MessageLite;
  struct Parts {
    std::string method;
    std::shared_ptr<const Message> request;
    std::shared_ptr<Message> reply;
    Repeat repeat;
    MonoTime deadline;
    // It also gets the broker, and whether an attempt before the last may have taken effect.
    std::function<void(const Status&, const std::string&, bool)> done;
    int64_t reply_bytes = 0;  // for which a slow link needs time
  };
  QueueRequest(ClientCore& core, Parts parts)
      : core_(core),
        parts_(std::move(parts)),
        bytes_(static_cast<int64_t>(parts_.request->ByteSizeLong())) {
    unanswered_bytes_ += bytes_;
  }
  ~QueueRequest() { unanswered_bytes_ -= bytes_; }

  // kWrite sends the request once, and after a silence first finds a broker that answers.
  void Attempt() {
    const bool alone = parts_.repeat == Repeat::kNever || core_.brokers().alone();
    const MonoTime now = core_.Now();
    const MonoTime until = alone
                               ? parts_.deadline
                               : now + QueueAttemptTimeout(parts_.deadline - now,
                                                           unanswered_bytes_ + parts_.reply_bytes);
    core_.Call(CallKind::kWrite, parts_.method, parts_.request, parts_.reply, until,
               [self = shared_from_this(), until](const Status& status, const std::string& broker) {
                 self->AfterAttempt(status, broker, until);
               });
  }

 private:
  void AfterAttempt(const Status& status, const std::string& broker, MonoTime until) {
    // A broker that reports the deadline before it has passed still has the request.
    const bool timed_out =
        HasReason(status, Reason::DEADLINE_EXCEEDED) && core_.Now() >= until - 10 * kMillisecond;
    // The broker was suspended or removed while it had the request.
    const bool dropped = status.outcome() == RequestOutcome::kUnknown &&
                         HasReason(status, Reason::STARTING, Reason::BROKER_LEFT);
    const bool broker_failed =
        timed_out || dropped ||
        HasReason(status, Reason::UNAVAILABLE, Reason::SHUTTING_DOWN, Reason::QUEUE_SESSION_ENDED);
    const Nanos pause = core_.BackoffFor(++failures_);
    // A cluster that was never reached has had all its addresses tried several times already.
    const bool unreached = !sent_ && !HasReason(status, Reason::SHUTTING_DOWN) &&
                           status.outcome() == RequestOutcome::kNotApplied;
    if (!broker_failed || unreached || parts_.repeat == Repeat::kNever ||
        core_.Now() + pause >= parts_.deadline)
      return parts_.done(status, broker, sent_);
    sent_ = sent_ || status.outcome() != RequestOutcome::kNotApplied;
    core_.AskSomebodyElse(broker);
    core_.RunAfter(pause, [self = shared_from_this()] { self->Attempt(); });
  }

  // Of the whole process, because its clients share the machine's link.
  static inline std::atomic<int64_t> unanswered_bytes_{0};

  ClientCore& core_;
  const Parts parts_;
  const int64_t bytes_;
  uint32_t failures_ = 0;
  bool sent_ = false;  // An earlier attempt may have taken effect.
};

// Sends a request that names a queue. `read(reply, broker)` makes the result. `kind` only
// chooses the error, and `repeat` the attempts.
template <class Reply, class T, class Request, class Read>
void AskAboutQueue(ClientCore& core, CallKind kind, std::string_view method,
                   std::shared_ptr<const Request> request, Repeat repeat, MonoTime deadline,
                   Read read, std::function<void(Result<T>)> done) {
  if constexpr (requires { request->queue(); }) {
    if (Status status = CheckUtf8("the queue name", request->queue()); !status.ok())
      return FailCall(core, status, std::move(done));
  }
  if constexpr (requires { request->virtual_host(); }) {
    if (Status status = CheckUtf8("the virtual host", request->virtual_host()); !status.ok())
      return FailCall(core, status, std::move(done));
  }
  constexpr bool kSends = std::is_same_v<Request, wire::SendMessagesRequest>;
  const bool reads = kind == CallKind::kRead;
  if (!reads) done = AfterChange(std::move(done));
  const auto reply = std::make_shared<Reply>();
  const auto finish = [reply, read, reads, tell = TellOnce(core, std::move(done))](
                          const Status& status, const std::string& broker, bool in_doubt) {
    if (!status.ok() && reads) return tell(status);
    if (!status.ok()) return tell((kSends ? ErrorOfWrite : ErrorOfChange)(status, in_doubt));
    T value = read(*reply, broker);
    if constexpr (kSends)
      for (Status& result : value) result = ErrorOfWrite(result, in_doubt);
    tell(std::move(value));
  };
  QueueRequest::Parts parts{
      QueueMethod(method), std::move(request), reply, repeat, deadline, finish};
  // Receive and Peek return about this much.
  if constexpr (requires { reply->deliveries(); }) parts.reply_bytes = int64_t{1} << 20;
  std::make_shared<QueueRequest>(core, std::move(parts))->Attempt();
}

template <class Reply, class T, class Request, class Read>
Result<T> AwaitQueue(ClientCore& core, CallKind kind, std::string_view method, Request request,
                     Repeat repeat, Read read) {
  return Await<Result<T>>(core, core.options().request_timeout, [&](auto done) {
    AskAboutQueue<Reply, T>(core, kind, method, std::make_shared<const Request>(std::move(request)),
                            repeat, CallDeadline(core), read, std::move(done));
  });
}

template <class Reply, class Request>
Result<Reply> AwaitReply(ClientCore& core, CallKind kind, std::string_view method, Request request,
                         Repeat repeat = Repeat::kAtAnotherBroker) {
  return AwaitQueue<Reply, Reply>(
      core, kind, method, std::move(request), repeat,
      [](Reply& reply, const std::string&) { return std::move(reply); });
}

// The same for a method of QueueAdminService.
template <class Reply, class Request>
Result<Reply> AwaitAdmin(ClientCore& core, CallKind kind, std::string_view method, Request request,
                         Repeat repeat = Repeat::kAtAnotherBroker) {
  return AwaitReply<Reply>(core, kind, StrCat("QueueAdminService/", method), std::move(request),
                           repeat);
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_QUEUE_QUEUE_REQUEST_H_
