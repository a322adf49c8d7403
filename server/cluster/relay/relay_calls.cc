#include "server/cluster/relay/relay_calls.h"

#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "common/base/error.h"
#include "server/api/peer_call_codec.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/relay/relay_transport.h"

namespace varve::server {
namespace {

// In the order of PeerRequest.
constexpr std::tuple kPeerMethods{&PeerService::Hello,           &PeerService::Join,
                                  &PeerService::Report,          &PeerService::Transfer,
                                  &PeerService::TakeProducerIds, &PeerService::LookUp,
                                  &PeerService::Enlist,          &PeerService::Mark,
                                  &PeerService::CheckLoss,       &PeerService::Forward};

template <size_t kAt = 0>
void DispatchCall(PeerService& service, PeerRequest& request, Reply<PeerAnswer> reply) {
  if constexpr (kAt + 1 < std::variant_size_v<PeerRequest>) {
    if (request.index() != kAt) return DispatchCall<kAt + 1>(service, request, std::move(reply));
  }
  using Answer = std::variant_alternative_t<kAt, PeerAnswer>;
  (service.*std::get<kAt>(kPeerMethods))(
      std::move(std::get<kAt>(request)),
      [done = std::move(reply)](absl::StatusOr<Answer> answer) mutable {
        if (!answer.ok()) return done(answer.status());
        done(PeerAnswer(std::in_place_index<kAt>, *std::move(answer)));
      });
}

std::string WithCallId(uint64_t id, std::string_view body) {
  std::string message;
  ByteWriter(&message).Put(id);
  message.append(body);
  return message;
}

absl::Status RelayStopped() { return MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"); }

class RoutedCalls final : public RelayCalls {
 public:
  explicit RoutedCalls(const RelayCallsParts& parts) : parts_(parts), next_id_(parts.first_id) {}
  ~RoutedCalls() override { running_->store(false); }

  void Serve(PeerService& service) override {
    parts_.transport.SetReceiver(RelayKind::kCall,
                                 [this, &service](NodeId from, const std::string& message) {
                                   OnCall(service, from, message);
                                 });
    parts_.transport.SetReceiver(
        RelayKind::kReply, [this](NodeId /*from*/, const std::string& message) {
          ByteReader in(message);
          const auto id = in.Get<uint64_t>();
          if (in.ok()) Finish(id, parts_.codec.DecodeAnswer(in.GetBytes(in.remaining())));
        });
  }
  void Stop() override {
    parts_.home.Post([this, running = running_] {
      if (!running->exchange(false)) return;
      while (!calls_.empty()) Finish(calls_.begin()->first, RelayStopped());
    });
  }

  void Hello(const std::string& address, HelloRequest request, Nanos timeout,
             Reply<HelloReply> reply) override {
    Call(&PeerClient::Hello, address, request, timeout, std::move(reply));
  }
  // A controller ignores the relayed frames of a broker that it has removed, so that broker can
  // learn of its removal only directly.
  void Join(const std::string& address, JoinRequest request, Nanos timeout,
            Reply<JoinReply> reply) override {
    if (!RelayedBrokerAt(address))
      return parts_.direct.Join(address, std::move(request), timeout, std::move(reply));
    auto or_relayed = [this, &home = parts_.home, running = running_, address, request, timeout,
                       done = std::move(reply)](absl::StatusOr<JoinReply> answer) mutable {
      if (answer.ok() || ReasonOf(answer.status()) == Reason::BROKER_LEFT)
        return done(std::move(answer));
      home.Post([this, running, address, request, timeout, done = std::move(done)]() mutable {
        if (!running->load()) return done(RelayStopped());
        Call(&PeerClient::Join, address, std::move(request), timeout / 2, std::move(done));
      });
    };
    parts_.direct.Join(address, std::move(request), timeout / 2, std::move(or_relayed));
  }
  void Report(const std::string& address, ReportRequest request, Nanos timeout,
              Reply<ReportReply> reply) override {
    Call(&PeerClient::Report, address, std::move(request), timeout, std::move(reply));
  }
  void Transfer(const std::string& address, TransferRequest request, Nanos timeout,
                Reply<TransferReply> reply) override {
    Call(&PeerClient::Transfer, address, request, timeout, std::move(reply));
  }
  void TakeProducerIds(const std::string& address, ProducerIdsRequest request, Nanos timeout,
                       Reply<ProducerIdBlock> reply) override {
    Call(&PeerClient::TakeProducerIds, address, request, timeout, std::move(reply));
  }
  void LookUp(const std::string& address, LookUpRequest request, Nanos timeout,
              Reply<LookUpReply> reply) override {
    Call(&PeerClient::LookUp, address, std::move(request), timeout, std::move(reply));
  }
  void Enlist(const std::string& address, EnlistRequest request, Nanos timeout,
              Reply<EnlistReply> reply) override {
    Call(&PeerClient::Enlist, address, std::move(request), timeout, std::move(reply));
  }
  void Mark(const std::string& address, MarkRequest request, Nanos timeout,
            Reply<MarkReply> reply) override {
    Call(&PeerClient::Mark, address, request, timeout, std::move(reply));
  }
  void CheckLoss(const std::string& address, CheckLossRequest request, Nanos timeout,
                 Reply<CheckLossReply> reply) override {
    Call(&PeerClient::CheckLoss, address, request, timeout, std::move(reply));
  }
  void Forward(const std::string& address, ForwardRequest request, Nanos timeout,
               Reply<ForwardReply> reply) override {
    Call(&PeerClient::Forward, address, std::move(request), timeout, std::move(reply));
  }

 private:
  struct OpenCall {
    Reply<PeerAnswer> reply;
    TimerId deadline;
  };

  template <class Method, class Request, class Answer>
  void Call(Method direct, const std::string& address, Request request, Nanos timeout,
            Reply<Answer> reply) {
    const std::optional<NodeId> to = RelayedBrokerAt(address);
    if (!to) return (parts_.direct.*direct)(address, std::move(request), timeout, std::move(reply));
    Begin(*to, PeerRequest(std::in_place_type<Request>, std::move(request)), timeout,
          [done = std::move(reply)](absl::StatusOr<PeerAnswer> answer) mutable {
            if (!answer.ok()) return done(answer.status());
            if (auto* expected = std::get_if<Answer>(&*answer)) return done(std::move(*expected));
            done(MakeError(Reason::INTERNAL, "a relayed call got the reply of another method"));
          });
  }

  [[nodiscard]] std::optional<NodeId> RelayedBrokerAt(const std::string& address) const {
    if (!running_->load()) return std::nullopt;
    for (const auto& [node, relay] : parts_.transport.relays()) {
      const std::optional<BrokerInfo> broker = parts_.view.FindBroker(node);
      if (broker && broker->peer_address == address) return node;
    }
    return std::nullopt;
  }

  void Begin(NodeId to, const PeerRequest& request, Nanos timeout, Reply<PeerAnswer> reply) {
    parts_.home.Post([this, running = running_, to, timeout,
                      body = parts_.codec.EncodeRequest(request),
                      done = std::move(reply)]() mutable {
      if (!running->load()) return done(RelayStopped());
      if (calls_.size() >= kMaxCalls)
        return done(MakeError(Reason::OVERLOADED, kMaxCalls, " relayed calls are in flight"));
      const uint64_t id = next_id_++;
      const TimerId deadline =
          parts_.home.RunAt(parts_.clock.Now() + timeout, [this, running, id, to] {
            if (running->load())
              Finish(id, MakeError(Reason::DEADLINE_EXCEEDED, "node ", to,
                                   " did not answer a relayed call in time"));
          });
      calls_[id] = {std::move(done), deadline};
      parts_.transport.SendMessage(to, RelayKind::kCall, WithCallId(id, body));
    });
  }

  void Finish(uint64_t id, absl::StatusOr<PeerAnswer> answer) {
    auto call = calls_.extract(id);
    if (call.empty()) return;
    parts_.home.Cancel(call.mapped().deadline);
    call.mapped().reply(std::move(answer));
  }

  void OnCall(PeerService& service, NodeId from, std::string_view message) {
    ByteReader in(message);
    const auto id = in.Get<uint64_t>();
    if (!in.ok()) return;
    auto reply = [parts = parts_, running = running_, from,
                  id](const absl::StatusOr<PeerAnswer>& answer) {
      if (!running->load()) return;
      parts.home.Post([transport = &parts.transport, running, from,
                       bytes = WithCallId(id, parts.codec.EncodeAnswer(answer))]() mutable {
        if (running->load()) transport->SendMessage(from, RelayKind::kReply, std::move(bytes));
      });
    };
    absl::StatusOr<PeerRequest> request = parts_.codec.DecodeRequest(in.GetBytes(in.remaining()));
    if (!request.ok()) return reply(request.status());
    DispatchCall(service, *request, std::move(reply));
  }

  const RelayCallsParts parts_;
  const std::shared_ptr<std::atomic<bool>> running_ = std::make_shared<std::atomic<bool>>(true);
  // On `home`.
  uint64_t next_id_;
  std::map<uint64_t, OpenCall> calls_;
};

}  // namespace

std::unique_ptr<RelayCalls> RelayCalls::Make(const RelayCallsParts& parts) {
  return std::make_unique<RoutedCalls>(parts);
}

}  // namespace varve::server
