#include "server/partition/leader_call.h"

#include <gtest/gtest.h>

#include <deque>
#include <optional>

#include "common/base/error_outcome.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server::leader_call_test {
namespace {

constexpr NodeId kFirst{1}, kSecondLeader{2};

class LeaderCallTest : public testing::Test {
 protected:
  struct Attempt {
    NodeId node;
    Reply<int> reply;
  };

  void Begin(Repeat repeat) {
    for (const NodeId node : {kFirst, kSecondLeader}) view_.SetLive(node, true);
    view_.NoteLeader(kMetadataGroup, kFirst, Term(1));
    CallLeader<int>(
        owner_,
        {view_, scheduler_.clock(), *home_, kMetadataGroup, repeat, scheduler_.Now() + 10 * kSecond,
         cancellation_},
        [this](NodeId node, Reply<int> reply) {
          attempts_.push_back({node, std::move(reply)});
        },
        [this](absl::StatusOr<int> got) { result_ = std::move(got); });
  }
  // Answers the latest attempt, and waits for the next one.
  void Answer(absl::StatusOr<int> answer) {
    attempts_.back().reply(std::move(answer));
    scheduler_.RunFor(kSecond);
  }
  void ReplaceFrozenLeader() {
    view_.SetLive(kFirst, false);
    view_.NoteLeader(kMetadataGroup, kSecondLeader, Term(2));
    scheduler_.RunFor(kSecond);
  }

  SimScheduler scheduler_{1};
  std::unique_ptr<Executor> home_ = scheduler_.NewExecutor("home");
  ClusterView view_;
  Lifetime owner_;
  std::shared_ptr<Cancellation> cancellation_ = std::make_shared<Cancellation>();
  std::deque<Attempt> attempts_;
  std::optional<absl::StatusOr<int>> result_;
};

TEST_F(LeaderCallTest, AFrozenLeaderIsLeftForItsSuccessor) {
  Begin(Repeat::kIdempotent);
  ReplaceFrozenLeader();
  ASSERT_EQ(attempts_.size(), 2u);
  EXPECT_EQ(attempts_[1].node, kSecondLeader);
  attempts_[0].reply(1);
  Answer(MakeError(Reason::TOPIC_EXISTS, "exists"));
  EXPECT_EQ(ReasonOf(result_.value().status()), Reason::TOPIC_EXISTS);
  EXPECT_EQ(OutcomeOf(result_->status()), Outcome::UNKNOWN);
}

TEST_F(LeaderCallTest, AnUnrepeatableCallIsSentAgainOnlyAfterARefusal) {
  Begin(Repeat::kNever);
  Answer(MakeError(Reason::NOT_LEADER, "elsewhere"));
  ReplaceFrozenLeader();
  Answer(AfterUnknownOutcome(MakeError(Reason::SHUTTING_DOWN, "stopping")));
  EXPECT_EQ(attempts_.size(), 2u);
  EXPECT_EQ(OutcomeOf(result_.value().status()), Outcome::UNKNOWN);
}

TEST_F(LeaderCallTest, ACancelledCallBeginsNoFurtherAttempt) {
  Begin(Repeat::kIdempotent);
  attempts_[0].reply(MakeError(Reason::NOT_LEADER, "elsewhere"));
  scheduler_.RunFor(kMillisecond);
  cancellation_->Cancel();
  scheduler_.RunFor(kSecond);
  EXPECT_EQ(attempts_.size(), 1u);
  EXPECT_EQ(ReasonOf(result_.value().status()), Reason::CANCELLED);
}

TEST_F(LeaderCallTest, NothingRunsAfterTheOwnerHasEnded) {
  Begin(Repeat::kIdempotent);
  owner_.Renew();
  Answer(MakeError(Reason::NOT_LEADER, "elsewhere"));
  EXPECT_EQ(attempts_.size(), 1u);
  EXPECT_FALSE(result_);
}

TEST_F(LeaderCallTest, WithoutALeaderItEndsByItsDeadlineAndWasNotApplied) {
  Begin(Repeat::kIdempotent);
  view_.ForgetLeader(kMetadataGroup, kFirst);
  Answer(MakeError(Reason::NOT_LEADER, "elsewhere"));
  scheduler_.RunFor(9 * kSecond);
  EXPECT_EQ(ReasonOf(result_.value().status()), Reason::LEADER_UNKNOWN);
  EXPECT_EQ(OutcomeOf(result_->status()), Outcome::NOT_APPLIED);
}

}  // namespace
}  // namespace varve::server::leader_call_test
