// LocalTransactionService: the calls that only Kafka clients and tools make.
#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/partition/producers/state_keeper.h"
#include "server/service/local_transaction_service.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

// What adding one partition writes to the coordinator's log.
constexpr size_t kEnlistmentBytes = 64;
constexpr size_t kProducersPerPage = 1'000;

absl::Status CheckComplete(const TransactionCore& core, const std::string& id) {
  const auto at = core.ids().find(id);
  if (at == core.ids().end() || !at->second.completing()) return absl::OkStatus();
  return MakeError(Reason::CONCURRENT_TRANSACTIONS, "transactional id \"", id,
                   "\": the previous transaction still lacks markers");
}

// Adds the partitions that exist to `found`, and the others to the reply.
AddToTransactionReply ResolvePartitions(const Catalogue& catalogue,
                                        const std::vector<TopicPartitions>& topics,
                                        std::set<TopicPartition>* found) {
  AddToTransactionReply reply;
  for (const TopicPartitions& named : topics) {
    const TopicRef topic = IsInternalTopic(named.topic) ? nullptr : catalogue.Find(named.topic);
    for (const PartitionId partition : named.partitions) {
      if (topic && partition.value() < topic->partitions.size()) {
        found->insert({topic->id, partition});
      } else {
        reply.unknown.emplace(named.topic, partition);
      }
    }
  }
  return reply;
}

// Tools name the producer's current epoch, which a stranded transaction may not have.
absl::StatusOr<ProducerPair> FindOpenUnder(const ProducerPair& pair,
                                           const std::vector<ActiveProducer>& producers) {
  const auto at = std::find_if(producers.begin(), producers.end(), [&](const ActiveProducer& one) {
    return one.producer == pair.producer && one.open;
  });
  if (at == producers.end())
    return MakeError(Reason::INVALID_TRANSACTION_STATE, "producer ", pair.producer,
                     " has no open transaction in this partition");
  if (at->open->pair == pair || at->state.epoch == pair.epoch) return at->open->pair;
  return MakeError(Reason::PRODUCER_FENCED, "the open transaction of producer ", pair.producer,
                   " has epoch ", at->open->pair.epoch, ", not ", pair.epoch);
}

// Kafka's tools ask each replica for its own view, as kafka-transactions find-hanging does. An idle
// replica first has to load its state.
template <class Use>
void WithReplicasProducers(const LocalTransactionServiceParts& parts, GroupId group,
                           PendingRef<PartitionProducersReply> pending, Use use) {
  constexpr Nanos kLoadPoll = 10 * kMillisecond;
  parts.host.With(group, [&parts, group, pending, use](Partition* partition) {
    if (partition == nullptr) return pending->Answer(parts.host.WhyMissing(group));
    if (partition->out_of_service() || !partition->state().failure().ok())
      return pending->Answer(
          MakeError(Reason::NOT_LEADER, "this replica does not know its producers"));
    if (partition->WakeState()) return use(partition->state().items());
    partition->shard().RunAt(parts.clock.Now() + kLoadPoll, [&parts, group, pending, use] {
      if (!pending->answered()) WithReplicasProducers(parts, group, pending, use);
    });
  });
}

absl::StatusOr<GroupId> FindUserPartition(const Catalogue& catalogue, const std::string& topic,
                                          PartitionId partition) {
  return IsInternalTopic(topic) ? UnknownTopic(topic) : catalogue.FindGroup(topic, partition);
}

void AbortOpenTransaction(PartitionHost& host, Partition& partition, ProducerPair pair,
                          const PendingRef<v1::AbortTransactionReply>& pending) {
  const absl::StatusOr<ProducerPair> open =
      FindOpenUnder(pair, ActiveProducersIn(partition.state().items(), pair.producer, 1));
  if (!open.ok()) return pending->Answer(open.status());
  // Posted, because the partition is in the middle of answering.
  const GroupId group = partition.group();
  host.With(group, [&host, group, pending, open = *open](Partition* leader) {
    if (leader == nullptr) return pending->Answer(host.WhyMissing(group));
    leader->Mark({open, TransactionOutcome::kAborted}, AnswerDone(pending));
  });
}

}  // namespace

