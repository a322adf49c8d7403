// A keyed log whose fold cannot go on, or whose log gives way to another copy of it.
#include "server/partition/state_machine/keyed_log.h"

#include <gtest/gtest.h>

#include <map>

#include "common/base/error.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/partition_census.h"
#include "server/partition/state_machine/decision_log.h"
#include "server/partition/state_machine/stored_fold.h"
#include "storage/log/staged_log.h"
#include "tests/support/storage/directory_host.h"

namespace varve::server {
namespace {

constexpr GroupId kFolded{70'001};
constexpr ReplicaId kSoleReplica{NodeId{1}, ReplicaEpoch{1}};
// Of the closed segment that FillLog writes: values of one key.
constexpr Index kLastClosed{11};

// The newest value of each key, as coordinators keep it.
class FoldedValues final : public KeyedState {
 public:
  explicit FoldedValues(storage::StateStore& store) : fold_(store, kFolded) {}
  absl::Status Load() override { return unloadable.ok() ? fold_.Load() : unloadable; }
  absl::Status Restart() override {
    ++restarts;
    return fold_.Restart();
  }
  [[nodiscard]] storage::FoldPosition position() const override { return fold_.position(); }
  absl::Status Apply(const Entry& entry) override {
    ++attempts;
    VARVE_RETURN_IF_ERROR(broken);
    VARVE_ASSIGN_OR_RETURN(std::vector<KeyedChange> records, DecodeKeyedEntry(entry));
    return fold_.Apply(entry, std::move(records));
  }
  absl::Status Store() override {
    VARVE_RETURN_IF_ERROR(unstorable);
    return fold_.Store();
  }
  std::map<std::string, std::string> Values() {
    std::map<std::string, std::string> out;
    EXPECT_TRUE(fold_
                    .ForEach([&](std::string_view key, std::string_view value) {
                      out.emplace(key, value);
                      return absl::OkStatus();
                    })
                    .ok());
    return out;
  }

  int restarts = 0;
  int attempts = 0;  // to apply an entry
  absl::Status broken;
  absl::Status unstorable;
  absl::Status unloadable;

 private:
  StoredFold fold_;
};

// Decides nothing that has to be written.
struct IdleCore {
  struct Times {
    MonoTime now;
    WallTime wall;
  };
  static std::vector<KeyedChange> TakeChanges(size_t /*bytes*/) { return {}; }
};

// What is read comes from the files.
storage::DataDirectoryOptions WithoutCache() {
  storage::DataDirectoryOptions options = storage::SmallOptions();
  options.cache_bytes = 0;
  return options;
}

void AppendCommitted(storage::DirectoryHost& host, const Entry& entry) {
  LogWrite write;
  write.entries.push_back(entry);
  write.hard_state = HardState{Term{1}, kSoleReplica};
  write.commit_index = entry.header.last_index;
  const absl::Status written = host.Write(kFolded, std::move(write));
  ASSERT_TRUE(written.ok()) << written;
}

void FillLog(storage::DirectoryHost& host) {
  ASSERT_TRUE(host.Open().ok());
  ASSERT_TRUE(host.Create(kFolded).ok());
  storage::PartitionLog& log = host.log(kFolded);
  while (log.end().last_index < kLastClosed)
    AppendCommitted(host, storage::DataEntry(kFolded, log.end(), Term{1}, 1, 100));
  AppendCommitted(host, storage::RollEntry(kFolded, log.end(), Term{1}, log.epochs()));
  AppendCommitted(host, storage::DataEntry(kFolded, log.end(), Term{1}, 1, 100));
  host.scheduler.RunFor(2 * host.options.sync_interval);
}

// What compaction leaves of the closed segment: superfluous entries are one.
std::vector<Entry> CompactedEntries() {
  storage::DirectoryHost other(4, WithoutCache());
  FillLog(other);
  bool done = false;
  other.OnShard([&] {
    storage::CompactionOptions options;
    options.through = other.log(kFolded).end().last_index;
    options.newest = options.now = other.log(kFolded).end().append_time;
    other.log(kFolded).Compact(options, [&](const auto& report) {
      EXPECT_TRUE(report.ok()) << report.status();
      done = true;
    });
  });
  EXPECT_TRUE(other.scheduler.RunUntil([&] { return done; }, 10 * kSecond));
  auto read = other.Read(kFolded, Index{1}, kLastClosed, 1 << 20);
  EXPECT_TRUE(read.ok()) << read.status();
  return read.ok() ? std::move(read->entries) : std::vector<Entry>();
}

class KeyedLogTest : public testing::Test {
 protected:
  void SetUp() override { FillLog(host); }

  // The store has the fold up to there, as after a start.
  void StoreThrough(Index last) {
    const auto read = host.Read(kFolded, Index{1}, last, 1 << 20);
    ASSERT_TRUE(read.ok()) << read.status();
    ASSERT_TRUE(values.Load().ok());
    for (const Entry& entry : read->entries) ASSERT_TRUE(values.Apply(entry).ok());
    ASSERT_TRUE(values.Store().ok());
  }
  std::unique_ptr<storage::StagedLog> StageHere(std::vector<Entry> entries) {
    std::unique_ptr<storage::StagedLog> staged;
    bool finished = false;
    host.OnShard([&] {
      staged = host.log(kFolded).Stage();
      staged->SetConsistentFrom(kLastClosed);
      staged->Append(std::move(entries), [&](const absl::Status& appended) {
        ASSERT_TRUE(appended.ok()) << appended;
        staged->Finish([&](const absl::Status& status) { finished = status.ok(); });
      });
    });
    EXPECT_TRUE(host.scheduler.RunUntil([&] { return finished; }, 10 * kSecond));
    return staged;
  }
  // The replica leads; nothing is folded yet.
  void Lead() {
    auto log = host.logs.extract(kFolded);
    host.OnShard([&] {
      PartitionOptions options;
      options.group = kFolded;
      options.self = kSoleReplica;
      options.policy.segment_bytes = 1 << 30;
      options.policy.is_folded = true;
      partition = std::make_unique<Partition>(
          options, std::move(log.mapped()), *host.shard,
          PartitionContext{*host.directory, host.scheduler.clock(), clock_watch, view});
      partition->Start();
      keyed = std::make_unique<KeyedLog>("the values", *partition, *store, values,
                                         host.scheduler.clock(), *host.shard, 5 * kSecond);
    });
    ASSERT_TRUE(host.scheduler.RunUntil([&] { return partition->serving(); }, 10 * kSecond));
  }
  void Fold() {
    host.OnShard([&] {
      EXPECT_TRUE(keyed->Open().ok());
      keyed->Start();
    });
  }
  void Decide() {
    host.OnShard([&] {
      keyed->Propose({{"decided", "yes"}}, keyed->deciding_in(),
                     [](const absl::Status& status) { EXPECT_TRUE(status.ok()) << status; });
    });
    host.scheduler.RunFor(50 * kMillisecond);
  }
  uint64_t ApplyLag() {
    PartitionCensus census;
    host.OnShard([&] { census.Add(*partition); });
    return census.apply_lag_max;
  }
  std::vector<Condition> Conditions() {
    std::vector<Condition> out;
    host.OnShard([&] { partition->AddConditions(&out); });
    return out;
  }

  storage::DirectoryHost host{3, WithoutCache()};
  ClockWatch clock_watch{host.scheduler.clock()};
  ClusterView view;
  const std::unique_ptr<storage::StateStore> store =
      storage::OpenMemoryStateStore(storage::NewMemoryStateDisk());
  FoldedValues values{*store};
  std::unique_ptr<Partition> partition;
  std::unique_ptr<KeyedLog> keyed;
};

TEST_F(KeyedLogTest, AFoldThatCannotReadSaysSoAndTriesAgain) {
  Lead();
  host.disk.AddFault({.kind = SimFault::Kind::kReadError, .path_prefix = "data/groups"});
  Fold();
  host.scheduler.RunFor(100 * kMillisecond);
  const absl::Status refused = keyed->CheckDeciding();
  EXPECT_EQ(ReasonOf(refused), Reason::LEADER_UNKNOWN) << refused;
  EXPECT_EQ(ReasonOf(partition->WouldLead()), Reason::OVERLOADED);
  const std::vector<Condition> said = Conditions();
  ASSERT_EQ(said.size(), 2u);
  EXPECT_EQ(said[0].code, ConditionCode::kDamaged);
  EXPECT_EQ(said[1].code, ConditionCode::kFoldFailed);
  EXPECT_EQ(said[1].node, NodeId{1});

  host.disk.ClearFaults();
  host.scheduler.RunFor(2 * kSecond);
  EXPECT_TRUE(keyed->CheckDeciding().ok()) << keyed->CheckDeciding();
  EXPECT_TRUE(partition->WouldLead().ok()) << partition->WouldLead();
  for (const Condition& left : Conditions()) EXPECT_EQ(left.code, ConditionCode::kDamaged);
  EXPECT_EQ(values.Values().size(), 1u);
}

TEST_F(KeyedLogTest, ADamagedStoredStateIsRebuiltFromTheLog) {
  StoreThrough(Index{5});
  values.unloadable = MakeError(Reason::DATA_LOSS, "a stored value does not parse");
  Lead();
  Fold();
  host.scheduler.RunFor(100 * kMillisecond);
  EXPECT_EQ(values.restarts, 1);
  EXPECT_TRUE(keyed->CheckDeciding().ok()) << keyed->CheckDeciding();
  EXPECT_EQ(values.position().applied, partition->commit_index());
}

TEST_F(KeyedLogTest, WhatWasDecidedInAnotherTermIsNotAppended) {
  Lead();
  Fold();
  host.scheduler.RunFor(100 * kMillisecond);
  const Index end = partition->log().end().last_index;
  absl::Status answer;
  host.OnShard([&] {
    keyed->Propose({{"decided", "before"}}, Term{keyed->deciding_in().value() - 1},
                   [&](const absl::Status& status) { answer = status; });
  });
  host.scheduler.RunFor(100 * kMillisecond);
  EXPECT_FALSE(answer.ok());
  EXPECT_EQ(partition->log().end().last_index, end);
}

// Whoever waits for it is told that it may stand, and it does.
TEST_F(KeyedLogTest, ADecisionThatCannotBeFoldedIsAnswered) {
  Lead();
  Fold();
  host.scheduler.RunFor(kSecond);
  ASSERT_TRUE(keyed->CheckDeciding().ok()) << keyed->CheckDeciding();
  values.broken = MakeError(Reason::DATA_LOSS, "the store does not verify");
  std::optional<absl::Status> answer;
  host.OnShard([&] {
    keyed->ProposeAndFold({{"decided", "yes"}}, keyed->deciding_in(),
                          [&](absl::Status status) { answer = std::move(status); });
  });
  host.scheduler.RunFor(100 * kMillisecond);
  ASSERT_TRUE(answer.has_value());
  EXPECT_EQ(ReasonOf(*answer), Reason::OUTCOME_UNKNOWN) << *answer;
  EXPECT_FALSE(keyed->CheckDeciding().ok());

  values.broken = absl::OkStatus();
  host.scheduler.RunFor(2 * kSecond);
  EXPECT_TRUE(keyed->CheckDeciding().ok()) << keyed->CheckDeciding();
  EXPECT_EQ(values.Values()["decided"], "yes");
}

// It folds well in memory, which is no reason to believe that it is over.
TEST_F(KeyedLogTest, AFoldThatCannotBeStoredFailsUntilItCan) {
  Lead();
  Fold();
  host.scheduler.RunFor(kSecond);
  values.unstorable = MakeError(Reason::DISK_FAILED, "EIO");
  Decide();
  host.scheduler.RunFor(200 * kMillisecond);
  for (int i = 0; i < 100; ++i) {
    ASSERT_FALSE(partition->WouldLead().ok()) << i;
    host.scheduler.RunFor(50 * kMillisecond);
  }
  const std::vector<Condition> said = Conditions();
  ASSERT_EQ(said.size(), 1u);
  EXPECT_GE(said[0].age, 5 * kSecond);

  values.unstorable = absl::OkStatus();
  host.scheduler.RunFor(2 * kSecond);
  EXPECT_TRUE(keyed->CheckDeciding().ok()) << keyed->CheckDeciding();
  EXPECT_TRUE(Conditions().empty());
}

TEST_F(KeyedLogTest, AFoldWithoutRoomIsTriedOnceASecond) {
  Lead();
  Fold();
  host.scheduler.RunFor(kSecond);
  EXPECT_EQ(ApplyLag(), 0u);
  values.broken = MakeError(Reason::NO_SPACE, "full");
  for (int i = 0; i < 5; ++i) Decide();
  EXPECT_EQ(ApplyLag(), 5u);
  const int before = values.attempts;
  host.scheduler.RunFor(3 * kSecond);
  EXPECT_LE(values.attempts - before, 4);

  values.broken = absl::OkStatus();
  host.scheduler.RunFor(2 * kSecond);
  EXPECT_EQ(ApplyLag(), 0u);
  EXPECT_EQ(values.position().applied, partition->commit_index());
}

struct WritingCore {
  using Times = IdleCore::Times;
  std::vector<KeyedChange> TakeChanges(size_t /*bytes*/) { return std::exchange(changes, {}); }
  [[nodiscard]] absl::Status read_failure() const { return failure; }
  std::vector<KeyedChange> changes;
  absl::Status failure;
};

TEST_F(KeyedLogTest, ACoordinatorActsOnlyOnCommittedDecisionsAndSoundReads) {
  StoreThrough(Index{5});
  Lead();
  int decided = 0;
  int answered = 0;
  DecisionLog<WritingCore>::Owner owner;
  owner.load = [](StoredFold&) { return std::make_unique<WritingCore>(); };
  owner.prepare = [](WritingCore&, const IdleCore::Times&) {};
  owner.settled = [&](WritingCore*) { EXPECT_EQ(decided, answered); };
  owner.refused = [](const absl::Status&) {};
  DecisionLog<WritingCore> log("the values", *partition, *store, host.scheduler.clock(),
                               *host.shard, 5 * kSecond, std::move(owner));
  absl::Status last;
  // Each answer asks again, and the third decision rests on a failed read.
  std::function<void()> ask = [&] {
    log.Ask<int>(
        1,
        [&](WritingCore& core, const IdleCore::Times&) {
          core.changes.push_back({"key", "value"});
          if (++decided == 3)
            core.failure = MakeError(Reason::DATA_LOSS, "a block does not verify");
          return decided;
        },
        [&](const absl::StatusOr<int>& result) {
          last = result.status();
          if (++answered < 3) ask();
        });
  };
  host.OnShard([&] { log.Start(); });
  host.scheduler.RunFor(100 * kMillisecond);
  const Index before = partition->commit_index();
  host.OnShard([&] { ask(); });
  host.scheduler.RunFor(500 * kMillisecond);
  EXPECT_EQ(ReasonOf(last), Reason::LEADER_UNKNOWN);
  EXPECT_EQ(partition->commit_index(), before + 2);
}

// Only who decides reads all of the store.
TEST_F(KeyedLogTest, ACoordinatorFoldsAnewWhatTheStoreHasLost) {
  StoreThrough(Index{5});
  Lead();
  const auto generation = [&] { return store->FindFold(kFolded)->value().generation; };
  const uint64_t damaged = generation();
  DecisionLog<IdleCore>::Owner owner;
  owner.load = [&](StoredFold&) -> absl::StatusOr<std::unique_ptr<IdleCore>> {
    if (generation() == damaged) return MakeError(Reason::DATA_LOSS, "a block does not verify");
    return std::make_unique<IdleCore>();
  };
  owner.prepare = [](IdleCore&, const IdleCore::Times&) {};
  owner.settled = [](IdleCore*) {};
  owner.refused = [](const absl::Status&) {};
  DecisionLog<IdleCore> log("the values", *partition, *store, host.scheduler.clock(), *host.shard,
                            5 * kSecond, std::move(owner));
  const auto ask = [&] {
    absl::Status answer = absl::UnknownError("no answer");
    host.OnShard([&] {
      log.Ask<int>(
          1, [](IdleCore&, const IdleCore::Times&) -> absl::StatusOr<int> { return 1; },
          [&](const absl::StatusOr<int>& result) { answer = result.status(); });
    });
    return answer;
  };
  host.OnShard([&] { log.Start(); });
  host.scheduler.RunFor(100 * kMillisecond);
  EXPECT_EQ(ReasonOf(ask()), Reason::LEADER_UNKNOWN);
  EXPECT_EQ(Conditions().size(), 1u);

  host.scheduler.RunFor(2 * kSecond);
  EXPECT_TRUE(ask().ok()) << ask();
  EXPECT_NE(generation(), damaged);
  EXPECT_TRUE(Conditions().empty());
}

// The next entries are being read when the log gives way to a compacted copy: there, one entry
// stands for some that are folded and some that are not.
TEST_F(KeyedLogTest, AFoldWhoseLogGivesWayMeanwhileBeginsAnew) {
  std::vector<Entry> compacted = CompactedEntries();
  ASSERT_EQ(compacted.size(), 3u);
  ASSERT_EQ(compacted[1].header.first_index, Index{2});
  ASSERT_EQ(compacted[1].header.last_index, kLastClosed - 1);
  std::unique_ptr<storage::StagedLog> staged = StageHere(std::move(compacted));
  StoreThrough(Index{5});
  storage::PartitionLog& log = host.log(kFolded);
  Lead();
  bool replaced = false;
  host.OnShard([&] {
    ASSERT_TRUE(keyed->Open().ok());
    ASSERT_EQ(values.position().applied, Index{5});
    keyed->Start();
    log.Repair(std::move(staged), [&](const absl::Status& status) { replaced = status.ok(); });
  });
  EXPECT_TRUE(host.scheduler.RunUntil([&] { return replaced; }, 10 * kSecond));
  host.scheduler.RunFor(kSecond);
  EXPECT_EQ(values.restarts, 1);
  EXPECT_EQ(values.position().applied, partition->commit_index());
  EXPECT_TRUE(keyed->CheckDeciding().ok()) << keyed->CheckDeciding();
}

}  // namespace
}  // namespace varve::server
