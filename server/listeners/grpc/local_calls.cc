#include "server/listeners/grpc/local_calls.h"

#include <chrono>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/unary_call.h"

namespace varve::server {

void LocalCalls::Add(const DoorParts& parts, const UnaryMethod& method) {
  methods_[RowOf(method.rpc).method] = {&parts, &method};
}

void LocalCalls::Call(std::string_view method, RequestContext context, Reach reach,
                      const std::string& request, Done done) {
  const auto found = methods_.find(method);
  if (found == methods_.end())
    return done(MakeError(Reason::UNSUPPORTED_FEATURE, "there is no method ", QuoteText(method)));
  const std::shared_ptr<Cancellation> call = context.cancellation;
  if (!Enter(call, IsLongPoll(found->second.method->rpc)))
    return done(MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"));
  UnaryCall::BeginLocal(*found->second.parts, *found->second.method, std::move(context), reach,
                        request,
                        [this, call, done = std::move(done)](absl::StatusOr<std::string> reply) {
                          done(std::move(reply));
                          Leave(call);
                        });
}

const UnaryMethod* LocalCalls::Find(std::string_view method) const {
  const auto found = methods_.find(method);
  return found != methods_.end() ? found->second.method : nullptr;
}

bool LocalCalls::Enter(const std::shared_ptr<Cancellation>& call, bool long_poll) {
  const std::lock_guard lock(mutex_);
  if (!closed_) open_.emplace(call, long_poll);
  return !closed_;
}

void LocalCalls::Leave(const std::shared_ptr<Cancellation>& call) {
  const std::lock_guard lock(mutex_);
  open_.erase(call);
  left_.notify_all();
}

void LocalCalls::Close(Nanos grace) {
  std::unique_lock lock(mutex_);
  closed_ = true;
  const auto cancel = [&](bool all) {
    const auto open = open_;
    lock.unlock();
    for (const auto& [call, long_poll] : open)
      if (all || long_poll) call->Cancel();
    lock.lock();
  };
  cancel(/*all=*/false);
  left_.wait_for(lock, std::chrono::nanoseconds(grace), [this] { return open_.empty(); });
  cancel(/*all=*/true);
  left_.wait(lock, [this] { return open_.empty(); });
}

}  // namespace varve::server
