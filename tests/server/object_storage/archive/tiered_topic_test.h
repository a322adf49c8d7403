// TieredTopicTest: simulated brokers with the tiered topic "t".
#ifndef VARVE_TESTS_SERVER_OBJECT_STORAGE_ARCHIVE_TIERED_TOPIC_TEST_H_
#define VARVE_TESTS_SERVER_OBJECT_STORAGE_ARCHIVE_TIERED_TOPIC_TEST_H_

#include <optional>
#include <string>
#include <vector>

#include "tests/server/object_storage/backup/tiered_cluster.h"

namespace varve::server {

class TieredTopicTest : public testing::Test {
 protected:
  void Start(size_t nodes, const std::vector<TopicSetting>& settings = Tiered(),
             BackupSettings options = {
                 .interval = 0, .part_bytes = 32 << 10, .collection_interval = kSecond}) {
    live_.emplace(7, nodes, std::move(options));
    ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
    ASSERT_EQ(live_->CreateTopic("t", settings), absl::OkStatus());
    live_->RunFor(kSecond);
    values_.clear();
  }

  // Six records of the default size fill a segment.
  void Write(size_t count, size_t bytes = 10'000) {
    for (size_t i = 0; i < count; ++i) {
      values_.push_back(StrCat(values_.size(), std::string(bytes, 'x')));
      ASSERT_EQ(live_->Write({"t", values_.back()}).status(), absl::OkStatus());
    }
  }
  void WriteAndSettle(size_t count, size_t bytes = 10'000) {
    Write(count, bytes);
    live_->RunFor(3 * kSecond);
  }
  [[nodiscard]] std::vector<std::string> ValuesFrom(Offset from) const {
    return {values_.begin() + from.value(), values_.end()};
  }

  // One attempt at the leader.
  FetchResult FetchOnce(Offset from, Term epoch = {},
                        Isolation isolation = Isolation::kReadCommitted) {
    FetchRequest request;
    request.isolation = isolation;
    request.partitions.push_back({"t", PartitionId(0), from, 0, epoch});
    return live_->sim.Ask(live_->Leader("t"), &BrokerService::Fetch, request)
        .value()
        .results.front();
  }

  uint64_t LocalBytes(size_t node) {
    uint64_t bytes = 0;
    live_->OnReplica(node, "t", [&](Partition& partition) { bytes = partition.size_bytes(); });
    return bytes;
  }

  // The cause, or nothing.
  std::string ConditionOfLeader(ConditionCode code) {
    return ConditionOf(*live_, live_->Leader("t"), code);
  }
  static std::string ConditionOf(TieredCluster& cluster, size_t node, ConditionCode code) {
    const auto reply = cluster.sim.Ask(node, kDescribeBrokerCall, v1::DescribeBrokerRequest());
    for (const Condition& condition : ReadConditions(reply.value().conditions()))
      if (condition.code == code) return condition.cause;
    return "";
  }

  void Restart(size_t node) {
    live_->sim.node(node).Crash(/*power_loss=*/true);
    live_->sim.node(node).Start();
    ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  }

  void DeleteTopic() {
    ASSERT_TRUE(
        live_->sim.Ask(live_->sim.Controller().value(), kDeleteTopicCall, kDeletionOf("t")).ok());
  }

  std::optional<TieredCluster> live_;
  std::vector<std::string> values_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_OBJECT_STORAGE_ARCHIVE_TIERED_TOPIC_TEST_H_
