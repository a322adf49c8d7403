// SimQueueClient: one connection with one channel to a simulated broker.
#ifndef VARVE_TESTS_SERVER_QUEUES_SERVICE_QUEUE_CLIENT_H_
#define VARVE_TESTS_SERVER_QUEUES_SERVICE_QUEUE_CLIENT_H_

#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include "server/api/queue_service.h"
#include "server/queues/core/message.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {

struct SeenQueueEvents final : QueueConnectionEvents, QueueChannelEvents {
  std::vector<ChannelDelivery> deliveries;
  std::vector<PublishOutcome> outcomes;
  absl::Status error;  // the first of a lost connection, a failed channel or a cancelled consumer
  bool blocked = false;
  int resumes = 0;

  void OnDeliveries(std::vector<ChannelDelivery> more) override {
    for (ChannelDelivery& one : more) deliveries.push_back(std::move(one));
  }
  void OnPublished(std::vector<PublishOutcome> more) override {
    for (PublishOutcome& one : more) outcomes.push_back(std::move(one));
  }
  void OnConsumerCancelled(const std::string& /*tag*/, const absl::Status& why) override {
    error.Update(why);
  }
  void OnChannelError(const absl::Status& why) override { error.Update(why); }
  void OnResume() override { ++resumes; }
  void OnBlocked(const std::string& /*reason*/) override { blocked = true; }
  void OnUnblocked() override { blocked = false; }
  void OnLost(const absl::Status& why) override { error.Update(why); }
};

// Its calls run the simulation until they have their result. It must not outlive the broker.
class SimQueueClient {
 public:
  SimQueueClient(SimCluster& cluster, size_t node)
      : cluster_(cluster),
        connection_(cluster.node(node)
                        .broker()
                        .services()
                        .queues->Connect(cluster.Context(), seen)
                        .value()),
        channel_(connection_->OpenChannel({}, seen)) {}

  template <class Request, class Result>
  Result Call(void (QueueChannel::*method)(Request, absl::AnyInvocable<void(Result)>),
              std::type_identity_t<Request> request) {
    const auto result = std::make_shared<std::optional<Result>>();
    (channel().*method)(std::move(request), [result](Result got) { *result = std::move(got); });
    Await([&] { return result->has_value(); });
    return std::move(*result).value_or(Result(absl::DeadlineExceededError("no reply")));
  }
  void Declare(const std::string& queue,
               const std::vector<std::pair<std::string, std::string>>& arguments = {}) {
    DeclareQueueRequest request;
    request.definition.set_name(queue);
    for (const auto& [name, text] : arguments) {
      auto* value = queues::SetField(request.definition.mutable_arguments(), name);
      const bool is_number = !text.empty() && text.find_first_not_of("0123456789") == text.npos;
      is_number ? value->set_integer(std::stoll(text)) : value->set_text(text);
    }
    ASSERT_EQ(Call(&QueueChannel::DeclareQueue, request).status(), absl::OkStatus());
  }
  void Consume(const std::string& queue) {
    ASSERT_EQ(Call(&QueueChannel::Consume, {queue, queue}).status(), absl::OkStatus());
  }
  // Does not wait.
  bool Send(const std::string& exchange, const std::string& key, const std::string& body) {
    std::vector<PublishRequest> one(1);
    one[0].message.set_exchange(exchange);
    one[0].message.set_routing_key(key);
    one[0].message.set_body(body);
    ++sent_;
    return channel().Publish(std::move(one));
  }
  PublishOutcome::Kind Publish(const std::string& exchange, const std::string& key,
                               const std::string& body = "") {
    Send(exchange, key, body);
    return AwaitOutcomes() ? seen->outcomes.back().kind : PublishOutcome::Kind::kFailed;
  }
  bool AwaitOutcomes() {
    return Await([&] { return seen->outcomes.size() == sent_; });
  }
  // The bodies so far, once there are at least `count` and nothing more comes.
  std::vector<std::string> Received(size_t count) {
    Await([&] { return seen->deliveries.size() >= count; });
    cluster_.scheduler.RunFor(200 * kMillisecond);
    std::vector<std::string> bodies;
    bodies.reserve(seen->deliveries.size());
    for (const ChannelDelivery& one : seen->deliveries) bodies.push_back(one.message.body());
    return bodies;
  }
  template <class Condition>
  bool Await(Condition condition) {
    return cluster_.scheduler.RunUntil(condition, 40 * kSecond);
  }
  DeliveryLease& lease() { return *connection_->lease(); }
  bool LeaseExpired() { return lease().Expired(); }
  QueueChannel& channel() { return *channel_; }

  const std::shared_ptr<SeenQueueEvents> seen = std::make_shared<SeenQueueEvents>();

 private:
  SimCluster& cluster_;
  const std::unique_ptr<QueueConnection> connection_;
  const std::unique_ptr<QueueChannel> channel_;
  size_t sent_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_QUEUES_SERVICE_QUEUE_CLIENT_H_
