// upgrade.hold and its finalization.
#include "tests/server/controller/operated_cluster.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class HeldUpgradeTest : public OperatedClusterTest {
 protected:
  static constexpr uint32_t kOld = kLeastFeatureLevel, kNew = kFeatureLevel12;

  void Install(size_t i, uint32_t level, bool hold) {
    cluster_->node(i).SetMaxFeatureLevel(level);
    cluster_->node(i).SetHoldUpgrade(hold);
    Restart(i);
  }
  void StartOld(size_t brokers) {
    SimNodeOptions options;
    options.max_feature_level = kOld;
    Start(brokers, options);
  }
  uint32_t Level() { return Ask(kGetClusterCall, v1::GetClusterRequest{}).value().feature_level(); }
  absl::StatusOr<v1::SetBrokerDutyReply> Finalize(NodeId node = {}) {
    return Ask(kSetBrokerDutyCall, DutyRequestOf({.node = node, .finalize_upgrade = true}));
  }
};

TEST_F(HeldUpgradeTest, ANewClusterHasNothingToHold) {
  SimNodeOptions options;
  options.hold_upgrade = true;
  Start(3, options);
  EXPECT_EQ(Level(), kMaxFeatureLevel);
  EXPECT_THAT(Causes(ConditionCode::kUpgradeHeld), IsEmpty());
  EXPECT_EQ(Finalize().value().previous_feature_level(), kMaxFeatureLevel);
  EXPECT_EQ(ReasonOf(Finalize(NodeId(1)).status()), Reason::INVALID_REQUEST);
}

TEST_F(HeldUpgradeTest, ASingleBrokerGoesBackAndHoldsTheNextUpgradeToo) {
  StartOld(1);
  Install(0, kNew, true);
  Install(0, kOld, false);
  Install(0, kNew, true);
  EXPECT_EQ(Level(), kOld);
  EXPECT_THAT(Reasons("feature_level_held"), ElementsAre(HasSubstr("upgrade.hold")));
  EXPECT_EQ(Finalize().value().feature_level(), kNew);
  EXPECT_THAT(Reasons("feature_level_raised"), ElementsAre(HasSubstr("an operator")));
  Install(0, kFeatureLevel13, true);
  EXPECT_EQ(Level(), kNew);
}

TEST_F(HeldUpgradeTest, OneBrokerHoldsUnderEveryControllerUntilItsSettingGoes) {
  StartOld(3);
  for (size_t i = 0; i < 3; ++i) Install(i, kNew, i == 2);
  for (size_t i = 0; i < 3; ++i) {
    cluster_->node(i).Crash();
    Pass(5);
    Restart(i);
    EXPECT_EQ(Level(), kOld);
    EXPECT_THAT(Causes(ConditionCode::kUpgradeHeld), ElementsAre(HasSubstr("set on node 3;")));
  }
  Install(2, kNew, false);
  EXPECT_EQ(Level(), kNew);
}

TEST_F(HeldUpgradeTest, FinalizingNamesTheBrokerThatIsOldOrDown) {
  StartOld(3);
  for (size_t i = 0; i < 2; ++i) Install(i, kNew, true);
  EXPECT_THAT(MessageOf(Finalize().status()), HasSubstr("node 3 supports only level 11"));
  Install(2, kNew, true);
  cluster_->node(1).Stop();
  Pass(5);
  EXPECT_THAT(MessageOf(Finalize().status()), HasSubstr("node 2 is down"));
  Restart(1);
  EXPECT_EQ(Finalize().value().previous_feature_level(), kOld);
  EXPECT_EQ(Level(), kNew);
  EXPECT_THAT(Causes(ConditionCode::kUpgradeHeld), IsEmpty());
}

}  // namespace

}  // namespace varve::server
