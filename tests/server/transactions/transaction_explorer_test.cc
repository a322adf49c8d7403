// Transactions in every order of events: nothing is torn, nothing hangs, nothing late does harm;
// and planted defects are found (docs/internals/transactions.md, "Tests").
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "server/api/defect.h"
#include "server/transactions/transaction_defect.h"
#include "tests/server/transactions/transaction_explorer.h"
#include "tests/support/sanitized.h"

namespace varve::server {
namespace {

struct Exploration {
  size_t states = 0;
  size_t steps = 0;
  bool complete = false;
  std::string violation;
};

// Depth first: what is left to be looked at stays small.
Exploration Explore(const TransactionWorld& first, size_t most) {
  Exploration out;
  absl::flat_hash_set<uint64_t> seen;
  std::vector<TransactionWorld> left = {first};
  seen.insert(left.back().Hash());
  while (!left.empty() && seen.size() < most) {
    const TransactionWorld world = std::move(left.back());
    left.pop_back();
    for (TransactionWorld& next : world.Next()) {
      ++out.steps;
      if (!seen.insert(next.Hash()).second) continue;
      out.violation = next.Violation();
      if (out.violation.empty()) out.violation = next.ViolationWhenAlone();
      if (!out.violation.empty()) {
        out.states = seen.size();
        return out;
      }
      left.push_back(std::move(next));
    }
  }
  out.states = seen.size();
  out.complete = left.empty();
  return out;
}

constexpr size_t kMostStates = kSanitized ? 10'000 : 1'000'000;

// Each world is explored to its end, but under a sanitizer. Returns the number of states.
size_t ExploreAll(const TransactionWorld::Setting& setting,
                  const std::vector<TransactionWorld::Budget>& budgets) {
  size_t states = 0;
  for (const TransactionWorld::Budget& budget : budgets) {
    const Exploration run = Explore(TransactionWorld(setting, budget), kMostStates);
    EXPECT_EQ(run.violation, "");
    EXPECT_TRUE(run.complete || kSanitized);
    states += run.states;
    std::printf(
        "repeated %d, lost %d, coordinators %d, leaders %d, timeouts %d: %zu states, %zu steps\n",
        budget.repeated, budget.lost, budget.new_coordinator, budget.new_leader, budget.timeout,
        run.states, run.steps);
  }
  return states;
}

TEST(TransactionExplorer, NoOrderOfEventsTearsATransaction) {
  size_t states = ExploreAll(
      {}, {{1, 0, 0, 0, 0}, {0, 1, 0, 0, 0}, {0, 0, 1, 0, 1}, {0, 0, 0, 1, 0}, {0, 1, 1, 0, 0}});
  states += ExploreAll({.own_ids = true}, {{0, 0, 0, 0, 0}});
  states += ExploreAll({.last_epoch = 1}, {{0, 1, 0, 0, 0}});
  std::printf("NOTE: %zu distinct states of transactions\n", states);
  EXPECT_GE(states, kSanitized ? 10'000u : 100'000u);
}

TEST(TransactionExplorer, NoPlainBatchOfItsProducerTearsATransaction) {
  EXPECT_GE(ExploreAll({}, {{0, 0, 0, 0, 0, /*plain=*/1}}), 10'000u);
}

TEST(TransactionExplorer, NoOrderOfEventsTearsAClassicTransaction) {
  size_t states = ExploreAll({.classic = true, .alone = true}, {{1, 1, 0, 0, 0}, {0, 0, 1, 1, 1}});
  states += ExploreAll({.classic = true}, {{0, 0, 0, 0, 0}});
  EXPECT_GE(states, 5'000u);
}

TEST(TransactionExplorer, FindsPlantedDefects) {
  struct Row {
    TransactionDefect defect;
    TransactionWorld::Budget budget;
    Defect leader = Defect::kNone;
    bool classic = false;
  };
  for (const Row& row :
       {Row{TransactionDefect::kPairUsedTwice, {1, 0, 0, 0, 0}},
        Row{TransactionDefect::kPreviousIgnored, {1, 0, 0, 0, 0}},
        Row{TransactionDefect::kLateEnlistmentTaken, {0, 0, 0, 0, 1}},
        Row{TransactionDefect::kMarkersForgotten, {0, 0, 1, 0, 0}},
        Row{TransactionDefect::kRetriedCommitRefused, {0, 1, 0, 0, 0}},
        Row{TransactionDefect::kLateEndCounts, {1, 0, 0, 0, 0}},
        Row{TransactionDefect::kFormerLeftOpen, {0, 0, 0, 0, 0}},
        Row{TransactionDefect::kPartitionLeftOut, {0, 0, 0, 0, 0}},
        Row{TransactionDefect::kPermitForAnyPair, {1, 0, 0, 0, 0}},
        Row{TransactionDefect::kUnasked, {1, 0, 0, 0, 0}},
        Row{TransactionDefect::kAbortedRemembered, {0, 0, 0, 0, 0}},
        Row{TransactionDefect::kMarkerOvertaken, {0, 0, 0, 0, 0, 1}},
        Row{TransactionDefect::kLateMarkedCounts, {1, 0, 0, 0, 0}, Defect::kNone, true},
        Row{TransactionDefect::kDecisionNumberIgnored, {1, 0, 0, 0, 0}, Defect::kNone, true},
        Row{TransactionDefect::kNone, {1, 0, 0, 0, 0}, Defect::kLateMarkersCount}}) {
    planted_transaction_defect = row.defect;
    planted_defect = row.leader;
    const Exploration run = Explore(
        TransactionWorld({.classic = row.classic, .alone = row.classic}, row.budget), 1'000'000);
    planted_transaction_defect = TransactionDefect::kNone;
    planted_defect = Defect::kNone;
    EXPECT_NE(run.violation, "") << "defect " << static_cast<int>(row.defect) << ", of leaders "
                                 << static_cast<int>(row.leader);
    std::printf("defect %d, of leaders %d, after %zu states: %s\n", static_cast<int>(row.defect),
                static_cast<int>(row.leader), run.states, run.violation.c_str());
  }
}

}  // namespace
}  // namespace varve::server
