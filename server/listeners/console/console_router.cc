#include "server/listeners/console/console_router.h"

#include <chrono>
#include <future>

#include "common/base/error.h"

namespace varve::server {
namespace {

// How often a waiting call looks whether the broker stops.
constexpr std::chrono::milliseconds kStopCheckInterval{100};
// A service answers at the deadline by itself, and its error says more.
constexpr Nanos kDeadlineSlack = 500 * kMillisecond;

}  // namespace

struct ConsoleRouter::Pending {
  MonoTime deadline;
  std::shared_ptr<Cancellation> cancellation;
  std::future<Answer> answer;
};

void ConsoleRouter::SetOwnAddress(std::string address) {
  const std::lock_guard lock(mutex_);
  own_address_ = std::move(address);
}

std::string ConsoleRouter::own_address() {
  const std::lock_guard lock(mutex_);
  return own_address_;
}

std::vector<ConsoleRouter::Answer> ConsoleRouter::CallEach(const std::vector<NodeId>& nodes,
                                                           std::string_view method,
                                                           const std::string& request,
                                                           const RequestContext& caller,
                                                           Nanos timeout) {
  std::vector<Pending> calls;
  calls.reserve(nodes.size());
  for (const NodeId node : nodes) calls.push_back(Begin(node, method, request, caller, timeout));
  return AwaitAll(calls);
}

std::vector<ConsoleRouter::Answer> ConsoleRouter::CallHere(std::string_view method,
                                                           std::span<const std::string> requests,
                                                           const RequestContext& caller,
                                                           Nanos timeout) {
  std::vector<Pending> calls;
  calls.reserve(requests.size());
  for (const std::string& request : requests)
    calls.push_back(Begin(NodeId(), method, request, caller, timeout));
  return AwaitAll(calls);
}

ConsoleRouter::Pending ConsoleRouter::Begin(NodeId node, std::string_view method,
                                            const std::string& request, RequestContext caller,
                                            Nanos timeout) {
  caller.listener = "http";
  caller.client_id = "console";
  caller.client = client_;
  caller.deadline = RealClock().Now() + timeout;
  caller.cancellation = std::make_shared<Cancellation>();
  const auto promise = std::make_shared<std::promise<Answer>>();
  Pending call{caller.deadline, caller.cancellation, promise->get_future()};
  if (stopped_.load()) {
    promise->set_value(MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"));
  } else {
    calls_.CallBroker(node, method, caller, request,
                      [promise](Answer answer) { promise->set_value(std::move(answer)); });
  }
  return call;
}

std::vector<ConsoleRouter::Answer> ConsoleRouter::AwaitAll(std::vector<Pending>& calls) {
  std::vector<Answer> answers;
  answers.reserve(calls.size());
  for (Pending& call : calls) answers.push_back(Await(call));
  return answers;
}

ConsoleRouter::Answer ConsoleRouter::Await(Pending& call) {
  while (call.answer.wait_for(kStopCheckInterval) != std::future_status::ready) {
    if (!stopped_.load() && RealClock().Now() < call.deadline + kDeadlineSlack) continue;
    call.cancellation->Cancel();
    // A call to another broker must not outlive the process's parts, and ends at once now.
    call.answer.wait_for(std::chrono::nanoseconds(kSecond));
    return MakeError(Reason::DEADLINE_EXCEEDED, "the broker did not answer in time");
  }
  return call.answer.get();
}

}  // namespace varve::server
