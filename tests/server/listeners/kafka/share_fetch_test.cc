// ShareFetch and ShareAcknowledge on a simulated broker.
#include <gtest/gtest.h>

#include <array>

#include "server/api/broker_metrics.h"
#include "server/api/share_delivery_service.h"
#include "server/api/share_group_service.h"
#include "server/kafka_protocol/wire/end_txn.h"
#include "server/kafka_protocol/wire/init_producer_id.h"
#include "server/kafka_protocol/wire/share_acknowledge.h"
#include "server/kafka_protocol/wire/share_fetch.h"
#include "tests/support/server/kafka_records.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server::kafka {
namespace {

class KafkaShareFetch : public testing::Test {
 protected:
  using Acquired = std::vector<std::array<int64_t, 3>>;  // first, last and delivery count
  static constexpr int8_t kAccept = 1, kRelease = 2, kRenew = 4;
  struct Worker {
    explicit Worker(KafkaShareFetch& test, std::string name)
        : id(std::move(name)), kafka(std::in_place, test.sim_.scheduler, test.listener_) {}
    std::string id;
    std::optional<KafkaConnection> kafka;
    int32_t epoch = 0;
  };

  KafkaShareFetch() {
    sim_.CreateTopic("t", 2);
    topic_ = sim_.broker().services().topology.FindTopic("t")->id;
    Configure("share.partition.max.record.locks", "100");
    Reset(0);
  }

  template <class Answer, class Request>
  void Coordinate(void (ShareGroupService::*method)(RequestContext, Request, Reply<Answer>),
                  const Request& request) {
    std::optional<absl::Status> status;
    for (int attempt = 0; attempt < 50 && !(status && status->ok()); ++attempt) {
      status.reset();
      (sim_.broker().share_groups().*method)(
          sim_.Context(), request, [&](absl::StatusOr<Answer> got) { status = got.status(); });
      sim_.scheduler.RunUntil([&] { return status.has_value(); }, 60 * kSecond);
      sim_.scheduler.RunFor(20 * kMillisecond);
    }
    EXPECT_TRUE(status->ok()) << *status;
  }
  void Configure(const std::string& name, const std::string& value) {
    GroupSettingsRequest request;
    request.group = "g";
    request.change.values[name] = value;
    Coordinate(&ShareGroupService::AlterSettings, request);
  }
  void Reset(int64_t offset) {
    Coordinate(&ShareGroupService::AlterOffsets,
               AlterShareOffsetsRequest{
                   "g", {{"t", PartitionId(0), Offset(offset)}, {"t", PartitionId(1), Offset(0)}}});
  }
  void Produce(size_t records, const BatchOptions& options = {}, const std::string& value = "v") {
    auto request = ProduceOf("t", BatchAtTimes(std::vector<int64_t>(records, 1), options, value));
    if (options.transactional) request.transactional_id = "x";
    KafkaConnection kafka(sim_.scheduler, listener_);
    EXPECT_EQ(kafka.Ask(12, request).responses.at(0).partition_responses.at(0).error_code,
              ErrorCode::NONE);
  }
  wire::ShareFetchRequest FetchOf(Worker& worker, int32_t records = 500, int32_t wait_ms = 0) {
    wire::ShareFetchRequest request{"g", worker.id, worker.epoch, wait_ms, 1};
    request.max_records = request.batch_size = records;
    request.share_acquire_mode = 1;
    if (worker.epoch++ == 0) request.topics.push_back({topic_, {{0}}});
    return request;
  }
  static Acquired AcquiredOf(const wire::ShareFetchResponse& response) {
    EXPECT_EQ(response.error_code, ErrorCode::NONE);
    Acquired ranges;
    for (const auto& topic : response.responses) {
      for (const auto& partition : topic.partitions) {
        EXPECT_EQ(partition.error_code, ErrorCode::NONE) << partition.error_message.value_or("");
        for (const auto& range : partition.acquired_records)
          ranges.push_back({range.first_offset, range.last_offset, range.delivery_count});
      }
    }
    return ranges;
  }
  Acquired Fetch(Worker& worker, int32_t records = 500, int32_t wait_ms = 0) {
    return AcquiredOf(worker.kafka->Ask(2, FetchOf(worker, records, wait_ms)));
  }
  ErrorCode Acknowledge(Worker& worker, int64_t first, int64_t last, int8_t type) {
    wire::ShareAcknowledgeRequest request{"g", worker.id, worker.epoch++, type == kRenew};
    request.topics.push_back({topic_, {{0, {{first, last, {type}}}}}});
    const auto response = worker.kafka->Ask(2, request);
    if (response.error_code != ErrorCode::NONE) return response.error_code;
    return response.responses.at(0).partitions.at(0).error_code;
  }
  std::shared_ptr<SessionShared> Listen() {
    return std::make_shared<SessionShared>(AllApis(), sim_.broker().services(),
                                           sim_.scheduler.clock(), HandlerOptions{});
  }

