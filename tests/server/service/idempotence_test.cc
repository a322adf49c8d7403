// Idempotent producers against whole brokers: docs/internals/idempotence.md from the client's side.
#include <gtest/gtest.h>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/sim_broker.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {
namespace {

std::string BatchOf(int64_t producer, int32_t first, int records, const std::string& value = "v") {
  RecordBatchBuilder builder;
  for (int i = 0; i < records; ++i) EXPECT_TRUE(builder.Add(WallTime{5}, {}, value).ok());
  builder.SetProducer(producer, 0, first);
  return *builder.Build();
}

class IdempotenceTest : public testing::Test {
 protected:
  IdempotenceTest() { broker.CreateTopic("t", 2); }

  int64_t NewProducer() {
    const auto reply = broker.Ask(&BrokerService::InitProducer, InitProducerRequest{});
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->producer_id;
  }
  ProduceResult Produce(int64_t producer, int32_t first, int records,
                        const std::string& value = "v", uint32_t partition = 0) {
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back(
        {PartitionId(partition), FrameBuffer::Copy(BatchOf(producer, first, records, value))});
    const auto reply = broker.Ask(&BrokerService::Produce, std::move(request));
    EXPECT_TRUE(reply.ok()) << reply.status();
    return reply->results.at(0);
  }
  Reason WhyNot(int64_t producer, int32_t first, int records) {
    return ReasonOf(Produce(producer, first, records).status);
  }
  absl::StatusOr<v1::DescribeProducerReply> Describe(int64_t producer) {
    return broker.Ask(kDescribeProducerCall, ProducerLookUpOf("t", producer));
  }

  // The power goes and comes again.
  void CutPower() {
    const auto random = SeededRandom(5);
    const absl::Status started =
        broker.Restart([&](SimFileSystem& disk) { disk.PowerLoss(*random); });
    ASSERT_TRUE(started.ok()) << started;
  }

  SimBroker broker{11};
};

TEST_F(IdempotenceTest, ABatchThatComesTwiceIsThereOnce) {
  const int64_t producer = NewProducer();
  const ProduceResult first = Produce(producer, 0, 3);
  ASSERT_TRUE(first.status.ok()) << first.status;
  EXPECT_FALSE(first.duplicate);
  EXPECT_EQ(Produce(producer, 3, 2).base_offset, Offset{3});
  const ProduceResult again = Produce(producer, 0, 3);
  ASSERT_TRUE(again.status.ok()) << again.status;
  EXPECT_TRUE(again.duplicate);
  EXPECT_EQ(again.base_offset, first.base_offset);
  EXPECT_EQ(again.append_time, first.append_time);
  EXPECT_EQ(Produce(producer, 5, 1).base_offset, Offset{5});
  EXPECT_EQ(Produce(producer, 0, 1, "v", 1).base_offset, Offset{0}) << "partitions count apart";
}

TEST_F(IdempotenceTest, GapsStrangersAndTheOutdatedAreRefused) {
  const int64_t producer = NewProducer();
  EXPECT_EQ(WhyNot(producer, 1, 1), Reason::PRODUCER_STATE_LOST);
  for (int i = 0; i < 7; ++i) ASSERT_TRUE(Produce(producer, i, 1).status.ok());
  EXPECT_EQ(WhyNot(producer, 8, 1), Reason::OUT_OF_ORDER_SEQUENCE);
  EXPECT_EQ(WhyNot(producer, 0, 1), Reason::DUPLICATE_SEQUENCE);
}

TEST_F(IdempotenceTest, ProducersGetIdsThatNobodyHadBefore) {
  std::set<int64_t> seen;
  for (int life = 0; life < 3; ++life) {
    for (int i = 0; i < 1'100; ++i) ASSERT_TRUE(seen.insert(NewProducer()).second);
    CutPower();
  }
}

TEST_F(IdempotenceTest, WhatWasAppendedIsKnownAfterAPowerLoss) {
  const int64_t producer = NewProducer();
  ASSERT_TRUE(Produce(producer, 0, 3).status.ok());
  CutPower();
  EXPECT_TRUE(Produce(producer, 0, 3).duplicate);
  EXPECT_EQ(Produce(producer, 3, 1).base_offset, Offset{3});
}

TEST_F(IdempotenceTest, WhatHasAProducerIdNeedsAcksOfAll) {
  const int64_t producer = NewProducer();
  PlainRecord record;
  record.value = "v";
  ProduceRequest request;
  request.topic = "t";
  request.acks = server::Acks::kLeader;
  request.items.push_back({PartitionId(0), FrameBuffer::Copy(BatchOf(producer, 0, 1))});
  request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}, {producer, 0}, 0});
  request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}});
  const auto reply = broker.Ask(&BrokerService::Produce, std::move(request));
  ASSERT_TRUE(reply.ok()) << reply.status();
  EXPECT_EQ(ReasonOf(reply->results.at(0).status), Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(reply->results.at(1).status), Reason::INVALID_REQUEST);
  EXPECT_TRUE(reply->results.at(2).status.ok()) << reply->results.at(2).status;
  EXPECT_EQ(Produce(producer, 0, 1).base_offset, Offset{1}) << "what was refused is not there";
}

