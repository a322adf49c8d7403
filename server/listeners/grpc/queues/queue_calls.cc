#include "server/listeners/grpc/queues/queue_calls.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/virtual_hosts.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "server/listeners/grpc/queues/queue_convert.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server {
namespace {

constexpr uint32_t kMaxQueuePage = 1000;
// A Receive that waits asks the queue again after a pause that doubles up to the maximum. It
// registers no consumer, because cancelling one would delete an auto-delete queue.
constexpr Nanos kFirstReceivePause = 5 * kMillisecond;
constexpr Nanos kMaxReceivePause = 200 * kMillisecond;
// The wait ends this long before the deadline, so that the caller gets an empty reply.
constexpr Nanos kReceiveDeadlineMargin = 500 * kMillisecond;

absl::StatusOr<uint32_t> MessageCountOf(uint32_t max_messages, size_t limit) {
  if (max_messages <= limit) return std::max(max_messages, 1u);
  return MakeError(Reason::INVALID_REQUEST, "max_messages is ", max_messages, ", more than ",
                   limit);
}

// A dry run creates nothing, so the queue's leader cannot check the name.
absl::Status CheckNewQueueName(std::string_view name) {
  if (name.starts_with("amq."))
    return MakeError(Reason::RESERVED_NAME, "the queue name ", QuoteText(name),
                     " begins with \"amq.\"");
  if (std::ranges::any_of(name, [](unsigned char c) { return c < 0x20 || c == 0x7f; }))
    return MakeError(Reason::INVALID_QUEUE_NAME, "the queue name ", QuoteText(name),
                     " has control characters");
  return RequireQueueName(name);
}

// The error names the virtual host, which need not exist yet, so any id serves.
absl::Status CheckQueueArguments(state::v1::QueueDefinition definition, const std::string& host) {
  if (!IsDefaultVirtualHost(host)) {
    if (!CheckVirtualHostName(host).ok()) return UnknownVirtualHost(host);
    definition.set_name(queues::VirtualHost(host, 1).Qualify(definition.name()));
  }
  return queues::ParseQueueSettings(definition).status();
}

void ValidateQueue(const QueueCallRef& call, const state::v1::QueueDefinition& definition) {
  const auto compare = [definition](const QueueCallRef& open,
                                    const absl::StatusOr<DescribeQueueReply>& found) {
    varve::v1::CreateQueueReply reply;
    reply.set_created(ReasonOf(found.status()) == Reason::UNKNOWN_QUEUE);
    const absl::Status status =
        found.ok() ? queues::CheckEquivalent(found->info.definition(), definition) : found.status();
    reply.created() || status.ok() ? open->Answer(reply) : open->Refuse(status);
  };
  call->channel().DescribeQueue(definition.name(), WhileOpen(call, compare));
}

// Collects the outcomes of one Send.
class SendOutcomes {
 public:
  explicit SendOutcomes(const varve::v1::SendMessagesRequest& request)
      : queue_(request.queue()),
        exchange_(request.exchange()),
        expected_(static_cast<size_t>(request.messages_size() + request.moved_size())) {}

  void Add(QueueCall& call, const std::vector<PublishOutcome>& outcomes) {
    for (const PublishOutcome& outcome : outcomes) results_.push_back(StatusOf(outcome));
    if (results_.size() < expected_) return;
    varve::v1::SendMessagesReply reply;
    ResultsToProto(results_, reply.mutable_results());
    call.Answer(reply, results_);
  }

 private:
  [[nodiscard]] absl::Status StatusOf(const PublishOutcome& outcome) const {
    if (outcome.kind != PublishOutcome::Kind::kUnroutable) return outcome.error;
    if (exchange_.empty())
      return MakeError(Reason::UNKNOWN_QUEUE, "queue ", QuoteText(queue_), " does not exist");
    return MakeError(Reason::UNROUTABLE, "exchange ", QuoteText(exchange_),
                     " has no binding that matches the message");
  }

