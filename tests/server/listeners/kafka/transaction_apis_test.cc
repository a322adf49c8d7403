// The Kafka APIs for producer ids and transactions: their answers and error codes.
#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "server/kafka_protocol/wire/add_offsets_to_txn.h"
#include "server/kafka_protocol/wire/add_partitions_to_txn.h"
#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/describe_producers.h"
#include "server/kafka_protocol/wire/describe_transactions.h"
#include "server/kafka_protocol/wire/end_txn.h"
#include "server/kafka_protocol/wire/find_coordinator.h"
#include "server/kafka_protocol/wire/init_producer_id.h"
#include "server/kafka_protocol/wire/list_transactions.h"
#include "server/kafka_protocol/wire/offset_fetch.h"
#include "server/kafka_protocol/wire/txn_offset_commit.h"
#include "server/kafka_protocol/wire/write_txn_markers.h"
#include "tests/support/server/kafka_connection.h"
#include "tests/support/server/kafka_records.h"
#include "tests/support/server/sim_broker.h"

namespace varve::server::kafka {
namespace {

class KafkaTransactions : public testing::Test {
 protected:
  using Codes = std::vector<ErrorCode>;
  KafkaTransactions() { sim_.CreateTopic("t", 2); }

  ProducerPair Init(const std::string& id = "x", int32_t timeout_ms = 10'000) {
    for (int attempt = 0; attempt < 100; ++attempt) {
      const auto got = kafka_.Ask(4, wire::InitProducerIdRequest{id, timeout_ms});
      if (got.error_code == ErrorCode::NONE) return {got.producer_id, got.producer_epoch};
      EXPECT_EQ(got.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
      sim_.scheduler.RunFor(100 * kMillisecond);
    }
    return {};
  }
  Codes Add(const ProducerPair& pair, std::vector<int32_t> partitions, int16_t version = 3,
            const std::string& id = "x") {
    const auto got =
        kafka_.Ask(version, wire::AddPartitionsToTxnRequest{
                                {}, id, pair.producer, pair.epoch, {{"t", std::move(partitions)}}});
    Codes codes;
    for (const auto& result : got.results_by_topic_v3_and_below.at(0).results_by_partition)
      codes.push_back(result.partition_error_code);
    return codes;
  }
  wire::EndTxnResponse End(int16_t version, const ProducerPair& pair, bool commit) {
    return kafka_.Ask(version, wire::EndTxnRequest{"x", pair.producer, pair.epoch, commit});
  }
  // Version 12 adds the partition to the transaction; older ones expect that to be done.
  ErrorCode Write(const ProducerPair& pair, int16_t version = 12, int32_t sequence = 0) {
    auto request = ProduceOf("t", BatchAtTimes({1}, {.producer_id = pair.producer,
                                                     .producer_epoch = pair.epoch,
                                                     .base_sequence = sequence,
                                                     .transactional = true}));
    request.transactional_id = "x";
    return kafka_.Ask(version, std::move(request))
        .responses.at(0)
        .partition_responses.at(0)
        .error_code;
  }
  ErrorCode CommitOffset(const ProducerPair& pair, int16_t version, int64_t offset) {
    kafka_.Ask(2, wire::FindCoordinatorRequest{.key = "g"});
    sim_.scheduler.RunFor(100 * kMillisecond);
    wire::TxnOffsetCommitRequest request{"x", "g", pair.producer, pair.epoch};
    request.topics.push_back({"t", {{0, offset}}});
    return kafka_.Ask(version, std::move(request)).topics.at(0).partitions.at(0).error_code;
  }
  int64_t CommittedOffset() {
    sim_.scheduler.RunFor(100 * kMillisecond);
    wire::OffsetFetchRequest request{.group_id = "g"};
    return kafka_.Ask(7, std::move(request)).topics.at(0).partitions.at(0).committed_offset;
  }
  std::string State() {
    sim_.scheduler.RunFor(100 * kMillisecond);
    return kafka_.Ask(0, wire::DescribeTransactionsRequest{{"x"}})
        .transaction_states.at(0)
        .transaction_state;
  }
  std::string Listed(wire::ListTransactionsRequest request) {
    std::string ids;
    for (const auto& one : kafka_.Ask(2, std::move(request)).transaction_states)
      ids += one.transactional_id;
    return ids;
  }

  SimBroker sim_{1};
  KafkaConnection kafka_{sim_.scheduler, sim_.broker().services()};
};

TEST_F(KafkaTransactions, IdempotentProducersGetDistinctIds) {
  const auto first = kafka_.Ask(0, wire::InitProducerIdRequest{});
  const auto second = kafka_.Ask(4, wire::InitProducerIdRequest{{}, -1, first.producer_id, 0});
  EXPECT_EQ(first.error_code, ErrorCode::NONE);
  EXPECT_EQ(second.error_code, ErrorCode::NONE);
  EXPECT_NE(first.producer_id, second.producer_id);
}

TEST_F(KafkaTransactions, InitRefusesWhatKafkaRefuses) {
  const auto code = [&](wire::InitProducerIdRequest request) {
    return kafka_.Ask(4, std::move(request)).error_code;
  };
  EXPECT_EQ(code({"", 1'000}), ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(code({"\xff", 1'000}), ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(code({"x", 1'000, 5, -1}), ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(code({"x", 0}), ErrorCode::INVALID_TRANSACTION_TIMEOUT);
  EXPECT_EQ(code({"x", 3'600'001}), ErrorCode::INVALID_TRANSACTION_TIMEOUT);
  const ProducerPair former = Init();
  Init();
  EXPECT_EQ(code({"x", 1'000, former.producer, former.epoch}), ErrorCode::PRODUCER_FENCED);
}

TEST_F(KafkaTransactions, AClassicProducerKeepsItsEpoch) {
  const ProducerPair pair = Init();
  EXPECT_EQ(State(), "Empty");
  EXPECT_EQ(End(3, pair, true).error_code, ErrorCode::INVALID_TXN_STATE);
  EXPECT_EQ(Add(pair, {0, 2, -1}),
            (Codes{ErrorCode::OPERATION_NOT_ATTEMPTED, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                   ErrorCode::UNKNOWN_TOPIC_OR_PARTITION}));
  EXPECT_EQ(Add(pair, {0}, 3, "other"), Codes{ErrorCode::INVALID_PRODUCER_ID_MAPPING});
  for (const bool commit : {true, false}) {
    EXPECT_EQ(Write(pair, 9, commit ? 0 : 1), ErrorCode::INVALID_TXN_STATE) << "not added";
    EXPECT_EQ(CommitOffset(pair, 3, 1), ErrorCode::INVALID_TXN_STATE);
    EXPECT_EQ(Add(pair, {0, 1}), (Codes{ErrorCode::NONE, ErrorCode::NONE}));
    EXPECT_EQ(
        kafka_.Ask(3, wire::AddOffsetsToTxnRequest{"x", pair.producer, pair.epoch, "g"}).error_code,
        ErrorCode::NONE);
    EXPECT_EQ(Write(pair, 9, commit ? 0 : 1), ErrorCode::NONE);
    EXPECT_EQ(CommitOffset(pair, 3, commit ? 5 : 9), ErrorCode::NONE);
    EXPECT_EQ(State(), "Ongoing");
    EXPECT_EQ(End(3, pair, commit).error_code, ErrorCode::NONE);
    EXPECT_EQ(End(3, pair, commit).error_code, ErrorCode::NONE);
    EXPECT_EQ(End(3, pair, !commit).error_code, ErrorCode::INVALID_TXN_STATE);
    sim_.scheduler.RunFor(2 * kSecond);
    EXPECT_EQ(State(), commit ? "CompleteCommit" : "CompleteAbort");
    EXPECT_EQ(CommittedOffset(), 5);
  }
}

TEST_F(KafkaTransactions, ATimeoutFencesAClassicProducer) {
  const ProducerPair pair = Init("x", 1'000);
  ASSERT_EQ(Add(pair, {0}), Codes{ErrorCode::NONE});
  sim_.scheduler.RunFor(3 * kSecond);
  EXPECT_EQ(Add(pair, {1}, 1), Codes{ErrorCode::INVALID_PRODUCER_EPOCH});
  EXPECT_EQ(Add(pair, {1}, 3), Codes{ErrorCode::PRODUCER_FENCED});
  EXPECT_EQ(End(3, pair, true).error_code, ErrorCode::PRODUCER_FENCED);
}

TEST_F(KafkaTransactions, EndTxn5AdvancesTheEpoch) {
  const auto features = kafka_.Ask(4, wire::ApiVersionsRequest{"a", "1"}).finalized_features;
  EXPECT_TRUE(std::any_of(features.begin(), features.end(), [](const auto& feature) {
    return feature.name == "transaction.version" && feature.max_version_level == 2;
  }));
  const ProducerPair first = Init("x", 3'000);
  ASSERT_EQ(Write(first), ErrorCode::NONE);
  ASSERT_EQ(CommitOffset(first, 5, 7), ErrorCode::NONE);
  const auto ended = End(5, first, true);
  EXPECT_EQ(CommittedOffset(), 7);
  EXPECT_EQ(Write(first, 12, 1), ErrorCode::INVALID_TXN_STATE) << "late";
  const ProducerPair second{ended.producer_id, ended.producer_epoch};
  ASSERT_EQ(second, (ProducerPair{first.producer, 1}));
  ASSERT_EQ(Write(second), ErrorCode::NONE);
  EXPECT_EQ(End(5, first, true).producer_epoch, 1) << "late";
  EXPECT_EQ(State(), "Ongoing");
  sim_.scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(End(5, second, true).error_code, ErrorCode::TRANSACTION_ABORTABLE);
  EXPECT_EQ(End(5, second, false).producer_epoch, 2);
}

TEST_F(KafkaTransactions, ListTransactionsFilters) {
  const ProducerPair x = Init("x"), y = Init("y");
  ASSERT_EQ(Add(x, {0}), Codes{ErrorCode::NONE});
  sim_.scheduler.RunFor(2 * kSecond);
  EXPECT_EQ(Listed({}), "xy");
  EXPECT_EQ(Listed({.state_filters = {"Ongoing"}}), "x");
  EXPECT_EQ(Listed({.producer_id_filters = {y.producer}}), "y");
  EXPECT_EQ(Listed({.duration_filter = 1'000}), "x");
  EXPECT_EQ(Listed({.duration_filter = 5'000}), "");
  EXPECT_EQ(Listed({.transactional_id_pattern = "[w-x]"}), "x");
  EXPECT_EQ(
      kafka_.Ask(2, wire::ListTransactionsRequest{.transactional_id_pattern = "("}).error_code,
      ErrorCode::INVALID_REGULAR_EXPRESSION);
  EXPECT_EQ(kafka_.Ask(0, wire::ListTransactionsRequest{{"Odd"}}).unknown_state_filters,
            std::vector<std::string>{"Odd"});
  EXPECT_EQ(
      kafka_.Ask(0, wire::DescribeTransactionsRequest{{"z"}}).transaction_states.at(0).error_code,
      ErrorCode::TRANSACTIONAL_ID_NOT_FOUND);
}

TEST_F(KafkaTransactions, AToolFindsAndAbortsAHangingTransaction) {
  const ProducerPair pair = Init();
  ASSERT_EQ(Write(pair), ErrorCode::NONE);
  const auto open_from = [&] {
    const auto got = kafka_.Ask(0, wire::DescribeProducersRequest{{{"t", {0, 7, 0}}}});
    const auto& partitions = got.topics.at(0).partitions;
    EXPECT_EQ(partitions.size(), 2u);
    EXPECT_EQ(partitions.at(1).error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    return partitions.at(0).active_producers.at(0).current_txn_start_offset;
  };
  const auto mark = [&](bool commit) {
    const auto got = kafka_.Ask(
        1, wire::WriteTxnMarkersRequest{{{pair.producer, pair.epoch, commit, {{"t", {0}}}}}});
    return got.markers.at(0).topics.at(0).partitions.at(0).error_code;
  };
  EXPECT_EQ(open_from(), 0);
  EXPECT_EQ(mark(true), ErrorCode::INVALID_REQUEST);
  EXPECT_EQ(mark(false), ErrorCode::NONE);
  EXPECT_EQ(open_from(), -1);
  EXPECT_EQ(mark(false), ErrorCode::INVALID_TXN_STATE);
}

}  // namespace
}  // namespace varve::server::kafka
