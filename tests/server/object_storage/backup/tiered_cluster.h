// TieredCluster: a BackedUpCluster with the calls that tests of tiered topics make.
#ifndef VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_TIERED_CLUSTER_H_
#define VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_TIERED_CLUSTER_H_

#include <string>
#include <vector>

#include "server/cluster/catalogue.h"
#include "server/partition/log/archive_edits.h"
#include "tests/server/object_storage/backup/backed_up_cluster.h"

namespace varve::server {

inline std::vector<TopicSetting> Tiered(std::vector<TopicSetting> more = {}) {
  more.push_back({"remote.storage.enable", "true"});
  more.push_back({"local.retention.bytes", "0"});
  return more;
}

// One record for partition 0, or another one.
struct TieredRecord {
  std::string topic;
  std::string value;
  int64_t timestamp_ms = 0;
  std::string transactional_id = {};
  ProducerPair pair = {};
  int32_t sequence = kNoSequence;
  uint32_t partition = 0;
};

class TieredCluster : public BackedUpCluster {
 public:
  using BackedUpCluster::BackedUpCluster;

  // Asks one broker after another until one gives a final answer for the first item.
  template <class Answer, class Request>
  auto AskLeader(void (BrokerService::*method)(RequestContext, Request, Reply<Answer>),
                 std::function<Request()> request) {
    using Result = typename decltype(Answer::results)::value_type;
    return Await<Result>([=](Broker& broker, const RequestContext& context, Reply<Result> reply) {
      (broker.service().*method)(
          context, request(),
          [reply = std::move(reply)](const absl::StatusOr<Answer>& got) mutable {
            const absl::Status status = got.ok() ? got->results.front().status : got.status();
            status.ok() ? reply(got->results.front()) : reply(status);
          });
    });
  }

  absl::StatusOr<ProduceResult> Write(const TieredRecord& sent) {
    return AskLeader<ProduceReply, ProduceRequest>(&BrokerService::Produce, [sent] {
      ProduceRequest request;
      request.topic = sent.topic;
      request.transactional_id = sent.transactional_id;
      PlainRecord record;
      record.value = sent.value;
      record.timestamp_ms = sent.timestamp_ms;
      request.items.push_back(
          {PartitionId(sent.partition), ReadRecords{record}, sent.pair, sent.sequence});
      return request;
    });
  }

  absl::StatusOr<ListOffsetsResult> List(const std::string& topic, Position position,
                                         std::optional<OffsetQuery> query = {}) {
    ListOffsetsRequest request{
        {{topic, PartitionId(0), position, query}}, Isolation::kReadCommitted, {}};
    return AskLeader<ListOffsetsReply, ListOffsetsRequest>(&BrokerService::ListOffsets,
                                                           [request] { return request; });
  }
  std::optional<OffsetMatch> Find(const std::string& topic, OffsetQuery query) {
    return List(topic, StartPosition{}, query).value().match;
  }
  Offset Start(const std::string& topic) { return List(topic, StartPosition{}).value().offset; }
  Offset LocalStart(const std::string& topic) {
    return Find(topic, TierQuery::kLocalStart).value().offset;
  }

  // Returns the log start.
  absl::StatusOr<Offset> Trim(const std::string& topic, Offset before) {
    return Await<Offset>([=](Broker& broker, const RequestContext& context, Reply<Offset> reply) {
      auto done =
          [reply = std::move(reply)](const absl::StatusOr<v1::DeleteRecordsReply>& got) mutable {
            const absl::Status status = ItemStatusOf(got);
            status.ok() ? reply(Offset(got->results(0).log_start())) : reply(status);
          };
      (broker.service().*kDeleteRecordsCall)(context, TrimRequestOf(topic, before),
                                             std::move(done));
    });
  }

  absl::Status Alter(const std::string& topic, std::vector<TopicSetting> settings) {
    auto request = AlterationOf(topic, settings);
    return Await<v1::AlterTopicReply>(Method(&Broker::service, kAlterTopicCall, request)).status();
  }

  absl::StatusOr<ProducerPair> Open(const std::string& id) {
    VARVE_ASSIGN_OR_RETURN(const InitProducerReply reply, Await<InitProducerReply>(Init(id)));
    return ProducerPair{reply.producer_id, reply.producer_epoch};
  }
  absl::StatusOr<EndTransactionReply> Finish(const std::string& id, ProducerPair pair,
                                             bool commit) {
    return Await<EndTransactionReply>(
        Method(&Broker::transactions, &TransactionService::EndTransaction, {id, pair, commit, {}}));
  }

  size_t Leader(const std::string& topic) {
    sim.scheduler.RunUntil([&] { return sim.LeaderOf(topic, 0).has_value(); }, 30 * kSecond);
    return sim.LeaderOf(topic, 0).value();
  }
  void OnReplica(size_t node, const std::string& topic,
                 const std::function<void(Partition&)>& use) {
    sim.OnReplica(node,
                  sim.node(node).broker().catalogue().FindGroup(topic, PartitionId(0)).value(),
                  [&](Partition* partition) {
                    ASSERT_NE(partition, nullptr);
                    use(*partition);
                  });
  }
  ArchiveList Archived(const std::string& topic) {
    ArchiveList list;
    OnReplica(Leader(topic), topic, [&](Partition& partition) {
      if (partition.archived() != nullptr) list = *partition.archived();
    });
    return list;
  }

  // Of the partitions' objects in the archive, those whose key has this text.
  std::vector<std::string> Keys(std::string_view part = "") {
    std::vector<std::string> keys;
    for (const auto& [key, bytes] : bucket().objects())
      if (key.starts_with("archive/") && key.find("/owner/") == std::string::npos &&
          key.find(part) != std::string::npos)
        keys.push_back(key);
    return keys;
  }

  void RunFor(Nanos time) { sim.scheduler.RunFor(time); }
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_TIERED_CLUSTER_H_
