// The rules for repeating and joining, against brokers whose answers the test writes.
#include "server/listeners/forward/forwarded_call.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <set>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/error_outcome.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/convert/status_codec.h"
#include "server/listeners/peer/peer_codec.h"
#include "tests/support/sim/sim_scheduler.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

constexpr char kPlain[] = "topic: 't' items { partition: 0 records { records { value: 'a' } } }";
constexpr char kIdempotent[] =
    "topic: 't' items { partition: 0 records { producer_id: 7 records { value: 'a' } } }";
constexpr char kTwoPartitions[] =
    "partitions { topic: 't' partition: 0 offset: 5 } partitions { topic: 't' partition: 1 offset: "
    "9 } ";

class ForwardedCallTest : public testing::Test, public ForwardingCluster {
 protected:
  struct Sent {
    NodeId node;
    std::string request;
    std::shared_ptr<Answered> done;  // empty once it has run
  };

  ForwardedCallTest() { gate_.Open(); }

  NodeId Self() const override { return NodeId(1); }
  std::vector<NodeId> Brokers() const override { return {NodeId(1), NodeId(2), NodeId(3)}; }
  bool IsLive(NodeId node) const override { return !dead_.contains(node); }
  uint32_t PartitionCount(std::string_view) const override { return 2; }
  std::vector<uint32_t> PartitionCounts(std::string_view) const override { return {2}; }
  absl::StatusOr<NodeId> LeaderOf(std::string_view, uint32_t partition) const override {
    if (IsLive(leaders_.at(partition))) return leaders_.at(partition);
    return MakeError(Reason::LEADER_UNKNOWN, "no leader");
  }
  absl::StatusOr<NodeId> Controller() const override { return Self(); }
  void Send(NodeId node, Rpc, const RequestContext& caller, std::string request,
            Answered done) override {
    const auto held = std::make_shared<Answered>(std::move(done));
    sent_.push_back({node, std::move(request), held});
    EXPECT_TRUE(caller.cancellation->Notify([held] {
      if (*held) std::exchange(*held, nullptr)(MakeError(Reason::CANCELLED, "cancelled"));
    }));
  }

  template <class ProtoRequest>
  void Begin(Rpc rpc, const std::string& text) {
    ProtoRequest request;
    ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, &request));
    caller_.deadline = scheduler_.Now() + 20 * kSecond;
    caller_.cancellation = std::make_shared<Cancellation>();
    caller_.client = std::make_shared<ClientShare>();
    ForwardedCall::Begin({*this, gate_, workers_, scheduler_.clock(), *executor_}, rpc, caller_,
                         PlanCall(rpc, request, *this, scheduler_.Now()),
                         [this](const absl::StatusOr<google::protobuf::Message*>& reply) {
                           status_ = reply.status();
                           if (reply.ok()) reply_ = (*reply)->SerializeAsString();
                         });
    scheduler_.RunFor(kMillisecond);
  }
  void Produce(const std::string& text) { Begin<v1::ProduceRequest>(Rpc::kProduce, text); }
  void Fetch(const std::string& text) { Begin<v1::FetchRequest>(Rpc::kFetch, text); }
  void Answer(size_t attempt, absl::StatusOr<std::string> answer) {
    ASSERT_LT(attempt, sent_.size());
    std::exchange(*sent_[attempt].done, nullptr)(std::move(answer));
    scheduler_.RunFor(50 * kMillisecond);
  }
  static std::string Produced(const std::vector<Reason>& reasons) {
    v1::ProduceReply reply;
    for (const Reason reason : reasons) {
      v1::ProduceResult& result = *reply.add_results();
      if (reason != Reason::OK) EncodeStatus(MakeError(reason, "why"), result.mutable_error());
    }
    return reply.SerializeAsString();
  }
  static std::string Fetched(int64_t next_offset, size_t bytes) {
    v1::FetchReply reply;
    v1::FetchResult& result = *reply.add_results();
    result.set_topic("t");
    result.set_next_offset(next_offset);
    result.set_batches(std::string(bytes, 'x'));
    return reply.SerializeAsString();
  }
  template <class Message>
  static Message Parse(const std::string& bytes) {
    Message message;
    EXPECT_TRUE(message.ParseFromString(bytes));
    return message;
  }
  Reason ReasonOfItem(int item) {
    return ReasonOf(DecodeStatus(Parse<v1::ProduceReply>(reply_).results(item).error()));
  }

  SimScheduler scheduler_{1};
  const std::unique_ptr<Executor> executor_ = scheduler_.NewExecutor("worker");
  Gate gate_{scheduler_.clock()};
  WorkPool workers_{std::vector<Executor*>{executor_.get()}};
  std::map<uint32_t, NodeId> leaders_ = {{0, NodeId(2)}, {1, NodeId(3)}};
  std::set<NodeId> dead_;
  RequestContext caller_;
  std::deque<Sent> sent_;
  std::optional<absl::Status> status_;
  std::string reply_;
};

