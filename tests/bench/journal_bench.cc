// Group commit on a real file system: rounds of one 1 KiB frame for each of 1 to 10,000 groups,
// each waiting for its own durability, beside a bare write and sync of as many bytes as the
// smallest commit. Per 1,000 frames: syncs and journal bytes; of the frames, the time from
// submission to durability. The directory is under TMPDIR.
#include <benchmark/benchmark.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <vector>

#include "common/base/check.h"
#include "common/base/error.h"
#include "storage/journal.h"

namespace varve::storage {
namespace {

std::string MakeDirectory() {
  const char* base = std::getenv("TMPDIR");
  std::string path = std::string(base == nullptr ? "/tmp" : base) + "/journal_bench.XXXXXX";
  VARVE_CHECK(mkdtemp(path.data()) != nullptr, path);
  return path;
}

using SteadyClock = std::chrono::steady_clock;

// Durations by one thread at a time.
class Latencies {
 public:
  void AddSince(SteadyClock::time_point begin) { times_.push_back(SteadyClock::now() - begin); }
  void Clear() { times_.clear(); }
  void Report(benchmark::State& state) {
    std::sort(times_.begin(), times_.end());
    state.counters["p50_ms"] = At(0.5);
    state.counters["p99_ms"] = At(0.99);
  }

 private:
  [[nodiscard]] double At(double share) const {
    const auto place = static_cast<size_t>(share * static_cast<double>(times_.size() - 1));
    return std::chrono::duration<double, std::milli>(times_[place]).count();
  }
  std::vector<SteadyClock::duration> times_;
};

// One frame after another of one group, as large as a small batch.
class Group {
 public:
  explicit Group(GroupId id) { frame_.group = id; }

  JournalFrame Create() {
    JournalFrame frame = Next();
    frame.steps.emplace_back(CreateReplicaStep{});
    frame.steps.emplace_back(
        SegmentSetStep{{}, {{FileNumber{frame.group.value()}, Offset{0}, Index{1}, 0}}});
    return frame;
  }
  JournalFrame Append() {
    EntryHeader header;
    header.kind = EntryKind::kMeta;
    header.group = frame_.group;
    header.first_index = header.last_index = frame_.scalars.end.last_index + 1;
    header.term = Term{1};
    header.last_offset = Offset{-1};
    Entry entry = FrameBuffer::Copy(std::string(1024, 'x')).Seal(header);
    frame_.scalars.end.last_index = header.last_index;
    frame_.scalars.end.last_term = header.term;
    JournalFrame frame = Next();
    const uint64_t position = position_;
    position_ += entry.header.frame_bytes();
    frame.steps.emplace_back(AppendStep{FileNumber{frame.group.value()}, position, {entry}});
    return frame;
  }
  [[nodiscard]] const JournalFrame& last() const { return frame_; }

 private:
  JournalFrame Next() {
    ++frame_.sequence;
    return frame_;
  }
  JournalFrame frame_;
  uint64_t position_ = 4096;
};

class Round {
 public:
  void Add(Journal& journal, JournalFrame frame) {
    left_.fetch_add(1);
    journal.Submit(std::move(frame), false,
                   [this, begin = SteadyClock::now()](const absl::Status& status) {
                     VARVE_CHECK(status.ok(), MessageOf(status));
                     latencies_.AddSince(begin);
                     if (left_.fetch_sub(1) == 1) left_.notify_all();
                   });
  }
  void Wait() {
    for (int left = left_.load(); left != 0; left = left_.load()) left_.wait(left);
  }
  // Between rounds.
  Latencies& latencies() { return latencies_; }

 private:
  std::atomic<int> left_ = 0;
  Latencies latencies_;  // by the journal's thread, until the round ends
};

void JournalAppend(benchmark::State& state) {
  const std::string directory = MakeDirectory();
  {
    const auto executor = ThreadExecutor("journal");
    auto journal = Journal::Begin(RealFileSystem(), directory, {}, {}, {}, *executor, RealClock());
    VARVE_CHECK(journal.ok(), MessageOf(journal.status()));
    std::vector<Group> groups;
    Round round;
    for (int64_t i = 1; i <= state.range(0); ++i)
      groups.emplace_back(GroupId{static_cast<uint64_t>(i)});
    for (Group& group : groups) round.Add(**journal, group.Create());
    round.Wait();
    round.latencies().Clear();
    const JournalStats before = (*journal)->stats();
    for (auto _ : state) {
      for (Group& group : groups) round.Add(**journal, group.Append());
      round.Wait();
      // Segments that keep up: the journal turns over its files.
      for (const Group& group : groups) {
        (*journal)->NoteDurableInSegments(group.last().group, group.last().sequence, {});
      }
    }
    const JournalStats after = (*journal)->stats();
    const auto frames = static_cast<double>(after.frames - before.frames);
    const auto syncs = static_cast<double>(after.commits - before.commits + after.checkpoints -
                                           before.checkpoints + after.seals - before.seals);
    state.SetItemsProcessed(static_cast<int64_t>(frames));
    state.counters["syncs/1000"] = 1000 * syncs / frames;
    state.counters["bytes/1000"] = 1000 * static_cast<double>(after.bytes - before.bytes) / frames;
    state.counters["sync_ms"] =
        static_cast<double>(after.sync_latency.sum - before.sync_latency.sum) /
        static_cast<double>(after.commits - before.commits) / 1e6;
    round.latencies().Report(state);
  }
  std::filesystem::remove_all(directory);
}
BENCHMARK(JournalAppend)
    ->Arg(1)
    ->Arg(100)
    ->Arg(1000)
    ->Arg(10000)
    ->UseRealTime()
    ->Unit(benchmark::kMillisecond);

void BareWriteAndSync(benchmark::State& state) {
  constexpr uint64_t kFileBytes = 16 << 20;
  const std::string directory = MakeDirectory();
  {
    auto file = RealFileSystem().Open(JoinPath(directory, "bare"), OpenMode::kCreate);
    VARVE_CHECK(file.ok(), MessageOf(file.status()));
    const std::string bytes(static_cast<size_t>(state.range(0)), 'x');
    absl::Status status = (*file)->Allocate(kFileBytes, true);
    if (status.ok()) status = (*file)->SyncData();
    uint64_t position = 0;
    Latencies latencies;
    for (auto _ : state) {
      const SteadyClock::time_point begin = SteadyClock::now();
      if (status.ok()) status = (*file)->WriteAt(position, bytes);
      if (status.ok()) status = (*file)->SyncData();
      latencies.AddSince(begin);
      position = (position + bytes.size()) % kFileBytes;
    }
    VARVE_CHECK(status.ok(), MessageOf(status));
    latencies.Report(state);
  }
  std::filesystem::remove_all(directory);
}
BENCHMARK(BareWriteAndSync)->Arg(4096)->UseRealTime()->Unit(benchmark::kMillisecond);

}  // namespace
}  // namespace varve::storage
