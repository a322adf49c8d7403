// Produce, Fetch, ListOffsets, OffsetForLeaderEpoch and DeleteRecords on simulated brokers.
#include <gtest/gtest.h>

#include <algorithm>
#include <tuple>

#include "common/base/limits.h"
#include "common/record/record_batch_thin.h"
#include "server/api/topology.h"
#include "server/cluster/catalogue.h"
#include "server/kafka_protocol/wire/delete_records.h"
#include "server/kafka_protocol/wire/list_offsets.h"
#include "server/kafka_protocol/wire/offset_for_leader_epoch.h"
#include "server/partition/partition.h"
#include "tests/support/server/kafka_records.h"
#include "tests/support/server/sim_broker.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server::kafka {
namespace {

using ProducedPartition = wire::ProduceResponse::PartitionProduceResponse;
using FetchedPartition = wire::FetchResponse::PartitionData;
using ListedOffset = wire::ListOffsetsResponse::ListOffsetsPartitionResponse;

ListedOffset ListOffsetAt(KafkaConnection& kafka, int64_t timestamp, bool committed = false,
                          int32_t epoch = -1) {
  wire::ListOffsetsRequest request;
  request.isolation_level = committed ? 1 : 0;
  request.topics.push_back({"t", {{0, epoch, timestamp}}});
  return kafka.Ask(7, request).topics.at(0).partitions.at(0);
}

FetchedPartition FetchOne(KafkaConnection& kafka, wire::FetchRequest request,
                          int16_t version = 12) {
  return kafka.Ask(version, std::move(request)).responses.at(0).partitions.at(0);
}

RecordBatchView ViewOfBatch(const std::string& batch) { return *RecordBatchView::Parse(batch); }

class KafkaRecordsTest : public testing::Test {
 protected:
  void Create(std::vector<TopicSetting> settings = {}, const std::string& name = "t") {
    auto request = CreationOf(name, 0, 0, settings);
    const auto created = sim.Ask(kCreateTopicCall, std::move(request));
    ASSERT_TRUE(created.ok()) << created.status();
    ASSERT_TRUE(topic_id.Read(created->topic().id()));
  }
  ProducedPartition Produce(std::string batch, int16_t version = 9) {
    return kafka->Ask(version, ProduceOf("t", std::move(batch)))
        .responses.at(0)
        .partition_responses.at(0);
  }
  wire::DeleteRecordsResponse::DeleteRecordsPartitionResult Delete(int64_t offset) {
    wire::DeleteRecordsRequest request;
    request.topics.push_back({"t", {{0, offset}}});
    return kafka->Ask(2, request).topics.at(0).partitions.at(0);
  }
  void Restart() {
    kafka.reset();
    ASSERT_TRUE(sim.Restart([](SimFileSystem&) {}).ok());
    kafka.emplace(sim.scheduler, sim.broker().services());
    sim.scheduler.RunFor(kSecond);
  }
  static std::string Sequenced(int32_t sequence, const std::string& value = "v") {
    return BatchAtTimes({1}, {.producer_id = 7, .producer_epoch = 0, .base_sequence = sequence},
                        value);
  }

