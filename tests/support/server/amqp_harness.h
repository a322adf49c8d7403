// An AMQP session on a simulated clock, with a scripted queue service behind it.
#ifndef VARVE_TESTS_SUPPORT_SERVER_AMQP_HARNESS_H_
#define VARVE_TESTS_SUPPORT_SERVER_AMQP_HARNESS_H_

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/listeners/amqp/session.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server::amqp {

// Records what the session submits. Operations are answered only by Answer, and succeed unless the
// queue or exchange is named "missing". Publishes have no outcome until the test reports one.
class ScriptedQueues final : public QueueService {
 public:
  absl::StatusOr<std::unique_ptr<QueueConnection>> Connect(
      RequestContext /*context*/, std::shared_ptr<QueueConnectionEvents> events) override {
    connection = std::move(events);
    return std::make_unique<Connection>(*this);
  }
  void VisitLedQueues(absl::FunctionRef<void(const pb::QueueInfo&)> /*visit*/) const override {}
  queues::DropCounts Drops() const override { return {}; }

  void Answer() {
    for (Task& answer : std::exchange(answers, {})) answer();
  }

  struct Lease final : DeliveryLease {
    bool Expired() override { return expired; }
    bool expired = false;
  };
  struct Published {
    std::shared_ptr<QueueChannelEvents> channel;
    PublishRequest request;
  };
  std::shared_ptr<QueueConnectionEvents> connection;
  std::shared_ptr<QueueChannelEvents> channel;  // The one that was opened last.
  const std::shared_ptr<Lease> lease = std::make_shared<Lease>();
  std::vector<Task> answers;
  std::vector<Published> published;
  int publish_calls = 0;
  int open_channels = 0;
  bool full = false;
  bool paused = false;

 private:
  static absl::Status StatusFor(std::string_view name) {
    return name == "missing" ? MakeError(Reason::UNKNOWN_QUEUE, "no queue 'missing'")
                             : absl::OkStatus();
  }
  void Later(std::string_view name, QueueDone done) {
    if (done)
      answers.emplace_back(
          [status = StatusFor(name), reply = std::move(done)]() mutable { reply(status); });
  }
  template <class T>
  void Later(std::string_view name, QueueReply<T> reply, T value = {}) {
    Later(name, QueueDone([answer = std::move(reply), value](const absl::Status& status) mutable {
            answer(status.ok() ? absl::StatusOr<T>(value) : absl::StatusOr<T>(status));
          }));
  }

  class Channel final : public QueueChannel {
   public:
    Channel(ScriptedQueues& script, std::shared_ptr<QueueChannelEvents> events)
        : script_(script), events_(std::move(events)) {
      ++script_.open_channels;
    }
    ~Channel() override { --script_.open_channels; }

    void DeclareQueue(DeclareQueueRequest request, QueueReply<DeclareQueueReply> reply) override {
      const std::string& name = request.definition.name();
      script_.Later<DeclareQueueReply>(name, std::move(reply), {.name = name});
    }
    void DeleteQueue(DeleteQueueRequest request, QueueReply<uint64_t> reply) override {
      script_.Later<uint64_t>(request.queue, std::move(reply));
    }
    void PurgeQueue(std::string queue, QueueReply<uint64_t> reply) override {
      script_.Later<uint64_t>(queue, std::move(reply));
    }
    void PurgeKept(std::string /*queue*/, QueueReply<uint64_t> /*reply*/) override { NotInAmqp(); }
    void ListQueues(ListQueuesRequest /*request*/, QueueReply<ListQueuesReply> /*reply*/) override {
      NotInAmqp();
    }
    void DescribeQueue(std::string /*queue*/, QueueReply<DescribeQueueReply> /*reply*/) override {
      NotInAmqp();
    }
    void Peek(PeekRequest /*request*/,
              QueueReply<std::vector<ChannelDelivery>> /*reply*/) override {
      NotInAmqp();
    }
    void CreateExchange(CreateExchangeRequest /*request*/, QueueReply<bool> /*reply*/) override {
      NotInAmqp();
    }
    void ListExchanges(ListExchangesRequest /*request*/,
                       QueueReply<ListExchangesReply> /*reply*/) override {
      NotInAmqp();
    }
    void ListBindings(ListBindingsRequest /*request*/,
                      QueueReply<ListBindingsReply> /*reply*/) override {
      NotInAmqp();
    }
    void ListConsumers(ListConsumersRequest /*request*/,
                       QueueReply<ListConsumersReply> /*reply*/) override {
      NotInAmqp();
    }
    void Redrive(RedriveRequest /*request*/, QueueReply<RedriveReply> /*reply*/) override {
      NotInAmqp();
    }
    void SetPolicy(SetPolicyRequest /*request*/, QueueReply<bool> /*reply*/) override {
      NotInAmqp();
    }
    void DeletePolicy(std::string /*name*/, QueueReply<bool> /*reply*/) override { NotInAmqp(); }
    void PreviewPolicies(PreviewPoliciesRequest /*request*/,
                         QueueReply<v1::PreviewPoliciesReply> /*reply*/) override {
      NotInAmqp();
    }
    void ListDeadLetterSources(std::string /*queue*/,
                               QueueReply<v1::ListDeadLetterSourcesReply> /*reply*/) override {
      NotInAmqp();
    }
    void ListPolicies(ListPoliciesRequest /*request*/,
                      QueueReply<std::vector<state::v1::QueuePolicy>> /*reply*/) override {
      NotInAmqp();
    }
    void DeclareExchange(DeclareExchangeRequest request, QueueDone done) override {
      script_.Later(request.name, std::move(done));
    }
    void DeleteExchange(DeleteExchangeRequest request, QueueDone done) override {
      script_.Later(request.name, std::move(done));
    }
    void Bind(BindingSpec binding, QueueDone done) override {
      script_.Later(binding.source, std::move(done));
    }
    void Unbind(BindingSpec binding, QueueDone done) override {
      script_.Later(binding.source, std::move(done));
    }
    bool Publish(std::vector<PublishRequest> messages) override {
      ++script_.publish_calls;
      for (PublishRequest& request : messages)
        script_.published.push_back({events_, std::move(request)});
      return !script_.full;
    }
    void Consume(ConsumeRequest request, QueueReply<std::string> reply) override {
      script_.Later<std::string>(request.queue, std::move(reply), request.tag);
    }
    void Cancel(std::string /*tag*/, QueueDone done) override {
      script_.Later("", std::move(done));
    }
    void SetPrefetch(PrefetchScope /*scope*/, uint32_t /*count*/) override {}
    void SetPaused(bool pause) override { script_.paused = pause; }
    void Get(GetRequest request, QueueReply<GetReply> reply) override {
      script_.Later<GetReply>(request.queue, std::move(reply),
                              {std::vector<ChannelDelivery>(request.no_ack ? 1 : 0), 0});
    }
    void Settle(std::vector<Settlement> /*settlements*/, QueueDone done) override {
      script_.Later("", std::move(done));
    }
    void SetSeen(SeenDeliveries /*seen*/) override {}
    void Recover(QueueDone done) override { script_.Later("", std::move(done)); }
    void SelectTransactions() override {}
    void Commit(QueueDone done) override { script_.Later("", std::move(done)); }
    void Rollback(QueueDone done) override { script_.Later("", std::move(done)); }
    void Close(QueueDone done) override { script_.Later("", std::move(done)); }

   private:
    static void NotInAmqp() { VARVE_CHECK(false, "AMQP has no such operation"); }

    ScriptedQueues& script_;
    const std::shared_ptr<QueueChannelEvents> events_;
  };

  class Connection final : public QueueConnection {
   public:
    explicit Connection(ScriptedQueues& script) : script_(script) {}
    std::unique_ptr<QueueChannel> OpenChannel(ChannelOptions /*options*/,
                                              std::shared_ptr<QueueChannelEvents> events) override {
      script_.channel = events;
      return std::make_unique<Channel>(script_, std::move(events));
    }
    std::shared_ptr<DeliveryLease> lease() const override { return script_.lease; }
    void Close(QueueDone done) override { script_.Later("", std::move(done)); }

   private:
    ScriptedQueues& script_;
  };
};

// Plays the socket. Frames written to `client` reach the session at the next Run.
class SessionHarness {
 public:
  SessionHarness() { client.set_max_frame_bytes(kMaxFrameBytes); }

  // Writes the client's side of the handshake, which opens the connection and channel 1.
  void WriteHandshake(uint16_t heartbeat_seconds = 0, std::string_view client_properties = {}) {
    client.WriteRaw(kProtocolHeader);
    client.WriteMethod(
        0,
        ConnectionStartOk{
            {}, {client_properties}, "PLAIN", {std::string_view("\0guest\0guest", 12)}, "en_US"});
    client.WriteMethod(0, ConnectionTuneOk{{}, 0, 0, heartbeat_seconds});
    client.WriteMethod(0, ConnectionOpen{{}, "/", "", false});
    client.WriteMethod(1, ChannelOpen{});
  }

  // Passes input, at most `step` bytes at a time, and runs tasks until the session takes no more.
  void Run(size_t step = SIZE_MAX) {
    for (const SharedBytes& piece : client.Take()) unread += piece.view();
    size_t at = 0;
    do {
      while (at < unread.size() && session->wants_input()) {
        const std::span<char> space = session->InputSpace();
        VARVE_CHECK(!space.empty());
        const size_t copied = unread.copy(space.data(), std::min(space.size(), step), at);
        at += copied;
        session->OnInput(copied);
      }
      scheduler.RunUntilIdle();
    } while (at < unread.size() && session->wants_input());
    unread.erase(0, at);
  }

  // Lets the socket take the session's output, and returns it.
  std::string Receive() {
    std::string bytes;
    for (const SharedBytes& piece : session->TakeOutput()) bytes += piece.view();
    session->OnSent(bytes.size());
    return bytes;
  }

  // Lets time pass, with a tick every 250 ms.
  void Wait(Nanos span) {
    for (const MonoTime end = scheduler.Now() + span; scheduler.Now() < end;) {
      scheduler.RunFor(250 * kMillisecond);
      session->OnTick(scheduler.Now());
    }
  }

  SimScheduler scheduler{1};
  ScriptedQueues queues;
  SessionShared shared{queues, nullptr, scheduler.clock()};
  FrameWriter client;
  std::string unread;  // Input that the session has not taken yet.
  std::shared_ptr<Session> session = std::make_shared<Session>(
      shared, scheduler.NewExecutor("amqp"), SessionPeer{{}, "", scheduler.Now()}, [] {});
};

}  // namespace varve::server::amqp

#endif  // VARVE_TESTS_SUPPORT_SERVER_AMQP_HARNESS_H_
