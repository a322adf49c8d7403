#include "server/queues/service/consumer_listing.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/queues/service/local_consumers.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kConsumerListingPatience = 2 * kSecond;

// Owns itself through its callbacks.
class ConsumerListing : public std::enable_shared_from_this<ConsumerListing> {
 public:
  ConsumerListing(ScopeRef scope, pb::ConsumerQuery query, QueueReply<ListConsumersReply> reply)
      : scope_(std::move(scope)), query_(std::move(query)), reply_(std::move(reply)) {}

  void FindQueue(const std::string& queue) {
    scope_->backend.Submit(
        DescribeCommand(scope_->virtual_host().Qualify(queue)),
        [self = shared_from_this()](const absl::Status& status, pb::QueueReply& got) {
          if (!status.ok()) return self->reply_(status);
          self->query_.set_queue_id(got.queue_id());
          self->AskBrokers();
        });
  }

  void AskBrokers() {
    const Join join([self = shared_from_this()](const absl::Status&) { self->AskLeaders(); });
    for (const BrokerInfo& broker : scope_->backend.parts().view.brokers()) {
      pb::LinkCall call;
      *call.mutable_list_consumers() = query_;
      scope_->backend.calls().Call(
          broker.node, std::move(call), kConsumerListingPatience,
          [this, node = broker.node, done = join.Add()](const absl::Status& status,
                                                        pb::LinkResult& result) mutable {
            if (!status.ok()) out_.unreachable_nodes.push_back(node.value());
            more_ = more_ || result.consumers().more();
            for (pb::ConsumerInfo& consumer : *result.mutable_consumers()->mutable_consumers())
              if (consumer.partition() < kQueuesPartitions) found_.push_back(std::move(consumer));
            done(absl::OkStatus());
          });
    }
    join.Seal();
  }

 private:
  // A broker that has more has filled a page, so the first page of all answers has no gap.
  void AskLeaders() {
    std::ranges::sort(found_, {}, [](const pb::ConsumerInfo& one) { return OrderOf(one.key()); });
    more_ = more_ || found_.size() > query_.limit();
    found_.resize(std::min<size_t>(found_.size(), query_.limit()));
    if (more_ && !found_.empty()) out_.next_token = found_.back().key().SerializeAsString();
    const Join join(
        [self = shared_from_this()](const absl::Status& status) { self->Finish(status); });
    for (const pb::ConsumerInfo& consumer : found_) {
      const auto [queue, is_new] = queues_.try_emplace(consumer.key().queue_id());
      if (!is_new) continue;
      pb::QueueCommand command;
      command.set_queue_id(queue->first);
      command.mutable_describe();
      scope_->backend.session(consumer.partition())
          .Submit(std::move(command), [info = &queue->second, done = join.Add()](
                                          const absl::Status& status, pb::QueueReply& got) mutable {
            if (!got.queues().empty()) *info = std::move(*got.mutable_queues(0));
            // A client may still hold messages of a deleted queue.
            done(ReasonOf(status) == Reason::UNKNOWN_QUEUE ? absl::OkStatus() : status);
          });
    }
    join.Seal();
  }

  void Finish(const absl::Status& status) {
    if (!status.ok()) return reply_(status);
    for (pb::ConsumerInfo& consumer : found_) {
      const pb::QueueInfo& queue = queues_.at(consumer.key().queue_id());
      const std::string& name = queue.definition().name();
      if (queue.id() == 0 || !scope_->connection->MayDescribeStored(Resource::Kind::kQueue, name))
        continue;
      const uint64_t id = consumer.key().consumer();
      const bool waits =
          queue.active_consumer() != 0 &&
          (queue.active_consumer() != id || queue.active_session() != consumer.session());
      consumer.set_queue(name);
      consumer.set_active(id != 0 && !waits);
      out_.consumers.push_back(std::move(consumer));
    }
    std::ranges::sort(out_.unreachable_nodes);
    reply_(std::move(out_));
  }

  const ScopeRef scope_;
  pb::ConsumerQuery query_;
  QueueReply<ListConsumersReply> reply_;
  std::vector<pb::ConsumerInfo> found_;
  bool more_ = false;
  std::map<uint64_t, pb::QueueInfo> queues_;  // by id; empty if it was deleted
  ListConsumersReply out_;
};

}  // namespace

void ListConsumers(const ScopeRef& scope, ListConsumersRequest request,
                   QueueReply<ListConsumersReply> reply) {
  pb::ConsumerQuery query;
  if (!query.mutable_after()->ParseFromString(request.page.token))
    return reply(
        MakeError(Reason::INVALID_REQUEST, "page_token does not come from an earlier reply"));
  query.set_limit(request.page.limit);
  const queues::VirtualHost& host = scope->connection->virtual_host();
  if (!request.page.all_virtual_hosts) query.set_virtual_host(host.prefix());
  const bool named = !request.queue.empty();
  if (named) {
    if (absl::Status right = scope->AdmitQueue(Operation::kDescribe, request.queue); !right.ok())
      return reply(right);
    if (!scope->backend.is_open()) return reply(UnknownQueue(host.Qualify(request.queue)));
  }
  if (!scope->backend.is_open()) return reply(ListConsumersReply());
  const auto listing = std::make_shared<ConsumerListing>(scope, std::move(query), std::move(reply));
  named ? listing->FindQueue(request.queue) : listing->AskBrokers();
}

}  // namespace varve::server::queueing
