#include "server/cluster/relay/relay_calls.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "server/api/peer_call_codec.h"
#include "server/api/work_pool.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/relay/relay_transport.h"

namespace varve::server {
namespace {

// Messages about a client's call in flight. No method has these bodies.
constexpr std::string_view kCancelBody;
constexpr std::string_view kProbeBody{"\0", 1};
// A relay may lose messages, so the caller probes a client's call so often. The other broker
// answers if it does not know the call, and cancels one whose probes have stopped.
constexpr Nanos kCallProbeInterval = 2 * kSecond;
constexpr Nanos kUnprobedCallLifetime = 10 * kSecond;

std::string WithCallId(uint64_t id, std::string_view body) {
  std::string message;
  ByteWriter(&message).Put(id);
  message.append(body);
  return message;
}

std::string_view AfterCallId(std::string_view message) { return message.substr(sizeof(uint64_t)); }

absl::Status RelayStopped() { return MakeError(Reason::SHUTTING_DOWN, "this broker is stopping"); }

// Runs tasks on `home` until the calls stop. Thread-safe; its copies may outlive the calls.
struct RelayHome {
  Executor& home;
  std::shared_ptr<std::atomic<bool>> running = std::make_shared<std::atomic<bool>>(true);

  void Post(Task task) const {
    if (running->load()) home.Post(Guard(std::move(task)));
  }
  [[nodiscard]] Task Guard(Task task) const {
    return [alive = running, task = std::move(task)]() mutable {
      if (alive->load()) task();
    };
  }
};

// Answers the relayed calls of other brokers. Confined to `home`, which also carries heartbeats:
// large calls are decoded on a worker, and those of clients run there.
class RelayedCallServer {
 public:
  RelayedCallServer(const RelayCallsParts& parts, RelayHome home, PeerService& service)
      : parts_(parts), home_(std::move(home)), service_(service) {}

  void OnMessage(NodeId from, std::string message) {
    if (message.size() < sizeof(uint64_t)) return;
    const Key key{from, ByteReader(message).Get<uint64_t>()};
    if (AfterCallId(message) == kCancelBody) return Cancel(key);
    if (AfterCallId(message) == kProbeBody) {
      if (served_.contains(key)) return Prolong(key);
      return ReplyTo(key)(MakeError(Reason::UNAVAILABLE, "a relay lost the call or its reply"));
    }
    const std::shared_ptr<Cancellation> cancellation = served_[key].cancellation;
    Prolong(key);
    if (message.size() <= kRelayChunkBytes)
      return Run(key, parts_.codec.DecodeRequest(AfterCallId(message)), cancellation);
    parts_.workers.Post(share_, [this, key, cancellation, bytes = std::move(message)] {
      home_.Post([this, key, cancellation,
                  request = parts_.codec.DecodeRequest(AfterCallId(bytes))]() mutable {
        Run(key, std::move(request), cancellation);
      });
    });
  }

 private:
  using Key = std::pair<NodeId, uint64_t>;
  struct ServedCall {
    std::shared_ptr<Cancellation> cancellation = std::make_shared<Cancellation>();
    TimerId expiry;
  };

  void Run(Key key, absl::StatusOr<PeerRequest> request,
           std::shared_ptr<Cancellation> cancellation) {
    if (!request.ok()) return ReplyTo(key)(request.status());
    auto* call = std::get_if<ClientCall>(&*request);
    if (call == nullptr) return DispatchPeerCall(service_, *std::move(request), ReplyTo(key));
    call->sender = StrCat("node ", key.first);
    call->caller.cancellation = std::move(cancellation);
    parts_.workers.Post(share_, [this, key, run = *std::move(request)]() mutable {
      DispatchPeerCall(service_, std::move(run), ReplyTo(key));
    });
  }
  // Thread-safe. The call is forgotten as its reply is sent, so no answer to a probe overtakes it.
  Reply<PeerAnswer> ReplyTo(Key key) {
    return [this, home = home_, &codec = parts_.codec,
            key](const absl::StatusOr<PeerAnswer>& answer) {
      if (!home.running->load()) return;
      home.Post([this, key, bytes = WithCallId(key.second, codec.EncodeAnswer(answer))]() mutable {
        Forget(key);
        parts_.transport.SendMessage(key.first, RelayKind::kReply, std::move(bytes));
      });
    };
  }
  void Prolong(Key key) {
    TimerId& expiry = served_.at(key).expiry;
    parts_.home.Cancel(expiry);
    expiry = parts_.home.RunAt(parts_.clock.Now() + kUnprobedCallLifetime,
                               home_.Guard([this, key] { Cancel(key); }));
  }
  void Cancel(Key key) {
    if (const std::shared_ptr<Cancellation> cancellation = Forget(key)) cancellation->Cancel();
  }
  std::shared_ptr<Cancellation> Forget(Key key) {
    const auto call = served_.extract(key);
    if (call.empty()) return nullptr;
    parts_.home.Cancel(call.mapped().expiry);
    return call.mapped().cancellation;
  }

