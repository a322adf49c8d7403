#include "common/base/health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "common/base/findings.h"
#include "common/base/strings.h"

namespace varve {
namespace {

using ::testing::ElementsAre;

class HealthTest : public ::testing::Test {
 protected:
  using enum ConditionCode;

  void State(uint32_t witness, ConditionCode code, uint32_t node, uint64_t group = 0,
             std::vector<uint32_t> awaited = {}) {
    auto finding = MakeFinding<HealthFinding>(code, "");
    finding.node = node;
    finding.group_id = group;
    finding.awaited_nodes = std::move(awaited);
    brokers_[witness].conditions.push_back(finding);
  }
  // "CODE NODE/GROUP", indented for a consequence.
  std::vector<std::string> Shown(size_t limit = 100) {
    const HealthVerdict verdict = JudgeHealth(brokers_);
    std::vector<std::string> rows;
    for (const size_t i : DisplayOrder(verdict.conditions, verdict.causes, limit)) {
      const HealthFinding& one = verdict.conditions[i];
      rows.push_back(StrCat(verdict.causes.contains(i) ? "  " : "", one.code, " ", one.node, "/",
                            one.group_id));
    }
    return rows;
  }

  BrokerStatements brokers_{{1, {}}, {2, {}}, {3, {}}};
};

TEST_F(HealthTest, ABrokerThatIsCutOffIsTheCauseOfAllThatItReports) {
  State(1, kLeaderless, 0, 7, {2, 3});
  State(1, kLeaderless, 0, 8, {2});
  State(1, kBrokerUnreachable, 2);
  State(1, kBrokerUnreachable, 3);
  State(1, kNotReady, 1);
  State(2, kUnderReplicated, 0, 7, {1});
  brokers_[2].served_groups = {7};
  EXPECT_THAT(Shown(), ElementsAre("not_ready 1/0", "  broker_unreachable 1/0", "  leaderless 0/8",
                                   "  leader_unknown 1/0", "  under_replicated 0/7"));
}

TEST_F(HealthTest, AnAnnouncedAbsenceIsAWarningUntilAPartitionStops) {
  brokers_[1].notes = {MakeFinding<HealthFinding>(kPlannedRestart, "")};
  brokers_[1].notes[0].node = 3;
  EXPECT_THAT(Shown(), ElementsAre());
  brokers_[3] = MissingStatement("host:1", "refused");
  EXPECT_EQ(JudgeHealth(brokers_).conditions.at(0).severity, "warning");
  State(1, kLeaderless, 0, 7, {3});
  EXPECT_THAT(Shown(), ElementsAre("broker_unreachable 3/0", "  leaderless 0/7"));
}

TEST_F(HealthTest, AContradictedBrokerIsNotHealthy) {
  State(1, kLeaderless, 0, 7);
  brokers_[2].served_groups = {7};
  EXPECT_THAT(Shown(), ElementsAre("leader_unknown 1/0"));
}

TEST_F(HealthTest, TheOnlySurvivorIsBelievedAndTheLimitKeepsTheCauses) {
  brokers_[2] = brokers_[3] = MissingStatement("host:1", "refused");
  State(1, kBrokerUnreachable, 2);
  State(1, kBrokerUnreachable, 3);
  State(1, kLeaderless, 0, 7, {2, 3});
  brokers_[1].conditions.back().age_ms = 9000;
  EXPECT_THAT(Shown(),
              ElementsAre("broker_unreachable 2/0", "  leaderless 0/7", "broker_unreachable 3/0"));
  EXPECT_THAT(Shown(2), ElementsAre("broker_unreachable 2/0", "broker_unreachable 3/0"));
}

TEST_F(HealthTest, AWarningHidesNeitherACriticalConditionNorAnUnrelatedOne) {
  State(2, kDiskSlow, 2);
  State(1, kLeaderless, 0, 7, {2});
  State(1, kUnderReplicated, 0, 8, {3});
  State(1, kUnderReplicated, 0, 9, {2});
  EXPECT_THAT(Shown(), ElementsAre("leaderless 0/7", "disk_slow 2/0", "  under_replicated 0/9",
                                   "under_replicated 0/8"));
}

TEST_F(HealthTest, NotesAreMergedApartFromTheConditions) {
  brokers_[1].notes = brokers_[3].notes = {MakeFinding<HealthFinding>(kPlannedCopy, "")};
  const HealthVerdict verdict = JudgeHealth(brokers_);
  EXPECT_TRUE(verdict.conditions.empty());
  ASSERT_EQ(verdict.notes.size(), 1u);
  EXPECT_THAT(verdict.notes[0].stated_by, ElementsAre(1u, 3u));
}

}  // namespace
}  // namespace varve