TEST_F(ForwardedCallTest, ARefusedWriteFollowsTheLeader) {
  Produce(kPlain);
  leaders_[0] = NodeId(3);
  Answer(0, Produced({Reason::NOT_LEADER}));
  Answer(1, Produced({Reason::OK}));
  EXPECT_EQ(sent_.at(1).node, NodeId(3));
  EXPECT_EQ(sent_.at(1).request, sent_.at(0).request);
  EXPECT_EQ(ReasonOfItem(0), Reason::OK);
}

TEST_F(ForwardedCallTest, AnAppendWithoutAProducerIsNotRepeatedAfterAnUnknownOutcome) {
  Begin<v1::AppendRequest>(Rpc::kAppend, "topic: 't' partition: 0 expected { offset: 5 }");
  Answer(0, MakeError(Reason::UNAVAILABLE, "reset"));
  EXPECT_EQ(sent_.size(), 1u);
  EXPECT_EQ(ReasonOf(status_.value()), Reason::UNAVAILABLE);
}

TEST_F(ForwardedCallTest, TheConflictOfARetryStandsOnlyIfTheLogHasPassedItsOffset) {
  const auto after_conflict_at = [this](const char* end) {
    Begin<v1::AppendRequest>(
        Rpc::kAppend, "topic: 't' partition: 0 expected { offset: 5 } records { producer_id: 7 }");
    Answer(sent_.size() - 1, MakeError(Reason::UNAVAILABLE, "reset"));
    absl::Status conflict = MakeError(Reason::OFFSET_CONFLICT, "why");
    SetErrorDetail("log_end", end, &conflict);
    Answer(sent_.size() - 1, conflict);
    return std::pair(ReasonOf(status_.value()), ErrorDetail("outcome", *status_));
  };
  EXPECT_EQ(after_conflict_at("6"), std::pair(Reason::OFFSET_CONFLICT, std::string()));
  EXPECT_EQ(after_conflict_at("4").first, Reason::OUTCOME_UNKNOWN);
}

TEST_F(ForwardedCallTest, AConflictOfKeysAfterALostAnswerStandsOnlyBeyondThePosition) {
  const auto after_conflict_at = [this](const char* end) {
    Begin<v1::KeyAppendRequest>(
        Rpc::kAppendIfKeysUnchanged,
        "topic: 't' partition: 0 since { offset: 5 } records { producer_id: 7 }");
    Answer(sent_.size() - 1, MakeError(Reason::UNAVAILABLE, "reset"));
    absl::Status conflict = MakeError(Reason::OFFSET_CONFLICT, "why");
    SetErrorDetail("log_end", end, &conflict);
    Answer(sent_.size() - 1, conflict);
    return ReasonOf(status_.value());
  };
  EXPECT_EQ(after_conflict_at("6"), Reason::OFFSET_CONFLICT);
  EXPECT_EQ(after_conflict_at("4"), Reason::OUTCOME_UNKNOWN);
}

TEST_F(ForwardedCallTest, OnlyAnIdempotentItemIsRepeatedAfterAnUnknownOutcome) {
  Produce(std::string(kPlain) + " items { partition: 0 records { producer_id: 7 } }");
  Answer(0, MakeError(Reason::UNAVAILABLE, "reset"));
  Answer(1, Produced({Reason::OK}));
  const auto repeated = Parse<v1::ProduceRequest>(sent_.at(1).request);
  ASSERT_EQ(repeated.items_size(), 1);
  EXPECT_EQ(repeated.items(0).records().producer_id(), 7);
  EXPECT_EQ(ReasonOfItem(0), Reason::UNAVAILABLE);
  EXPECT_EQ(ReasonOfItem(1), Reason::OK);
}