// A producer that resumes reads its group's offsets next, and old clients do not ask for stable
// ones. So the answer waits for the markers of the previous transaction.
void LocalTransactionService::InitTransactions(RequestContext context,
                                               InitTransactionsRequest request,
                                               Reply<InitProducerReply> reply) {
  auto pending = Admit(context, Rpc::kInitProducer, request, std::move(reply));
  if (!pending) return;
  route_.With(
      request.id, std::move(pending),
      [request](TransactionCoordinator& coordinator, const auto& answer) {
        coordinator.Open(
            request.id, request.timeout, request.current, [answer] { return answer->answered(); },
            [&coordinator, id = request.id, answer](const absl::StatusOr<ProducerPair>& pair) {
              if (!pair.ok()) return answer->Answer(pair.status());
              coordinator.AskPatiently(
                  id, 0,
                  [id](TransactionCore& core, const TransactionTimes&) {
                    return CheckComplete(core, id);
                  },
                  [answer, pair = *pair](const absl::StatusOr<EnlistReply>& complete) {
                    if (!complete.ok()) return answer->Answer(complete.status());
                    answer->Answer(InitProducerReply{pair.producer, pair.epoch});
                  });
            });
      });
}

void LocalTransactionService::AddToTransaction(RequestContext context,
                                               AddToTransactionRequest request,
                                               Reply<AddToTransactionReply> reply) {
  auto pending = Admit(context, Rpc::kProduce, request, std::move(reply));
  if (!pending) return;
  std::set<TopicPartition> partitions;
  AddToTransactionReply resolved = ResolvePartitions(parts_.catalogue, request.topics, &partitions);
  if (!resolved.unknown.empty()) return pending->AnswerLater(std::move(resolved));
  if (request.group) {
    const TopicRef groups = parts_.catalogue.Find(kGroupsTopic);
    if (!groups) return pending->AnswerLater(UnknownTopic(kGroupsTopic));
    const auto count = static_cast<uint32_t>(groups->partitions.size());
    partitions.insert({groups->id, PartitionId(PartitionForKey(*request.group, count))});
  }
  const size_t bytes = kEnlistmentBytes * (8 + partitions.size());
  TransactionCoordinator::Step add = [id = request.id, pair = request.pair,
                                      partitions = std::move(partitions),
                                      metadata = parts_.catalogue.revision()](
                                         TransactionCore& core, const TransactionTimes& times) {
    return core.AddPartitions(times, id, pair, partitions, metadata);
  };
  route_.With(request.id, std::move(pending),
              [id = request.id, bytes, add = std::move(add)](TransactionCoordinator& coordinator,
                                                             const auto& answer) {
                coordinator.AskPatiently(id, bytes, add, AnswerDone(answer));
              });
}

void LocalTransactionService::DescribePartitionProducers(RequestContext context,
                                                         PartitionProducersRequest request,
                                                         Reply<PartitionProducersReply> reply) {
  auto pending = Admit(context, Rpc::kDescribeProducer, request, std::move(reply));
  if (!pending) return;
  const auto describe = [pending, first = request.first_producer](const StateItems& items) {
    PartitionProducersReply page{ActiveProducersIn(items, first, kProducersPerPage + 1)};
    if (page.producers.size() > kProducersPerPage) {
      page.next_producer = page.producers.back().producer;
      page.producers.pop_back();
    }
    pending->Answer(std::move(page));
  };
  const auto group = FindUserPartition(parts_.catalogue, request.topic, request.partition);
  if (!group.ok()) return pending->AnswerLater(group.status());
  WithReplicasProducers(parts_, *group, pending, describe);
}

void LocalTransactionService::AbortInPartition(RequestContext context,
                                               AbortInPartitionRequest request,
                                               Reply<v1::AbortTransactionReply> reply) {
  auto pending = Admit(context, Rpc::kAbortTransaction, request, std::move(reply));
  if (!pending) return;
  const auto group = FindUserPartition(parts_.catalogue, request.topic, request.partition);
  if (!group.ok()) return pending->AnswerLater(group.status());
  parts_.host.With(*group, [&host = parts_.host, group = *group, pending,
                            pair = request.pair](Partition* partition) {
    if (partition == nullptr) return pending->Answer(host.WhyMissing(group));
    // No batch has this producer id, so the question only waits until the leader's state is
    // current.
    partition->DescribeProducer(kNoProducerId,
                                [&host, partition, pair, pending](const auto& current) {
                                  if (!current.ok()) return pending->Answer(current.status());
                                  AbortOpenTransaction(host, *partition, pair, pending);
                                });
  });
}

}  // namespace varve::server