  SimBroker sim_{1};
  std::shared_ptr<SessionShared> listener_ = Listen();
  TopicId topic_;
};

TEST_F(KafkaShareFetch, AWaitingFetchWakesOnRecordsReleasesExpiryAndAnOpenWindow) {
  Worker ann(*this, "ann"), ben(*this, "ben"), cat(*this, "cat"), dan(*this, "dan");
  const auto woken = [&](Worker& worker, auto event) {
    const auto ticket = worker.kafka->Send(2, FetchOf(worker, 500, 300'000));
    sim_.scheduler.RunFor(kSecond);
    EXPECT_FALSE(worker.kafka->Answered(ticket));
    event();
    return AcquiredOf(worker.kafka->Await(ticket, 31 * kSecond));
  };
  EXPECT_EQ(woken(ann, [&] { Produce(150); }), (Acquired{{0, 99, 1}}));
  EXPECT_EQ(woken(ben, [&] { Acknowledge(ann, 0, 9, kAccept); }), (Acquired{{100, 109, 1}}));
  EXPECT_EQ(woken(cat, [&] { Acknowledge(ann, 10, 19, kRelease); }), (Acquired{{10, 19, 2}}));
  EXPECT_EQ(woken(dan, [&] { Acknowledge(ann, 20, 29, kRenew); }), (Acquired{{30, 99, 2}}));
  EXPECT_EQ(Acknowledge(ann, 30, 30, kAccept), ErrorCode::INVALID_RECORD_STATE);
  EXPECT_EQ(Acknowledge(ann, 20, 29, kAccept), ErrorCode::NONE);
}

TEST_F(KafkaShareFetch, AClosedSessionOrConnectionReleasesItsRecords) {
  Produce(10);
  Worker ann(*this, "ann"), ben(*this, "ben"), cat(*this, "cat");
  EXPECT_EQ(Fetch(ann), (Acquired{{0, 9, 1}}));
  ann.epoch = 7;
  EXPECT_EQ(Acknowledge(ann, 0, 4, kAccept), ErrorCode::INVALID_SHARE_SESSION_EPOCH);
  ann.epoch = -1;
  EXPECT_EQ(Acknowledge(ann, 0, 4, kAccept), ErrorCode::NONE);
  ann.epoch = 1;
  EXPECT_EQ(Acknowledge(ann, 5, 9, kAccept), ErrorCode::SHARE_SESSION_NOT_FOUND);
  EXPECT_EQ(Fetch(ben), (Acquired{{5, 9, 2}}));
  ben.kafka.reset();
  EXPECT_EQ(Fetch(cat), (Acquired{{5, 9, 3}}));
}

TEST_F(KafkaShareFetch, OnAStoppingBrokerOnlyAMembersOwnReleaseCounts) {
  Produce(1);
  Worker ann(*this, "ann"), ben(*this, "ben"), cat(*this, "cat");
  EXPECT_EQ(Fetch(ann), (Acquired{{0, 0, 1}}));
  sim_.broker().share_delivery().BeginStop();
  ann.kafka.reset();
  EXPECT_EQ(Fetch(ben), (Acquired{{0, 0, 1}}));
  EXPECT_EQ(Fetch(cat, 500, 31'000), (Acquired{{0, 0, 1}})) << "after the lock has expired";
  EXPECT_EQ(Acknowledge(cat, 0, 0, kRelease), ErrorCode::NONE);
  EXPECT_EQ(Fetch(ben), (Acquired{{0, 0, 2}}));
}

TEST_F(KafkaShareFetch, ASessionOutlastsALockOfAnHour) {
  Configure("share.record.lock.duration.ms", "3600000");
  Produce(1);
  Worker ann(*this, "ann"), ben(*this, "ben");
  EXPECT_EQ(Fetch(ann), (Acquired{{0, 0, 1}}));
  sim_.scheduler.RunFor(3'590 * kSecond);
  EXPECT_EQ(Fetch(ben), Acquired{});  // A new session sweeps out the idle ones.
  EXPECT_EQ(Acknowledge(ann, 0, 0, kAccept), ErrorCode::NONE);
}

TEST_F(KafkaShareFetch, AGroupIsSlowedDownBeforeItTakesTheMemoryOfOthers) {
  Configure("share.partition.max.record.locks", "2000");
  Produce(2'000);
  Worker ann(*this, "ann");
  EXPECT_EQ(Fetch(ann, 1'000), (Acquired{{0, 999, 1}}));
  Gate& gate = sim_.broker().services().gate;
  const size_t budget = gate.memory_limit(MemoryUse::kStreams) / 4 * 3;
  const MemoryPermit held = gate.Charge(nullptr, MemoryUse::kStreams,
                                        budget - gate.memory_used(MemoryUse::kStreams) - 200'000);
  for (int64_t at = 1; at < 1'000; at += 2) Acknowledge(ann, at, at, kAccept);
  EXPECT_EQ(Fetch(ann), Acquired{});
  EXPECT_LT(gate.memory_used(MemoryUse::kStreams), budget);
  EXPECT_EQ(sim_.broker().metrics().share_groups.Rows().at(0).second->state_full.value(), 1u);
  for (int64_t at = 998; at > 0; at -= 2) Acknowledge(ann, at, at, kAccept);
  EXPECT_EQ(Fetch(ann), (Acquired{{1'000, 1'499, 1}}));
}

TEST_F(KafkaShareFetch, ConfirmedAcknowledgementsSurviveACrashAndAResetTakesEffect) {
  Produce(10);
  {
    Worker ann(*this, "ann");
    Fetch(ann);
    EXPECT_EQ(Acknowledge(ann, 3, 6, kAccept), ErrorCode::NONE);
  }
  ASSERT_TRUE(sim_.Restart([](SimFileSystem&) {}).ok());
  listener_ = Listen();
  sim_.scheduler.RunFor(kSecond);
  Worker ben(*this, "ben"), cat(*this, "cat"), dan(*this, "dan");
  EXPECT_EQ(Fetch(ben), (Acquired{{0, 2, 1}, {7, 9, 1}}));
  Reset(5);
  EXPECT_EQ(Fetch(cat), (Acquired{{5, 9, 1}}));
  Reset(1'000);
  EXPECT_EQ(Fetch(dan), Acquired{});
  Produce(1);
  EXPECT_EQ(Fetch(dan), (Acquired{{10, 10, 1}})) << "a start beyond the end skips nothing";
}

TEST_F(KafkaShareFetch, PassesTrimmedAndAbortedRecordsAndMarkers) {
  Worker ann(*this, "ann");
  wire::InitProducerIdResponse producer;
  for (int attempt = 0; attempt < 50 && (attempt == 0 || producer.error_code != ErrorCode::NONE);
       ++attempt, sim_.scheduler.RunFor(100 * kMillisecond))
    producer = ann.kafka->Ask(4, wire::InitProducerIdRequest{"x", 60'000});
  Produce(5);
  Produce(3, {.producer_id = producer.producer_id,
              .producer_epoch = producer.producer_epoch,
              .base_sequence = 0,
              .transactional = true});
  Produce(2);
  const auto trim = TrimRequestOf("t", Offset(3));
  ASSERT_TRUE(sim_.Ask(kDeleteRecordsCall, trim).ok());
  EXPECT_EQ(Fetch(ann), (Acquired{{3, 4, 1}}));
  ann.kafka->Ask(5, wire::EndTxnRequest{"x", producer.producer_id, producer.producer_epoch, false});
  EXPECT_EQ(Fetch(ann, 500, 5'000), (Acquired{{8, 9, 1}}));
  Produce(1);
  EXPECT_EQ(Fetch(ann), (Acquired{{11, 11, 1}}));
}

TEST_F(KafkaShareFetch, AMemberGetsOnlyItsPartOfALargeBatch) {
  Produce(100, {}, std::string(1'000, 'v'));
  Worker ann(*this, "ann");
  Fetch(ann, 40);
  const auto response = ann.kafka->Ask(2, FetchOf(ann, 3));
  const std::string bytes = JoinPieces(response.responses.at(0).partitions.at(0).records.chunks);
  const auto batch = RecordBatchView::Parse(bytes);
  ASSERT_TRUE(batch.ok() && batch->crc_ok());
  std::vector<int64_t> offsets;
  RecordBatchReader reader(*batch);
  while (const RecordView* record = reader.Next()) offsets.push_back(record->offset.value());
  EXPECT_TRUE(reader.status().ok());
  EXPECT_EQ(offsets, (std::vector<int64_t>{40, 41, 42}));
}

TEST_F(KafkaShareFetch, PartitionsShareTheLimitAndTooFewBytesWait) {
  Produce(3);
  for (int i = 0; i < 3; ++i) sim_.Append("t", 1, "v");
  Worker ann(*this, "ann");
  auto request = FetchOf(ann, 5, 2'000);
  request.min_bytes = 10'000;
  request.topics[0].partitions.push_back({1});
  const MonoTime began = sim_.scheduler.Now();
  int64_t records = 0;
  for (const auto& [first, last, count] : AcquiredOf(ann.kafka->Ask(2, request)))
    records += last - first + 1;
  EXPECT_EQ(records, 5);
  EXPECT_GE(sim_.scheduler.Now() - began, 2 * kSecond);
}

TEST_F(KafkaShareFetch, CountsRecordsAtTheDeliveryLimitAndFreesIdleWindows) {
  Configure("share.delivery.count.limit", "2");
  Produce(4);
  Gate& gate = sim_.broker().services().gate;
  const size_t before = gate.memory_used(MemoryUse::kStreams);
  {
    Worker ann(*this, "ann");
    Fetch(ann);
    Acknowledge(ann, 0, 3, kRelease);
    EXPECT_EQ(Fetch(ann), (Acquired{{0, 3, 2}}));
    EXPECT_EQ(Fetch(ann, 500, 31'000), Acquired{});
    EXPECT_GT(gate.memory_used(MemoryUse::kStreams), before);
  }
  const auto counts = sim_.broker().metrics().share_groups.Rows().at(0).second;
  EXPECT_EQ(counts->released.value(), 4u);
  EXPECT_EQ(counts->lock_timeouts.value(), 4u);
  EXPECT_EQ(counts->dropped.value(), 4u);
  sim_.scheduler.RunFor(700 * kSecond);
  EXPECT_EQ(gate.memory_used(MemoryUse::kStreams), before);
  EXPECT_TRUE(sim_.broker().metrics().share_groups.Rows().empty());
}

TEST_F(KafkaShareFetch, NamesTheMemoryLimit) {
  Produce(1);
  Worker ann(*this, "ann");
  Gate& gate = sim_.broker().services().gate;
  const MemoryPermit held =
      gate.Charge(nullptr, MemoryUse::kStreams, gate.memory_limit(MemoryUse::kStreams) / 8 * 7);
  const auto refused = ann.kafka->Ask(2, FetchOf(ann, 1, 100)).responses.at(0).partitions.at(0);
  EXPECT_EQ(refused.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
  EXPECT_NE(refused.error_message.value_or("").find("memory.limit"), std::string::npos);
}

}  // namespace
}  // namespace varve::server::kafka
