#include "server/queues/service/client_handles.h"

#include <utility>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/queues/service/consumer_listing.h"
#include "server/queues/service/dead_letter_listing.h"
#include "server/queues/service/queue_operations.h"
#include "server/queues/service/route_listing.h"

namespace varve::server::queueing {
namespace {

using Needs = ClientChannel::Needs;

const absl::Status& StatusOfResult(const absl::Status& status) { return status; }
template <class T>
const absl::Status& StatusOfResult(const absl::StatusOr<T>& result) {
  return result.status();
}

// Runs `use(reply)` on the connection's shard, or fails the reply there if the service has stopped.
template <class Callback, class Use>
void PostWithReply(const Home& home, Callback reply, Use use) {
  home.executor().Post([home, reply = std::move(reply), use = std::move(use)]() mutable {
    if (home.running()) return use(std::move(reply));
    if (reply) reply(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
  });
}

class ChannelHandle final : public QueueChannel {
 public:
  ChannelHandle(Home home, const Clock& clock, ClientRegistry& registry, uint64_t number,
                std::shared_ptr<ClientChannel> channel)
      : home_(std::move(home)),
        clock_(clock),
        registry_(registry),
        number_(number),
        channel_(std::move(channel)) {}
  ~ChannelHandle() override {
    if (!closed_) Close(nullptr);
  }

  void DeclareQueue(DeclareQueueRequest request, QueueReply<DeclareQueueReply> reply) override {
    Call(&queueing::DeclareQueue, std::move(request), Counted(Rpc::kCreateQueue, std::move(reply)));
  }
  void DeleteQueue(DeleteQueueRequest request, QueueReply<uint64_t> reply) override {
    Call(&queueing::DeleteQueue, std::move(request), Counted(Rpc::kDeleteQueue, std::move(reply)));
  }
  void PurgeQueue(std::string queue, QueueReply<uint64_t> reply) override {
    Call(&queueing::PurgeQueue, std::move(queue), Counted(Rpc::kPurgeQueue, std::move(reply)));
  }
  void PurgeKept(std::string queue, QueueReply<uint64_t> reply) override {
    Call(&queueing::PurgeKept, std::move(queue), Counted(Rpc::kPurgeQueue, std::move(reply)));
  }
  void ListQueues(ListQueuesRequest request, QueueReply<ListQueuesReply> reply) override {
    Call(&queueing::ListQueues, std::move(request), std::move(reply), Needs::kNothing);
  }
  void DescribeQueue(std::string queue, QueueReply<DescribeQueueReply> reply) override {
    Call(&queueing::DescribeQueue, std::move(queue), std::move(reply), Needs::kNothing);
  }
  void Peek(PeekRequest request, QueueReply<std::vector<ChannelDelivery>> reply) override {
    Call(&PeekQueue, std::move(request), std::move(reply));
  }
  void Redrive(RedriveRequest request, QueueReply<RedriveReply> reply) override {
    Call(&RedriveQueue, std::move(request), std::move(reply));
  }
  void DeclareExchange(DeclareExchangeRequest request, QueueDone done) override {
    Call(&queueing::DeclareExchange, std::move(request),
         Counted(Rpc::kCreateExchange, std::move(done)));
  }
  void DeleteExchange(DeleteExchangeRequest request, QueueDone done) override {
    Call(&queueing::DeleteExchange, std::move(request),
         Counted(Rpc::kDeleteExchange, std::move(done)));
  }
  void Bind(BindingSpec binding, QueueDone done) override {
    Call(&queueing::Bind, std::move(binding), Counted(Rpc::kCreateBinding, std::move(done)));
  }
  void Unbind(BindingSpec binding, QueueDone done) override {
    Call(&queueing::Unbind, std::move(binding), Counted(Rpc::kDeleteBinding, std::move(done)));
  }
  void SetPolicy(SetPolicyRequest request, QueueReply<bool> reply) override {
    const Needs needs = request.validate_only ? Needs::kNothing : Needs::kQueues;
    Call(&queueing::SetPolicy, std::move(request), std::move(reply), needs);
  }
  void DeletePolicy(std::string name, QueueReply<bool> reply) override {
    Call(&queueing::DeletePolicy, std::move(name), std::move(reply), Needs::kNothing);
  }
  void PreviewPolicies(PreviewPoliciesRequest request,
                       QueueReply<v1::PreviewPoliciesReply> reply) override {
    Call(&queueing::PreviewPolicies, std::move(request), std::move(reply), Needs::kNothing);
  }
  void ListDeadLetterSources(std::string queue,
                             QueueReply<v1::ListDeadLetterSourcesReply> reply) override {
    Call(&queueing::ListDeadLetterSources, std::move(queue), std::move(reply), Needs::kNothing);
  }
  void ListPolicies(ListPoliciesRequest request,
                    QueueReply<std::vector<pb::QueuePolicy>> reply) override {
    Call(&queueing::ListPolicies, request, std::move(reply), Needs::kNothing);
  }
  void CreateExchange(CreateExchangeRequest request, QueueReply<bool> reply) override {
    const Needs needs = request.validate_only ? Needs::kNothing : Needs::kQueues;
    Call(&queueing::CreateExchange, std::move(request), std::move(reply), needs);
  }
  void ListExchanges(ListExchangesRequest request, QueueReply<ListExchangesReply> reply) override {
    Call(&queueing::ListExchanges, std::move(request), std::move(reply), Needs::kNothing);
  }
  void ListBindings(ListBindingsRequest request, QueueReply<ListBindingsReply> reply) override {
    Call(&queueing::ListBindings, std::move(request), std::move(reply), Needs::kNothing);
  }
  void ListConsumers(ListConsumersRequest request, QueueReply<ListConsumersReply> reply) override {
    Call(&queueing::ListConsumers, std::move(request), std::move(reply), Needs::kNothing);
  }

  bool Publish(std::vector<PublishRequest> messages) override {
    PublishBatch batch = channel_->scope()->connection->Admit(std::move(messages));
    const bool pauses = batch.pauses;
    home_.Post([channel = channel_, batch = std::move(batch)]() mutable {
      channel->Publish(std::move(batch));
    });
    return !pauses;
  }

  void Consume(ConsumeRequest request, QueueReply<std::string> reply) override {
    Run(Needs::kQueues, Counted(Rpc::kConsumeQueue, std::move(reply)),
        [request = std::move(request)](ClientChannel& channel,
                                       QueueReply<std::string> end) mutable {
          channel.consumers().Consume(std::move(request), std::move(end));
        });
  }
  void Get(GetRequest request, QueueReply<GetReply> reply) override {
    Run(Needs::kQueues, Counted(Rpc::kReceiveMessages, std::move(reply)),
        [request = std::move(request)](ClientChannel& channel, QueueReply<GetReply> end) {
          channel.consumers().Get(request, std::move(end));
        });
  }
  void Cancel(std::string tag, QueueDone done) override {
    Do(std::move(done), [tag = std::move(tag)](ClientChannel& channel, QueueDone end) {
      channel.consumers().Cancel(tag, std::move(end));
    });
  }
  void SetPrefetch(PrefetchScope scope, uint32_t count) override {
    Do(nullptr, [scope, count](ClientChannel& channel, QueueDone end) {
      channel.consumers().SetPrefetch(scope, count);
      end(absl::OkStatus());
    });
  }
  // A slow client must stop its deliveries even while an operation waits.
  void SetPaused(bool paused) override {
    home_.Post([channel = channel_, paused] { channel->consumers().SetPaused(paused); });
  }

  void Settle(std::vector<Settlement> settlements, QueueDone done) override {
    PostWithReply(
        home_, std::move(done),
        [channel = channel_, settlements = std::move(settlements)](QueueDone end) mutable {
          channel->Settle(std::move(settlements), std::move(end));
        });
  }
  void Recover(QueueDone done) override {
    Do(std::move(done), [](ClientChannel& channel, QueueDone end) {
      channel.consumers().RequeueAll(std::move(end));
    });
  }
  void SetSeen(SeenDeliveries seen) override {
    home_.Post(
        [channel = channel_, seen = std::move(seen)] { channel->consumers().SetSeen(seen); });
  }

  void SelectTransactions() override {
    Do(nullptr, [](ClientChannel& channel, QueueDone end) {
      channel.SelectTransactions();
      end(absl::OkStatus());
    });
  }
  void Commit(QueueDone done) override {
    Do(std::move(done),
       [](ClientChannel& channel, QueueDone end) { channel.Commit(std::move(end)); });
  }
  void Rollback(QueueDone done) override {
    Do(std::move(done), [](ClientChannel& channel, QueueDone end) { end(channel.Rollback()); });
  }

  void Close(QueueDone done) override {
    closed_ = true;
    PostWithReply(home_, std::move(done),
                  [&registry = registry_, number = number_, channel = channel_](QueueDone end) {
                    registry.Close(number, channel, std::move(end));
                  });
  }

 private:
  // Wraps the reply of an operation so that the operation is counted when it ends.
  template <class Result>
  absl::AnyInvocable<void(Result)> Counted(Rpc rpc, absl::AnyInvocable<void(Result)> reply) const {
    const ScopeRef& scope = channel_->scope();
    if (!scope->options.counts_requests) return reply;
    return [home = home_, scope, rpc, began = clock_.Now(),
            reply = std::move(reply)](Result result) mutable {
      if (home.running()) scope->CountRequest(rpc, StatusOfResult(result), began);
      if (reply) reply(std::move(result));
    };
  }
  // Enqueues a step that calls `start(channel, end)` and lasts until `end` is called.
  template <class Result, class Start>
  void Run(Needs needs, absl::AnyInvocable<void(Result)> reply, Start start) {
    using Callback = absl::AnyInvocable<void(Result)>;
    auto enqueue = [target = channel_, needs, start = std::move(start)](Callback answer) mutable {
      target->Enqueue(needs, [start = std::move(start), answer = std::move(answer)](
                                 ClientChannel& channel, const absl::Status& refusal) mutable {
        Callback end = [self = channel.shared_from_this(),
                        answer = std::move(answer)](Result result) mutable {
          const absl::Status status = StatusOfResult(result);
          if (answer) answer(std::move(result));
          self->EndStep(status);
        };
        if (!refusal.ok()) return end(refusal);
        start(channel, std::move(end));
      });
    };
    PostWithReply(home_, std::move(reply), std::move(enqueue));
  }
  template <class Request, class Callback>
  void Call(void (*operation)(const ScopeRef&, Request, Callback), Request request, Callback reply,
            Needs needs = Needs::kQueues) {
    Run(needs, std::move(reply),
        [operation, request = std::move(request)](ClientChannel& channel, Callback end) mutable {
          operation(channel.scope(), std::move(request), std::move(end));
        });
  }
  void Do(QueueDone done, absl::AnyInvocable<void(ClientChannel&, QueueDone)> start) {
    Run(Needs::kNothing, std::move(done), std::move(start));
  }

  const Home home_;
  const Clock& clock_;
  ClientRegistry& registry_;
  const uint64_t number_;
  const std::shared_ptr<ClientChannel> channel_;
  bool closed_ = false;
};

class ConnectionHandle final : public QueueConnection {
 public:
  ConnectionHandle(Home home, ClientRegistry& registry,
                   std::shared_ptr<ClientConnection> connection)
      : home_(std::move(home)), registry_(registry), connection_(std::move(connection)) {}
  ~ConnectionHandle() override {
    if (!closed_) Close(nullptr);
  }

  std::unique_ptr<QueueChannel> OpenChannel(ChannelOptions options,
                                            std::shared_ptr<QueueChannelEvents> events) override {
    const uint64_t number = ++last_channel_;
    auto channel = std::make_shared<ClientChannel>(std::make_shared<ChannelScope>(
        ChannelScope{registry_.backend(), connection_, std::move(events), options}));
    home_.Post([&registry = registry_, number, channel] { registry.Add(number, channel); });
    return std::make_unique<ChannelHandle>(home_, registry_.backend().parts().clock, registry_,
                                           number, std::move(channel));
  }
  std::shared_ptr<DeliveryLease> lease() const override { return connection_->lease(); }

  void Close(QueueDone done) override {
    closed_ = true;
    PostWithReply(home_, std::move(done),
                  [&registry = registry_, connection = connection_](QueueDone end) {
                    registry.Close(connection->id(), std::move(end));
                  });
  }

 private:
  const Home home_;
  ClientRegistry& registry_;
  const std::shared_ptr<ClientConnection> connection_;
  uint64_t last_channel_ = 0;
  bool closed_ = false;
};

}  // namespace

std::unique_ptr<QueueConnection> NewConnectionHandle(const Home& home, ClientRegistry& registry,
                                                     std::shared_ptr<ClientConnection> connection) {
  home.Post([&registry, connection] { registry.Add(connection); });
  return std::make_unique<ConnectionHandle>(home, registry, std::move(connection));
}

}  // namespace varve::server::queueing
