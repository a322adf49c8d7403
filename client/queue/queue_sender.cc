#include "client/queue/queue_sender.h"

#include <algorithm>
#include <iterator>

#include "client/core/status_mapping.h"
#include "common/base/limits.h"

namespace varve::client {
namespace {

constexpr size_t kMostBytesOfMergedSend = 4 * limits::kMiB;
// A request has the deadline of its first call, so no call loses more of its time than this.
constexpr Nanos kDeadlineSpreadOfSend = 100 * kMillisecond;

// The broker stores nothing of a request with an invalid message.
bool MayBlameOneMessage(const Status& status) {
  return HasReason(status, Reason::INVALID_MESSAGE, Reason::MESSAGE_TOO_LARGE,
                   Reason::INVALID_REQUEST, Reason::REQUEST_TOO_LARGE);
}

bool HasOneTarget(const QueueSender::Request& request) {
  const auto& messages = request.messages();
  if (messages.empty()) return false;
  return request.exchange().empty() || std::ranges::all_of(messages, [&](const auto& message) {
           return message.routing_key() == messages[0].routing_key();
         });
}

}  // namespace

void QueueSender::Send(std::shared_ptr<Request> request, size_t bytes, MonoTime deadline,
                       Done done) {
  if (!HasOneTarget(*request)) return transport_(std::move(request), deadline, std::move(done));
  const std::string& key =
      request->exchange().empty() ? request->queue() : request->messages(0).routing_key();
  const auto name = std::tie(request->virtual_host(), request->queue(), request->exchange(), key);
  auto target = targets_.find(name);
  const bool idle = target == targets_.end();
  if (idle) target = targets_.try_emplace(name).first;
  const int messages = request->messages_size();
  target->second.push_back({std::move(request), messages, bytes, deadline, std::move(done)});
  if (idle) SendNext(target);
}

std::vector<QueueSender::Call> QueueSender::TakeCalls(std::deque<Call>& waiting) {
  std::vector<Call> calls;
  size_t messages = 0, bytes = 0;
  for (; !waiting.empty(); waiting.pop_front()) {
    Call& call = waiting.front();
    messages += static_cast<size_t>(call.messages);
    bytes += call.bytes;
    if (!calls.empty() && (calls.size() == calls[0].most_calls ||
                           messages > limits::kMaxRequestItems || bytes > kMostBytesOfMergedSend ||
                           call.deadline - calls[0].deadline > kDeadlineSpreadOfSend))
      break;
    calls.push_back(std::move(call));
  }
  return calls;
}

void QueueSender::SendNext(Targets::iterator target) {
  if (target->second.empty()) return void(targets_.erase(target));
  const auto calls = std::make_shared<std::vector<Call>>(TakeCalls(target->second));
  const std::shared_ptr<Request> request = calls->front().request;
  for (auto call = std::next(calls->begin()); call != calls->end(); ++call) {
    for (wire::QueueMessage& message : *call->request->mutable_messages())
      request->add_messages()->Swap(&message);
  }
  transport_(request, calls->front().deadline, [this, target, request, calls](Results results) {
    OnAnswer(target, *request, std::move(*calls), std::move(results));
  });
}

void QueueSender::Split(const Request& request, std::vector<Call> calls,
                        std::deque<Call>& waiting) {
  int next = 0;
  // The first call's request has all messages, so each call gets a new one.
  for (Call& call : calls) {
    const auto own = std::make_shared<Request>();
    own->set_virtual_host(request.virtual_host());
    own->set_queue(request.queue());
    own->set_exchange(request.exchange());
    *own->mutable_required_features() = request.required_features();
    for (int i = 0; i < call.messages; ++i) *own->add_messages() = request.messages(next++);
    call.request = own;
  }
  const size_t half = calls.size() / 2;
  calls[0].most_calls = half;
  calls[half].most_calls = calls.size() - half;
  waiting.insert(waiting.begin(), std::move_iterator(calls.begin()),
                 std::move_iterator(calls.end()));
}

void QueueSender::OnAnswer(Targets::iterator target, const Request& request,
                           std::vector<Call> calls, Results results) {
  std::deque<Call>& waiting = target->second;
  if (calls.size() > 1 && MayBlameOneMessage(results.status()))
    Split(request, std::exchange(calls, {}), waiting);
  std::vector<Call> expired;
  for (; !waiting.empty() && waiting.front().deadline <= clock_.Now(); waiting.pop_front())
    expired.push_back(std::move(waiting.front()));
  SendNext(target);
  size_t next = 0;
  for (const Call& call : calls) {
    if (!results.ok()) {
      call.done(results.status());
      continue;
    }
    const auto first = results->begin() + static_cast<ptrdiff_t>(next);
    call.done(std::vector<Status>(first, first + call.messages));
    next += static_cast<size_t>(call.messages);
  }
  for (const Call& call : expired) {
    call.done(WithOutcome(Error(Reason::DEADLINE_EXCEEDED,
                                "earlier messages for the same target took the whole "
                                "request_timeout",
                                results.ok() ? "" : ": ", results.status().message()),
                          RequestOutcome::kNotApplied));
  }
}

}  // namespace varve::client
