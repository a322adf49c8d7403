// Kinds of runs for references: entries that reach their segment before their frame is durable.
#include "tests/support/storage/fault_campaign_run.h"

namespace varve::storage {
namespace {

// Writes that arrive without waiting for each other. Most truncations are followed by an append.
void SendBursts(CampaignRun& run) {
  for (const auto& script : run.scripts) {
    Nanos after = 0;
    for (uint64_t bursts = 1 + run.draw->Below(5); bursts > 0; --bursts) {
      script->Hold();
      const Index last = script->image().end().last_index;
      if (run.draw->OneIn(3) && last > script->image().commit_index + 2)
        script->Truncate(last - run.draw->Below(2));
      for (uint64_t writes = 1 + run.draw->Below(2); writes > 0; --writes) {
        if (run.draw->OneIn(3)) run.Step(*script);
        script->AppendShaped(1, run.draw->OneIn(3) ? 100 : 3000 + run.draw->Below(2000));
      }
      after += 1 + static_cast<Nanos>(run.draw->Below(20)) * kMillisecond;
      script->LetGo(after);
    }
  }
}

// Enables references, and gives each log its reference limit.
bool WarmUpReferences(CampaignRun& run) {
  for (int i = 0; i < 2; ++i) {
    for (const auto& script : run.scripts) script->AppendShaped(1, 4000);
    if (!run.Settle()) return false;
  }
  return true;
}

}  // namespace

std::string RunReferenceBursts(uint64_t seed, FaultCounts* counts) {
  CampaignRun run(seed, counts);
  run.host.options.sync_interval = run.draw->OneIn(2) ? 30 * kMillisecond : 10 * kSecond;
  if (!run.Begin()) return "a sound disk refuses";
  for (int life = 0; life < 2; ++life) {
    if (!WarmUpReferences(run)) return "a sound disk refuses";
    run.host.disk.AddFault({.kind = SimFault::Kind::kStall,
                            .path_prefix = "data/journal",
                            .one_in = 2,
                            .stall = 5 * kMillisecond});
    SendBursts(run);
    run.host.disk.FailAfter(run.draw->Below(50));
    run.host.scheduler.RunUntil([&] { return run.host.disk.dead(); }, 200 * kMillisecond);
    const bool power = !run.draw->OneIn(4);
    run.Crash(power);
    run.host.disk.ClearFaults();
    std::string wrong = run.MustBeWhole(StrCat("bursts, ", power ? "power" : "process", " lost"));
    if (!wrong.empty()) return wrong;
    run.GoOn();
  }
  return "";
}

std::string RunLateSyncError(uint64_t seed, FaultCounts* counts) {
  CampaignRun run(seed, counts);
  run.host.options.sync_interval = 10 * kMillisecond;
  if (!run.Begin() || !WarmUpReferences(run)) return "a sound disk refuses";
  // Not the indexes: a lock is held while one is written.
  const uint64_t skip = run.draw->Below(6);
  run.faulty.AddFault({.kind = FileFault::Kind::kStall,
                       .ops = {FileOp::kSync},
                       .path_suffix = ".log",
                       .skip = skip,
                       .count = 1});
  run.host.disk.AddFault(
      {.kind = SimFault::Kind::kSyncError, .path_prefix = "data/groups", .skip = skip, .count = 1});
  SendBursts(run);
  run.host.scheduler.RunFor(6 * kSecond);
  const bool told = !run.host.directory->health().ok();
  run.host.disk.ClearFaults();
  run.faulty.ClearFaults();
  run.Crash(true);
  return run.MustBeWhole("late sync error", told);
}

}  // namespace varve::storage