TEST_F(ForwardedCallTest, AnUnknownOutcomeOutlastsAFailoverThatNeverEnds) {
  Produce(kIdempotent);
  dead_.insert(NodeId(2));
  EXPECT_TRUE(scheduler_.RunUntil([this] { return status_.has_value(); }));
  EXPECT_LT(scheduler_.Now(), caller_.deadline);
  EXPECT_EQ(ReasonOf(status_.value()), Reason::OUTCOME_UNKNOWN);
}

TEST_F(ForwardedCallTest, AnUnknownOutcomeOutlastsAFinalRefusal) {
  Produce(kIdempotent);
  Answer(0, Produced({Reason::OUTCOME_UNKNOWN}));
  Answer(1, MakeError(Reason::PERMISSION_DENIED, "revoked"));
  EXPECT_EQ(ReasonOf(status_.value()), Reason::PERMISSION_DENIED);
  EXPECT_EQ(ErrorDetail("outcome", status_.value()), "UNKNOWN");
}

TEST_F(ForwardedCallTest, ARepeatedCommitDoesNotDenyTheFirstOne) {
  v1::CommitOffsetsReply refused;
  refused.add_results();
  EncodeStatus(MakeError(Reason::PARTITION_NOT_HELD, "why"),
               refused.add_results()->mutable_error());
  for (const Reason first : {Reason::NOT_LEADER, Reason::UNAVAILABLE}) {
    sent_.clear();
    Begin<v1::CommitOffsetsRequest>(Rpc::kCommitOffsets, "group: 'g'");
    Answer(0, MakeError(first, "why"));
    Answer(1, refused.SerializeAsString());
    const auto reply = Parse<v1::CommitOffsetsReply>(reply_);
    ASSERT_EQ(reply.results_size(), 2);
    EXPECT_FALSE(reply.results(0).has_error());
    const absl::Status error = DecodeStatus(reply.results(1).error());
    EXPECT_EQ(ReasonOf(error), Reason::PARTITION_NOT_HELD);
    EXPECT_EQ(OutcomeOf(error), InfoOf(first).outcome);
  }
}

TEST_F(ForwardedCallTest, AnUnknownOutcomeSurvivesTheWayBetweenBrokers) {
  const absl::Status refusal = MakeError(Reason::TOPIC_EXISTS, "why");
  for (const absl::Status& error : {refusal, AfterUnknownOutcome(refusal)})
    EXPECT_EQ(FromPeerGrpcStatus(ToPeerGrpcStatus(error)), error);
}

TEST(StatusCodec, ARefusalAfterAnUnknownOutcomeDoesNotAdviseARetry) {
  v1::Status encoded;
  EncodeStatus(AfterUnknownOutcome(MakeError(Reason::OVERLOADED, "why")), &encoded);
  EXPECT_EQ(ErrorDetail("advice", DecodeStatus(encoded)), InfoOf(Reason::OUTCOME_UNKNOWN).advice);
}

TEST_F(ForwardedCallTest, AListingFollowsACoordinatorThatHasMoved) {
  const auto listed = [](const char* group) {
    v1::ListGroupsReply reply;
    reply.add_groups()->set_group(group);
    return reply.SerializeAsString();
  };
  Begin<v1::ListGroupsRequest>(Rpc::kListGroups, "");
  Answer(0, listed("a"));
  leaders_[1] = NodeId(2);
  Answer(1, MakeError(Reason::LEADER_UNKNOWN, "it has moved"));
  Answer(2, listed("b"));
  EXPECT_EQ(sent_.at(2).node, NodeId(2));
  for (const size_t attempt : {1, 2})
    EXPECT_THAT(Parse<v1::ListGroupsRequest>(sent_.at(attempt).request).required_features(),
                testing::ElementsAre("coordinators:1"));
  EXPECT_EQ(Parse<v1::ListGroupsReply>(reply_).groups_size(), 2);
}

