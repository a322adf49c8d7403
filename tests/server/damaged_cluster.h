// DamagedCluster: simulated brokers with one partition, whose files a test damages.
#ifndef VARVE_TESTS_SERVER_DAMAGED_CLUSTER_H_
#define VARVE_TESTS_SERVER_DAMAGED_CLUSTER_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/cluster/catalogue.h"
#include "server/partition/producers/state_keeper.h"
#include "server/partition/producers/state_rebuilder.h"
#include "storage/format/file_header.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::damage_test {

using ::testing::HasSubstr;
using Offsets = std::set<int64_t>;

// Each record is a batch of its own, and six of them fill a segment.
class DamagedCluster {
 public:
  static constexpr int kRecords = 22;  // The last four are in the active segment.
  static constexpr int kInRecords = 100, kInHeader = -130, kInSegmentStart = 0;
  static constexpr Nanos kUntilLossIsRecorded = 200 * kSecond;

  struct Shape {
    uint64_t seed = 1;
    size_t brokers = 3;
    bool idempotent = false;
    bool compacted = false;
    Nanos scrub_period = 0;
    bool replace_damaged = false;
  };
  explicit DamagedCluster(const Shape& shape)
      : cluster(shape.seed, shape.brokers,
                {.scrub_period = shape.scrub_period,
                 .replace_damaged = shape.replace_damaged,
                 .directory = {.journal = {.file_bytes = 1 << 20}}}) {
    EXPECT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    auto request = CreationOf("t", 1, static_cast<uint32_t>(shape.brokers));
    request.mutable_config()->set_segment_bytes(64 << 10);
    if (shape.compacted) {
      AddSetting("cleanup.policy", "compact", request.mutable_settings());
      AddSetting("min.compaction.lag.ms", StrCat(60'000), request.mutable_settings());
    }
    EXPECT_TRUE(cluster.Ask(*cluster.Controller(), kCreateTopicCall, request).ok());
    group = *cluster.node(*cluster.Controller()).broker().catalogue().FindGroup("t", {});
    cluster.scheduler.RunFor(2 * kSecond);
    if (shape.idempotent) NewProducer();
    for (int i = 0; i < kRecords; ++i) Write(StrCat(i));
    cluster.scheduler.RunFor(12 * kSecond);
  }

  void NewProducer() {
    producer_ = cluster.Ask(0, &BrokerService::InitProducer, InitProducerRequest{})->producer_id;
  }
  // Sends the record with this number, which is also its sequence.
  ProduceResult Send(const std::string& key, int32_t number, size_t bytes = 10'000) {
    PlainRecord record;
    record.timestamp_ms = timestamp.value();
    record.key = key;
    record.value = NameOf(number) + std::string(bytes, 'x');
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back({PartitionId(0), std::vector{record}});
    if (producer_)
      request.items[0] = {PartitionId(0), std::vector{record}, {*producer_, 0}, number};
    return cluster.Ask(Leader(), &BrokerService::Produce, std::move(request))->results.at(0);
  }
  void Write(const std::string& key, size_t bytes = 10'000) {
    cluster.scheduler.RunFor(10 * kMillisecond);
    times.push_back(cluster.scheduler.clock().Wall());
    EXPECT_EQ(Send(key, written++, bytes).status, absl::OkStatus());
  }
  void WriteWithoutProducer() {
    const std::optional<int64_t> producer = std::exchange(producer_, std::nullopt);
    Write("plain");
    producer_ = producer;
    cluster.scheduler.RunFor(12 * kSecond);
  }

  // Overwrites bytes near these records of each broker, and starts the brokers again.
  void Damage(const std::vector<Offsets>& of_broker, int distance = kInRecords) {
    for (size_t i = 0; i < cluster.size(); ++i) cluster.node(i).Stop();
    for (size_t i = 0; i < cluster.size(); ++i) {
      for (const auto& [path, bytes] : cluster.node(i).TakeImage().files)
        for (const int64_t offset : of_broker[i])
          if (const size_t at = bytes.find(NameOf(offset));
              at != bytes.npos && path.ends_with(".log"))
            ASSERT_TRUE(cluster.node(i)
                            .disk()
                            .Corrupt(path,
                                     distance == kInSegmentStart ? storage::kFileHeaderBytes
                                                                 : at + distance,
                                     "????????")
                            .ok());
    }
    for (size_t i = 0; i < cluster.size(); ++i) cluster.node(i).Start();
    ASSERT_TRUE(cluster.AwaitReady());
  }
  // Renames the segment file with this record on a stopped broker, and returns its former path.
  std::string MoveAway(size_t broker, int64_t offset) {
    for (const auto& [path, bytes] : cluster.node(broker).TakeImage().files) {
      if (!path.ends_with(".log") || bytes.find(NameOf(offset)) == bytes.npos) continue;
      EXPECT_TRUE(cluster.node(broker).disk().Rename(path, "moved").ok());
      return path;
    }
    ADD_FAILURE() << "no file has offset " << offset;
    return "";
  }
  // Overwrites bytes near these records on a stopped broker, or else the headers of their files.
  void Overwrite(size_t broker, const Offsets& offsets, std::optional<int> distance) {
    SimFileSystem& disk = cluster.node(broker).disk();
    for (const auto& [path, bytes] : cluster.node(broker).TakeImage().files) {
      if (!path.ends_with(".log")) continue;
      for (const int64_t offset : offsets)
        if (const size_t at = bytes.find(NameOf(offset)); at != bytes.npos)
          ASSERT_TRUE(disk.Corrupt(path, distance ? at + *distance : 0, "????????").ok());
    }
  }
  void Restart() { Damage(std::vector<Offsets>(cluster.size())); }

  size_t Leader() {
    for (int attempt = 0; attempt < 600; ++attempt) {
      if (const auto leader = cluster.LeaderOf("t", 0)) return *leader;
      cluster.scheduler.RunFor(100 * kMillisecond);
    }
    ADD_FAILURE() << "no leader";
    return 0;
  }
  // Retries as a client does.
  template <class Attempt>
  auto Insist(Attempt attempt) {
    auto result = attempt();
    for (int i = 0; i < 400 && !result.status.ok() && InfoOf(ReasonOf(result.status)).retryable;
         ++i) {
      cluster.scheduler.RunFor(100 * kMillisecond);
      result = attempt();
    }
    return result;
  }
  FetchResult Fetch(int64_t offset) {
    return Insist([&] {
      FetchRequest request;
      request.plain_records = true;
      request.partitions.push_back({"t", PartitionId(0), Offset{offset}, 0});
      return cluster.Ask(Leader(), &BrokerService::Fetch, std::move(request))->results.at(0);
    });
  }
  ListOffsetsResult Find(Position position, std::optional<OffsetQuery> query = {}) {
    return Insist([&] {
      ListOffsetsRequest request;
      request.items.push_back({"t", PartitionId(0), position, query});
      return cluster.Ask(Leader(), &BrokerService::ListOffsets, std::move(request))->results.at(0);
    });
  }
  std::string Findings(size_t broker) {
    std::vector<Condition> conditions;
    cluster.OnReplica(broker, group, [&](Partition* one) { one->AddConditions(&conditions); });
    std::string text;
    for (const Condition& condition : conditions) text += condition.cause;
    return text;
  }

  // Whether the broker's derived state has gone on without some entries.
  bool Skipped(size_t broker) {
    bool skipped = false;
    cluster.OnReplica(broker, group,
                      [&](Partition* one) { skipped = SkippedEntries(one->state().items()); });
    return skipped;
  }
  void FailReads(size_t broker) {
    cluster.node(broker).disk().AddFault(
        {.kind = SimFault::Kind::kReadError,
         .path_prefix = JoinPath("data/groups", storage::GroupDirectoryName(group))});
  }
  // Makes the next start derive the state from the whole log.
  void RemoveSavedStates(size_t broker) {
    SimFileSystem& disk = cluster.node(broker).disk();
    const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(group));
    const std::vector<DirectoryEntry> files = disk.List(directory).value();
    for (const DirectoryEntry& file : files)
      if (storage::ParseStateFileName(file.name))
        ASSERT_TRUE(disk.RemoveFile(JoinPath(directory, file.name)).ok());
  }
  void WakeState(size_t broker) {
    cluster.OnReplica(broker, group, [](Partition* one) { one->WakeState(); });
  }

  // The invariant.
  void ExpectOnlyLost(const Offsets& lost) {
    EXPECT_EQ(Find(EndPosition{}).offset, Offset{written});
    Offsets skipped;
    for (int64_t next = 0; next < written;) {
      const FetchResult read = Fetch(next);
      if (read.status.ok()) {
        ASSERT_FALSE(read.records.empty()) << next;
        for (const PlainRecord& record : read.records)
          ASSERT_THAT(record.value.value_or(""), testing::StartsWith(NameOf(next++)));
        continue;
      }
      ASSERT_EQ(ReasonOf(read.status), Reason::DATA_LOSS) << read.status;
      const int64_t behind = std::stoll(ErrorDetail("next_offset", read.status));
      ASSERT_GT(behind, next);
      EXPECT_THAT(std::string(MessageOf(read.status)), HasSubstr("partition 0 of topic t"));
      EXPECT_THAT(std::string(MessageOf(read.status)),
                  HasSubstr(StrCat("offsets ", next, " to ", behind - 1)));
      while (next < behind) skipped.insert(next++);
    }
    EXPECT_EQ(skipped, lost);
    for (int64_t offset = 0; offset < written; ++offset) {
      if (lost.contains(offset) || lost.contains(offset - 1)) continue;
      const WallTime time = times[static_cast<size_t>(offset)];
      const ListOffsetsResult appended = Find(TimePosition{time});
      EXPECT_EQ(appended.offset, Offset{offset}) << appended.status;
      const ListOffsetsResult stamped = Find(StartPosition{}, RecordTimeQuery{time});
      EXPECT_EQ(stamped.match.value_or(OffsetMatch{}).offset, Offset{offset}) << stamped.status;
    }
  }

  SimCluster cluster;
  GroupId group;
  int32_t written = 0;
  std::vector<WallTime> times;
  WallTime timestamp;  // of the records that are sent; 0: the broker chooses it

 private:
  static std::string NameOf(int64_t offset) { return StrCat("record ", offset, ":"); }
  std::optional<int64_t> producer_;
};

}  // namespace varve::server::damage_test

#endif  // VARVE_TESTS_SERVER_DAMAGED_CLUSTER_H_
