// Calls of Admin under way: whoever asked is told exactly once, whatever becomes of the client.
#ifndef VARVE_CLIENT_CORE_ADMIN_CALL_H_
#define VARVE_CLIENT_CORE_ADMIN_CALL_H_

#include <functional>
#include <memory>
#include <string>
#include <type_traits>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/client_core.h"
#include "client/core/status_mapping.h"

namespace varve::client {

// By when a call that begins now is answered.
inline MonoTime CallDeadline(const ClientCore& core) {
  return core.Now() + ToNanos(core.options().request_timeout);
}

// Who waits for an answer: a Status, or a Result.
template <class R>
struct Asker {
  std::function<void(R)> done;  // empty once told
  TimerId timer;

  // What the callback holds goes with it, not when the transport lets go of the call.
  void Tell(R answer) {
    if (const auto tell = std::exchange(done, nullptr)) tell(std::move(answer));
  }
};

// The timer of a call. An executor that ends drops its timers, and with this one the asker hears
// that no answer will come.
template <class R>
class LastWord {
 public:
  LastWord(std::shared_ptr<Asker<R>> asker, std::function<R()> late)
      : asker_(std::move(asker)), late_(std::move(late)) {}
  LastWord(LastWord&&) noexcept = default;
  LastWord& operator=(LastWord&&) = delete;
  ~LastWord() {
    if (asker_ != nullptr)
      asker_->Tell(Error(Reason::CANCELLED, "the client was destroyed before the reply arrived"));
  }
  void operator()() { std::exchange(asker_, nullptr)->Tell(late_()); }

 private:
  std::shared_ptr<Asker<R>> asker_;
  std::function<R()> late_;
};

// Passes the first answer on to `done`, which may be empty, and drops others. When there is none by
// `until`, `done` gets that of `late`. Thread-safe; call the result on the executor only.
template <class R>
std::function<void(R)> TellOnce(ClientCore& core, MonoTime until, std::function<R()> late,
                                std::function<void(R)> done) {
  Executor& executor = core.executor();
  auto guarded = [&core, done = std::move(done)](R answer) {
    if (done) core.RunCallback("a completion callback", [&] { done(std::move(answer)); });
  };
  const auto asker = std::make_shared<Asker<R>>(Asker<R>{std::move(guarded), {}});
  asker->timer = executor.RunAt(until, LastWord<R>(asker, std::move(late)));
  return [&executor, asker](R answer) {
    // Before the timer goes, whose last word it would be; and `done` may drop the client.
    const auto tell = std::exchange(asker->done, nullptr);
    executor.Cancel(asker->timer);
    if (tell) tell(std::move(answer));
  };
}

// The same for a call whose requests keep CallDeadline themselves.
template <class R>
std::function<void(R)> TellOnce(ClientCore& core, std::function<void(R)> done) {
  const auto late = [timeout = core.options().request_timeout.count()]() -> R {
    return Error(Reason::DEADLINE_EXCEEDED, "no answer within ", timeout, " ms");
  };
  return TellOnce<R>(core, CallDeadline(core) + kSecond, late, std::move(done));
}

// Checks the names that the request carries, if it has any.
template <class Request>
Status CheckNames(const Request& request) {
  Status status;
  const auto check = [&](std::string_view what, std::string_view text) {
    if (status.ok()) status = CheckUtf8(what, text);
  };
  if constexpr (requires { request.name(); }) check("the topic name", request.name());
  if constexpr (requires { request.topic(); }) check("the topic name", request.topic());
  if constexpr (requires { request.group(); }) check("the group name", request.group());
  if constexpr (requires { request.transactional_id(); })
    check("the transactional id", request.transactional_id());
  if constexpr (requires { request.items(); })
    for (const auto& item : request.items()) check("the topic name", item.topic());
  if constexpr (requires { request.resets(); })
    for (const auto& item : request.resets()) check("the topic name", item.topic());
  return status;
}

// Passes `error` to `done`, which may be empty, on the executor.
template <class R>
void FailCall(ClientCore& core, const Status& error, std::function<void(R)> done) {
  core.executor().Post([error, tell = TellOnce(core, std::move(done))] { tell(R(error)); });
}

// Passes every error through ErrorOfChange, also that of a timer or of the client's end.
template <class R>
std::function<void(R)> AfterChange(std::function<void(R)> done) {
  if (!done) return done;
  return [done = std::move(done)](R answer) {
    if constexpr (std::is_same_v<R, Status>) {
      done(ErrorOfChange(answer));
    } else {
      done(answer.ok() ? std::move(answer) : R(ErrorOfChange(answer.status())));
    }
  };
}

// One request to the cluster. `read` makes the answer of its reply.
template <class Reply, class Request, class R, class Read>
void Ask(ClientCore& core, CallKind kind, const std::string& method, Request request,
         std::function<void(R)> done, Read read) {
  if (Status status = CheckNames(request); !status.ok())
    return FailCall(core, status, std::move(done));
  if (kind == CallKind::kWrite) done = AfterChange(std::move(done));
  auto reply = std::make_shared<Reply>();
  core.Call(kind, method, std::make_shared<Request>(std::move(request)), reply, CallDeadline(core),
            [reply, read, tell = TellOnce(core, std::move(done))](const Status& status,
                                                                  const std::string&) {
              tell(status.ok() ? R(read(*reply)) : R(status));
            });
}

// The same when the reply says no more than that it is done.
template <class Reply, class Request>
void Ask(ClientCore& core, CallKind kind, const std::string& method, Request request,
         std::function<void(const Status&)> done) {
  Ask<Reply>(core, kind, method, std::move(request), std::function<void(Status)>(std::move(done)),
             [](const Reply&) { return Status(); });
}

// Makes one request and waits for it. `method` is like "SecurityService/WhoAmI". The result is what
// `read` makes of the reply, or the error.
template <class Reply, class Request, class Read>
auto AwaitCall(ClientCore& core, CallKind kind, std::string_view method, Request request,
               Read read) {
  using Value = std::invoke_result_t<Read, const Reply&>;
  using R = std::conditional_t<std::is_same_v<Value, Status>, Status, Result<Value>>;
  if (core.executor().InExecutor())
    return R(Error(Reason::INVALID_REQUEST, "this call blocks, so a callback cannot make it"));
  return Await<R>(core, core.options().request_timeout, [&](std::function<void(R)> done) {
    Ask<Reply>(core, kind, StrCat("/varve.v1.", method), std::move(request), std::move(done), read);
  });
}

// Appends the names and values of `settings` to a repeated field.
template <class Settings, class Field>
void SettingsToWire(const Settings& settings, Field* out) {
  for (const auto& setting : settings) {
    auto* added = out->Add();
    added->set_name(setting.name);
    added->set_value(setting.value);
  }
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_ADMIN_CALL_H_
