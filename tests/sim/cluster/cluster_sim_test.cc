// Whole clusters in one thread: promises kept through crashes, power losses, cuts and full disks,
// equal seeds equal runs. `varve-sim --seed N` repeats one run.
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <functional>

#include "tests/sim/cluster/runner.h"
#include "tests/support/campaign.h"

namespace varve::clustersim {
namespace {

uint64_t BaseSeed() {
  const char* text = std::getenv("VARVE_SEED");
  return text == nullptr ? 1 : std::strtoull(text, nullptr, 10);
}
bool Slow() { return std::getenv("VARVE_SLOW") != nullptr; }

std::string Told(const RunResult& result) {
  std::string out = "\n  " + result.Summary();
  for (const std::string& violation : result.violations) out += "\n  " + violation;
  return out;
}

TEST(ClusterSim, EqualSeedsGiveEqualHashes) {
  for (const uint64_t seed : {1, 2}) {
    const RunResult first = RunCluster(DrawOptions(seed));
    const RunResult second = RunCluster(DrawOptions(seed));
    EXPECT_TRUE(first.violations.empty()) << "seed " << seed << Told(first);
    EXPECT_EQ(first.hash, second.hash) << "seed " << seed;
    EXPECT_EQ(first.events, second.events) << "seed " << seed;
    std::printf("hash of seed %llu: %016llx\n", static_cast<unsigned long long>(seed),
                static_cast<unsigned long long>(first.hash));
  }
}

// Seeds of VARVE_SEED's family, one after another, for as long as `more` says. `flag`: how
// varve-sim is told to draw the same options.
RunResult RunSeeds(ClusterOptions (*options)(uint64_t), const char* flag,
                   const std::function<bool(uint64_t runs, const RunResult&)>& more) {
  RunResult sum;
  for (uint64_t run = 0; more(run, sum); ++run) {
    const uint64_t seed = BaseSeed() * 1'000'003 + run;
    const RunResult result = RunCluster(options(seed));
    sum.Add(result);
    if (result.violations.empty()) continue;
    ADD_FAILURE() << "VARVE_SEED " << BaseSeed() << "; varve-sim " << flag << "--seed " << seed
                  << " repeats it" << Told(result);
    break;
  }
  std::printf("VARVE_SEED %llu: %s\n", static_cast<unsigned long long>(BaseSeed()),
              sum.Summary().c_str());
  return sum;
}

TEST(ClusterSim, ManySeeds) {
  const uint64_t wanted = CampaignRuns({10, 40, 2000});
  // A disk is wiped in one run of ten, which 40 may miss.
  const FaultKind end = Slow() ? FaultKind::kDamage : FaultKind::kWipe;
  const auto lacks_a_kind = [end](const RunResult& sum) {
    for (size_t kind = 0; kind < static_cast<size_t>(end); ++kind)
      if (sum.faults[kind] == 0) return true;
    return false;
  };
  const RunResult sum = RunSeeds(DrawOptions, "", [&](uint64_t runs, const RunResult& so_far) {
    return runs < wanted || (lacks_a_kind(so_far) && runs < 40);
  });
  EXPECT_GT(sum.acknowledged, wanted * 50);
  EXPECT_GT(sum.found, wanted * 50);
  EXPECT_GT(sum.compared, wanted * 50);
  EXPECT_GT(sum.raft_steps, wanted * 1000);
  for (size_t kind = 0; kind < static_cast<size_t>(end); ++kind)
    EXPECT_GT(sum.faults[kind], 0u) << kFaultNames[kind];
}

TEST(ClusterSim, BrokersWithFullCoresBatchTheirAppends) {
  uint64_t proposals = 0;
  for (uint64_t seed = 1; seed <= CampaignRuns({1, 3, 100}); ++seed) {
    // The usual clients are too slow to keep a broker under load.
    ClusterOptions options = DrawOptions(BaseSeed() * 1'000'003 + seed);
    options.writers = 8;
    options.think = 2 * kMillisecond;
    options.storm = 3 * kSecond;
    options.node.cores_are_full = [&proposals](MonoTime) { return ++proposals > 0; };
    const RunResult result = RunCluster(options);
    EXPECT_TRUE(result.violations.empty()) << "seed " << seed << Told(result);
  }
  std::printf("round trips under load: %llu\n", static_cast<unsigned long long>(proposals));
  EXPECT_GT(proposals, 100u);
}

TEST(ClusterSim, ConditionalAppendsLieAtTheirOffsetOrNowhere) {
  const uint64_t wanted = CampaignRuns({2, 8, 500});
  const RunResult sum = RunSeeds(ConditionalOptions, "--conditional ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.acknowledged, wanted * 20);
  EXPECT_GT(sum.refused, wanted * 20);
}

TEST(ClusterSim, AppendsOfKeysPassOnlyOtherKeys) {
  const uint64_t wanted = CampaignRuns({2, 6, 500});
  const RunResult sum = RunSeeds(KeyConditionOptions, "--keys ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.acknowledged, wanted * 20);
  EXPECT_GT(sum.refused, wanted * 20);
}

TEST(ClusterSim, ReadsByKeyAreCompleteAndIdsAreStoredOnce) {
  const uint64_t wanted = CampaignRuns({2, 6, 500});
  const RunResult sum = RunSeeds(KeyIndexOptions, "--index ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.acknowledged, wanted * 20);
}

// Half of the brokers had clocks that were ahead, and producers were forgotten; the next process on
// a wiped disk was taken for the former one, and nobody heard whom it led; a move
// that was taken back brought an epoch back whose data was gone. In the last seed, a new replica
// receives a batch whose trimmed records are erased.
TEST(ClusterSim, SeedsThatFoundDefects) {
  for (const uint64_t seed : {uint64_t{4152}, uint64_t{4248}, uint64_t{2721012844014076},
                              uint64_t{809095942280569}, uint64_t{53392320176504}}) {
    const RunResult result = RunCluster(DrawOptions(seed));
    EXPECT_TRUE(result.violations.empty()) << "seed " << seed << Told(result);
  }
}

// A timer of a stopped controller read the metadata partition, which was gone.
TEST(ClusterSim, ABrokerStopsWhileANewTopicAwaitsItsLeaders) {
  const RunResult result = RunCluster(DrawOptions(53392320177427));
  EXPECT_TRUE(result.violations.empty()) << Told(result);
}

// An idle replica did not lead again after its repair; two of three were emptied at once; a flipped
// bit made up a term.
TEST(ClusterSim, SeedsWithDamageThatFoundDefects) {
  for (const uint64_t seed : {uint64_t{1379361872073206}, uint64_t{31001003}, uint64_t{41000599}}) {
    const RunResult result = RunCluster(DamageOptions(seed));
    EXPECT_TRUE(result.violations.empty()) << "seed " << seed << Told(result);
  }
  // A group that was 130,000 records behind passed for stuck. The run takes half a minute.
  if (!Slow()) return;
  const RunResult behind = RunCluster(DamageOptions(4195767470264650));
  EXPECT_TRUE(behind.violations.empty()) << Told(behind);
}

// Which faults a seed draws is chance: more seeds run until enough files were damaged.
TEST(ClusterSim, DamageOfOneBrokerLosesNothing) {
  const uint64_t wanted = CampaignRuns({4, 15, 1000});
  const auto damaged = [](const RunResult& sum) {
    return sum.faults[static_cast<size_t>(FaultKind::kDamage)];
  };
  const auto drew_reads = [](const RunResult& sum) {
    return std::ranges::all_of(
        std::array{FaultKind::kReadErrors, FaultKind::kBadSector, FaultKind::kHangingReads},
        [&](FaultKind kind) { return sum.faults[static_cast<size_t>(kind)] > 0; });
  };
  const RunResult sum =
      RunSeeds(DamageOptions, "--damage ", [&](uint64_t runs, const RunResult& so_far) {
        return runs < wanted ||
               ((damaged(so_far) <= wanted / 2 || !drew_reads(so_far)) && runs < 10 * wanted);
      });
  EXPECT_GT(damaged(sum), wanted / 2);
  EXPECT_TRUE(drew_reads(sum));
}

TEST(ClusterSim, AGroupIsGivenEverythingAtLeastOnce) {
  const uint64_t wanted = CampaignRuns({2, 8, 500});
  const RunResult sum = RunSeeds(GroupOptions, "--group ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.delivered, wanted * 50);
}

TEST(ClusterSim, AClassicGroupIsGivenEverythingAtLeastOnce) {
  const uint64_t wanted = CampaignRuns({2, 6, 500});
  const RunResult sum = RunSeeds(ClassicGroupOptions, "--classic-group ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.delivered, wanted * 50);
}

TEST(ClusterSim, AShareGroupSkipsNothingAndKeepsWhatItConfirmed) {
  const uint64_t wanted = CampaignRuns({2, 3, 300});
  const RunResult sum = RunSeeds(ShareGroupOptions, "--share-group ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.delivered, wanted * 50);
  EXPECT_GT(sum.delivered_again, wanted);
}

TEST(ClusterSim, QueuesLoseNothingAndGiveEachMessageToOneConsumer) {
  const uint64_t wanted = CampaignRuns({2, 3, 200});
  const RunResult sum = RunSeeds(QueueOptions, "--queues ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.confirmed, wanted * 20);
  EXPECT_GT(sum.redelivered, wanted);
}

// Timers that a leader set while its clock was days ahead fired that much later.
TEST(ClusterSim, QueueSeedsThatFoundDefects) {
  for (const uint64_t seed : {1'000'014, 1'000'019}) {
    const RunResult result = RunCluster(QueueOptions(seed));
    EXPECT_TRUE(result.violations.empty()) << "seed " << seed << Told(result);
  }
}

TEST(ClusterSim, ClientsMakeProgressUnderLastingFaults) {
  const uint64_t wanted = CampaignRuns({2, 4, 200});
  const RunResult sum = RunSeeds(LastingOptions, "--lasting ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  EXPECT_GT(sum.committed, wanted);
  EXPECT_GT(sum.confirmed, wanted * 20);
}

TEST(ClusterSim, RebalancingLosesNothingAndComesToRest) {
  const uint64_t wanted = CampaignRuns({2, 4, 500});
  const RunResult sum =
      RunSeeds(RebalanceOptions, "--rebalance ", [&](uint64_t runs, const RunResult& so_far) {
        return runs < wanted || (so_far.rebalanced < wanted && runs < 10 * wanted);
      });
  EXPECT_GE(sum.rebalanced, wanted);
}

// Consecutive seeds begin with different steps, so the default run has each step at least once.
TEST(ClusterSim, AClusterSurvivesItsOperatorAndMishaps) {
  const uint64_t wanted = Slow() ? 300 : kOperatorSteps;
  const RunResult sum = RunSeeds(OperatorOptions, "--operator ",
                                 [&](uint64_t runs, const RunResult&) { return runs < wanted; });
  for (const std::string_view step : kOperatorStepNames)
    EXPECT_GT(sum.operated.Of(step), 0u) << step;
  EXPECT_GT(sum.operated.Of(OperatorCounts::kStopsWhileHealthy), wanted);
  EXPECT_GT(sum.operated.Of(OperatorCounts::kRetiredProcesses), 0u);
  EXPECT_GT(sum.operated.Of(OperatorCounts::kRecoveriesChecked), 0u);
  EXPECT_GT(sum.found, wanted * 50);
  if (!Slow()) return;
  EXPECT_GT(sum.operated.Of(OperatorCounts::kMovesTakenBack), 0u);
  EXPECT_GT(sum.operated.Of(OperatorCounts::kRacksSilenced), 0u);
  EXPECT_GT(sum.operated.Of(OperatorCounts::kStopsRefused), 0u);
  EXPECT_GT(sum.operated.Of(OperatorCounts::kRepairsThatWaited), 0u);
}

// A delayed request or marker of a transaction has no effect on a later one.
TEST(ClusterSim, TransactionsStayWholeWhateverComesLate) {
  const uint64_t wanted = CampaignRuns({2'500, 10'000, 200'000});
  const RunResult sum =
      RunSeeds(TransactionOptions, "--transactions ", [&](uint64_t runs, const RunResult& so_far) {
        return so_far.late < wanted && runs < wanted / 100;
      });
  EXPECT_GE(sum.late, wanted) << "hardly anything comes late";
  EXPECT_GT(sum.committed, wanted / 20);
  EXPECT_GT(sum.aborted, wanted / 100);
}

}  // namespace
}  // namespace varve::clustersim
