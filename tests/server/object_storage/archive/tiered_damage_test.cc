// Tiered topics whose local files are damaged, on simulated brokers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cctype>

#include "common/base/error_detail.h"
#include "server/object_storage/archive/archive_auditor.h"
#include "tests/server/object_storage/archive/tiered_topic_test.h"

namespace varve::server {
namespace {

using testing::HasSubstr;

std::vector<std::string> FilesBelow(FileSystem& files, const std::string& folder) {
  std::vector<std::string> paths;
  const std::vector<DirectoryEntry> entries = files.List(folder).value();
  for (const DirectoryEntry& entry : entries) {
    const std::string path = JoinPath(folder, entry.name);
    for (const std::string& file : entry.is_directory ? FilesBelow(files, path) : std::vector{path})
      paths.push_back(file);
  }
  return paths;
}

void DamageRecord(SimNode& node, const std::string& victim) {
  for (const std::string& path : FilesBelow(node.disk(), "data")) {
    if (path.find("journal") != std::string::npos || path.ends_with("reserve")) continue;
    const std::string bytes = ReadWholeFile(node.disk(), path, 1 << 20).value_or("");
    size_t at = bytes.find(victim);
    // A value begins with its offset, which must not be the end of a larger one.
    while (at != std::string::npos && std::isdigit(static_cast<unsigned char>(bytes[at - 1])) != 0)
      at = bytes.find(victim, at + 1);
    if (at == std::string::npos) continue;
    ASSERT_TRUE(node.disk().Open(path, OpenMode::kReadWrite).value()->WriteAt(at, "damage").ok());
  }
}

class TieredDamageTest : public TieredTopicTest {
 protected:
  // Writes ten segments during an outage of the store, and damages the leader's copy of records.
  void DamageBeforeTheUpload(const std::vector<size_t>& offsets, size_t nodes = 1) {
    Start(nodes);
    live_->bucket().faults().down = true;
    WriteAndSettle(60);
    SimNode& node = live_->sim.node(live_->Leader("t"));
    node.Stop();
    for (const size_t offset : offsets) DamageRecord(node, values_[offset].substr(0, 10));
    node.Start();
    ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
    live_->RunFor(5 * kSecond);
  }

  // Every other offset must give its own record.
  std::vector<size_t> LostOffsets() {
    std::vector<size_t> lost;
    for (size_t i = 0; i < values_.size(); ++i) {
      const auto result = live_->Fetch("t", Offset(static_cast<int64_t>(i)));
      if (result.ok()) {
        EXPECT_TRUE(result->records.at(0).value == values_[i]) << i;
      } else {
        EXPECT_EQ(ReasonOf(result.status()), Reason::DATA_LOSS) << result.status();
        lost.push_back(i);
      }
    }
    return lost;
  }
};

TEST_F(TieredDamageTest, UploadsGoOnPastTheDamageOfTheOnlyReplica) {
  const std::vector<std::vector<size_t>> cases = {{8},     {11},     {0},
                                                  {7, 10}, {11, 12}, {6, 7, 8, 9, 10, 11}};
  for (const std::vector<size_t>& damaged : cases) {
    SCOPED_TRACE(testing::PrintToString(damaged));
    DamageBeforeTheUpload(damaged);
    live_->bucket().faults().down = false;
    live_->RunFor(30 * kSecond);
    ASSERT_EQ(live_->LocalStart("t"), Offset(54));
    WriteAndSettle(6);  // Files go once the rebuilt state is saved at a segment start.
    EXPECT_LT(LocalBytes(0), 70'000);
    EXPECT_THAT(ConditionOfLeader(ConditionCode::kArchiveFailing),
                HasSubstr(StrCat("to ", damaged.back(), " are damaged")));
    Restart(0);
    EXPECT_EQ(live_->Start("t"), Offset(0));
    EXPECT_EQ(LostOffsets(), damaged);
    EXPECT_EQ(ErrorDetail("next_offset", FetchOnce(Offset(damaged.back())).status),
              StrCat(damaged.back() + 1));
    ASSERT_TRUE(live_->Backup().ok());
    EXPECT_EQ(live_->Verify().status(), absl::OkStatus());
  }
}

TEST_F(TieredDamageTest, ALookUpByTimeDoesNotPassOverLostOffsets) {
  Start(1);
  live_->bucket().faults().down = true;
  for (int64_t i = 0; i < 30; ++i)
    ASSERT_TRUE(live_->Write({"t", StrCat(i, std::string(10'000, 'x')), 1000 + i}).ok());
  live_->sim.node(0).Stop();
  DamageRecord(live_->sim.node(0), "11xxxxxxxx");
  live_->bucket().faults().down = false;
  live_->sim.node(0).Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  live_->RunFor(30 * kSecond);
  const auto find = [&](int64_t time) {
    return live_->List("t", StartPosition{}, RecordTimeQuery{WallTime(time)});
  };
  ASSERT_EQ(live_->LocalStart("t"), Offset(24));
  EXPECT_EQ(find(1010).value().match.value().offset, Offset(10));
  EXPECT_EQ(ReasonOf(find(1011).status()), Reason::DATA_LOSS);
  EXPECT_EQ(find(1013).value().match.value().offset, Offset(13));
}

TEST_F(TieredDamageTest, NothingIsLeftOutThatAnotherReplicaHas) {
  DamageBeforeTheUpload({11}, 3);
  live_->bucket().faults().down = false;
  live_->RunFor(30 * kSecond);
  EXPECT_EQ(live_->LocalStart("t"), Offset(54));
  EXPECT_TRUE(live_->Values("t") == values_);
}

TEST_F(TieredDamageTest, TheListOutlivesADamagedEntryOfTheOnlyReplica) {
  Start(1);
  WriteAndSettle(20);
  WriteAndSettle(1);
  const std::string victim = values_.back().substr(0, 10);
  WriteAndSettle(1);
  SimNode& node = live_->sim.node(0);
  node.Stop();
  DamageRecord(node, victim);
  node.Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  live_->RunFor(20 * kSecond);
  ASSERT_EQ(ReasonOf(FetchOnce(Offset(20)).status), Reason::DATA_LOSS);
  EXPECT_EQ(live_->Start("t"), Offset(0));
  EXPECT_EQ(FetchOnce(Offset(0)).status, absl::OkStatus());
  EXPECT_GE(live_->Keys(".index").size(), 3);
}

TEST_F(TieredDamageTest, TheListOutlivesTheSavedStateOfTheOnlyReplica) {
  Start(1);
  WriteAndSettle(20);
  WriteAndSettle(20);
  live_->sim.node(0).Stop();
  int removed = 0;
  FileSystem& disk = live_->sim.node(0).disk();
  for (const std::string& path : FilesBelow(disk, "data"))
    if (path.ends_with(".state") && disk.RemoveFile(path).ok()) ++removed;
  ASSERT_GT(removed, 0);
  live_->sim.node(0).Start();
  ASSERT_EQ(live_->AwaitStart(), absl::OkStatus());
  EXPECT_EQ(live_->Values("t"), values_);
  WriteAndSettle(20);
  live_->RunFor(10 * kSecond);
  EXPECT_EQ(live_->Values("t"), values_);
}

}  // namespace
}  // namespace varve::server
