// How the plan of a Produce with partition_by_key divides records and joins results.
#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <numeric>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/rpc_table.h"
#include "server/listeners/forward/call_plan.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

// Of two partitions, key "a" has partition 0 and key "d" has partition 1.
constexpr char kKeysADA[] = "records { key: 'a' } records { key: 'd' } records { key: 'a' }";

class KeyedProduceTest : public testing::Test, public ForwardingCluster {
 protected:
  NodeId Self() const override { return NodeId(1); }
  std::vector<NodeId> Brokers() const override { return {Self()}; }
  bool IsLive(NodeId) const override { return true; }
  uint32_t PartitionCount(std::string_view) const override { return partitions_; }
  std::vector<uint32_t> PartitionCounts(std::string_view) const override { return {partitions_}; }
  absl::StatusOr<NodeId> LeaderOf(std::string_view, uint32_t) const override { return Self(); }
  absl::StatusOr<NodeId> Controller() const override { return Self(); }
  void Send(NodeId, Rpc, const RequestContext&, std::string, Answered) override { FAIL(); }

  void Plan(const std::string& text, MonoTime now = {}) {
    v1::ProduceRequest request;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
        "topic: 't' partition_by_key: true required_features: 'partition_by_key' " + text,
        &request));
    plan_ = PlanCall(Rpc::kProduce, request, *this, now);
    ASSERT_NE(plan_, nullptr);
    all_.resize(plan_->size());
    std::iota(all_.begin(), all_.end(), size_t{0});
  }
  v1::ProduceRequest Sent() {
    EXPECT_TRUE(plan_->Locate(all_).at(0).ok());
    v1::ProduceRequest sent;
    EXPECT_TRUE(sent.ParseFromString(plan_->Request(all_, {})));
    return sent;
  }
  // Each batch as its partition and keys.
  std::vector<std::string> Batches() {
    std::vector<std::string> batches;
    const v1::ProduceRequest sent = Sent();
    for (const v1::ProduceItem& item : sent.items()) {
      batches.push_back(StrCat(item.partition(), ":"));
      for (const v1::PlainRecord& record : item.records().records())
        batches.back() += record.has_key() ? record.key() : "-";
    }
    return batches;
  }
  const v1::ProduceReply& Reply() { return static_cast<v1::ProduceReply&>(plan_->Reply()); }

  uint32_t partitions_ = 2;
  std::unique_ptr<CallPlan> plan_;
  CallPlan::Items all_;
};

TEST_F(KeyedProduceTest, EachItemBecomesOneBatchForEachPartition) {
  Plan(StrCat("items { records { ", kKeysADA, " records {} records {} } } ",
              "items { partition: 1 records { ", kKeysADA, " } }"));
  EXPECT_THAT(Batches(), testing::ElementsAre("0:aa--", "1:d", "1:ada"));
  EXPECT_FALSE(Sent().partition_by_key());
  EXPECT_THAT(Sent().required_features(), testing::IsEmpty()) << "older leaders can serve it";
}

TEST_F(KeyedProduceTest, EveryAttemptOfAnIdempotentProducerIsDividedAlike) {
  const std::string request =
      StrCat("partition_count: 2 items { records { producer_id: 7 first_sequence: 40 ", kKeysADA,
             " records {} } }");
  Plan(request);
  const v1::ProduceRequest first = Sent();
  EXPECT_THAT(first.required_features(), testing::ElementsAre("partition_by_key"));
  for (const v1::ProduceItem& item : first.items()) {
    EXPECT_TRUE(item.records().sequence_may_skip());
    EXPECT_EQ(item.records().first_sequence() + item.records().records_size(), 44);
  }
  partitions_ = 7;
  Plan(request, MonoTime{} + kMillisecond);
  EXPECT_EQ(Sent().SerializeAsString(), first.SerializeAsString());
  EXPECT_EQ(Reply().partition_count(), 7u);
}

TEST_F(KeyedProduceTest, NothingIsSentUntilThisBrokerKnowsThePartitions) {
  Plan(StrCat("partition_count: 2 items { records { ", kKeysADA, " } }"));
  partitions_ = 0;
  EXPECT_EQ(ReasonOf(plan_->Locate(all_).at(0).status()), Reason::UNKNOWN_TOPIC);
  partitions_ = 1;
  EXPECT_EQ(ReasonOf(plan_->Locate(all_).at(0).status()), Reason::UNKNOWN_PARTITION);
  partitions_ = 2;
  EXPECT_THAT(Batches(), testing::ElementsAre("0:aa", "1:d"));
}

TEST_F(KeyedProduceTest, EachRecordGetsTheResultOfItsBatch) {
  Plan(StrCat("items { records { ", kKeysADA, " } }"));
  ASSERT_EQ(Batches().size(), 2u);
  v1::ProduceReply answer;
  answer.add_results()->set_base_offset(10);
  EXPECT_FALSE(plan_->Take(all_, Self(), answer.SerializeAsString()).ok());
  absl::Status refusal = MakeError(Reason::INVALID_VALUE, "why");
  SetErrorDetail("record", "0", &refusal);
  EncodeStatus(refusal, answer.add_results()->mutable_error());
  ASSERT_TRUE(plan_->Take(all_, Self(), answer.SerializeAsString()).ok());
  ASSERT_EQ(Reply().results_size(), 3);
  EXPECT_EQ(Reply().results(0).base_offset(), 10);
  EXPECT_EQ(Reply().results(2).base_offset(), 11);
  const absl::Status error = DecodeStatus(Reply().results(1).error());
  EXPECT_EQ(ReasonOf(error), Reason::INVALID_VALUE);
  EXPECT_EQ(ErrorDetail("record", error), "1");
}

// The time to give up can pass between the decisions on two records.
TEST_F(KeyedProduceTest, APartOfABatchIsNeverSentAgain) {
  Plan(StrCat("partition_count: 2 items { records { producer_id: 7 ", kKeysADA, " } }"));
  ASSERT_EQ(Batches().size(), 2u);
  std::vector<bool> again = {true, true, false};
  plan_->KeepOrder(all_, CallPlan::Statuses(3, MakeError(Reason::NOT_LEADER, "why")), &again);
  EXPECT_THAT(again, testing::ElementsAre(false, true, false));
}

}  // namespace
}  // namespace varve::server