  const RelayCallsParts parts_;
  const RelayHome home_;
  PeerService& service_;
  const ClientRef share_ = std::make_shared<ClientShare>();
  std::map<Key, ServedCall> served_;
};

class RoutedCalls final : public RelayCalls {
 public:
  explicit RoutedCalls(const RelayCallsParts& parts)
      : parts_(parts), home_{parts.home}, next_id_(parts.first_id) {}
  ~RoutedCalls() override { home_.running->store(false); }

  void Serve(PeerService& service) override {
    server_.emplace(parts_, home_, service);
    parts_.transport.SetReceiver(RelayKind::kCall, [this](NodeId from, std::string message) {
      server_->OnMessage(from, std::move(message));
    });
    parts_.transport.SetReceiver(RelayKind::kReply, [this](NodeId /*from*/, std::string message) {
      if (message.size() >= sizeof(uint64_t)) OnReply(std::move(message));
    });
  }
  void Stop() override {
    home_.Post([this] {
      home_.running->store(false);
      while (!calls_.empty()) Fail(calls_.begin()->first, AfterUnknownOutcome(RelayStopped()));
    });
  }

  void Send(const std::string& address, PeerRequest request, Nanos timeout,
            Reply<PeerAnswer> reply) override {
    const std::optional<NodeId> to = RelayedBrokerAt(address);
    if (!to) return parts_.direct.Send(address, std::move(request), timeout, std::move(reply));
    if (!std::holds_alternative<JoinRequest>(request))
      return Relay(*to, request, timeout, std::move(reply));
    // A controller ignores the relayed frames of a broker that it has removed, so that broker can
    // learn of its removal only directly.
    auto or_relayed = [this, home = home_, node = *to, request, timeout,
                       done = std::move(reply)](absl::StatusOr<PeerAnswer> answer) mutable {
      if (answer.ok() || ReasonOf(answer.status()) == Reason::BROKER_LEFT)
        return done(std::move(answer));
      home.home.Post([this, home, node, request, timeout, done = std::move(done)]() mutable {
        if (!home.running->load()) return done(RelayStopped());
        Relay(node, request, timeout / 2, std::move(done));
      });
    };
    parts_.direct.Send(address, std::move(request), timeout / 2, std::move(or_relayed));
  }

 private:
  struct OpenCall {
    NodeId to;
    size_t method = 0;
    MonoTime deadline;
    std::shared_ptr<Cancellation> cancellation;  // null unless it is a client's call
    Reply<PeerAnswer> reply;
    TimerId timer = {};
  };

  [[nodiscard]] std::optional<NodeId> RelayedBrokerAt(const std::string& address) const {
    if (!home_.running->load()) return std::nullopt;
    for (const auto& [node, relay] : parts_.transport.relays()) {
      const std::optional<BrokerInfo> broker = parts_.view.FindBroker(node);
      if (broker && broker->peer_address == address) return node;
    }
    return std::nullopt;
  }

  void Relay(NodeId to, const PeerRequest& request, Nanos timeout, Reply<PeerAnswer> reply) {
    const auto* client = std::get_if<ClientCall>(&request);
    const uint64_t id = next_id_.fetch_add(1);
    OpenCall call{to, request.index(), parts_.clock.Now() + timeout,
                  client != nullptr ? client->caller.cancellation : nullptr, std::move(reply)};
    parts_.home.Post([this, running = home_.running, id, call = std::move(call),
                      message = WithCallId(id, parts_.codec.EncodeRequest(request))]() mutable {
      if (!running->load()) return call.reply(RelayStopped());
      Begin(id, std::move(call), std::move(message));
    });
  }

