// What the command line prints of transactions.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "client/cli/transactions/transaction_output.h"

namespace varve::cli {
namespace {

using nlohmann::json;
using testing::HasSubstr;

TransactionDescription Till() {
  TransactionDescription till;
  till.summary = {.transactional_id = "till-7",
                  .state = TransactionState::kOngoing,
                  .producer_id = 4,
                  .producer_epoch = 17,
                  .timeout_ms = 60'000,
                  .begun_ms = 1'714'564'800'250,
                  .partitions = 2};
  till.partitions = {{"orders", 0}, {"stock", 5}};
  till.ended = {{4, 15, true, "its producer", 1'714'564'700'000},
                {4, 16, false, "its timeout", 1'714'564'790'000}};
  return till;
}

constexpr int64_t kNow = 1'714'564'812'250;  // 12 s after it began

PartitionReport Held(const std::string& topic, uint32_t partition, uint32_t leader,
                     int64_t last_stable, int64_t producer_id) {
  PartitionStatus status;
  status.topic = topic;
  status.partition = partition;
  status.node = leader;
  status.role = "leader";
  status.high_watermark = 100;
  status.last_stable_offset = last_stable;
  status.holding_producer_id = producer_id;
  status.holding_producer_epoch = 17;
  return {.topic = topic, .partition = partition, .replicas = {status}};
}

// Producer 4 holds back readers of two partitions; in another one it waits behind producer 9.
PartitionSurvey Partitions() {
  return {.partitions = {Held("@groups", 3, 1, 10, 4), Held("orders", 0, 3, 70, 4),
                         Held("stock", 5, 2, 95, 9)}};
}

TEST(TransactionOutputTest, TablesSayWhatIsOpenAndHowTheOnesBeforeEnded) {
  const TransactionSummary idle{
      .transactional_id = "till-8", .state = TransactionState::kEmpty, .producer_id = 5};
  const std::string list =
      RenderTransactionList({Till().summary, idle}, {}, kNow, OutputFormat::kTable, false);
  EXPECT_THAT(list, HasSubstr("till-7            ongoing  2024-05-01T12:00:00.250Z"));
  EXPECT_THAT(list, HasSubstr("till-8            empty    -"));
  const std::string one = RenderTransaction(Till(), {}, kNow, OutputFormat::kTable, false);
  EXPECT_THAT(one, HasSubstr("stock           5    none"));
  EXPECT_THAT(one, HasSubstr("aborted    its timeout       4/16"));
}

TEST(TransactionOutputTest, JsonHasTheSameForPrograms) {
  const json one = json::parse(RenderTransaction(Till(), {}, kNow, OutputFormat::kJson, false));
  EXPECT_EQ(one["state"], "ongoing");
  EXPECT_EQ(one["topics"][1]["partition"], 5);
  EXPECT_EQ(one["ended"][0]["outcome"], "committed");
  EXPECT_EQ(one["ended"][1]["by"], "its timeout");
  const json idle =
      json::parse(RenderTransactionList({{}}, {}, kNow, OutputFormat::kJsonLines, false));
  EXPECT_EQ(idle["begun"], nullptr);
  EXPECT_EQ(idle["why"], nullptr);
}

TEST(TransactionOutputTest, WhoHoldsBackReadersIsShownWithTheReason) {
  const std::string list =
      RenderTransactionList({Till().summary}, Partitions(), kNow, OutputFormat::kTable, false);
  EXPECT_THAT(list, HasSubstr("4/17  30 of orders/0 (+1)  open for 12 s of 60 s, its producer"));
  const std::string one =
      RenderTransaction(Till(), Partitions(), kNow, OutputFormat::kTable, false);
  EXPECT_THAT(one, HasSubstr("TOPIC   PARTITION  LEADER  LAST STABLE  HIGH WATERMARK  HELD BACK"));
  EXPECT_THAT(one, HasSubstr("     3           70             100         30  this one"));
  EXPECT_THAT(one, HasSubstr("     2           95             100          5  producer 9/17"));
  const json object =
      json::parse(RenderTransaction(Till(), Partitions(), kNow, OutputFormat::kJson, false));
  EXPECT_EQ(object["holds_back"].size(), 2u);
  EXPECT_EQ(object["holds_back"][0]["held_back_records"], 30);
  EXPECT_EQ(object["topics"][1]["last_stable_offset"], 95);
  EXPECT_EQ(object["topics"][1]["holding_producer_id"], 9);
}

TEST(TransactionOutputTest, ADecidedOneHoldsBackUntilItsMarkersAreThere) {
  TransactionDescription till = Till();
  till.summary.state = TransactionState::kAborting;
  till.summary.begun_ms = 0;
  till.summary.producer_id = 12;  // of the next one; producer 4 was at its last epoch
  const std::string one = RenderTransaction(till, Partitions(), kNow, OutputFormat::kTable, false);
  EXPECT_THAT(one, HasSubstr("aborted, partitions that lack its marker: 2, led by node 1, 3"));
  EXPECT_THAT(one, HasSubstr("30  this one"));
}

}  // namespace
}  // namespace varve::cli