// Many batches at once, some twice: what is under way answers for both.
TEST_F(IdempotenceTest, RepetitionsOfWhatIsUnderWayGetTheSameAnswer) {
  const int64_t producer = NewProducer();
  std::vector<ProduceResult> results(10);
  size_t answered = 0;
  for (int i = 0; i < 10; ++i) {
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back({PartitionId(0), FrameBuffer::Copy(BatchOf(producer, i / 2, 1))});
    broker.service().Produce(broker.Context(), std::move(request),
                             [&, i](absl::StatusOr<ProduceReply> reply) {
                               results[i] = reply->results.at(0);
                               ++answered;
                             });
  }
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return answered == 10; }, 60 * kSecond));
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE(results[i].status.ok()) << i << ": " << results[i].status;
    EXPECT_EQ(results[i].base_offset, Offset{i / 2});
    EXPECT_EQ(results[i].duplicate, i % 2 == 1);
  }
}

TEST_F(IdempotenceTest, AnUnknownOutcomeCanBeResolved) {
  const int64_t producer = NewProducer();
  EXPECT_FALSE(Describe(producer)->known());
  ASSERT_TRUE(Produce(producer, 0, 3).status.ok());
  const auto known = Describe(producer);
  ASSERT_TRUE(known.ok()) << known.status();
  ASSERT_TRUE(known->known());
  EXPECT_EQ(known->batches().at(0).last_sequence(), 2);
  EXPECT_EQ(known->batches().at(0).base_offset(), 0);
}

TEST_F(IdempotenceTest, WhoAsksWhileABatchIsUnderWayIsToldItsFate) {
  const int64_t producer = NewProducer();
  ASSERT_TRUE(Produce(producer, 0, 3).status.ok());
  broker.scheduler.RunFor(kSecond);
  broker.disk().AddFault({.kind = SimFault::Kind::kStall,
                          .path_prefix = "data/journal",
                          .count = 1,
                          .stall = 200 * kMillisecond});
  ProduceRequest request;
  request.topic = "t";
  request.items.push_back({PartitionId(0), FrameBuffer::Copy(BatchOf(producer, 3, 2))});
  broker.service().Produce(broker.Context(), std::move(request),
                           [](const absl::StatusOr<ProduceReply>& /*lost*/) {});
  std::optional<absl::StatusOr<v1::DescribeProducerReply>> known;
  const auto asker = broker.scheduler.NewExecutor("asker");
  asker->RunAt(broker.scheduler.Now() + 100 * kMillisecond, [&] {
    (broker.service().*kDescribeProducerCall)(
        broker.Context(), ProducerLookUpOf("t", producer),
        [&](absl::StatusOr<v1::DescribeProducerReply> reply) { known = std::move(reply); });
  });
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return known.has_value(); }, 10 * kSecond));
  ASSERT_TRUE(known->ok()) << known->status();
  EXPECT_EQ((*known)->batches().rbegin()->last_sequence(), 4);
}

