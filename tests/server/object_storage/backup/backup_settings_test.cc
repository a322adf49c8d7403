// The backup follows changes of the cluster's settings, and a restore brings them along.
#include <gmock/gmock.h>

#include "server/cluster/catalogue.h"
#include "tests/server/object_storage/backup/backed_up_cluster.h"

namespace varve::server {
namespace {

void SetForCluster(BackedUpCluster& cluster, const std::string& name, const std::string& value) {
  const auto call = BackedUpCluster::Method(&Broker::service, kAlterClusterSettingsCall,
                                            SettingChangeOf(name, value));
  ASSERT_EQ(cluster.Await<v1::AlterClusterSettingsReply>(call).status(), absl::OkStatus());
}

TEST(BackupSettingsTest, TheScheduleAndTheRetentionChangeWithoutARestart) {
  BackedUpCluster live(5, 3, {.interval = 0});
  ASSERT_EQ(live.AwaitStart(), absl::OkStatus());
  live.sim.scheduler.RunFor(5 * kSecond);
  ASSERT_EQ(live.Points().size(), 0u);
  SetForCluster(live, "backup.interval", "1s");
  live.sim.scheduler.RunFor(10 * kSecond);
  SetForCluster(live, "backup.interval", "0s");
  live.sim.scheduler.RunFor(2 * kSecond);
  const size_t made = live.Points().size();
  EXPECT_GE(made, 9u);
  live.sim.scheduler.RunFor(10 * kSecond);
  EXPECT_EQ(live.Points().size(), made);
  SetForCluster(live, "backup.retention", "5s");
  live.sim.scheduler.RunFor(2 * kSecond);
  EXPECT_EQ(live.Points().size(), 1u);
}

TEST(BackupSettingsTest, ARestoredClusterHasTheSettingsOfItsPointUnlessItsFilesLoseNothing) {
  BackedUpCluster live(5, 3, {.interval = 0});
  ASSERT_EQ(live.AwaitStart(), absl::OkStatus());
  SetForCluster(live, "backup.retention", "90d");
  SetForCluster(live, "backup.interval", "1h");
  SetForCluster(live, "kafka.auto_create_partitions", "6");
  ASSERT_EQ(live.Backup().status(), absl::OkStatus());
  BackedUpCluster restored(6, 1, {.interval = 0}, RestoreOf(), live.bucket().objects());
  ASSERT_EQ(restored.AwaitStart(), absl::OkStatus());
  const ClusterSettings& settings = restored.sim.node(0).broker().catalogue().settings();
  EXPECT_EQ(settings.Text(ClusterSetting::kBackupRetention), "90d") << "the file says 7d";
  EXPECT_EQ(settings.Number(ClusterSetting::kAutoCreatePartitions), 6);
  EXPECT_EQ(settings.Duration(ClusterSetting::kBackupInterval), 0);
}

}  // namespace
}  // namespace varve::server