  // From here on, all runs on `home`.
  void Begin(uint64_t id, OpenCall call, std::string message) {
    const bool of_client = call.cancellation != nullptr;
    const size_t limit = of_client ? kMaxClientCalls : kMaxCalls;
    if (CountOf(call) >= limit)
      return call.reply(MakeError(Reason::OVERLOADED, limit, " relayed calls are in flight"));
    if (of_client && !call.cancellation->Notify(
                         [this, home = home_, id] { home.Post([this, id] { Cancel(id); }); }))
      return call.reply(MakeError(Reason::CANCELLED, "the caller went away"));
    if (!parts_.transport.SendMessage(call.to, RelayKind::kCall, std::move(message)) && of_client)
      return call.reply(MakeError(Reason::LEADER_UNKNOWN, "the call needs node ", call.to,
                                  ", and the connection to its relay is down or full"));
    ++CountOf(call);
    Arm(id, calls_.emplace(id, std::move(call)).first->second);
  }
  size_t& CountOf(const OpenCall& call) { return call.cancellation ? client_calls_ : peer_calls_; }

  void Arm(uint64_t id, OpenCall& call) {
    const MonoTime probe = parts_.clock.Now() + kCallProbeInterval;
    call.timer =
        parts_.home.RunAt(call.cancellation ? std::min(probe, call.deadline) : call.deadline,
                          home_.Guard([this, id] { OnTimer(id); }));
  }
  void OnTimer(uint64_t id) {
    OpenCall& call = calls_.at(id);
    const MonoTime now = parts_.clock.Now();
    if (now >= call.deadline)
      return Fail(id, MakeError(Reason::DEADLINE_EXCEEDED, "node ", call.to,
                                " did not answer a relayed call in time"));
    if (now - parts_.view.LostSince(call.to).value_or(now) >= kCallProbeInterval ||
        !parts_.transport.SendMessage(call.to, RelayKind::kCall, WithCallId(id, kProbeBody)))
      return Fail(id, MakeError(Reason::UNAVAILABLE, "node ", call.to, " has stopped answering"));
    Arm(id, call);
  }
  void Cancel(uint64_t id) {
    if (!calls_.contains(id)) return;
    parts_.transport.SendMessage(calls_.at(id).to, RelayKind::kCall, WithCallId(id, kCancelBody));
    Fail(id, MakeError(Reason::CANCELLED, "the caller went away"));
  }

  void OnReply(std::string message) {
    const auto id = ByteReader(message).Get<uint64_t>();
    if (!calls_.contains(id)) return;
    OpenCall call = Take(id);
    const bool of_client = call.cancellation != nullptr;
    Task answer = [&codec = parts_.codec, call = std::move(call),
                   bytes = std::move(message)]() mutable {
      absl::StatusOr<PeerAnswer> got = codec.DecodeAnswer(AfterCallId(bytes));
      if (got.ok() && got->index() != call.method)
        got = MakeError(Reason::INTERNAL, "a relayed call got the reply of another method");
      call.reply(std::move(got));
    };
    of_client ? parts_.workers.Post(share_, std::move(answer)) : answer();
  }
  void Fail(uint64_t id, absl::Status why) { Take(id).reply(std::move(why)); }
  OpenCall Take(uint64_t id) {
    OpenCall call = std::move(calls_.extract(id).mapped());
    parts_.home.Cancel(call.timer);
    --CountOf(call);
    return call;
  }

  const RelayCallsParts parts_;
  const RelayHome home_;
  const ClientRef share_ = std::make_shared<ClientShare>();
  std::atomic<uint64_t> next_id_;
  // On `home`.
  std::optional<RelayedCallServer> server_;
  std::map<uint64_t, OpenCall> calls_;
  size_t client_calls_ = 0;
  size_t peer_calls_ = 0;
};

}  // namespace

std::unique_ptr<RelayCalls> RelayCalls::Make(const RelayCallsParts& parts) {
  return std::make_unique<RoutedCalls>(parts);
}

}  // namespace varve::server
