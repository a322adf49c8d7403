// StoreFaultTest: a cluster with a plain and a tiered topic, whose store changes under it.
#ifndef VARVE_TESTS_SERVER_OBJECT_STORAGE_ARCHIVE_STORE_FAULT_TEST_H_
#define VARVE_TESTS_SERVER_OBJECT_STORAGE_ARCHIVE_STORE_FAULT_TEST_H_

#include <gmock/gmock.h>

#include "server/cluster/broker_watch.h"
#include "server/cluster/catalogue.h"
#include "tests/server/object_storage/archive/tiered_topic_test.h"

namespace varve::server {

class StoreFaultTest : public TieredTopicTest {
 protected:
  // The tiered topic "t" keeps all its records on the disks until Evict.
  void Begin(size_t nodes, BackupSettings options = {.interval = 0, .part_bytes = 32 << 10}) {
    Start(nodes, {{"remote.storage.enable", "true"}}, std::move(options));
    ASSERT_EQ(live_->CreateTopic("plain"), absl::OkStatus());
    plain_.clear();
  }
  void WritePlain(size_t bytes = 10) {
    plain_.push_back(StrCat(plain_.size(), std::string(bytes, 'p')));
    ASSERT_EQ(live_->Write({"plain", plain_.back()}).status(), absl::OkStatus());
  }
  void Evict() {
    ASSERT_TRUE(live_->Alter("t", {{"local.retention.bytes", "0"}}).ok());
    live_->RunFor(3 * kSecond);
    ASSERT_TRUE(live_->Alter("t", {{"local.retention.bytes", "-2"}}).ok());
  }

  StoredObjects& objects() { return live_->bucket().objects(); }
  std::vector<std::string> KeysWith(std::string_view part) {
    std::vector<std::string> keys;
    for (const auto& [key, bytes] : objects())
      if (key.find(part) != std::string::npos) keys.push_back(key);
    return keys;
  }
  ArchivePlace Place() {
    const Catalogue& catalogue = live_->sim.node(live_->Leader("t")).broker().catalogue();
    return {catalogue.generation(), catalogue.FindGroup("t", PartitionId(0)).value()};
  }
  std::string Failure() {
    BrokerSight sight;
    live_->sim.node(live_->sim.Controller().value()).broker().backup().Describe(sight);
    return sight.backup_failing;
  }
  static std::string TextOf(const absl::Status& status) { return std::string(MessageOf(status)); }

  // From the store as it is now.
  absl::Status Restore(const PointChoice& choice = {}) {
    RestoreOptions options;
    options.choice = choice;
    restored_.emplace(8, 1, BackupSettings{.interval = 0}, options, objects());
    restored_->bucket().frozen() = live_->bucket().frozen();
    restored_->bucket().thawed() = live_->bucket().thawed();
    restored_->sim.scheduler.SetWall(live_->Wall());
    return restored_->AwaitStart();
  }
  void ExpectAllRestored(const PointChoice& choice = {}, Offset from = {}) {
    ASSERT_EQ(Restore(choice), absl::OkStatus());
    EXPECT_TRUE(restored_->Values("plain") == plain_);
    EXPECT_TRUE(restored_->Values("t", from) == ValuesFrom(from));
  }
  void ExpectSoundPoint(const CreatePointArguments& request = {}, Offset from = {}) {
    const absl::StatusOr<ShownPoint> point = live_->Backup(request);
    ASSERT_EQ(point.status(), absl::OkStatus());
    ASSERT_THAT(point->stale_partitions, testing::IsEmpty());
    ExpectAllRestored({{}, point->time}, from);
  }

  std::vector<std::string> plain_;
  std::optional<TieredCluster> restored_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_OBJECT_STORAGE_ARCHIVE_STORE_FAULT_TEST_H_
