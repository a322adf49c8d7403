#include "server/coordinator/transaction_links.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"
#include "server/coordinator/transaction_coordinator.h"

namespace varve::server {
namespace {

// A coordinator may hold an enlistment back for some of it.
constexpr Nanos kEnlistTimeout = 5 * kSecond;
constexpr Nanos kMarkTimeout = 5 * kSecond;

absl::StatusOr<GroupId> CoordinatorOf(const Catalogue& catalogue, const std::string& id) {
  const TopicRef topic = catalogue.Find(kTransactionsTopic);
  // Who has a pair of the id got it there: this broker has not heard of the topic yet.
  if (!topic)
    return MakeError(Reason::STARTING, "this broker knows no transaction coordinator yet");
  const auto partitions = static_cast<uint32_t>(topic->partitions.size());
  return topic->partitions[PartitionForKey(id, partitions)].group;
}

Reply<MarkReply> OnlyStatus(TransactionLinks::MarkDone done) {
  return [done = std::move(done)](const absl::StatusOr<MarkReply>& reply) mutable {
    done(reply.status());
  };
}

Reply<EnlistReply> OnlyNumber(Enlister::Done done) {
  return [done = std::move(done)](const absl::StatusOr<EnlistReply>& reply) mutable {
    if (!reply.ok()) return done(reply.status());
    done(reply->number);
  };
}

}  // namespace

std::string TransactionLinks::Elsewhere(GroupId group) const {
  const auto leader = parts_.view.LeaderOf(group);
  if (parts_.client == nullptr || !leader || leader->node == parts_.self) return {};
  const auto broker = parts_.view.FindBroker(leader->node);
  return broker ? broker->peer_address : std::string();
}

void TransactionLinks::Enlist(const std::string& id, const ProducerPair& pair, GroupId partition,
                              bool verify_only, Done done) {
  const auto at = parts_.catalogue.FindPlacement(partition);
  const absl::StatusOr<GroupId> coordinator = CoordinatorOf(parts_.catalogue, id);
  if (!at || !coordinator.ok())
    return done(at ? coordinator.status()
                   : MakeError(Reason::UNKNOWN_TOPIC, "the partition's topic was deleted"));
  EnlistRequest request{
      id, pair, {at->topic->id, at->partition}, parts_.catalogue.revision(), verify_only};
  const std::string address = Elsewhere(*coordinator);
  if (address.empty()) return EnlistHere(std::move(request), OnlyNumber(std::move(done)));
  parts_.client->Call(address, std::move(request), kEnlistTimeout, OnlyNumber(std::move(done)));
}

void TransactionLinks::Mark(GroupId partition, const TransactionMarker& marker, MarkDone done) {
  const std::string address = Elsewhere(partition);
  if (address.empty()) return MarkHere({partition, marker}, OnlyStatus(std::move(done)));
  parts_.client->Call(address, MarkRequest{partition, marker}, kMarkTimeout,
                      OnlyStatus(std::move(done)));
}

void TransactionLinks::EnlistHere(EnlistRequest request, Reply<EnlistReply> reply) {
  const absl::StatusOr<GroupId> at = CoordinatorOf(parts_.catalogue, request.id);
  if (!at.ok()) {
    parts_.host.requests().Post(
        [reply = std::move(reply), why = at.status()]() mutable { reply(why); });
    return;
  }
  parts_.host.With(*at, [this, at = *at, request = std::move(request),
                         reply = std::move(reply)](Partition* /*partition*/) mutable {
    auto* coordinator = static_cast<TransactionCoordinator*>(parts_.host.FindCoordinator(at));
    if (coordinator == nullptr) return reply(parts_.host.WhyMissing(at));
    coordinator->Enlist(std::move(request), std::move(reply));
  });
}

void TransactionLinks::MarkHere(const MarkRequest& request, Reply<MarkReply> reply) {
  parts_.host.With(
      request.partition, [this, request, reply = std::move(reply)](Partition* partition) mutable {
        if (partition == nullptr) return reply(parts_.host.WhyMissing(request.partition));
        if (Coordinator* coordinator = parts_.host.FindCoordinator(request.partition))
          return coordinator->Mark(request.marker,
                                   [reply = std::move(reply)](const absl::Status& status) mutable {
                                     if (!status.ok()) return reply(status);
                                     reply(MarkReply{});
                                   });
        partition->Mark(request.marker, [reply = std::move(reply)](
                                            const absl::StatusOr<AppendOutcome>& outcome) mutable {
          if (!outcome.ok()) return reply(outcome.status());
          reply(MarkReply{});
        });
      });
}

}  // namespace varve::server