TEST_F(IdempotenceTest, ProducersAreRememberedWhenTheirRecordsAreGone) {
  auto alter = AlterationOf("t", {{"segment.bytes", "65536"}, {"retention.bytes", "65536"}});
  ASSERT_TRUE(broker.Ask(kAlterTopicCall, std::move(alter)).ok());
  const int64_t quiet = NewProducer();
  ASSERT_TRUE(Produce(quiet, 0, 3).status.ok());
  const int64_t busy = NewProducer();
  for (int i = 0; i < 30; ++i)
    ASSERT_TRUE(Produce(busy, i, 1, std::string(20'000, 'x')).status.ok());
  broker.scheduler.RunFor(kSecond);
  CutPower();
  const ProduceResult again = Produce(quiet, 0, 3);
  ASSERT_TRUE(again.status.ok()) << again.status;
  EXPECT_TRUE(again.duplicate);
  EXPECT_EQ(again.base_offset, Offset{0});
  ListOffsetsRequest start;
  start.items.push_back({"t", PartitionId(0), StartPosition{}});
  EXPECT_GT(broker.Ask(&BrokerService::ListOffsets, start)->results.at(0).offset, Offset{3});
}

// --- On three brokers
// --------------------------------------------------------------------------------

class ClusterIdempotenceTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
    auto request = CreationOf("t", 1, 3);
    request.mutable_config()->set_segment_bytes(64 << 10);
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kCreateTopicCall, request).ok());
  }
  // Through whoever leads, as long as the answer asks for another attempt.
  ProduceResult Produce(int64_t producer, int32_t first, int records, size_t bytes = 10) {
    for (int attempt = 0;; ++attempt) {
      ProduceRequest request;
      request.topic = "t";
      request.items.push_back(
          {PartitionId(0),
           FrameBuffer::Copy(BatchOf(producer, first, records, std::string(bytes, 'v')))});
      const auto leader = cluster.LeaderOf("t", 0);
      if (!leader && attempt > 100) return {.status = absl::UnavailableError("no leader")};
      if (leader) {
        const auto reply = cluster.Ask(*leader, &BrokerService::Produce, std::move(request));
        const absl::Status status = reply.ok() ? reply->results[0].status : reply.status();
        if (status.ok() || !InfoOf(ReasonOf(status)).retryable || attempt > 100)
          return reply.ok() ? reply->results[0] : ProduceResult{.status = status};
      }
      cluster.scheduler.RunFor(100 * kMillisecond);
    }
  }
  void CrashLeader() {
    const size_t leader = *cluster.LeaderOf("t", 0);
    cluster.node(leader).Crash();
    cluster.scheduler.RunFor(3 * kSecond);
    cluster.node(leader).Start();
    ASSERT_TRUE(cluster.AwaitReady());
  }
  StateDigest DigestOn(size_t node) {
    StateDigest digest;
    const GroupId group = *cluster.node(node).broker().catalogue().FindGroup("t", PartitionId(0));
    cluster.OnReplica(node, group, [&](Partition* partition) {
      EXPECT_TRUE(partition->state().current());
      digest = partition->state().items().digest();
    });
    return digest;
  }

  SimCluster cluster{4, 3};
};

TEST_F(ClusterIdempotenceTest, TheNextLeaderKnowsWhatTheFormerAppended) {
  for (int32_t round = 0; round < 4; ++round) {
    const ProduceResult first = Produce(7, 2 * round, 2);
    ASSERT_TRUE(first.status.ok()) << first.status;
    CrashLeader();
    const ProduceResult again = Produce(7, 2 * round, 2);
    ASSERT_TRUE(again.status.ok()) << again.status;
    EXPECT_TRUE(again.duplicate);
    EXPECT_EQ(again.base_offset, first.base_offset);
    EXPECT_EQ(again.base_offset, Offset{2 * round}) << "no gap, nothing twice";
  }
}

