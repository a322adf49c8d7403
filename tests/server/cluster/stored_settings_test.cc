#include "server/cluster/stored_settings.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <vector>

#include "server/cluster/cluster_settings.h"
#include "server/config/settings.h"

namespace varve::server {
namespace {

const std::set<NodeId> kThreeFounders = {NodeId(1), NodeId(2), NodeId(3)};
using ThreeValues = std::array<const char*, 3>;  // null: that broker's file lacks the setting

void ReportValues(std::string_view name, const ThreeValues& values, StoredSettings* settings,
                  std::array<uint32_t, 3> order = {1, 2, 3}) {
  for (const uint32_t node : order) {
    SettingTexts file;
    if (values[node - 1] != nullptr) file.emplace(name, values[node - 1]);
    settings->NoteFile(NodeId(node), file);
    settings->FollowFiles(kThreeFounders);
  }
}

// The result must not depend on who reports first.
void ExpectSeeded(bool upgraded, std::string_view name, const ThreeValues& values,
                  std::string_view expected) {
  std::array<uint32_t, 3> order = {1, 2, 3};
  do {
    StoredSettings settings(kThreeFounders, upgraded);
    ReportValues(name, values, &settings, order);
    EXPECT_EQ(settings.ValueOf(*FindClusterSetting(name)), expected) << name << " " << order[0];
    EXPECT_EQ(StoredSettings::Decode(settings.Encode()).value(), settings);
  } while (std::ranges::next_permutation(order).found);
}

// Returns the value after the brokers of a new cluster have had these files, one after another.
std::string ValueAfterFiles(std::string_view name, const std::vector<ThreeValues>& files) {
  StoredSettings settings(kThreeFounders, /*upgraded=*/false);
  for (const ThreeValues& values : files) ReportValues(name, values, &settings);
  return settings.ValueOf(*FindClusterSetting(name));
}

TEST(StoredSettingsTest, TheTablesAgree) {
  EXPECT_TRUE(std::ranges::equal(ClusterSettingRows(), SettingsOfCluster(), {},
                                 &ClusterSettingRow::name, &Setting::key));
  for (const Setting& setting : AllSettings())
    EXPECT_EQ(setting.description.find("every broker the same value"), std::string::npos);
}

TEST(StoredSettingsTest, ANewClusterTakesTheSafestValueThatIsGiven) {
  ExpectSeeded(false, "backup.retention", {"1d", "90d", nullptr}, "90d");
  ExpectSeeded(false, "backup.retention", {"1d", nullptr, nullptr}, "1d");
  ExpectSeeded(false, "backup.interval", {"0s", "1h", nullptr}, "1h");
  ExpectSeeded(false, "rebalance.dead_after", {"0s", "1h", nullptr}, "0s");
  ExpectSeeded(false, "security.authentication", {"off", "required", "optional"}, "required");
  ExpectSeeded(false, "restore.sources", {"s3://a, s3://b", "s3://b", nullptr}, "s3://b");
}

TEST(StoredSettingsTest, AnUpgradeAlsoCountsTheDefaultsThatActed) {
  ExpectSeeded(true, "backup.retention", {"90d", "90d", nullptr}, "90d");
  ExpectSeeded(true, "backup.retention", {"1d", "2d", nullptr}, "7d");
  ExpectSeeded(true, "backup.retention", {"1d", "2d", "1d"}, "2d");
  ExpectSeeded(true, "max_clock_step", {"1h", "2h", nullptr}, "1h");
  ExpectSeeded(true, "security.authentication", {"required", nullptr, "optional"}, "required");
  ExpectSeeded(true, "security.allow_plaintext_passwords", {"true", "true", nullptr}, "false");
  ExpectSeeded(true, "security.allow_plaintext_passwords", {"true", "true", "true"}, "true");
}

TEST(StoredSettingsTest, LaterFilesCountOnlyIfAllAgreeAndNothingIsLost) {
  const ThreeValues none = {}, month = {"30d", "720h", "30d"};
  EXPECT_EQ(ValueAfterFiles("backup.retention", {none, {"1d", "1d", nullptr}}), "7d");
  EXPECT_EQ(ValueAfterFiles("backup.retention", {none, {"1d", "1d", "1d"}}), "1d");
  EXPECT_EQ(ValueAfterFiles("backup.retention", {month, none}), "30d");
  EXPECT_EQ(ValueAfterFiles("backup.retention", {month, {"1d", "1d", "1d"}}), "30d");
  EXPECT_EQ(ValueAfterFiles("backup.retention", {month, {"90d", "90d", "90d"}}), "90d");
  const ThreeValues required = {"required", "required", "required"};
  const ThreeValues optional = {"optional", "optional", "optional"};
  EXPECT_EQ(ValueAfterFiles("security.authentication", {none, optional, required}), "required");
  EXPECT_EQ(ValueAfterFiles("security.authentication", {required, optional, none}), "required");
  const char* plaintext = "security.allow_plaintext_passwords";
  const ThreeValues allowed = {"true", "true", "true"};
  EXPECT_EQ(ValueAfterFiles(plaintext, {none, allowed, {"true", nullptr, nullptr}}), "true");
  EXPECT_EQ(ValueAfterFiles(plaintext, {allowed, none}), "false");
}

TEST(StoredSettingsTest, AnOperatorsValueStaysUntilItIsUnset) {
  const ClusterSettingRow& row = RowOf(ClusterSetting::kBackupRetention);
  StoredSettings settings(kThreeFounders, /*upgraded=*/true);
  settings.Set(row, "2d");
  ReportValues(row.name, {"90d", "90d", "90d"}, &settings);
  EXPECT_EQ(settings.ValueOf(row), "2d");
  EXPECT_EQ(settings.DifferingFiles(row).size(), 3u);
  settings.Unset(row);
  settings.FollowFiles(kThreeFounders);
  EXPECT_EQ(settings.ValueOf(row), "90d");
}

TEST(ClusterSettingsTest, ABrokerFollowsTheClusterButIsNeverWeakerThanItsFile) {
  using enum ClusterSetting;
  ClusterSettings settings;
  int changes = 0;
  const auto subscription = settings.Subscribe([&changes] { ++changes; });
  const SettingTexts file = {{"security.authentication", "required"},
                             {"security.allow_plaintext_passwords", "false"},
                             {"kafka.offsets_retention", "90d"}};
  settings.SetFile(NodeId(2), file);
  StoredSettings stored(kThreeFounders, /*upgraded=*/true);
  stored.NoteFile(NodeId(1), {});
  stored.Set(RowOf(kAuthentication), "optional");
  stored.Set(RowOf(kAllowPlaintextPasswords), "true");
  settings.SetStored(std::make_shared<StoredSettings>(stored));
  EXPECT_EQ(settings.Text(kOffsetsRetention), "90d") << "its report is still awaited";
  stored.NoteFile(NodeId(2), file);
  stored.Set(RowOf(kOffsetsRetention), "1h");
  settings.SetStored(std::make_shared<StoredSettings>(stored));
  EXPECT_EQ(settings.Duration(kOffsetsRetention), 3600 * kSecond);
  EXPECT_EQ(settings.Text(kAuthentication), "required");
  EXPECT_FALSE(settings.Flag(kAllowPlaintextPasswords));
  settings.SetFile(NodeId(2), {{"security.authentication", "off"}});
  EXPECT_EQ(settings.Text(kAuthentication), "optional");
  EXPECT_TRUE(settings.Flag(kAllowPlaintextPasswords));
  EXPECT_EQ(changes, 4);
}

}  // namespace
}  // namespace varve::server
