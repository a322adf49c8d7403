#include "tests/sim/cluster/queue_worker.h"

#include <deque>
#include <map>
#include <vector>

#include "server/api/queue_service.h"
#include "server/queues/core/message.h"
#include "tests/sim/cluster/world.h"

namespace varve::clustersim {
namespace {

using server::Settlement;

server::DeclareQueueRequest WorkQueue(const std::string& name) {
  server::DeclareQueueRequest request;
  request.definition.set_name(name);
  const auto argument = [&request](std::string_view key) {
    return server::queues::SetField(request.definition.mutable_arguments(), key);
  };
  if (name != "jobs" && name != "retry") return request;
  argument("x-dead-letter-exchange")->set_text("");
  argument("x-dead-letter-routing-key")->set_text(name == "jobs" ? "retry" : "jobs");
  if (name == "retry") argument("x-message-ttl")->set_integer(100);
  return request;
}

}  // namespace

// One connection. Its events only keep books; the calls come from Act.
class QueueWorker::Client final : public server::QueueConnectionEvents,
                                  public server::QueueChannelEvents,
                                  public std::enable_shared_from_this<Client> {
 public:
  Client(World& world, size_t node) : world_(world), node_(node) {}

  void Connect() {
    auto connection = world_.cluster.node(node_).broker().services().queues->Connect(
        world_.cluster.Context(), shared_from_this());
    broken_ = !connection.ok();
    if (broken_) return;
    connection_ = *std::move(connection);
    world_.queues.OnConnected(node_, connection_->lease());
    channel_ = connection_->OpenChannel({.stop_after_error = true}, shared_from_this());
    const auto check = [self = shared_from_this()](const auto& result) {
      self->broken_ = self->broken_ || !result.ok();
    };
    channel_->DeclareQueue(WorkQueue("retry"), check);
    for (const std::string& queue : kWorkQueues) channel_->DeclareQueue(WorkQueue(queue), check);
    channel_->DeclareExchange({"both", "fanout", false, true, false, false, {}}, check);
    for (size_t i = 0; i < 2; ++i) channel_->Bind({"both", kWorkQueues[i], false, "", {}}, check);
    const bool shared = world_.random->OneIn(2);
    const auto prefetch = static_cast<uint32_t>(1 + world_.random->Below(8));
    most_held_ = shared ? prefetch : prefetch * kWorkQueues.size();
    channel_->SetPrefetch(
        shared ? server::PrefetchScope::kChannel : server::PrefetchScope::kNewConsumers, prefetch);
    for (const std::string& queue : kWorkQueues) channel_->Consume({queue, queue}, check);
  }

  void Drop() {
    Release();
    channel_.reset();
    connection_.reset();
  }

  void Publish() {
    if (paused_ || unconfirmed_.size() > 100) return;
    const uint64_t way = world_.random->Below(kWorkQueues.size() + 1);
    const std::string body = StrCat(++world_.queues.last_body);
    std::vector<server::PublishRequest> one(1);
    one[0].message.set_body(body);
    std::vector<QueueBook::Message>& copies = unconfirmed_.emplace_back();
    if (way == kWorkQueues.size()) {
      one[0].message.set_exchange("both");
      copies = {{kWorkQueues[0], body}, {kWorkQueues[1], body}};
    } else {
      one[0].message.set_routing_key(kWorkQueues[way]);
      copies = {{kWorkQueues[way], body}};
    }
    for (const QueueBook::Message& copy : copies) world_.queues.OnPublished(copy, node_);
    paused_ = !channel_->Publish(std::move(one));
  }

  void SettleSome(bool working) {
    for (const auto& [tag, message] : std::map(held_)) {
      if (working && world_.random->OneIn(2)) continue;
      Settlement settlement{.tag = tag};
      if (working && world_.random->OneIn(8)) settlement.kind = Settlement::Kind::kRequeue;
      if (working && message.first == "jobs" && world_.random->OneIn(8))
        settlement.kind = Settlement::Kind::kReject;
      const bool acknowledges = settlement.kind == Settlement::Kind::kAcknowledge;
      if (acknowledges) world_.queues.OnAcknowledged(message);
      if (settlement.kind == Settlement::Kind::kReject) world_.queues.OnRejected(message);
      world_.queues.OnReleased(message, node_);
      held_.erase(tag);
      channel_->Settle({settlement}, [&book = world_.queues, acknowledges,
                                      settled = message](const absl::Status& status) {
        if (status.ok() && acknowledges) book.OnAcknowledgementCommitted(settled);
      });
    }
  }

  [[nodiscard]] bool broken() const { return broken_; }

 private:
  void OnDeliveries(std::vector<server::ChannelDelivery> deliveries) override {
    if (broken_) return;
    for (const server::ChannelDelivery& delivery : deliveries) {
      const QueueBook::Message message{delivery.consumer, delivery.message.body()};
      world_.Note("delivery", delivery.tag);
      world_.queues.OnDelivered(message, node_, world_.Now());
      held_[delivery.tag] = message;
    }
    if (held_.size() > most_held_)
      world_.oracle.Violate("a channel holds ", held_.size(), " messages, and its prefetch allows ",
                            most_held_);
  }
  void OnPublished(std::vector<server::PublishOutcome> outcomes) override {
    for (const server::PublishOutcome& outcome : outcomes) {
      using Kind = server::PublishOutcome::Kind;
      if (outcome.kind == Kind::kUnroutable)
        world_.oracle.Violate("a message was unroutable after its declaration and binding");
      if (outcome.kind == Kind::kStored) {
        for (const QueueBook::Message& copy : unconfirmed_.front()) {
          world_.queues.OnConfirmed(copy);
          world_.confirmed_at[copy.first] = world_.Now();
        }
        world_.progress_at[StrCat("the publisher on broker ", node_ + 1)] = world_.Now();
      }
      broken_ = broken_ || outcome.kind == Kind::kFailed;
      unconfirmed_.pop_front();
    }
  }
  void OnConsumerCancelled(const std::string& tag, const absl::Status& why) override {
    world_.oracle.Violate("the consumer of ", tag, " was cancelled: ", MessageOf(why));
  }
  void OnChannelError(const absl::Status& why) override {
    world_.oracle.Violate("a channel failed: ", MessageOf(why));
  }
  void OnResume() override { paused_ = false; }
  void OnBlocked(const std::string& /*reason*/) override {}
  void OnUnblocked() override {}
  void OnLost(const absl::Status& why) override {
    world_.queues.sessions_lost += ReasonOf(why) == Reason::QUEUE_SESSION_ENDED ? 1 : 0;
    Release();
  }

  void Release() {
    if (!std::exchange(released_, true)) world_.queues.OnDisconnected(node_);
    broken_ = true;
    for (const auto& [tag, message] : std::exchange(held_, {}))
      world_.queues.OnReleased(message, node_);
  }

  World& world_;
  const size_t node_;
  std::unique_ptr<server::QueueConnection> connection_;
  std::unique_ptr<server::QueueChannel> channel_;
  bool broken_ = false;
  bool released_ = false;
  bool paused_ = false;
  size_t most_held_ = 0;
  std::deque<std::vector<QueueBook::Message>> unconfirmed_;
  std::map<uint64_t, QueueBook::Message> held_;
};

void QueueWorker::Disconnect() {
  if (const auto client = std::exchange(client_, nullptr)) client->Drop();
}

void QueueWorker::Act(bool working) {
  world_.queues.CheckToldInTime(node_, world_.Now());
  if (client_ != nullptr && (client_->broken() || (working && world_.random->OneIn(200))))
    return Disconnect();
  if (client_ != nullptr) {
    if (working) client_->Publish();
    return client_->SettleSome(working);
  }
  if (!world_.Serves(node_)) return;
  if (!std::exchange(watches_exit_, true)) {
    world_.cluster.node(node_).AtExit([this] {
      watches_exit_ = false;
      Disconnect();
    });
  }
  client_ = std::make_shared<Client>(world_, node_);
  client_->Connect();
}

std::string QueueWorker::Outstanding() const {
  if (!world_.Serves(node_)) return "";
  std::string stuck;
  const auto& service = *world_.cluster.node(node_).broker().services().queues;
  service.VisitLedQueues([&stuck](const state::v1::QueueInfo& queue) {
    const auto& left = queue.statistics();
    if (left.ready() + left.unacknowledged() + left.delayed() + left.outbound() > 0)
      stuck = StrCat("queue ", queue.definition().name(), " is stuck: ", left.ShortDebugString());
  });
  return stuck;
}

}  // namespace varve::clustersim
