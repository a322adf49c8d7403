// TransactionClusterTest: clients with transactions on simulated brokers.
#ifndef VARVE_TESTS_SUPPORT_SERVER_TRANSACTION_CLUSTER_H_
#define VARVE_TESTS_SUPPORT_SERVER_TRANSACTION_CLUSTER_H_

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "common/base/strings.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {

inline bool ShallAskAgain(const absl::Status& status) {
  return !status.ok() && InfoOf(ReasonOf(status)).retryable;
}

class TransactionClusterTest : public testing::Test {
 protected:
  // Soon a producer gets another id.
  void Start(size_t nodes, const std::vector<std::string>& topics, int16_t last_epoch = 2) {
    cluster_ = std::make_unique<SimCluster>(17, nodes,
                                            SimNodeOptions{.last_transaction_epoch = last_epoch});
    ASSERT_TRUE(cluster_->AwaitReady());
    for (const std::string& topic : topics)
      ASSERT_TRUE(cluster_->CreateTopic(topic, 1, static_cast<uint32_t>(nodes)).ok());
  }

  // Asks one broker after the other until one decides, as a client that follows hints does.
  template <class Answer, class Service, class Request>
  absl::StatusOr<Answer> AskAny(Service& (Broker::*service)(),
                                void (Service::*method)(RequestContext, Request, Reply<Answer>),
                                const Request& request, Nanos patience = 30 * kSecond) {
    const MonoTime until = cluster_->scheduler.Now() + patience;
    absl::StatusOr<Answer> last = MakeError(Reason::UNAVAILABLE, "nobody was asked");
    for (; cluster_->scheduler.Now() < until; ++next_) {
      SimNode& node = cluster_->node(next_ % cluster_->size());
      if (!node.has_broker()) {
        cluster_->scheduler.RunFor(10 * kMillisecond);
        continue;
      }
      std::optional<absl::StatusOr<Answer>> answer;
      ((node.broker().*service)().*method)(
          cluster_->Context(5 * kSecond), request,
          [&](absl::StatusOr<Answer> got) { answer = std::move(got); });
      cluster_->scheduler.RunUntil([&] { return answer.has_value(); }, 10 * kSecond);
      last = std::move(*answer);
      if (!ShallAskAgain(last.status())) return last;
      cluster_->scheduler.RunFor(10 * kMillisecond);
    }
    return last;
  }

  absl::StatusOr<ProducerPair> Open(const std::string& id, uint32_t timeout_ms = 0) {
    VARVE_ASSIGN_OR_RETURN(
        const InitProducerReply reply,
        (AskAny<InitProducerReply>(&Broker::service, &BrokerService::InitProducer,
                                   InitProducerRequest{id, timeout_ms, {}})));
    return ProducerPair{reply.producer_id, reply.producer_epoch};
  }

