#include "client/queue/settlement_batcher.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

class SettlementBatcherTest : public ::testing::Test {
 protected:
  using Receipts = std::vector<std::string>;

  void Add(const Receipts& receipts, QueueSettlement::Action action = {}) {
    batcher_.Add(receipts, {action},
                 [this, first = receipts[0]](const Status& status) { results_[first] = status; });
  }
  Receipts ReceiptsOf(size_t request) {
    Receipts receipts;
    for (const auto& one : written_.at(request).settlements()) receipts.push_back(one.receipt());
    return receipts;
  }
  void Reply(size_t request, const std::string& refused = {}) {
    google::protobuf::RepeatedPtrField<wire::QueueResult> results;
    for (const std::string& receipt : ReceiptsOf(request)) {
      wire::QueueResult* const result = results.Add();
      if (receipt == refused) result->mutable_error()->set_code(3);
    }
    batcher_.OnAnswer(written_.at(request).id(), results);
  }

  std::vector<wire::ConsumeQueueRequest::Settle> written_;
  std::map<std::string, Status> results_;  // by the first receipt of a call
  SettlementBatcher batcher_{[this](const auto& request) { written_.push_back(request.settle()); }};
};

TEST_F(SettlementBatcherTest, ALoneSettlementGoesAtOnce) {
  for (size_t i = 0; i < 3; ++i) {
    Add({std::to_string(i)});
    ASSERT_EQ(written_.size(), i + 1);
    Reply(i);
    EXPECT_EQ(results_.size(), i + 1);
  }
  EXPECT_EQ(written_.size(), 3u);
}

TEST_F(SettlementBatcherTest, WaitingCallsShareARequestInOrderAndHaveTheirOwnResults) {
  Add({"a"});
  Add({"b"}, QueueSettlement::Action::kReject);
  Add({"c", "d"});
  Add({"e"});
  ASSERT_EQ(written_.size(), 1u);
  Reply(0);
  ASSERT_EQ(written_.size(), 2u);
  EXPECT_EQ(ReceiptsOf(1), Receipts({"b", "c", "d", "e"}));
  EXPECT_EQ(written_[1].settlements(0).action(), wire::QueueSettlement::REJECT);
  EXPECT_EQ(results_.size(), 1u);
  Reply(1, "d");
  for (const char* call : {"a", "b", "e"}) EXPECT_TRUE(results_.at(call).ok()) << call;
  EXPECT_FALSE(results_.at("c").ok());
}

TEST_F(SettlementBatcherTest, ARequestStaysWithinTheBrokersLimit) {
  for (int i = 0; i < 10'002; ++i) Add({std::to_string(i)});
  Reply(0);
  Reply(1);
  ASSERT_EQ(written_.size(), 3u);
  EXPECT_EQ(written_[1].settlements_size(), 10'000);
  EXPECT_EQ(ReceiptsOf(2), Receipts({"10001"}));
}

// Otherwise a job that crashes the process would make the finished ones before it run again.
TEST_F(SettlementBatcherTest, AReportOfStartsTakesWhatIsWaiting) {
  Add({"a"});
  Add({"b"});
  bool reported = false;
  batcher_.ReportStarts({"c"}, [&](const Status& status) { reported = status.ok(); });
  ASSERT_EQ(written_.size(), 2u);
  EXPECT_EQ(ReceiptsOf(1), Receipts({"b"}));
  EXPECT_THAT(written_[1].started_receipts(), ::testing::ElementsAre("c"));
  Reply(1);
  EXPECT_TRUE(reported);
}

TEST_F(SettlementBatcherTest, TheEndOfTheStreamFailsEveryCallAndLeavesNothing) {
  Add({"a"});
  Add({"b"});
  batcher_.FailAll(Error(Reason::UNAVAILABLE, "gone"));
  EXPECT_EQ(results_.at("a").outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(results_.at("b").outcome(), RequestOutcome::kNotApplied);
  Add({"c"});
  EXPECT_EQ(ReceiptsOf(1), Receipts({"c"}));
}

}  // namespace
}  // namespace varve::client