TEST_F(ForwardedCallTest, AnItemIsNotAppendedBehindALaterOne) {
  Produce(std::string(kPlain) + " items { partition: 0 records { records { value: 'b' } } }");
  Answer(0, Produced({Reason::NOT_LEADER, Reason::OK}));
  EXPECT_EQ(sent_.size(), 1u);
  EXPECT_EQ(ReasonOfItem(0), Reason::LEADER_UNKNOWN);
}

TEST_F(ForwardedCallTest, ASequenceGapThatAFailoverLeavesIsClosed) {
  Produce(std::string(kIdempotent) + " items { partition: 0 records { producer_id: 7 } }");
  Answer(0, Produced({Reason::NOT_LEADER, Reason::OUT_OF_ORDER_SEQUENCE}));
  Answer(1, Produced({Reason::OK, Reason::OK}));
  EXPECT_EQ(ReasonOfItem(1), Reason::OK);
}

TEST_F(ForwardedCallTest, AWaitingFetchEndsWithTheFirstLeaderThatHasRecords) {
  Fetch(std::string(kTwoPartitions) + "min_bytes: 1 max_wait_ms: 10000");
  EXPECT_EQ(Parse<v1::FetchRequest>(sent_.at(0).request).max_wait_ms(), 0u);
  Answer(0, Fetched(5, 0));
  Answer(1, Fetched(9, 0));
  EXPECT_GT(Parse<v1::FetchRequest>(sent_.at(2).request).max_wait_ms(), 9000u);
  Answer(3, Fetched(10, 100));
  const auto reply = Parse<v1::FetchReply>(reply_);
  ASSERT_EQ(reply.results_size(), 2);
  EXPECT_FALSE(reply.results(0).has_error());
  EXPECT_EQ(reply.results(0).next_offset(), 5);
  EXPECT_EQ(reply.results(1).next_offset(), 10);
}

TEST_F(ForwardedCallTest, OnlyTheFirstBatchOfAFetchExceedsItsLimit) {
  Fetch(std::string(kTwoPartitions) + "max_bytes: 1000");
  Answer(0, Fetched(6, 50'000));
  Answer(1, Fetched(10, 50'000));
  const auto reply = Parse<v1::FetchReply>(reply_);
  ASSERT_EQ(reply.results_size(), 2);
  const int served = reply.results(0).batches().empty() ? 1 : 0;
  EXPECT_EQ(reply.results(served).batches().size(), 50'000u);
  EXPECT_EQ(reply.results(1 - served).batches(), "");
  EXPECT_EQ(reply.results(0).next_offset(), served == 0 ? 6 : 5);
  EXPECT_EQ(reply.results(1).next_offset(), served == 1 ? 10 : 9);
  EXPECT_EQ(gate_.memory_used(MemoryUse::kReplies), 0u);
}

TEST_F(ForwardedCallTest, APartitionWithoutALeaderDelaysTheOthersOnlyForAnElection) {
  dead_.insert(NodeId(3));
  Fetch(kTwoPartitions);
  Answer(0, Fetched(6, 10));
  scheduler_.RunFor(6 * kSecond);
  const auto reply = Parse<v1::FetchReply>(reply_);
  ASSERT_EQ(reply.results_size(), 2);
  EXPECT_EQ(ReasonOf(DecodeStatus(reply.results(1).error())), Reason::LEADER_UNKNOWN);
  EXPECT_EQ(reply.results(1).next_offset(), 9);
}

TEST_F(ForwardedCallTest, ACallerThatLeavesEndsEveryAttempt) {
  Fetch(kTwoPartitions);
  EXPECT_GT(gate_.memory_used(MemoryUse::kStreams), 0u);
  caller_.cancellation->Cancel();
  scheduler_.RunFor(kMillisecond);
  EXPECT_EQ(ReasonOf(status_.value()), Reason::CANCELLED);
  EXPECT_EQ(gate_.memory_used(MemoryUse::kStreams), 0u);
  EXPECT_EQ(scheduler_.events_waiting(), 0u);
}

}  // namespace
}  // namespace varve::server
