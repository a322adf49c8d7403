#include "server/cluster/readiness.h"

#include <gtest/gtest.h>

#include <string_view>

namespace varve::server {
namespace {

// One letter for each broker: c is connected, x is stopped, and s is silent. Voters are capitals.
bool CutOffAmong(std::string_view brokers) {
  Configuration members;
  for (uint32_t i = 0; i < brokers.size(); ++i)
    (brokers[i] < 'a' ? members.voters : members.learners).push_back({NodeId{i}, ReplicaEpoch{1}});
  return IsCutOff(members, [&](NodeId node) {
    const char letter = brokers[node.value()];
    if (letter == 'c' || letter == 'C') return PeerContact::kConnected;
    return letter == 'x' || letter == 'X' ? PeerContact::kStopped : PeerContact::kSilent;
  });
}

TEST(CutOffTest, HoldsWhileTheSilentBrokersCouldRunAController) {
  for (const char* brokers : {"Sc", "CSS", "SSSc", "CSSc", "CCSSS", "CCSSSc", "CXSSSs", "CCSSSsc"})
    EXPECT_TRUE(CutOffAmong(brokers)) << brokers;
}

TEST(CutOffTest, DoesNotHoldWhileTheSilentBrokersLackAMajorityOfVoters) {
  for (const char* brokers : {"", "C", "Cs", "Xc", "CCS", "CXX", "CXS", "CCSs", "CXXSSss"})
    EXPECT_FALSE(CutOffAmong(brokers)) << brokers;
}

TEST(CutOffTest, DoesNotHoldOnTheLargerSide) {
  for (const char* brokers : {"CCSSScc", "SSSSScccccc", "CSScc"})
    EXPECT_FALSE(CutOffAmong(brokers)) << brokers;
}

class ReadinessTest : public testing::Test {
 protected:
  using enum Readiness::State;
  static constexpr Nanos kOnce = Readiness::kInterval;
  static constexpr Nanos kAlmost = Readiness::kPatience - kOnce;

  Readiness::State Observe(Nanos time, uint64_t applied, uint64_t newest, bool cut_off = false) {
    Readiness::State state = kCurrent;
    for (; time > 0; time -= kOnce)
      state = readiness_.Update({cut_off, Index{applied}, Index{newest}});
    return state;
  }
  Readiness::State Isolate(Nanos time) { return Observe(time, 5, 0, /*cut_off=*/true); }

  Readiness readiness_;
};

TEST_F(ReadinessTest, ContactRenewsThePatience) {
  for (int cut = 0; cut < 3; ++cut) {
    EXPECT_EQ(Observe(kOnce, 5, 5), kCurrent);
    EXPECT_EQ(Isolate(kAlmost), kCurrent);
  }
  EXPECT_EQ(Isolate(kOnce), kCutOff);
  EXPECT_EQ(Observe(kOnce, 5, 5), kCurrent);
}

TEST_F(ReadinessTest, ABrokerThatStartsCutOffGetsLessTime) {
  EXPECT_EQ(Isolate(Readiness::kPatienceAtStart), kCutOff);
}

TEST_F(ReadinessTest, ABrokerThatWasCutOffMustCatchUpFirst) {
  EXPECT_EQ(Isolate(Readiness::kPatience), kCutOff);
  EXPECT_EQ(Observe(kOnce, 5, 9), kBehind);
  EXPECT_EQ(Observe(kOnce, 8, 10), kBehind);
  EXPECT_EQ(Observe(kOnce, 9, 11), kCurrent);
}

TEST_F(ReadinessTest, ASteadyShortLagIsHarmless) {
  for (uint64_t index = 1; index < 200; ++index)
    ASSERT_EQ(Observe(kOnce, index, index + 30), kCurrent) << index;
}

TEST_F(ReadinessTest, ProgressDoesNotRenewThePatienceForLaterEntries) {
  EXPECT_EQ(Observe(kOnce, 5, 6), kCurrent);
  EXPECT_EQ(Observe(kAlmost, 5, 7), kCurrent);
  EXPECT_EQ(Observe(kOnce, 6, 7), kCurrent);
  EXPECT_EQ(Observe(kOnce, 6, 7), kBehind);
  EXPECT_EQ(Observe(kOnce, 7, 7), kCurrent);
}

TEST_F(ReadinessTest, TheLossOfTheControllerNeitherSuspendsNorResumes) {
  EXPECT_EQ(Observe(kAlmost, 5, 6), kCurrent);
  EXPECT_EQ(Observe(60 * kSecond, 5, 0), kCurrent);
  EXPECT_EQ(Observe(60 * kSecond, 5, 6), kBehind);
  EXPECT_EQ(Observe(60 * kSecond, 5, 0), kBehind);
}

}  // namespace
}  // namespace varve::server