  // One record, the first of this producer in this transaction and topic.
  absl::Status Send(const std::string& id, const ProducerPair& pair, const std::string& topic,
                    const std::string& value, int32_t sequence = 0,
                    const std::optional<std::string>& key = {}) {
    ProduceRequest request;
    request.topic = topic;
    request.transactional_id = id;
    PlainRecord record;
    record.key = key;
    record.value = value;
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}, pair, sequence});
    const MonoTime until = cluster_->scheduler.Now() + 30 * kSecond;
    absl::Status status;
    do {
      const auto reply =
          AskAny<ProduceReply>(&Broker::service, &BrokerService::Produce, CopyOf(request));
      status = reply.ok() ? reply->results.front().status : reply.status();
      if (ShallAskAgain(status)) cluster_->scheduler.RunFor(10 * kMillisecond);
      if (ShallAskAgain(status)) ++next_;  // partitions answer for themselves
    } while (ShallAskAgain(status) && cluster_->scheduler.Now() < until);
    return status;
  }

  absl::StatusOr<ProducerPair> End(const std::string& id, const ProducerPair& pair, bool commit) {
    VARVE_ASSIGN_OR_RETURN(
        const EndTransactionReply reply,
        (AskAny<EndTransactionReply>(&Broker::transactions, &TransactionService::EndTransaction,
                                     EndTransactionRequest{id, pair, commit, {}})));
    return reply.next;
  }

  // Until no broker takes records any more.
  void FillDisks() {
    cluster_->scheduler.RunFor(10 * kSecond);  // until the reserve is whole
    for (size_t i = 0; i < cluster_->size(); ++i) {
      SimFileSystem& disk = cluster_->node(i).disk();
      disk.SetCapacity(disk.used_bytes());
    }
    const auto full = [&](size_t i) {
      return !cluster_->node(i).broker().directory().AdmitData().ok();
    };
    for (int sent = 0; sent < 300; ++sent) {
      size_t count = 0;
      for (size_t i = 0; i < cluster_->size(); ++i) count += full(i) ? 1 : 0;
      if (count == cluster_->size()) break;
      (void)cluster_->Append("filler", 0, std::string(900'000, 'x'), 100 * kMillisecond);
    }
    for (size_t i = 0; i < cluster_->size(); ++i) ASSERT_TRUE(full(i)) << i;
    cluster_->scheduler.RunFor(kSecond);
  }

  // How far group "g", which has no members, is in the first partition of topic "a".
  absl::Status CommitOffset(int64_t offset, std::optional<OffsetTransaction> transaction) {
    CommitOffsetsRequest request;
    request.group = "g";
    request.offsets.push_back({"a", {}, PartitionId(0), Offset(offset), "", 0});
    request.transaction = std::move(transaction);
    const auto reply =
        AskAny<CommitOffsetsReply>(&Broker::groups, &GroupService::CommitOffsets, request);
    return reply.ok() ? reply->results.front().status : reply.status();
  }
  absl::StatusOr<int64_t> CommittedOffset() {
    FetchOffsetsRequest request;
    request.group = "g";
    request.topics.push_back({"a", {}, {PartitionId(0)}});
    VARVE_ASSIGN_OR_RETURN(
        const FetchOffsetsReply reply,
        (AskAny<FetchOffsetsReply>(&Broker::groups, &GroupService::FetchOffsets, request)));
    const FetchedOffset& row = reply.offsets.front();
    VARVE_RETURN_IF_ERROR(row.status);
    return row.committed ? row.committed->offset.value() : -1;
  }
  // Records behind the committed offset, and the seconds that the first of them has waited.
  std::pair<int64_t, int64_t> LagOfGroup() {
    const auto described = AskAny<DescribeGroupReply>(&Broker::groups, &GroupService::DescribeGroup,
                                                      DescribeGroupRequest{"g", {}});
    EXPECT_TRUE(described.ok()) << described.status();
    if (!described.ok()) return {-1, -1};
    const DescribedPartition& partition = described->partitions.at(0);
    return {partition.lag_records.value_or(-1), partition.lag / kSecond};
  }

  std::vector<std::string> Read(const std::string& topic, Isolation isolation) {
    std::vector<std::string> out;
    FetchRequest request;
    request.isolation = isolation;
    request.plain_records = true;
    request.partitions.push_back({topic, PartitionId(0), Offset(0), 0});
    for (int quiet = 0; quiet < 5;) {
      const auto leader = cluster_->LeaderOf(topic, 0);
      if (!leader) {
        cluster_->scheduler.RunFor(50 * kMillisecond);
        continue;
      }
      const auto reply = cluster_->Ask<FetchReply>(*leader, &BrokerService::Fetch, request);
      const bool ok = reply.ok() && reply->results.front().status.ok();
      const Offset next = ok ? reply->results.front().next_offset : request.partitions[0].offset;
      if (next == request.partitions[0].offset) {
        ++quiet;
        cluster_->scheduler.RunFor(10 * kMillisecond);
        continue;
      }
      for (const PlainRecord& record : reply->results.front().records)
        out.push_back(record.value.value_or(""));
      request.partitions[0].offset = next;
    }
    return out;
  }
  std::vector<std::string> Committed(const std::string& topic) {
    return Read(topic, Isolation::kReadCommitted);
  }

  // The broker that decides for the id, when there is one.
  size_t CoordinatorOf(const std::string& id) {
    const uint32_t partition =
        PartitionForKey(id, InternalTopicNamed(kTransactionsTopic).partitions);
    for (;;) {
      if (const auto leader = cluster_->LeaderOf(std::string(kTransactionsTopic), partition))
        return *leader;
      cluster_->scheduler.RunFor(10 * kMillisecond);
    }
  }
  // Records that committed readers do not get yet.
  int64_t HeldBack(const std::string& topic) {
    FetchRequest request;
    request.partitions.push_back({topic, PartitionId(0), Offset(0), 0});
    const auto leader = cluster_->LeaderOf(topic, 0);
    if (!leader) return -1;
    const auto reply = cluster_->Ask<FetchReply>(*leader, &BrokerService::Fetch, request);
    if (!reply.ok() || !reply->results.front().status.ok()) return -1;
    const LogBounds& bounds = reply->results.front().bounds;
    return bounds.high_watermark - bounds.last_stable;
  }

  std::unique_ptr<SimCluster> cluster_;

 private:
  // Requests with records are moved from; plain ones can be asked again.
  static ProduceRequest CopyOf(const ProduceRequest& request) {
    ProduceRequest out;
    out.topic = request.topic;
    out.transactional_id = request.transactional_id;
    const ProduceItem& item = request.items.front();
    out.items.push_back({item.partition, std::get<std::vector<PlainRecord>>(item.data),
                         item.producer, item.first_sequence});
    return out;
  }
  size_t next_ = 0;  // node to be asked
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_TRANSACTION_CLUSTER_H_