  const std::string queue_;
  const std::string exchange_;
  const size_t expected_;
  std::vector<absl::Status> results_;
};

struct ReceiveAttempt {
  GetRequest request;
  MonoTime until;
  Nanos pause = kFirstReceivePause;
};

void TryReceive(const QueueCallRef& call, const ReceiveAttempt& attempt);

void AfterReceive(const QueueCallRef& call, const ReceiveAttempt& attempt, GetReply& got) {
  const MonoTime now = call->holders().Now();
  if (got.deliveries.empty() && now < attempt.until) {
    if (call->broker_stops()) return call->Refuse(BrokerStopping());
    const ReceiveAttempt next{attempt.request, attempt.until,
                              std::min(2 * attempt.pause, kMaxReceivePause)};
    call->holders().thread()->RunAt(std::min(now + attempt.pause, attempt.until), [call, next] {
      if (!call->ended()) TryReceive(call, next);
    });
    return;
  }
  varve::v1::ReceiveMessagesReply reply;
  for (ChannelDelivery& delivery : got.deliveries) {
    varve::v1::QueueDelivery* added = reply.add_deliveries();
    DeliveryToProto(delivery, added);
    if (!attempt.request.no_ack) added->set_receipt(call->holder().Lease(delivery.tag));
  }
  call->Answer(reply);
}

void TryReceive(const QueueCallRef& call, const ReceiveAttempt& attempt) {
  const auto got = [attempt](const QueueCallRef& open, absl::StatusOr<GetReply> reply) {
    reply.ok() ? AfterReceive(open, attempt, *reply) : open->Refuse(reply.status());
  };
  call->channel().Get(attempt.request, WhileOpen(call, got));
}

template <class ProtoReply>
auto AnswerWithCount(QueueCall& call) {
  return call.AnswerWith<ProtoReply>(
      [](uint64_t messages, ProtoReply* reply) { reply->set_messages(messages); });
}

}  // namespace

