#include "server/transactions/marker_holds.h"

#include <gtest/gtest.h>

namespace varve::server::marker_holds_test {

const TopicId kHeldTopic;
const MarkerHolds::Holder kFirstHolder{NodeId(1), 1};
const MarkerHolds::Holder kSecondHolder{NodeId(2), 1};
const MonoTime kHoldStart{1};

MissingMarker MarkerOfDecision(uint64_t decision) {
  MissingMarker missing;
  missing.marker.decision = decision;
  return missing;
}

TEST(MarkerHoldsTest, WaitsForEarlierMarkersAndDelaysLaterOnesOfItsTopic) {
  MarkerHolds holds;
  EXPECT_FALSE(
      holds.Hold(kHoldStart, kHeldTopic, kFirstHolder, kSecond, {MarkerOfDecision(1)}).ok());
  EXPECT_FALSE(holds.Delays(kHoldStart, MarkerOfDecision(1)));
  const uint64_t id =
      holds.Hold(kHoldStart, kHeldTopic, kFirstHolder, kSecond, {MarkerOfDecision(2)}).value();
  EXPECT_TRUE(holds.Delays(kHoldStart, MarkerOfDecision(2)));
  MissingMarker elsewhere = MarkerOfDecision(2);
  elsewhere.partition.topic.bytes[0] = 1;
  EXPECT_FALSE(holds.Delays(kHoldStart, elsewhere));
  EXPECT_EQ(holds.Release(kHoldStart, kHeldTopic, kFirstHolder), id);
  EXPECT_FALSE(holds.Delays(kHoldStart, MarkerOfDecision(2)));
}

TEST(MarkerHoldsTest, ASecondHolderKeepsTheHoldButCannotExtendIt) {
  MarkerHolds holds;
  const uint64_t id = holds.Hold(kHoldStart, kHeldTopic, kFirstHolder, kSecond, {}).value();
  EXPECT_EQ(holds.Hold(kHoldStart, kHeldTopic, kSecondHolder, 9 * kSecond, {}).value(), id);
  EXPECT_EQ(holds.Release(kHoldStart, kHeldTopic, kFirstHolder), id);
  EXPECT_TRUE(holds.Delays(kHoldStart, MarkerOfDecision(1)));
  EXPECT_FALSE(holds.Delays(kHoldStart + kSecond, MarkerOfDecision(1)));
  EXPECT_EQ(holds.Release(kHoldStart + kSecond, kHeldTopic, kSecondHolder), 0U);
}

TEST(MarkerHoldsTest, ALateRequestToANewLeaderDoesNotRestoreTheHold) {
  MarkerHolds old_leader;
  MarkerHolds new_leader;
  old_leader.Reset(Term(1));
  new_leader.Reset(Term(2));
  const uint64_t id = old_leader.Hold(kHoldStart, kHeldTopic, kFirstHolder, kSecond, {}).value();
  ASSERT_TRUE(new_leader.Hold(kHoldStart, kHeldTopic, kFirstHolder, kSecond, {}).ok());
  EXPECT_NE(new_leader.Release(kHoldStart, kHeldTopic, kFirstHolder), id);
}

}  // namespace varve::server::marker_holds_test
