// The cluster's settings in simulated clusters.
#include <map>

#include "server/cluster/catalogue.h"
#include "server/cluster/stored_settings.h"
#include "tests/server/controller/operated_cluster.h"

namespace varve::server {
namespace {

using testing::Each;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class SettingsControlTest : public OperatedClusterTest {
 protected:
  static constexpr const char* kName = "kafka.offsets_retention";

  ~SettingsControlTest() override { cluster_.reset(); }
  void StartWithFiles(size_t brokers, uint32_t level = kMaxFeatureLevel) {
    SimNodeOptions options;
    options.max_feature_level = level;
    options.settings = [this](NodeId node) {
      const auto at = files_.find(node.value());
      return at == files_.end() ? SettingTexts() : SettingTexts{{kName, at->second}};
    };
    Start(brokers, options);
  }
  std::vector<std::string> Acting() {
    std::vector<std::string> values;
    for (size_t i = 0; i < cluster_->size(); ++i)
      if (cluster_->node(i).running())
        values.push_back(Settings(i).Text(ClusterSetting::kOffsetsRetention));
    return values;
  }
  const ClusterSettings& Settings(size_t i) {
    return cluster_->node(i).broker().catalogue().settings();
  }
  absl::Status Set(const std::string& name, const std::string& value) {
    const size_t follower = (ControllerIndex() + 1) % cluster_->size();
    return cluster_->Ask(follower, kAlterClusterSettingsCall, SettingChangeOf(name, value))
        .status();
  }
  std::vector<std::string> Differences() { return Causes(ConditionCode::kSettingDiffers); }

  std::map<uint32_t, std::string> files_;
};

TEST_F(SettingsControlTest, ABrokerThatLacksASettingFollowsQuietly) {
  files_ = {{2, "90d"}, {3, "90d"}};
  StartWithFiles(3);
  EXPECT_THAT(Acting(), Each("90d"));
  files_.clear();
  for (size_t i = 0; i < 3; ++i) Restart(i);
  EXPECT_THAT(Acting(), Each("90d"));
  EXPECT_THAT(Differences(), IsEmpty());
  EXPECT_THAT(Reasons("setting_differs"), IsEmpty());
}

TEST_F(SettingsControlTest, AFileThatDiffersLaterIsReportedUnderEveryController) {
  StartWithFiles(3);
  files_ = {{3, "1h"}, {4, "1h"}};
  Restart(2);
  cluster_->AddNode();
  ASSERT_TRUE(cluster_->AwaitReady());
  Pass(2);
  EXPECT_EQ(Reasons("setting_differs").size(), 2u);
  Restart(ControllerIndex());
  EXPECT_THAT(Acting(), Each("168h"));
  EXPECT_THAT(Differences(),
              ElementsAre(HasSubstr("nodes 3, 4; to use that value: varve cluster settings --set "
                                    "kafka.offsets_retention=1h")));
  ASSERT_EQ(Set(kName, "60m"), absl::OkStatus());
  Pass(1);
  EXPECT_THAT(Acting(), Each("60m"));
  EXPECT_THAT(Differences(), IsEmpty());
}

TEST_F(SettingsControlTest, ASingleBrokerTakesItsNewFileUnlessThatLosesData) {
  files_ = {{1, "30d"}};
  StartWithFiles(1);
  files_ = {{1, "90d"}};
  Restart(0);
  EXPECT_THAT(Acting(), Each("90d"));
  EXPECT_THAT(Reasons("cluster_setting_changed"), ElementsAre(HasSubstr("configurations")));
  files_ = {{1, "1d"}};
  Restart(0);
  EXPECT_THAT(Acting(), Each("90d"));
  EXPECT_THAT(Differences(), ElementsAre(HasSubstr("is 90d in the cluster, but 1d")));
}

TEST_F(SettingsControlTest, FilesRuleBelowLevel13AndTheUpgradeStoresTheSafest) {
  files_ = {{1, "1d"}, {3, "90d"}};
  StartWithFiles(3, kFeatureLevel12);
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_THAT(Acting(), ElementsAre("1d", "168h", "90d"));
    EXPECT_EQ(Settings(i).stored(), nullptr);
    EXPECT_EQ(ReasonOf(Set(kName, "2d")), Reason::UNSUPPORTED_FEATURE);
    cluster_->node(i).SetMaxFeatureLevel(kFeatureLevel13);
    Restart(i);
  }
  EXPECT_THAT(Acting(), Each("90d"));
  EXPECT_TRUE(Settings(0).stored()->upgraded());
  EXPECT_THAT(Differences(), ElementsAre(HasSubstr("1d in the configuration of node 1")));
}

TEST_F(SettingsControlTest, ConcurrentChangesAllTakeEffect) {
  StartWithFiles(3);
  const std::vector<std::string> names = {"group.share.max.size", "kafka.auto_create_partitions",
                                          "rebalance.moves_per_broker"};
  int done = 0;
  for (size_t i = 0; i < 3; ++i)
    (cluster_->node(i).broker().service().*kAlterClusterSettingsCall)(
        cluster_->Context(), SettingChangeOf(names[i], "9"),
        [&done](const absl::StatusOr<v1::AlterClusterSettingsReply>& reply) {
          done += reply.ok();
        });
  Pass(2);
  EXPECT_EQ(done, 3);
  for (const std::string& name : names)
    EXPECT_EQ(Settings(0).Text(FindClusterSetting(name)->id), "9");
}

TEST_F(SettingsControlTest, BadChangesAreRefusedWithTheirCause) {
  StartWithFiles(3);
  const StoredSettings before = *Settings(0).stored();
  for (const auto& [name, value, cause] : std::vector<std::array<std::string, 3>>{
           {kName, "1s", "allowed is a duration from 1m"},
           {"backup.retension", "1d", "the nearest is backup.retention"},
           {"log.level", "debug", "a setting of each broker"},
           {"num.partitions", "2", "kafka.auto_create_partitions"},
           {"backup.retention", "1d", "needs object_store.url"},
           {"restore.sources", "/backups", "takes URLs"},
           {"security.authentication", "required", "would lock out this client"}})
    EXPECT_THAT(MessageOf(Set(name, value)), HasSubstr(cause));
  EXPECT_EQ(*Settings(0).stored(), before);
}

}  // namespace
}  // namespace varve::server
