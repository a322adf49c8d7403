// Runs in which reads fail or hang, and the stored bytes stay sound.
#include <array>

#include "common/base/error.h"
#include "storage/lost_entries.h"
#include "tests/support/storage/fault_campaign_run.h"

namespace varve::storage {
namespace {

// Reads each entry by itself. Only a fault of the segments may fail a read.
std::string JudgeEachEntry(CampaignRun& run, bool may_fail, bool* failed) {
  for (const auto& script : run.scripts) {
    if (!run.host.log(script->group()).suspicion().ok()) return "a replica became suspect";
    for (const Entry& entry : script->image().entries) {
      const Index index = entry.header.first_index;
      const auto read = run.host.Read(script->group(), index, index, 1);
      if (may_fail && IsReadFailure(read.status())) {
        *failed = true;
      } else if (!read.ok()) {
        return StrCat("entry ", index, ": ", MessageOf(read.status()));
      } else if (read->entries.empty() || read->entries[0].frame.view() != entry.frame.view()) {
        return StrCat("entry ", index, " differs");
      }
    }
  }
  return "";
}

std::string RunHangingRead(CampaignRun& run) {
  run.host.disk.AddFault({.kind = SimFault::Kind::kReadStall,
                          .count = 1,
                          .stall = run.host.options.stall_after + kSecond});
  bool failed = false;
  if (std::string wrong = JudgeEachEntry(run, false, &failed); !wrong.empty()) return wrong;
  const DiskWatchStats disk = run.host.directory->disk_watch_stats();
  run.Note("hanging read", disk.stalls > 0);
  return disk.stalls == 1 && !disk.slow ? "" : "the hanging read is not reported as one stall";
}

SimFault DrawReadFault(CampaignRun& run, const std::string& path, bool lasting) {
  SimFault fault{.kind = SimFault::Kind::kReadError, .path_prefix = path};
  if (lasting) {
    fault.bad_byte = run.draw->Below(run.host.disk.Stat(path)->size);
  } else {
    fault.skip = run.draw->Below(6);
    fault.count = 1 + run.draw->Below(12);
  }
  return fault;
}

}  // namespace

std::string RunFailingReads(uint64_t seed, FaultCounts* counts) {
  constexpr std::array<std::string_view, 5> kSuffixes = {".log", ".log", ".idx", ".jnl", ".state"};
  CampaignRun run(seed, counts);
  if (!run.Begin()) return "a sound disk refuses";
  run.Steps(10 + static_cast<int>(run.draw->Below(20)));
  run.SaveStates();
  run.host.scheduler.RunFor(kSecond);
  if (run.draw->OneIn(10)) return RunHangingRead(run);
  const std::string_view suffix = kSuffixes[seed % kSuffixes.size()];
  const bool lasting = run.draw->OneIn(2);
  const bool starts = run.draw->OneIn(2) || suffix == ".jnl" || suffix == ".state";
  if (starts && run.draw->OneIn(2) && !run.host.Close().ok()) return "it does not close";
  if (starts) run.Crash(run.draw->OneIn(2));
  const std::vector<std::string> paths = run.Files(suffix);
  if (paths.empty()) return "";
  run.host.disk.AddFault(DrawReadFault(run, paths[run.draw->Below(paths.size())], lasting));
  const absl::Status opened = starts ? run.host.Open() : absl::OkStatus();
  bool told = !opened.ok();
  if (told && (!IsReadFailure(opened) || suffix == ".idx" || suffix == ".state"))
    return StrCat("the start fails: ", MessageOf(opened));
  std::string wrong = opened.ok() ? JudgeEachEntry(run, suffix == ".log", &told) : "";
  run.host.disk.ClearFaults();
  if (opened.ok() && wrong.empty()) wrong = JudgeEachEntry(run, false, &told);
  if (!wrong.empty()) return wrong;
  if (starts && opened.ok()) run.GoOn();
  run.Crash(false);
  return run.MustBeWhole(
      StrCat(lasting ? "bad sector " : "passing errors ", suffix, starts ? ", at the start" : ""),
      told);
}

}  // namespace varve::storage
