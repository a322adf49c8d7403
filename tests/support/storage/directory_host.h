// What the tests of data directories share: a directory on a simulated disk that may crash and come
// back, entries for its logs, and images of what they hold.
#ifndef VARVE_TESTS_SUPPORT_STORAGE_DIRECTORY_HOST_H_
#define VARVE_TESTS_SUPPORT_STORAGE_DIRECTORY_HOST_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "storage/data_directory.h"
#include "tests/support/sim/sim_file_system.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::storage {

Configuration OneVoter(NodeId node = NodeId{1});
Bootstrap TestBootstrap();
// Continues a log.
Entry DataEntry(GroupId group, const LogEnd& end, Term term, int records, size_t value_bytes);
Entry BarrierEntry(GroupId group, const LogEnd& end, Term term);
Entry RollEntry(GroupId group, const LogEnd& end, Term term, const std::vector<EpochStart>& epochs);
Entry ConfigEntry(GroupId group, const LogEnd& end, Term term, const Configuration& configuration);
Entry TrimEntry(GroupId group, const LogEnd& end, Term term, Offset log_start);
LogEnd EndAfter(const Entry& entry);

// What a log holds; equal to what a recovered log must show.
struct LogImage {
  std::vector<Entry> entries;  // from the log start on
  LogStart start;
  std::vector<EpochStart> dropped_epochs;  // that began before the log start and go on beyond it
  HardState hard_state;
  Index commit_index;
  Configurations configurations;

  [[nodiscard]] LogEnd end() const { return entries.empty() ? LogEnd{} : EndAfter(entries.back()); }
  [[nodiscard]] std::vector<EpochStart> epochs() const;
  // What the commit index makes of the Trim entries; with `release` segments go, too.
  void ApplyTrims(bool release);
  // Empty when equal, else what differs.
  [[nodiscard]] std::string Difference(const LogImage& other) const;
};

// Without references and tails.
DataDirectoryOptions SmallOptions();
// Switches both on, for appends of test size.
void UseReferencesAndTails(DataDirectoryOptions* options, size_t reference_bytes);
// Makes even a small directory start like a large one, and cache a single index.
void LeaveHistoryUnread(DataDirectoryOptions* options);

class DirectoryHost {
 public:
  explicit DirectoryHost(uint64_t seed, DataDirectoryOptions options = SmallOptions());
  ~DirectoryHost();

  absl::Status Open();
  // The process ends without a word; `power` takes unsynced bytes with it.
  void Crash(bool power);
  // Until what the journal has acknowledged is written to the segments, too; not synced.
  bool AwaitSegmentWrites();
  absl::Status Close();
  // Everything but the disk goes, in the order of a process that ends.
  void Kill();

  absl::Status Create(GroupId group, ReplicaEpoch epoch = ReplicaEpoch{1},
                      std::optional<Bootstrap> bootstrap = TestBootstrap());
  absl::Status Remove(GroupId group);
  PartitionLog& log(GroupId group) { return *logs.at(group); }
  // Runs `step` on the shard.
  void OnShard(Task step);
  // Writes and waits; the dirty budget is taken as callers do.
  absl::Status Write(GroupId group, LogWrite write);
  // Does not wait. `done` may be null.
  void Submit(GroupId group, LogWrite write, PartitionLog::Done done);
  absl::StatusOr<ReadResult> Read(GroupId group, Index from, Index through, size_t max_bytes);
  absl::StatusOr<ReadResult> ReadOffset(GroupId group, Offset offset, Index through,
                                        size_t max_bytes);
  absl::StatusOr<std::optional<TimeLookup>> FindTime(GroupId group, WallTime time, Index through);
  // All that the log shows, read piece by piece.
  absl::StatusOr<LogImage> Image(GroupId group, size_t read_bytes = 8192);

  const uint64_t seed;
  SimScheduler scheduler;
  SimFileSystem disk;
  std::unique_ptr<Random> random;
  FileSystem* files = &disk;  // a test may put something in between
  DataDirectoryOptions options;
  std::unique_ptr<Executor> shard;
  std::unique_ptr<DataDirectory> directory;
  std::map<GroupId, std::unique_ptr<PartitionLog>> logs;

 private:
  std::vector<std::unique_ptr<Executor>> executors_;
};

}  // namespace varve::storage

#endif  // VARVE_TESTS_SUPPORT_STORAGE_DIRECTORY_HOST_H_
