#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client/queue/queue_request.h"
#include "client/queue/queue_sender.h"
#include "client/queue/queue_wire.h"
#include "common/base/limits.h"
#include "varve/queue.h"

namespace varve {
namespace client {
namespace {

// A Receive waits this long in one request, and a redrive moves so many messages in one.
constexpr std::chrono::milliseconds kReceiveWaitStep{2'000};
constexpr uint64_t kRedriveStep = 5'000;

template <class Request>
Request RequestFor(const std::string& virtual_host, const std::string& queue) {
  Request request;
  SetVirtualHost(virtual_host, &request);
  request.set_queue(queue);
  return request;
}

// An older broker would ignore the flag, and act on the ready messages.
template <class Request>
Request RequestFor(const std::string& virtual_host, const std::string& queue, bool kept) {
  auto request = RequestFor<Request>(virtual_host, queue);
  request.set_kept(kept);
  if (kept) request.add_required_features("kept_messages");
  return request;
}

Result<uint64_t> PurgeQueue(ClientCore& core, const std::string& virtual_host,
                            const std::string& queue, bool kept) {
  const auto reply = AwaitReply<wire::PurgeQueueReply>(
      core, CallKind::kWrite, "PurgeQueue",
      RequestFor<wire::PurgeQueueRequest>(virtual_host, queue, kept), Repeat::kNever);
  if (!reply.ok()) return reply.status();
  return reply->messages();
}

Result<std::vector<QueueDelivery>> PeekQueue(ClientCore& core, const std::string& virtual_host,
                                             const std::string& queue, uint32_t max_messages,
                                             bool kept) {
  auto request = RequestFor<wire::PeekQueueRequest>(virtual_host, queue, kept);
  request.set_max_messages(max_messages);
  auto reply = AwaitReply<wire::PeekQueueReply>(core, CallKind::kRead, "Peek", request);
  if (!reply.ok()) return reply.status();
  return DeliveriesFromWire(*reply->mutable_deliveries(), "");
}

Result<std::vector<QueueDescription>> ListQueuePages(ClientCore& core,
                                                     wire::ListQueuesRequest request,
                                                     const std::string& prefix) {
  if (Status status = CheckUtf8("the prefix", prefix); !status.ok()) return status;
  std::vector<QueueDescription> queues;
  request.set_prefix(prefix);
  request.set_with_delay_queues(true);
  do {
    const auto page =
        AwaitReply<wire::ListQueuesReply>(core, CallKind::kRead, "ListQueues", request);
    if (!page.ok()) return page.status();
    for (const wire::Queue& queue : page->queues()) queues.push_back(QueueFromWire(queue));
    request.set_page_token(page->next_page_token());
  } while (!request.page_token().empty());
  return queues;
}

// Returns the size of the request.
Result<size_t> SendToWire(const QueueTarget& target, std::vector<QueueMessage> messages,
                          wire::SendMessagesRequest* out) {
  if (Status status = CheckUtf8("the exchange name", target.exchange); !status.ok()) return status;
  out->set_queue(target.queue);
  out->set_exchange(target.exchange);
  for (QueueMessage& message : messages)
    if (Status status = QueueMessageToWire(std::move(message), out->add_messages()); !status.ok())
      return status;
  const size_t bytes = out->ByteSizeLong();
  if (bytes <= limits::kMaxGrpcRequestBytes) return bytes;
  return Error(messages.size() == 1 ? Reason::MESSAGE_TOO_LARGE : Reason::REQUEST_TOO_LARGE,
               "the request has ", bytes, " bytes, more than ", limits::kMaxGrpcRequestBytes);
}

Status SettleAt(ClientCore& core, const std::string& broker,
                const wire::SettleMessagesRequest& request) {
  return Await<Status>(core, core.options().request_timeout, [&](std::function<void(Status)> done) {
    const auto reply = std::make_shared<wire::SettleMessagesReply>();
    core.CallAt(broker, QueueMethod("Settle"), request, reply, CallDeadline(core) - core.Now(),
                [reply, done](const Status& status, const std::string&) {
                  done(ErrorOfWrite(status.ok() ? FirstErrorOf(reply->results()) : status));
                });
  });
}

Status SettleAtBrokers(ClientCore& core, const std::vector<QueueDelivery>& deliveries,
                       const QueueSettlement& settlement) {
  std::map<std::string, std::vector<wire::SettleMessagesRequest>> by_broker;
  for (const QueueDelivery& delivery : deliveries) {
    auto& requests = by_broker[delivery.broker];
    if (requests.empty() ||
        static_cast<size_t>(requests.back().settlements_size()) == limits::kMaxRequestItems)
      requests.emplace_back();
    *requests.back().add_settlements() = SettlementToWire(delivery.receipt, settlement);
  }
  Status first_error;
  for (const auto& [broker, requests] : by_broker) {
    for (const wire::SettleMessagesRequest& request : requests) {
      const Status status = SettleAt(core, broker, request);
      if (first_error.ok()) first_error = status;
    }
  }
  return first_error;
}

// A receipt is unique only at its broker.
DeliveryWatches::Receipts WatchedReceipts(const std::vector<QueueDelivery>& deliveries) {
  DeliveryWatches::Receipts receipts;
  receipts.reserve(deliveries.size());
  for (const QueueDelivery& one : deliveries) receipts.push_back(one.broker + " " + one.receipt);
  return receipts;
}

Status AwaitSentRecords(ClientCore& core) {
  Status waited = Await<Status>(core, core.options().request_timeout, [&](auto done) {
    core.executor().Post([&core, done] { core.AfterOutputs([done] { done(Status()); }); });
  });
  if (!HasReason(waited, Reason::DEADLINE_EXCEEDED)) return waited;
  return WithOutcome(Error(Reason::DEADLINE_EXCEEDED,
                           "the deliveries were not acknowledged, because records that this client "
                           "has sent are still pending"),
                     RequestOutcome::kNotApplied);
}

void NoteFailedSends(ClientCore& core, const Result<std::vector<Status>>& results,
                     bool has_callback) {
  bool reported = has_callback;
  const auto note = [&](const Status& result) {
    if (result.ok()) return;
    core.outputs().NoteFailure(result);
    if (!std::exchange(reported, true))
      core.ReportProblem("a SendAsync without a callback has failed: " + result.ToString());
  };
  if (!results.ok()) return note(results.status());
  for (const Status& result : *results) note(result);
}

void SendMessages(ClientCore& core, std::shared_ptr<const wire::SendMessagesRequest> request,
                  MonoTime deadline, QueueSender::Done done) {
  const size_t count =
      static_cast<size_t>(request->messages_size()) + static_cast<size_t>(request->moved_size());
  const auto read = [count](const wire::SendMessagesReply& reply, const std::string&) {
    std::vector<Status> results;
    results.reserve(count);
    for (const wire::QueueResult& result : reply.results())
      results.push_back(FromWire(result.error()));
    if (results.size() != count)
      results.assign(count, Error(Reason::INTERNAL, "the reply lacks some results"));
    return results;
  };
  AskAboutQueue<wire::SendMessagesReply, std::vector<Status>>(
      core, CallKind::kWrite, "Send", std::move(request), Repeat::kAtAnotherBroker, deadline, read,
      std::move(done));
}

// Call it on the executor.
QueueSender& SenderOf(ClientCore& core) {
  std::shared_ptr<QueueSender>& sender = core.queue_sender();
  if (sender == nullptr)
    sender =
        std::make_shared<QueueSender>(RealClock(), std::bind_front(SendMessages, std::ref(core)));
  return *sender;
}

void StartSend(ClientCore& core, const std::string& virtual_host, const QueueTarget& target,
               std::vector<QueueMessage> messages,
               std::function<void(Result<std::vector<Status>>)> done) {
  done = core.queue_sends().Track(std::move(done));
  auto request = std::make_shared<wire::SendMessagesRequest>();
  SetVirtualHost(virtual_host, request.get());
  const Result<size_t> bytes = SendToWire(target, std::move(messages), request.get());
  if (!bytes.ok()) return FailCall(core, bytes.status(), std::move(done));
  core.executor().Post([&core, request = std::move(request), bytes = *bytes,
                        deadline = CallDeadline(core), done = std::move(done)]() mutable {
    SenderOf(core).Send(std::move(request), bytes, deadline, std::move(done));
  });
}

}  // namespace
}  // namespace client

inline namespace v0 {

QueueClient::QueueClient(const Client& client) : QueueClient(client, "/") {}
QueueClient::QueueClient(const Client& client, std::string virtual_host)
    : core_(client::ClientAccess::CoreOf(client)), virtual_host_(std::move(virtual_host)) {}

Result<bool> QueueClient::Create(const NewQueue& queue) {
  client::wire::CreateQueueRequest request;
  client::SetVirtualHost(virtual_host_, &request);
  if (Status status = client::NewQueueToWire(queue, &request); !status.ok()) return status;
  const auto reply = client::AwaitReply<client::wire::CreateQueueReply>(
      *core_, client::CallKind::kWrite, "CreateQueue", request);
  if (!reply.ok()) return reply.status();
  return reply->created();
}

Status QueueClient::Keep(const std::string& queue) {
  client::wire::CreateQueueRequest request;
  client::SetVirtualHost(virtual_host_, &request);
  request.set_queue(queue);
  request.set_keep(true);
  request.add_required_features("kept_queues");
  return client::AwaitReply<client::wire::CreateQueueReply>(*core_, client::CallKind::kWrite,
                                                            "CreateQueue", request)
      .status();
}

Result<std::vector<QueueDescription>> QueueClient::List(const std::string& prefix) {
  client::wire::ListQueuesRequest request;
  client::SetVirtualHost(virtual_host_, &request);
  return client::ListQueuePages(*core_, std::move(request), prefix);
}

// A broker without virtual hosts ignores the flag, and rightly lists "/".
Result<std::vector<QueueDescription>> QueueClient::ListAll(const std::string& prefix) {
  client::wire::ListQueuesRequest request;
  request.set_all_virtual_hosts(true);
  return client::ListQueuePages(*core_, std::move(request), prefix);
}

Result<QueueDescription> QueueClient::Describe(const std::string& queue) {
  const auto reply = client::AwaitReply<client::wire::DescribeQueueReply>(
      *core_, client::CallKind::kRead, "DescribeQueue",
      client::RequestFor<client::wire::DescribeQueueRequest>(virtual_host_, queue));
  if (!reply.ok()) return reply.status();
  return client::QueueFromWire(*reply);
}

Result<QueueConsumerList> QueueClient::Consumers(const std::string& queue) {
  auto request = client::RequestFor<client::wire::ListConsumersRequest>(virtual_host_, queue);
  QueueConsumerList list;
  std::set<uint32_t> unreachable;
  do {
    const auto page = client::AwaitAdmin<client::wire::ListConsumersReply>(
        *core_, client::CallKind::kRead, "ListConsumers", request);
    if (!page.ok()) return page.status();
    for (const client::wire::QueueConsumer& consumer : page->consumers())
      list.consumers.push_back(client::QueueConsumerFromWire(consumer));
    unreachable.insert(page->unreachable_nodes().begin(), page->unreachable_nodes().end());
    request.set_page_token(page->next_page_token());
  } while (!request.page_token().empty());
  list.unreachable_nodes.assign(unreachable.begin(), unreachable.end());
  return list;
}

Result<DeadLetterSources> QueueClient::ListDeadLetterSources(const std::string& queue) {
  // The broker waits longer for a leader of queues than an attempt that can be repeated may take.
  const auto reply = client::AwaitAdmin<client::wire::ListDeadLetterSourcesReply>(
      *core_, client::CallKind::kRead, "ListDeadLetterSources",
      client::RequestFor<client::wire::ListDeadLetterSourcesRequest>(virtual_host_, queue),
      client::Repeat::kNever);
  if (!reply.ok()) return reply.status();
  return DeadLetterSources{
      {reply->queues().begin(), reply->queues().end()}, reply->unlisted(), reply->incomplete()};
}

Result<uint64_t> QueueClient::Delete(const std::string& queue, DeleteQueueOptions options) {
  auto request = client::RequestFor<client::wire::DeleteQueueRequest>(virtual_host_, queue);
  request.set_if_unused(options.if_unused);
  request.set_if_empty(options.if_empty);
  const auto reply = client::AwaitReply<client::wire::DeleteQueueReply>(
      *core_, client::CallKind::kWrite, "DeleteQueue", request, client::Repeat::kNever);
  if (!reply.ok()) return reply.status();
  return reply->messages();
}

Result<uint64_t> QueueClient::Purge(const std::string& queue) {
  return client::PurgeQueue(*core_, virtual_host_, queue, /*kept=*/false);
}

Result<uint64_t> QueueClient::PurgeKept(const std::string& queue) {
  return client::PurgeQueue(*core_, virtual_host_, queue, /*kept=*/true);
}

Result<std::vector<QueueDelivery>> QueueClient::Peek(const std::string& queue,
                                                     uint32_t max_messages) {
  return client::PeekQueue(*core_, virtual_host_, queue, max_messages, /*kept=*/false);
}

Result<std::vector<QueueDelivery>> QueueClient::PeekKept(const std::string& queue,
                                                         uint32_t max_messages) {
  return client::PeekQueue(*core_, virtual_host_, queue, max_messages, /*kept=*/true);
}

// In steps, so that each request keeps its deadline. Counting the messages first ends the loop even
// if they die again as fast as they are moved.
Result<RedriveResult> QueueClient::Redrive(const std::string& queue,
                                           const RedriveOptions& options) {
  if (Status status = client::CheckUtf8("the target", options.target); !status.ok()) return status;
  const Result<QueueDescription> before = Describe(queue);
  if (!before.ok()) return before.status();
  const uint64_t ready = options.kept ? before->dead_letters : before->statistics.ready;
  const uint64_t wanted = options.max_messages == 0 ? ready : std::min(ready, options.max_messages);
  auto request =
      client::RequestFor<client::wire::RedriveQueueRequest>(virtual_host_, queue, options.kept);
  request.set_target(options.target);
  RedriveResult result;
  while (result.moved + result.skipped < wanted) {
    // Skipped messages stay at the head, so each step meets them again.
    request.set_max_messages(
        std::min(wanted - result.moved, result.skipped + client::kRedriveStep));
    const auto step = client::AwaitReply<client::wire::RedriveQueueReply>(
        *core_, client::CallKind::kWrite, "Redrive", request, client::Repeat::kNever);
    if (!step.ok()) return step.status();
    result.moved += step->moved();
    result.skipped = step->skipped();
    result.first_skip = client::FromWire(step->first_skip());
    if (step->moved() + step->skipped() < request.max_messages()) break;
  }
  // The broker tries no further messages once their common target is full.
  if (result.skipped > 0) result.skipped = std::max(result.skipped, wanted - result.moved);
  return result;
}

Status QueueClient::Send(const std::string& queue, QueueMessage message) {
  std::vector<QueueMessage> one;
  one.push_back(std::move(message));
  const Result<std::vector<Status>> results = Send(QueueTarget{queue}, std::move(one));
  return results.ok() ? results->front() : results.status();
}

Result<std::vector<Status>> QueueClient::Send(const QueueTarget& target,
                                              std::vector<QueueMessage> messages) {
  return client::Await<Result<std::vector<Status>>>(
      *core_, core_->options().request_timeout, [&](auto done) {
        client::StartSend(*core_, virtual_host_, target, std::move(messages), std::move(done));
      });
}

void QueueClient::SendAsync(const QueueTarget& target, std::vector<QueueMessage> messages,
                            std::function<void(Result<std::vector<Status>>)> done) {
  auto tell = [&core = *core_, done = std::move(done),
               write = core_->outputs().BeginWrite()](Result<std::vector<Status>> results) {
    client::NoteFailedSends(core, results, done != nullptr);
    if (done) core.RunCallback("a completion callback", [&] { done(std::move(results)); });
  };
  client::StartSend(*core_, virtual_host_, target, std::move(messages), std::move(tell));
}

Result<std::vector<Status>> QueueClient::SendMoved(const std::string& queue,
                                                   const std::vector<MovedMessage>& messages) {
  auto request = client::RequestFor<client::wire::SendMessagesRequest>(virtual_host_, queue);
  request.add_required_features("moved_messages");
  for (const MovedMessage& message : messages) {
    client::wire::MovedQueueMessage* const moved = request.add_moved();
    moved->set_exchange(message.exchange);
    moved->set_routing_key(message.routing_key);
    moved->set_properties(message.properties);
    moved->set_body(message.body);
  }
  return client::Await<Result<std::vector<Status>>>(
      *core_, core_->options().request_timeout, [&](auto done) {
        client::SendMessages(*core_, std::make_shared<decltype(request)>(std::move(request)),
                             client::CallDeadline(*core_), std::move(done));
      });
}

Result<std::vector<QueueDelivery>> QueueClient::Receive(const std::string& queue,
                                                        const ReceiveOptions& options) {
  using std::chrono::milliseconds;
  auto request = client::RequestFor<client::wire::ReceiveMessagesRequest>(virtual_host_, queue);
  request.set_max_messages(options.max_messages);
  request.set_lease_ms(client::LeaseToWire(options.lease));
  const MonoTime began = core_->Now();
  const auto left = [&] {
    return milliseconds((began + client::ToNanos(options.wait) - core_->Now()) / kMillisecond);
  };
  while (true) {
    request.set_wait_ms(static_cast<uint32_t>(
        std::clamp(left(), milliseconds(0), client::kReceiveWaitStep).count()));
    auto deliveries =
        client::AwaitQueue<client::wire::ReceiveMessagesReply, std::vector<QueueDelivery>>(
            *core_, client::CallKind::kRead, "Receive", request, client::Repeat::kAtAnotherBroker,
            [](client::wire::ReceiveMessagesReply& reply, const std::string& broker) {
              return client::DeliveriesFromWire(*reply.mutable_deliveries(), broker);
            });
    if (!deliveries.ok()) return deliveries;
    core_->received().Add(client::WatchedReceipts(*deliveries), request.lease_ms() * kMillisecond,
                          core_->Now());
    if (!deliveries->empty() || left().count() <= 0) return deliveries;
  }
}

Status QueueClient::Settle(const std::vector<QueueDelivery>& deliveries,
                           const QueueSettlement& settlement) {
  using Action = QueueSettlement::Action;
  if (deliveries.empty()) return {};
  if (std::ranges::any_of(deliveries, [](const QueueDelivery& one) { return one.broker.empty(); }))
    return client::Error(Reason::UNKNOWN_DELIVERY, "a message from Peek has no lease");
  if (core_->inherited()) return client::InheritedThroughFork();
  client::DeliveryWatches& watches = core_->received();
  const client::DeliveryWatches::Receipts receipts = client::WatchedReceipts(deliveries);
  if (settlement.action == Action::kRenew) {
    const Nanos lease = settlement.time ? client::LeaseToWire(*settlement.time) * kMillisecond : 0;
    watches.Renew(receipts, lease > 0 ? std::optional(lease) : std::nullopt, core_->Now());
    return client::SettleAtBrokers(*core_, deliveries, settlement);
  }
  Status failed_output;
  if (settlement.action == Action::kAcknowledge) {
    if (Status status = client::AwaitSentRecords(*core_); !status.ok()) return status;
    failed_output = watches.Check(receipts);
  }
  const Status settled = client::SettleAtBrokers(
      *core_, deliveries, failed_output.ok() ? settlement : QueueSettlement{Action::kRelease});
  // After an error the program may try again, and the same failures count then.
  if (settled.ok()) watches.Remove(receipts);
  return failed_output.ok() ? settled : failed_output;
}

}  // namespace v0
}  // namespace varve