absl::Status RequireQueueName(std::string_view name) {
  if (!name.empty()) return absl::OkStatus();
  return MakeError(Reason::INVALID_QUEUE_NAME, "the request names no queue");
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::CreateQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckNewQueueName(request.queue()));
  if (request.keep() && (request.validate_only() || !request.arguments().empty()))
    return MakeError(Reason::INVALID_REQUEST, "keep takes neither arguments nor validate_only");
  VARVE_ASSIGN_OR_RETURN(state::v1::QueueDefinition definition, DefinitionFromProto(request));
  VARVE_RETURN_IF_ERROR(CheckQueueArguments(definition, request.virtual_host()));
  const DeclareQueueRequest declare{.definition = std::move(definition),
                                    .passive = request.keep(),
                                    .classic_by_default = request.classic_by_default(),
                                    .keep = request.keep()};
  return QueueWork([declare, validate = request.validate_only()](const QueueCallRef& call) {
    if (validate) return ValidateQueue(call, declare.definition);
    const auto encode = [](const DeclareQueueReply& declared, varve::v1::CreateQueueReply* reply) {
      reply->set_created(declared.created);
    };
    call->channel().DeclareQueue(declare, call->AnswerWith<varve::v1::CreateQueueReply>(encode));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::ListQueuesRequest& request) {
  if (request.page_token().size() > queues::kMaxStoredNameBytes)
    return MakeError(Reason::INVALID_REQUEST, "page_token does not come from an earlier reply");
  const uint32_t size = request.page_size() == 0 ? kMaxQueuePage : request.page_size();
  const ListQueuesRequest list{request.prefix(), request.page_token(),
                               std::min(size, kMaxQueuePage), request.all_virtual_hosts(),
                               request.with_delay_queues()};
  return QueueWork([list](const QueueCallRef& call) {
    const auto encode = [](const ListQueuesReply& page, varve::v1::ListQueuesReply* reply) {
      for (const state::v1::QueueInfo& info : page.queues) QueueToProto(info, reply->add_queues());
      if (page.more && !page.queues.empty())
        reply->set_next_page_token(page.queues.back().definition().name());
    };
    call->channel().ListQueues(list, call->AnswerWith<varve::v1::ListQueuesReply>(encode));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::DescribeQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  return QueueWork([queue = request.queue()](const QueueCallRef& call) {
    call->channel().DescribeQueue(
        queue, call->AnswerWith<varve::v1::DescribeQueueReply>(&DescriptionToProto));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::DeleteQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  const DeleteQueueRequest deletion{.queue = request.queue(),
                                    .if_unused = request.if_unused(),
                                    .if_empty = request.if_empty(),
                                    .must_exist = true};
  return QueueWork([deletion](const QueueCallRef& call) {
    call->channel().DeleteQueue(deletion, AnswerWithCount<varve::v1::DeleteQueueReply>(*call));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::PurgeQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  return QueueWork([queue = request.queue(), kept = request.kept()](const QueueCallRef& call) {
    const auto purge = kept ? &QueueChannel::PurgeKept : &QueueChannel::PurgeQueue;
    (call->channel().*purge)(queue, AnswerWithCount<varve::v1::PurgeQueueReply>(*call));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::PeekQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  VARVE_ASSIGN_OR_RETURN(const uint32_t count,
                         MessageCountOf(request.max_messages(), queues::kMaxPeekMessages));
  if (request.skip() > queues::kMaxPeekMessages)
    return MakeError(Reason::INVALID_REQUEST, "skip must be at most ", queues::kMaxPeekMessages);
  const PeekRequest peek{request.queue(), count, request.skip(), request.kept()};
  return QueueWork([peek](const QueueCallRef& call) {
    const auto encode = [](std::vector<ChannelDelivery>& seen, varve::v1::PeekQueueReply* reply) {
      for (ChannelDelivery& delivery : seen) DeliveryToProto(delivery, reply->add_deliveries());
    };
    call->channel().Peek(peek, call->AnswerWith<varve::v1::PeekQueueReply>(encode));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::RedriveQueueRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  const RedriveRequest redrive{request.queue(), request.target(), request.max_messages(),
                               request.kept()};
  return QueueWork([redrive](const QueueCallRef& call) {
    const auto encode = [](const RedriveReply& done, varve::v1::RedriveQueueReply* reply) {
      reply->set_moved(done.moved);
      reply->set_skipped(done.skipped);
      if (!done.first_skip.ok()) EncodeStatus(done.first_skip, reply->mutable_first_skip());
    };
    call->channel().Redrive(redrive, call->AnswerWith<varve::v1::RedriveQueueReply>(encode));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::SendMessagesRequest& request) {
  if (request.queue().empty() == request.exchange().empty())
    return MakeError(Reason::INVALID_REQUEST,
                     "the request must name either a queue or an exchange");
  VARVE_RETURN_IF_ERROR(
      CheckItemCount(static_cast<size_t>(request.messages_size() + request.moved_size())));
  VARVE_ASSIGN_OR_RETURN(std::vector<PublishRequest> publishes, PublishesFromProto(request));
  return QueueWork([outcomes = std::make_shared<SendOutcomes>(request),
                    publishes = std::move(publishes)](const QueueCallRef& call) mutable {
    const auto collect = [weak = std::weak_ptr(call),
                          outcomes](const std::vector<PublishOutcome>& more) {
      if (const QueueCallRef open = weak.lock()) outcomes->Add(*open, more);
    };
    call->SetHandlers({.published = collect});
    // The channel publishes nothing else, so there is nothing to hold back.
    static_cast<void>(call->channel().Publish(std::move(publishes)));
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::ReceiveMessagesRequest& request) {
  VARVE_RETURN_IF_ERROR(RequireQueueName(request.queue()));
  VARVE_ASSIGN_OR_RETURN(const uint32_t count,
                         MessageCountOf(request.max_messages(), queues::kMaxGetMessages));
  VARVE_ASSIGN_OR_RETURN(const Nanos lease, LeaseFromProto(request.lease_ms()));
  const GetRequest get{request.queue(), request.auto_acknowledge(), count};
  return QueueWork([get, lease, wait = request.wait_ms() * kMillisecond](const QueueCallRef& call) {
    absl::StatusOr<MemoryPermit> memory =
        call->holders().ReserveLeases(call->context(), get.max_messages);
    if (!memory.ok()) return call->Refuse(memory.status());
    call->holder().Keep(*std::move(memory));
    call->holder().SetLeaseLength(lease);
    const MonoTime latest = call->context().deadline - kReceiveDeadlineMargin;
    TryReceive(call, {get, std::min(call->holders().Now() + wait, latest)});
  });
}

absl::StatusOr<QueueWork> WorkOf(const varve::v1::SettleMessagesRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckItemCount(static_cast<size_t>(request.settlements_size())));
  VARVE_RETURN_IF_ERROR(CheckSettlements(request.settlements()));
  return QueueWork([settlements = request.settlements()](const QueueCallRef& call) {
    call->holders().Settle(call->context().identity.user, settlements,
                           [call](const std::vector<absl::Status>& results) {
                             varve::v1::SettleMessagesReply reply;
                             ResultsToProto(results, reply.mutable_results());
                             call->Answer(reply, results);
                           });
  });
}

}  // namespace varve::server
