#include "tests/support/storage/fault_campaign.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>

#include "storage/defect.h"
#include "tests/support/campaign.h"

namespace varve::storage {
namespace {

using RunFunction = std::string (*)(uint64_t, FaultCounts*);

constexpr uint64_t kRuns = 500;
constexpr uint64_t kSlowDiskRuns = 1000;

// The runs of the short form. Those of a failing disk include the first that finds
// NameSyncErrorIgnored.
uint64_t ShortRuns(RunFunction run, uint64_t full) {
  return run == RunFailingDisk ? full / 2 : full / 4;
}

// The seeds from `from` to `to` always run. Those up to `limit` run while a case is not reached.
struct Range {
  uint64_t from, to, limit;
};

// VARVE_SEED_FROM and VARVE_SEED_TO choose a range of a long campaign, or one run to repeat.
Range Seeds(RunFunction run, uint64_t full, uint64_t slow) {
  const char* from = std::getenv("VARVE_SEED_FROM");
  const char* to = std::getenv("VARVE_SEED_TO");
  const uint64_t first = from == nullptr ? 0 : std::strtoull(from, nullptr, 10);
  if (to != nullptr) return {first, std::strtoull(to, nullptr, 10), std::strtoull(to, nullptr, 10)};
  const uint64_t runs = CampaignRuns({ShortRuns(run, full), full, slow});
  return {first, first + runs, first + std::max(runs, full)};
}

void Campaign(RunFunction run, uint64_t full, uint64_t slow, size_t kinds) {
  const Range seeds = Seeds(run, full, slow);
  FaultCounts counts;
  int failures = 0;
  for (uint64_t seed = seeds.from; seed < seeds.limit && failures < 5; ++seed) {
    if (seed >= seeds.to && counts.kinds.size() == kinds) break;
    const std::string wrong = run(seed, &counts);
    if (wrong.empty()) continue;
    ++failures;
    ADD_FAILURE() << "VARVE_SEED_FROM=" << seed << " VARVE_SEED_TO=" << seed + 1 << ": " << wrong;
  }
  std::cout << counts.Text();
  if (seeds.limit - seeds.from >= kRuns && failures == 0) {
    EXPECT_EQ(counts.kinds.size(), kinds) << "a kind was never reached";
  }
}

TEST(FaultCampaign, CrashesLoseNothingAcknowledged) { Campaign(RunCrash, kRuns, 10'000, 4); }

TEST(FaultCampaign, AFailingDiskNeverAcknowledgesWhatItLoses) {
  Campaign(RunFailingDisk, kRuns, 50'000, 11);
}

TEST(FaultCampaign, DamageIsToldAndNeverAShorterLog) { Campaign(RunDamage, kRuns, 50'000, 48); }

TEST(FaultCampaign, WhatOnlyAChecksumProtectsIsTold) {
  Campaign(RunTargetedDamage, kRuns, 50'000, 2);
}

TEST(FaultCampaign, ASlowDiskLosesNothingAcknowledged) {
  Campaign(RunSlowDisk, kSlowDiskRuns, 10'000, 2);
}

TEST(FaultCampaign, ASlowPassVouchesForNothingWrittenMeanwhile) {
  Campaign(RunSlowPass, kRuns, 10'000, 1);
}

TEST(FaultCampaign, WhatReplacesEntriesIsFoundInTheirPlace) {
  Campaign(RunRewrite, kRuns, 10'000, 4);
}

TEST(FaultCampaign, ATornCommitNeverShowsTheFormerLifeOfItsFile) {
  Campaign(RunTornReuse, kRuns, 10'000, 1);
}

TEST(FaultCampaign, ADiskThatLiesIsToldAndNeverAShorterLog) {
  Campaign(RunLyingDisk, kRuns, 50'000, 32);
}

TEST(FaultCampaign, AStallingDiskFailsNothing) { Campaign(RunStallingDisk, kRuns, 20'000, 6); }

TEST(FaultCampaign, FailingReadsDeleteNothing) { Campaign(RunFailingReads, kRuns, 20'000, 13); }

struct Kind {
  const char* name;
  RunFunction run;
  uint64_t runs;
};

class ReferenceCampaign : public testing::TestWithParam<Kind> {};

TEST_P(ReferenceCampaign, FindsNothingWrong) {
  FaultCounts counts;
  const Range seeds = Seeds(GetParam().run, GetParam().runs, 10'000);
  for (uint64_t seed = seeds.from; seed < seeds.limit; ++seed) {
    if (seed >= seeds.to && counts.rows.count(RecoveryRow::kRedoBeforeReference) > 0) break;
    ASSERT_EQ(GetParam().run(kReferenceSeeds + seed, &counts), "")
        << "VARVE_SEED_FROM=" << seed << " VARVE_SEED_TO=" << seed + 1;
  }
  std::cout << counts.Text();
  if (seeds.limit - seeds.from >= GetParam().runs) {
    EXPECT_GT(counts.rows.count(RecoveryRow::kRedoBeforeReference), 0u);
  }
}

INSTANTIATE_TEST_SUITE_P(
    All, ReferenceCampaign,
    testing::Values(Kind{"Crash", RunCrash, 200}, Kind{"FailingDisk", RunFailingDisk, 200},
                    Kind{"Damage", RunDamage, 200}, Kind{"TargetedDamage", RunTargetedDamage, 50},
                    Kind{"SlowDisk", RunSlowDisk, 200}, Kind{"SlowPass", RunSlowPass, 50},
                    Kind{"Rewrite", RunRewrite, 50}, Kind{"LyingDisk", RunLyingDisk, 200},
                    Kind{"StallingDisk", RunStallingDisk, 50},
                    Kind{"Bursts", RunReferenceBursts, kRuns},
                    Kind{"LateSyncError", RunLateSyncError, kRuns}),
    [](const auto& tested) { return std::string(tested.param.name); });

struct Planting {
  Defect defect;
  const char* name;
  RunFunction finds;
  uint64_t first_seed = 0;
};

class PlantedDefect : public testing::TestWithParam<Planting> {
 protected:
  void TearDown() override { planted_defect = Defect::kNone; }
};

// Within the runs of its kind in the short form.
TEST_P(PlantedDefect, IsFound) {
  planted_defect = GetParam().defect;
  FaultCounts counts;
  const uint64_t runs =
      ShortRuns(GetParam().finds, GetParam().finds == RunSlowDisk ? kSlowDiskRuns : kRuns);
  for (uint64_t seed = 0; seed < runs; ++seed) {
    const std::string wrong = GetParam().finds(GetParam().first_seed + seed, &counts);
    if (wrong.empty()) continue;
    std::cout << GetParam().name << " is found by run " << seed + 1 << ": " << wrong << '\n';
    return;
  }
  FAIL() << GetParam().name << " is not found by " << runs << " runs";
}

INSTANTIATE_TEST_SUITE_P(
    All, PlantedDefect,
    testing::Values(
        Planting{Defect::kAcknowledgedBeforeSync, "AcknowledgedBeforeSync", RunCrash},
        Planting{Defect::kDurableThroughAhead, "DurableThroughAhead", RunCrash},
        Planting{Defect::kRecycledBeforeSegmentSync, "RecycledBeforeSegmentSync", RunCrash},
        Planting{Defect::kSegmentDirectoryNotSynced, "SegmentDirectoryNotSynced", RunCrash},
        Planting{Defect::kJournalDirectoryNotSynced, "JournalDirectoryNotSynced", RunCrash},
        Planting{Defect::kEarlierFilesNotListed, "EarlierFilesNotListed", RunCrash},
        Planting{Defect::kNameSyncErrorIgnored, "NameSyncErrorIgnored", RunFailingDisk},
        Planting{Defect::kEntryChecksumIgnored, "EntryChecksumIgnored", RunDamage},
        Planting{Defect::kFailedSyncRetried, "FailedSyncRetried", RunFailingDisk},
        Planting{Defect::kWriteErrorIgnored, "WriteErrorIgnored", RunFailingDisk},
        Planting{Defect::kReserveIgnored, "ReserveIgnored", RunFailingDisk},
        Planting{Defect::kSealLeftOut, "SealLeftOut", RunTargetedDamage},
        Planting{Defect::kDamageTakenForTorn, "DamageTakenForTorn", RunTargetedDamage},
        Planting{Defect::kSyncPointNotLowered, "SyncPointNotLowered", RunCrash},
        Planting{Defect::kLaterWritesCounted, "LaterWritesCounted", RunSlowPass},
        Planting{Defect::kFileNumberReused, "FileNumberReused", RunRewrite},
        Planting{Defect::kGenerationLeftOut, "GenerationLeftOut", RunTornReuse},
        Planting{Defect::kFramesReordered, "FramesReordered", RunSlowDisk},
        Planting{Defect::kFrameChecksumIgnored, "FrameChecksumIgnored", RunTargetedDamage},
        Planting{Defect::kCheckpointChecksumIgnored, "CheckpointChecksumIgnored",
                 RunTargetedDamage},
        Planting{Defect::kStaleIndexKept, "StaleIndexKept", RunRewrite},
        Planting{Defect::kPinsReleasedEarly, "PinsReleasedEarly", RunSlowDisk},
        Planting{Defect::kReferenceNotSynced, "ReferenceNotSynced", RunReferenceBursts,
                 kReferenceSeeds},
        Planting{Defect::kReferencedNameNotSynced, "ReferencedNameNotSynced", RunReferenceBursts,
                 kReferenceSeeds},
        Planting{Defect::kReferenceBeforeTruncation, "ReferenceBeforeTruncation",
                 RunReferenceBursts, kReferenceSeeds},
        Planting{Defect::kRedoBeforeReference, "RedoBeforeReference", RunReferenceBursts,
                 kReferenceSeeds},
        Planting{Defect::kSyncsOverlap, "SyncsOverlap", RunLateSyncError, kReferenceSeeds}),
    [](const auto& tested) { return std::string(tested.param.name); });

}  // namespace
}  // namespace varve::storage