// The others may have elected a leader that has appended what this one misses.
TEST_F(ClusterIdempotenceTest, ALeaderThatIsCutOffDoesNotCallABatchMissing) {
  ASSERT_TRUE(Produce(7, 0, 2).status.ok());
  const auto cut_off_leader = [this] {
    cluster.network.Heal();
    cluster.scheduler.RunFor(10 * kSecond);
    const size_t leader = cluster.LeaderOf("t", 0).value();
    cluster.Isolate(leader);
    return leader;
  };
  for (const int64_t producer : {7, 8}) {
    ProduceRequest request;
    request.topic = "t";
    request.items.push_back({PartitionId(0), FrameBuffer::Copy(BatchOf(producer, 4, 2))});
    const auto reply = cluster.Ask(cut_off_leader(), &BrokerService::Produce, std::move(request));
    const absl::Status status = reply.value().results[0].status;
    EXPECT_TRUE(InfoOf(ReasonOf(status)).retryable) << status;
    EXPECT_EQ(InfoOf(ReasonOf(status)).outcome, Outcome::NOT_APPLIED) << status;
  }
  EXPECT_FALSE(cluster.Ask(cut_off_leader(), kDescribeProducerCall, ProducerLookUpOf("t", 7)).ok());
  cluster.network.Heal();
  EXPECT_EQ(ReasonOf(Produce(7, 4, 2).status), Reason::OUT_OF_ORDER_SEQUENCE);
}