  SimBroker sim{3};
  std::optional<KafkaConnection> kafka{std::in_place, sim.scheduler, sim.broker().services()};
  TopicId topic_id;
};

TEST_F(KafkaRecordsTest, EveryVersionAndCodecPassesBatchesThroughUnchanged) {
  Create();
  int64_t offset = 0;
  for (int16_t version = 3; version <= 18; ++version) {
    const auto codec = static_cast<Codec>((version + 2) % 5);
    const std::string sent = BatchAtTimes({5, 6}, {.codec = codec});
    wire::ProduceRequest produce = ProduceOf("t", sent, version % 2 == 0 ? 1 : -1);
    produce.topic_data[0].topic_id = topic_id;
    const auto produced = kafka->Ask(std::min<int16_t>(version, 13), produce)
                              .responses.at(0)
                              .partition_responses.at(0);
    ASSERT_EQ(produced.error_code, ErrorCode::NONE) << version;
    EXPECT_EQ(produced.base_offset, offset);
    EXPECT_EQ(produced.log_append_time_ms, -1);
    wire::FetchRequest fetch = FetchOf("t", offset + 1);
    fetch.topics[0].topic_id = topic_id;
    const FetchedPartition fetched = FetchOne(*kafka, fetch, std::max<int16_t>(version, 4));
    const std::vector<std::string> batches = FetchedBatches(fetched);
    ASSERT_EQ(batches.size(), 1u) << version;
    EXPECT_EQ(batches[0].substr(16), sent.substr(16));
    EXPECT_EQ(ViewOfBatch(batches[0]).base_offset(), Offset(offset));
    offset += 2;
    EXPECT_EQ(fetched.high_watermark, offset);
  }
}

TEST_F(KafkaRecordsTest, EachPartitionOfARequestHasItsOwnResult) {
  Create();
  Create({}, "u");
  const std::string good = BatchAtTimes({1});
  std::string corrupt = good;
  corrupt.back() ^= 1;
  std::string legacy = good.substr(0, 30);
  legacy[16] = 1;
  const std::vector<std::tuple<std::string, int32_t, std::string, ErrorCode>> cases = {
      {"t", 0, good, ErrorCode::NONE},
      {"u", 0, good, ErrorCode::NONE},
      {"t", 1, good, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION},
      {"t", -1, good, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION},
      {"@groups", 0, good, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION},
      {"t", 0, corrupt, ErrorCode::CORRUPT_MESSAGE},
      {"t", 0, legacy, ErrorCode::INVALID_RECORD},
      {"t", 0, good + good, ErrorCode::INVALID_RECORD},
      {"t", 0, "", ErrorCode::INVALID_RECORD},
      {"t", 0, BatchAtTimes({int64_t{1} << 60}), ErrorCode::INVALID_TIMESTAMP},
      {"t", 0, BatchAtTimes({1}, {.codec = Codec::kZstd}),
       ErrorCode::UNSUPPORTED_COMPRESSION_TYPE}};
  wire::ProduceRequest request;
  request.acks = 1;
  for (const auto& [topic, partition, batch, code] : cases)
    AddToProduce(topic, partition, batch, &request);
  const wire::ProduceResponse response = kafka->Ask(6, request);
  for (size_t i = 0; i < cases.size(); ++i)
    EXPECT_EQ(response.responses.at(i).partition_responses.at(0).error_code, std::get<3>(cases[i]))
        << i;
  EXPECT_EQ(Produce(good, 2).error_code, ErrorCode::UNSUPPORTED_VERSION);
  EXPECT_EQ(Produce(good, 13).error_code, ErrorCode::UNKNOWN_TOPIC_ID);
  EXPECT_EQ(
      kafka->Ask(9, ProduceOf("t", good, 2)).responses.at(0).partition_responses.at(0).error_code,
      ErrorCode::INVALID_REQUIRED_ACKS);
  EXPECT_EQ(ListOffsetAt(*kafka, -1).offset, 1);
}

TEST_F(KafkaRecordsTest, TheDefaultBatchLimitIsKafkas) {
  Create();
  const size_t overhead = BatchAtTimes({1}, {}, std::string(1'048'600, 'x')).size() - 1'048'600;
  const std::string largest = BatchAtTimes({1}, {}, std::string(1'048'588 - overhead + 2, 'x'));
  ASSERT_EQ(largest.size(), 1'048'588u);
  EXPECT_EQ(Produce(largest).error_code, ErrorCode::NONE);
  EXPECT_EQ(Produce(BatchAtTimes({1}, {}, std::string(1'048'588 - overhead + 3, 'x'))).error_code,
            ErrorCode::MESSAGE_TOO_LARGE);
}

TEST_F(KafkaRecordsTest, AcksZeroGetsNoResponseAndAnErrorClosesTheConnection) {
  Create();
  const auto silent = kafka->Send(9, ProduceOf("t", BatchAtTimes({1}), 0));
  EXPECT_EQ(ListOffsetAt(*kafka, -1).offset, 1);
  EXPECT_FALSE(kafka->Answered(silent));
  kafka->Send(9, ProduceOf("missing", BatchAtTimes({1}), 0));
  EXPECT_FALSE(kafka->AwaitClosed().ok());
}

// Together the requests exceed what a partition may have uncommitted.
TEST_F(KafkaRecordsTest, PipelinedRequestsKeepTheirOrderAndAreNotRefused) {
  Create();
  const std::string large = BatchAtTimes({1}, {}, std::string(1'000'000, 'x'));
  std::vector<KafkaConnection::Ticket<wire::ProduceResponse>> tickets;
  tickets.reserve(80);
  for (int i = 0; i < 80; ++i)
    tickets.push_back(kafka->Send(9, ProduceOf("t", i % 2 == 0 ? large : BatchAtTimes({1}))));
  for (size_t i = 0; i < tickets.size(); ++i)
    EXPECT_EQ(kafka->Await(tickets[i]).responses.at(0).partition_responses.at(0).base_offset,
              static_cast<int64_t>(i));
}

TEST_F(KafkaRecordsTest, TimestampsOfSaramaAndKafkajsAreAccepted) {
  Create();
  std::string sarama = BatchAtTimes({100, 300, 200}, {.codec = Codec::kGzip});
  StampMaxTimestamp(sarama.data(), sarama.size(), WallTime(-1));
  ASSERT_EQ(Produce(sarama).error_code, ErrorCode::NONE);
  // The first record is 10 ms after the base timestamp, and the maximum is too large.
  std::string kafkajs = BatchAtTimes({400});
  kafkajs[kBatchHeaderBytes + 2] = 20;
  StampMaxTimestamp(kafkajs.data(), kafkajs.size(), WallTime(999));
  ASSERT_EQ(Produce(kafkajs).error_code, ErrorCode::NONE);
  ASSERT_EQ(Produce(BatchAtTimes({-86'400'000})).error_code, ErrorCode::NONE);
  const auto batches = FetchedBatches(FetchOne(*kafka, FetchOf("t", 0)));
  ASSERT_EQ(batches.size(), 3u);
  EXPECT_EQ(ViewOfBatch(batches[0]).max_timestamp(), WallTime(300));
  EXPECT_EQ(ViewOfBatch(batches[1]).max_timestamp(), WallTime(410));
  EXPECT_EQ(ListOffsetAt(*kafka, 250).offset, 1);
}

TEST_F(KafkaRecordsTest, LogAppendTimeIsStampedAndRepeatedForDuplicates) {
  Create({{"message.timestamp.type", "LogAppendTime"}});
  const ProducedPartition first = Produce(Sequenced(0));
  ASSERT_EQ(first.error_code, ErrorCode::NONE);
  EXPECT_GT(first.log_append_time_ms, 1);
  sim.scheduler.RunFor(kSecond);
  EXPECT_EQ(Produce(Sequenced(0)).log_append_time_ms, first.log_append_time_ms);
  // The client's timestamp is replaced, so it is not checked.
  ASSERT_EQ(Produce(BatchAtTimes({int64_t{1} << 60})).base_offset, 1);
  const auto batches = FetchedBatches(FetchOne(*kafka, FetchOf("t", 0)));
  EXPECT_EQ(ViewOfBatch(batches.at(0)).timestamp_type(), TimestampType::kLogAppendTime);
  EXPECT_EQ(ViewOfBatch(batches.at(0)).max_timestamp(), WallTime(first.log_append_time_ms));
  EXPECT_EQ(ListOffsetAt(*kafka, first.log_append_time_ms + 1).offset, 1);
}

TEST_F(KafkaRecordsTest, AForgottenProducerResumesButNeverOvertakesAFailedBatch) {
  Create({{"max.batch.bytes", "1024"}});
  sim.Append("t", 0, "another producer's");
  const auto failed = kafka->Send(9, ProduceOf("t", Sequenced(40, std::string(2000, 'x'))));
  EXPECT_EQ(Produce(Sequenced(41)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
  EXPECT_EQ(kafka->Await(failed).responses.at(0).partition_responses.at(0).error_code,
            ErrorCode::MESSAGE_TOO_LARGE);
  EXPECT_EQ(Produce(Sequenced(41)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
  kafka->Send(9, ProduceOf("t", Sequenced(40)));
  EXPECT_EQ(Produce(Sequenced(41)).base_offset, 2);
  EXPECT_EQ(Produce(Sequenced(40)).base_offset, 1);
  EXPECT_EQ(Produce(Sequenced(39)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
}

TEST_F(KafkaRecordsTest, AProducerResumesInANewTopicWithTheBatchThatCameTooEarly) {
  EXPECT_EQ(Produce(Sequenced(40)).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  Create();
  EXPECT_EQ(Produce(Sequenced(41)).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
  EXPECT_EQ(Produce(Sequenced(40)).base_offset, 0);
  EXPECT_EQ(Produce(Sequenced(41)).base_offset, 1);
}

TEST_F(KafkaRecordsTest, AGapThatTheProducerNeverClosesIsReported) {
  ASSERT_EQ(Produce(Sequenced(1)).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  Create();
  // The success of an earlier batch does not show that the client knows of the failure.
  ASSERT_EQ(Produce(Sequenced(0)).base_offset, 0);
  for (int attempt = 0; attempt < 7; ++attempt)
    ASSERT_EQ(Produce(Sequenced(2)).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER) << attempt;
  EXPECT_EQ(Produce(Sequenced(2)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
}

TEST_F(KafkaRecordsTest, TheGapOfAPermanentFailureIsReportedAtOnce) {
  ASSERT_EQ(Produce(Sequenced(0)).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  Create({{"max.batch.bytes", "1024"}});
  ASSERT_EQ(Produce(Sequenced(0)).base_offset, 0);
  ASSERT_EQ(Produce(Sequenced(1, std::string(2000, 'x'))).error_code, ErrorCode::MESSAGE_TOO_LARGE);
  EXPECT_EQ(Produce(Sequenced(2)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
}

TEST_F(KafkaRecordsTest, TheGapOfABatchThatDoesNotParseIsReportedAtOnce) {
  ASSERT_EQ(Produce(Sequenced(0)).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  Create();
  ASSERT_EQ(Produce(Sequenced(0)).base_offset, 0);
  ASSERT_EQ(Produce(Sequenced(1) + "surplus").error_code, ErrorCode::INVALID_RECORD);
  EXPECT_EQ(Produce(Sequenced(2)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
}

TEST_F(KafkaRecordsTest, TheGapOfAPermanentRefusalIsReportedAtOnce) {
  Create();
  ASSERT_EQ(Produce(Sequenced(0)).base_offset, 0);
  const auto refused = kafka->Ask(9, ProduceOf("t", Sequenced(1), /*acks=*/2));
  ASSERT_EQ(refused.responses.at(0).partition_responses.at(0).error_code,
            ErrorCode::INVALID_REQUIRED_ACKS);
  EXPECT_EQ(Produce(Sequenced(2)).error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
}

TEST_F(KafkaRecordsTest, AProducerResumesAlthoughAnotherBrokerTookItsRefusedBatches) {
  for (const int32_t sequence : {40, 41})
    ASSERT_EQ(Produce(Sequenced(sequence)).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  Create();
  for (const int32_t sequence : {50, 51})
    ASSERT_EQ(Produce(Sequenced(sequence)).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
  EXPECT_EQ(Produce(Sequenced(50)).base_offset, 0);
  EXPECT_EQ(Produce(Sequenced(51)).base_offset, 1);
}

TEST_F(KafkaRecordsTest, FetchWaitsForRecordsAndReportsErrorsAtOnce) {
  Create();
  wire::FetchRequest request = FetchOf("t", 0);
  request.max_wait_ms = 60'000;
  const auto waiting = kafka->Send(12, request);
  sim.scheduler.RunFor(50 * kSecond);
  ASSERT_FALSE(kafka->Answered(waiting));
  sim.Append("t", 0, "from another listener");
  EXPECT_EQ(FetchedBatches(kafka->Await(waiting, kSecond).responses.at(0).partitions.at(0)).size(),
            1u);

  request.topics[0].partitions[0].fetch_offset = 1;
  EXPECT_TRUE(FetchedBatches(FetchOne(*kafka, request)).empty());
  request.topics.push_back(FetchOf("missing", 0).topics[0]);
  const wire::FetchResponse response = kafka->Await(kafka->Send(12, request), kSecond);
  EXPECT_EQ(response.responses.at(1).partitions.at(0).error_code,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
  EXPECT_EQ(response.session_id, 0);
  EXPECT_EQ(FetchOne(*kafka, FetchOf("t", 2)).error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(FetchOne(*kafka, FetchOf("t", 0), 13).error_code, ErrorCode::UNKNOWN_TOPIC_ID);
  EXPECT_EQ(kafka->Ask(12, wire::FetchRequest{}).error_code, ErrorCode::NONE);
  request.session_epoch = 1;
  EXPECT_EQ(kafka->Ask(12, request).error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
}

TEST_F(KafkaRecordsTest, FetchesOfManyPartitionsAreSpacedWithinTheirWaitAndNotInABacklog) {
  constexpr int32_t kPartitions = 1340;  // enough for the longest pause, 20 ms
  auto create = CreationOf("t", static_cast<uint32_t>(kPartitions));
  ASSERT_TRUE(sim.Ask(kCreateTopicCall, std::move(create)).ok());
  sim.scheduler.RunFor(5 * kSecond);
  for (int i = 0; i < 3; ++i) ASSERT_EQ(Produce(BatchAtTimes({1})).error_code, ErrorCode::NONE);
  wire::FetchRequest request = FetchOf("t", 0);
  request.max_wait_ms = 30;
  auto& partitions = request.topics[0].partitions;
  partitions[0].partition_max_bytes = 1;  // one batch in each response
  for (int32_t index = 1; index < kPartitions; ++index) {
    auto next = partitions[0];
    next.partition = index;
    partitions.push_back(next);
  }
  const auto duration_of_fetch = [&](int64_t offset) -> Nanos {
    partitions[0].fetch_offset = offset;
    const MonoTime began = sim.scheduler.clock().Now();
    EXPECT_EQ(FetchedBatches(FetchOne(*kafka, request)).size(), offset < 3 ? 1u : 0u);
    return sim.scheduler.clock().Now() - began;
  };
  duration_of_fetch(0);
  EXPECT_LT(duration_of_fetch(1), 15 * kMillisecond);
  EXPECT_LT(duration_of_fetch(2), 15 * kMillisecond);
  EXPECT_GT(duration_of_fetch(2), 15 * kMillisecond) << "the last response has reached the end";
  EXPECT_LT(duration_of_fetch(3), 45 * kMillisecond);
}

TEST_F(KafkaRecordsTest, AFetchSessionReturnsOnlyChangesAndStarvesNoPartition) {
  Create();
  Create({}, "u");
  wire::FetchRequest request = FetchOf("t", 0);
  request.topics.push_back(FetchOf("u", 0).topics[0]);
  request.session_epoch = 0;
  request.max_bytes = 1;
  // Returns each listed topic with its number of batches.
  const auto fetch = [&] {
    const wire::FetchResponse response = kafka->Ask(12, request);
    EXPECT_EQ(response.error_code, ErrorCode::NONE);
    request.session_id = response.session_id;
    ++request.session_epoch;
    request.topics.clear();
    std::string listed;
    for (const auto& topic : response.responses)
      listed += StrCat(topic.topic, FetchedBatches(topic.partitions.at(0)).size());
    return listed;
  };
  EXPECT_EQ(fetch(), "t0u0");
  EXPECT_EQ(fetch(), "");
  sim.Append("t", 0, "a");
  sim.Append("u", 0, "b");
  EXPECT_EQ(fetch(), "t1u0");
  EXPECT_EQ(fetch(), "u1");
  EXPECT_EQ(fetch(), "t1");
  request.topics = FetchOf("t", 1).topics;
  request.forgotten_topics_data.push_back({"u", {}, {0}});
  EXPECT_EQ(fetch(), "");
  EXPECT_EQ(kafka->Ask(13, request).error_code, ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR);
  ++request.session_epoch;
  EXPECT_EQ(kafka->Ask(12, request).error_code, ErrorCode::INVALID_FETCH_SESSION_EPOCH);
  request.session_epoch = -1;
  EXPECT_EQ(fetch(), "");
  EXPECT_EQ(request.session_id, 0);
  EXPECT_EQ(sim.broker().services().gate.memory_used(MemoryUse::kStreams), 0u);
}

TEST_F(KafkaRecordsTest, FetchReservesOnlyWhatItReads) {
  Create();
  sim.Append("t", 0, "small");
  FetchRequest request;
  request.partitions.push_back({"t", PartitionId(0), Offset(0), 1 << 20});
  request.max_bytes = 50 << 20;
  std::optional<size_t> held;
  sim.service().Fetch(sim.Context(), request, [&](const absl::StatusOr<FetchReply>& reply) {
    held = sim.broker().gate().memory_used(MemoryUse::kReplies);
    EXPECT_EQ(held, reply->results.at(0).entries.at(0).payload().size());
  });
  EXPECT_TRUE(sim.scheduler.RunUntil([&] { return held.has_value(); }, kSecond));
}

TEST_F(KafkaRecordsTest, AFetchOfMorePartitionsThanOneCallTakesServesAllInTurn) {
  Create();
  sim.Append("t", 0, "v");
  wire::FetchRequest request = FetchOf("t", 1);
  auto& partitions = request.topics[0].partitions;
  partitions.resize(limits::kMaxRequestItems + 1, partitions[0]);
  partitions.back().fetch_offset = 0;
  size_t batches = 0;
  for (int turn = 0; turn < 2; ++turn) {
    const auto response = kafka->Ask(12, request).responses.at(0);
    ASSERT_EQ(response.partitions.size(), partitions.size());
    batches += FetchedBatches(response.partitions.back()).size();
  }
  EXPECT_EQ(batches, 1u);
}

TEST_F(KafkaRecordsTest, ListOffsetsFindsTheExactRecordInAnyOrderOfTimestamps) {
  Create({{"segment.bytes", "262144"}});
  EXPECT_EQ(ListOffsetAt(*kafka, -3).offset, -1);
  std::vector<int64_t> times;
  const auto random = SeededRandom(1);
  for (int64_t i = 0; i < 90; ++i) {
    std::vector<int64_t> batch;
    batch.reserve(3);
    for (int j = 0; j < 3; ++j)
      batch.push_back(100 * i + static_cast<int64_t>(random->Below(2000)));
    if (i == 30) batch[1] = 50'000;
    const Codec codec = i % 3 == 0 ? Codec::kLz4 : Codec::kNone;
    ASSERT_EQ(Produce(BatchAtTimes(batch, {.codec = codec}, std::string(6000, 'x'))).error_code,
              ErrorCode::NONE);
    times.insert(times.end(), batch.begin(), batch.end());
  }
  const auto check = [&](int64_t start) {
    const auto first = times.begin() + start;
    for (int64_t time = 0; time < 12'000; time += 397) {
      const auto wanted = std::find_if(first, times.end(), [&](int64_t t) { return t >= time; });
      const ListedOffset found = ListOffsetAt(*kafka, time);
      EXPECT_EQ(found.offset, wanted == times.end() ? -1 : wanted - times.begin()) << time;
      EXPECT_EQ(found.timestamp, wanted == times.end() ? -1 : *wanted) << time;
    }
    EXPECT_EQ(ListOffsetAt(*kafka, -3).offset,
              std::max_element(first, times.end()) - times.begin());
    EXPECT_EQ(ListOffsetAt(*kafka, -2).offset, start);
  };
  check(0);
  Restart();
  check(0);
  // The log then starts inside the batch that holds the largest timestamp, just after that record.
  EXPECT_EQ(Delete(92).low_watermark, 92);
  check(92);
  EXPECT_EQ(ListOffsetAt(*kafka, -5).offset, -1);
  EXPECT_EQ(Produce(BatchAtTimes({1})).log_start_offset, 92);
  EXPECT_EQ(Delete(272).error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(Delete(-1).low_watermark, 271);
  EXPECT_EQ(ListOffsetAt(*kafka, 0).offset, -1);
}

TEST_F(KafkaRecordsTest, LeaderEpochsFenceRequestsAndTellWhereTheyEnd) {
  Create();
  Produce(BatchAtTimes({1, 2}));
  const int32_t before = ListOffsetAt(*kafka, -1).leader_epoch;
  Restart();
  Produce(BatchAtTimes({3}));
  const int32_t now = ListOffsetAt(*kafka, -1).leader_epoch;
  ASSERT_GT(now, before);
  EXPECT_EQ(sim.broker().services().topology.Route("t", PartitionId(0))->leader_epoch,
            Term(static_cast<uint64_t>(now)));
  for (const int64_t time : {2, -2, -4}) EXPECT_EQ(ListOffsetAt(*kafka, time).leader_epoch, before);

  wire::OffsetForLeaderEpochRequest request;
  request.topics.push_back(
      {"t", {{0, now, before}, {0, now, now}, {0, now, now + 1}, {0, before, before}}});
  const auto ends = kafka->Ask(4, request).topics.at(0).partitions;
  EXPECT_EQ(std::pair(ends.at(0).leader_epoch, ends.at(0).end_offset),
            std::pair(before, int64_t{2}));
  EXPECT_EQ(std::pair(ends.at(1).leader_epoch, ends.at(1).end_offset), std::pair(now, int64_t{3}));
  EXPECT_EQ(ends.at(2).end_offset, -1);
  EXPECT_EQ(ends.at(3).error_code, ErrorCode::FENCED_LEADER_EPOCH);
  EXPECT_EQ(ListOffsetAt(*kafka, -1, false, now + 1).error_code, ErrorCode::UNKNOWN_LEADER_EPOCH);

  const auto fetch = [&](int64_t offset, int32_t current, int32_t last_fetched) {
    wire::FetchRequest asked = FetchOf("t", offset);
    asked.topics[0].partitions[0].current_leader_epoch = current;
    asked.topics[0].partitions[0].last_fetched_epoch = last_fetched;
    return FetchOne(*kafka, asked);
  };
  EXPECT_EQ(FetchedBatches(fetch(2, now, before)).size(), 1u);
  EXPECT_EQ(fetch(2, before, -1).error_code, ErrorCode::FENCED_LEADER_EPOCH);
  EXPECT_EQ(fetch(9, before, -1).error_code, ErrorCode::FENCED_LEADER_EPOCH);
  EXPECT_EQ(fetch(3, now, before).diverging_epoch.end_offset, 2);

  Delete(3);
  EXPECT_EQ(ListOffsetAt(*kafka, -2).leader_epoch, now);
  EXPECT_EQ(kafka->Ask(4, request).topics.at(0).partitions.at(0).end_offset, 3);
}

class KafkaRecordsClusterTest : public TransactionClusterTest {
 protected:
  // Reads as a Kafka consumer does, which advances only over the batches that it receives.
  static std::vector<std::string> Consume(KafkaConnection& kafka, bool committed,
                                          int32_t max_bytes) {
    std::vector<std::string> values;
    for (int64_t offset = 0;;) {
      wire::FetchRequest request = FetchOf("t", offset, committed);
      request.topics[0].partitions[0].partition_max_bytes = max_bytes;
      const FetchedPartition data = FetchOne(kafka, request);
      const std::vector<std::string> batches = FetchedBatches(data);
      if (batches.empty()) {
        EXPECT_EQ(offset, committed ? data.last_stable_offset : data.high_watermark);
        return values;
      }
      for (const std::string& bytes : batches) {
        const RecordBatchView batch = ViewOfBatch(bytes);
        offset = batch.last_offset().value() + 1;
        RecordBatchReader reader(batch);
        while (const RecordView* record = batch.is_control() ? nullptr : reader.Next())
          values.emplace_back(*record->value);
      }
    }
  }
};

TEST_F(KafkaRecordsClusterTest, ConsumersAdvanceOverMarkersAndAbortedBatches) {
  Start(1, {"t"}, 100);
  KafkaConnection kafka(cluster_->scheduler, cluster_->node(0).broker().services());
  ProducerPair producer = *Open("id");
  const auto send = [&](const std::string& value, int32_t sequence, int64_t time) {
    wire::ProduceRequest request = ProduceOf("t", BatchAtTimes({time},
                                                               {.producer_id = producer.producer,
                                                                .producer_epoch = producer.epoch,
                                                                .base_sequence = sequence,
                                                                .transactional = true},
                                                               value));
    request.transactional_id = "id";
    EXPECT_EQ(kafka.Ask(12, request).responses.at(0).partition_responses.at(0).error_code,
              ErrorCode::NONE);
  };
  const auto end = [&](bool commit) {
    producer = *End("id", producer, commit);
    cluster_->scheduler.RunFor(kSecond);
  };
  send("kept", 0, 1);
  end(true);
  send("lost", 0, 2);
  send("lost", 1, 3);
  end(false);
  const int64_t late = cluster_->scheduler.clock().Wall().value() + 60'000;
  send("open", 0, late);
  for (const int32_t max_bytes : {1, 1 << 20}) {
    EXPECT_EQ(Consume(kafka, true, max_bytes), std::vector<std::string>{"kept"});
    EXPECT_EQ(Consume(kafka, false, max_bytes),
              (std::vector<std::string>{"kept", "lost", "lost", "open"}));
  }
  EXPECT_EQ(ListOffsetAt(kafka, -1, true).offset, 5);
  EXPECT_EQ(ListOffsetAt(kafka, -1, false).offset, 6);
  EXPECT_EQ(ListOffsetAt(kafka, late, true).offset, -1);
  EXPECT_EQ(ListOffsetAt(kafka, late, false).offset, 5);
}

// kafka-go crashes at two empty batches in a row, returns to offset 1 after a response without any
// record, and shows markers as records.
TEST_F(KafkaRecordsClusterTest, EachClientGetsOnlyWhatItCanReadOfAGap) {
  Start(1, {"t"});
  KafkaConnection kafka(cluster_->scheduler, cluster_->node(0).broker().services());
  const GroupId group = cluster_->node(0).broker().catalogue().Find("t")->partitions[0].group;
  ASSERT_TRUE(cluster_->Append("t", 0, "old").ok());
  cluster_->OnReplica(0, group, [](Partition* partition) {
    for (int i = 0; i < 3; ++i)
      partition->Append(FrameBuffer::Copy(EmptyRecordBatch(9)), 10,
                        [](const absl::StatusOr<AppendOutcome>&) {});
  });
  cluster_->scheduler.RunFor(kSecond);
  const auto fetch = [&](int64_t offset, bool committed, int32_t session_epoch, int16_t version) {
    wire::FetchRequest request = FetchOf("t", offset, committed);
    request.session_epoch = session_epoch;
    std::string found;
    for (const std::string& bytes : FetchedBatches(FetchOne(kafka, request, version))) {
      const RecordBatchView batch = ViewOfBatch(bytes);
      const char* kind = batch.record_count() == 0 ? "empty " : "record ";
      found += StrCat(batch.is_control() ? "marker " : kind, batch.last_offset(), ";");
    }
    return found;
  };
  for (const bool committed : {false, true}) {
    EXPECT_EQ(fetch(0, committed, -1, 10), "record 0;empty 30;");
    for (const int64_t offset : {1, 15, 30, 31}) EXPECT_EQ(fetch(offset, committed, -1, 10), "");
    EXPECT_EQ(fetch(1, committed, 0, 10), committed ? "marker 30;" : "empty 30;");
    EXPECT_EQ(fetch(0, committed, -1, 11), "record 0;marker 30;");
  }
  ASSERT_TRUE(cluster_->Append("t", 0, "new").ok());
  for (const int16_t version : {4, 10, 12}) {
    EXPECT_EQ(fetch(0, false, -1, version), "record 0;record 31;");
    EXPECT_EQ(fetch(15, true, -1, version), "record 31;");
  }
}

TEST_F(KafkaRecordsClusterTest, AFollowerSendsClientsToTheLeader) {
  Start(3, {"t"});
  ASSERT_TRUE(cluster_->Append("t", 0, "v").ok());
  cluster_->scheduler.RunFor(kSecond);
  const size_t follower = (*cluster_->LeaderOf("t", 0) + 1) % 3;
  KafkaConnection kafka(cluster_->scheduler, cluster_->node(follower).broker().services());
  EXPECT_EQ(kafka.Ask(11, ProduceOf("t", BatchAtTimes({1})))
                .responses.at(0)
                .partition_responses.at(0)
                .error_code,
            ErrorCode::NOT_LEADER_OR_FOLLOWER);
  EXPECT_EQ(FetchOne(kafka, FetchOf("t", 0), 10).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
  EXPECT_EQ(ListOffsetAt(kafka, 0).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

}  // namespace
}  // namespace varve::server::kafka