TEST_F(ClusterIdempotenceTest, AnInstalledReplicaKnowsProducersWhoseRecordsAreGone) {
  ASSERT_TRUE(Produce(7, 0, 1).status.ok());
  const size_t leader = *cluster.LeaderOf("t", 0);
  const size_t away = (leader + 1) % 3;
  cluster.node(away).Crash();
  for (int32_t i = 0; i < 40; ++i) ASSERT_TRUE(Produce(8, i, 1, 10'000).status.ok());
  const auto trim = TrimRequestOf("t", Offset{35});
  ASSERT_TRUE(cluster.Ask(leader, kDeleteRecordsCall, trim).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  cluster.node(away).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(5 * kSecond);
  ASSERT_TRUE(Produce(8, 40, 1).status.ok());
  cluster.scheduler.RunFor(kSecond);
  EXPECT_EQ(DigestOn(away), DigestOn(leader));
  EXPECT_EQ(DigestOn(away).items, 2u);
}

TEST_F(ClusterIdempotenceTest, ASnapshotIsNotInstalledWhileItsSenderCannotReadTheState) {
  ASSERT_TRUE(Produce(7, 0, 1).status.ok());
  const size_t leader = *cluster.LeaderOf("t", 0);
  const size_t away = (leader + 1) % 3;
  const GroupId group = *cluster.node(leader).broker().catalogue().FindGroup("t", PartitionId(0));
  cluster.node(away).Crash();
  for (int32_t i = 0; i < 40; ++i) ASSERT_TRUE(Produce(8, i, 1, 10'000).status.ok());
  const auto trim = TrimRequestOf("t", Offset{35});
  ASSERT_TRUE(cluster.Ask(leader, kDeleteRecordsCall, trim).ok());
  cluster.scheduler.RunFor(2 * kSecond);
  // The leader hands over, so its successor must fail too.
  for (const size_t sender : {(away + 1) % 3, (away + 2) % 3}) {
    SimFileSystem& disk = cluster.node(sender).disk();
    const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(group));
    const auto files = disk.List(directory);
    ASSERT_TRUE(files.ok()) << files.status();
    for (const DirectoryEntry& file : *files) {
      if (!storage::ParseStateFileName(file.name).has_value()) continue;
      disk.AddFault(
          {.kind = SimFault::Kind::kReadError, .path_prefix = JoinPath(directory, file.name)});
    }
  }

  cluster.node(away).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(5 * kSecond);
  cluster.OnReplica(away, group, [](Partition* partition) {
    ASSERT_NE(partition, nullptr);
    EXPECT_LT(partition->log().end().next_offset, Offset{35});
  });

  for (size_t i = 0; i < 3; ++i) cluster.node(i).disk().ClearFaults();
  cluster.scheduler.RunFor(10 * kSecond);
  ASSERT_TRUE(Produce(8, 40, 1).status.ok());
  cluster.scheduler.RunFor(kSecond);
  EXPECT_EQ(DigestOn(away), DigestOn(leader));
  EXPECT_EQ(DigestOn(away).items, 2U);
}

// The log alone does not tell of its producer any more: a replica needs what it has saved.
class LostProducersTest : public ClusterIdempotenceTest {
 protected:
  void SetUp() override {
    ClusterIdempotenceTest::SetUp();
    while (sequence < 400) ASSERT_TRUE(Produce(8, sequence++, 1, 10'000).status.ok());
    leader = *cluster.LeaderOf("t", 0);
    group = *cluster.node(0).broker().catalogue().FindGroup("t", PartitionId(0));
    const auto trim = TrimRequestOf("t", Offset{20});
    ASSERT_TRUE(cluster.Ask(leader, kDeleteRecordsCall, trim).ok());
    cluster.scheduler.RunFor(30 * kSecond);
  }
  SimNode& Follower(size_t n) { return cluster.node((leader + n) % 3); }
  void StopAndLoseSaves(SimNode& node, bool oldest_segment_too = false) const {
    node.Stop();
    const std::string directory = JoinPath("data/groups", storage::GroupDirectoryName(group));
    const auto files = node.disk().List(directory);
    ASSERT_TRUE(files.ok()) << files.status();
    for (const DirectoryEntry& file : *files) {
      const bool lost = file.name.ends_with(".log")
                            ? std::exchange(oldest_segment_too, false)
                            : storage::ParseStateFileName(file.name).has_value();
      if (!lost) continue;
      ASSERT_TRUE(node.disk().RemoveFile(JoinPath(directory, file.name)).ok());
    }
  }
  void Start(SimNode& node) {
    node.Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(3 * kSecond);
  }
  // A replica misses its saves when the log goes on.
  void ProduceAndWait() {
    const absl::Status status = Produce(8, sequence++, 1).status;
    ASSERT_TRUE(status.ok()) << status;
    cluster.scheduler.RunFor(30 * kSecond);
  }
  void ExpectAllToRecover() {
    for (int i = 0; i < 2; ++i) ASSERT_NO_FATAL_FAILURE(ProduceAndWait());
    for (size_t node = 0; node < 3; ++node) EXPECT_EQ(DigestOn(node), DigestOn(leader)) << node;
  }

  int32_t sequence = 0;
  size_t leader = 0;
  GroupId group;
};

// The damage explains the missing state only until it is repaired.
TEST_F(LostProducersTest, AReplicaWhoseRepairDoesNotBringThemBackBeginsAnew) {
  StopAndLoseSaves(Follower(1), /*oldest_segment_too=*/true);
  ProduceAndWait();
  Start(Follower(1));
  ASSERT_EQ(Follower(1).broker().directory().recovery().damaged, 1u);
  ExpectAllToRecover();
}

TEST_F(LostProducersTest, AReplicaStaysWhileTheMajorityNeedsIt) {
  StopAndLoseSaves(Follower(1));
  Start(Follower(1));
  Follower(2).Crash();
  for (int i = 0; i < 2; ++i) ASSERT_NO_FATAL_FAILURE(ProduceAndWait());
  // Also when it starts with its successor in the metadata.
  Follower(1).Crash();
  Follower(1).Start();
  ASSERT_NO_FATAL_FAILURE(ProduceAndWait());
  Start(Follower(2));
  ExpectAllToRecover();
}

TEST_F(LostProducersTest, TwoReplicasBeginAnewOneAfterTheOther) {
  for (const size_t n : {1, 2}) {
    StopAndLoseSaves(Follower(n));
    Start(Follower(n));
  }
  ASSERT_TRUE(Produce(8, sequence++, 1).status.ok());
  for (int look = 0; look < 5'000; ++look) {
    cluster.scheduler.RunFor(kMillisecond);
    int copies = 0;
    for (size_t node = 0; node < 3; ++node) {
      cluster.OnReplica(node, group, [&](Partition* partition) {
        if (partition != nullptr && partition->log().end().next_offset >= Offset{400}) ++copies;
      });
    }
    ASSERT_GE(copies, 2) << look;
  }
  ExpectAllToRecover();
}

// --- On a stream
// ----------------------------------------------------------------------------------

class AckLog final : public ProduceEvents {
 public:
  void OnOpened(uint32_t, absl::StatusOr<Opened> got) override { opened = got.ok(); }
  void OnAck(uint64_t id, const ProduceResult& result) override {
    reasons[id] = result.status.ok() ? "ok" : InfoOf(ReasonOf(result.status)).name;
  }
  void OnCredit(SessionCredit) override {}
  void OnMoved(const std::string&) override {}
  bool opened = false;
  std::map<uint64_t, std::string> reasons;
};

TEST_F(IdempotenceTest, WhatFollowsAFailedBatchFailsUntilThatOneComesAgain) {
  const int64_t producer = NewProducer();
  AckLog acks;
  auto session = broker.service().OpenProduce(broker.Context(), acks);
  ASSERT_TRUE(session.ok()) << session.status();
  (*session)->Open(1, "t", "", server::Acks::kAll, {});
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return acks.opened; }, 10 * kSecond));
  const auto send = [&](uint64_t id, std::string batch) {
    (*session)->Append(id, 1, PartitionId(0), FrameBuffer::Copy(batch));
  };
  std::string damaged = BatchOf(producer, 1, 1);
  damaged.back() ^= 1;
  send(1, BatchOf(producer, 0, 1));
  send(2, damaged);
  send(3, BatchOf(producer, 2, 1));
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return acks.reasons.size() == 3; }, 10 * kSecond));
  send(4, BatchOf(producer, 3, 1));
  send(5, BatchOf(producer, 1, 1));
  send(6, BatchOf(producer, 2, 1));
  send(7, BatchOf(producer, 4, 1));
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return acks.reasons.size() == 7; }, 10 * kSecond));
  EXPECT_EQ(acks.reasons, (std::map<uint64_t, std::string>{{1, "ok"},
                                                           {2, "CORRUPT_BATCH"},
                                                           {3, "PRECEDING_BATCH_FAILED"},
                                                           {4, "PRECEDING_BATCH_FAILED"},
                                                           {5, "ok"},
                                                           {6, "ok"},
                                                           {7, "OUT_OF_ORDER_SEQUENCE"}}));
  (*session)->Close();
}

TEST_F(IdempotenceTest, WhatHasAProducerIdNeedsAStreamWithAcksOfAll) {
  const int64_t producer = NewProducer();
  AckLog acks;
  auto session = broker.service().OpenProduce(broker.Context(), acks);
  ASSERT_TRUE(session.ok()) << session.status();
  (*session)->Open(1, "t", "", server::Acks::kLeader, {});
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return acks.opened; }, 10 * kSecond));
  (*session)->Append(1, 1, PartitionId(0), FrameBuffer::Copy(BatchOf(producer, 0, 1)));
  (*session)->Append(2, 1, PartitionId(0), FrameBuffer::Copy(BatchOf(kNoProducerId, 0, 1)));
  ASSERT_TRUE(broker.scheduler.RunUntil([&] { return acks.reasons.size() == 2; }, 10 * kSecond));
  EXPECT_EQ(acks.reasons, (std::map<uint64_t, std::string>{{1, "INVALID_REQUEST"}, {2, "ok"}}));
  (*session)->Close();
}

}  // namespace
}  // namespace varve::server
