// KeyedLog: a log in a data directory, and beside it every entry that was ever written.
#ifndef VARVE_TESTS_STORAGE_LOG_KEYED_LOG_HOST_H_
#define VARVE_TESTS_STORAGE_LOG_KEYED_LOG_HOST_H_

#include <gtest/gtest.h>

#include <array>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/log/producer_state.h"
#include "tests/storage/log/keyed_log.h"
#include "tests/support/storage/directory_host.h"

namespace varve::storage {

inline constexpr GroupId kKeyedGroup{100};

// A keyed log, and beside it every entry that was ever written.
class KeyedLog {
 public:
  explicit KeyedLog(uint64_t seed) : host(seed, Options(seed)), random_(SeededRandom(seed)) {
    EXPECT_TRUE(host.Open().ok());
    EXPECT_TRUE(host.Create(kKeyedGroup).ok());
    whole = host.Image(kKeyedGroup)->entries;
    HardState leads{Term{1}, ReplicaId{NodeId{1}, ReplicaEpoch{1}}};
    LogWrite write;
    write.hard_state = leads;
    Write({}, std::move(write));
  }

  // What is read comes from the files.
  static DataDirectoryOptions Options(uint64_t seed) {
    DataDirectoryOptions options = SmallOptions();
    options.cache_bytes = 0;
    if (seed % 2 == 0) UseReferencesAndTails(&options, 200);
    return options;
  }
  PartitionLog& log() { return host.log(kKeyedGroup); }
  [[nodiscard]] LogEnd end() const { return EndAfter(whole.back()); }

  void Write(std::vector<Entry> entries, LogWrite write = {}) {
    whole.insert(whole.end(), entries.begin(), entries.end());
    write.entries = std::move(entries);
    write.commit_index = end().last_index;
    const absl::Status status = host.Write(kKeyedGroup, std::move(write));
    ASSERT_TRUE(status.ok()) << status;
  }
  void Put(const std::vector<KeyedRecord>& records, int64_t age = 1) {
    Write({KeyedEntry(kKeyedGroup, end(), term_, records, age)});
  }
  void Roll() { Write({RollEntry(kKeyedGroup, end(), term_, log().epochs())}); }
  void NewTerm() {
    LogWrite write;
    write.hard_state = HardState{term_ = term_ + 1, ReplicaId{NodeId{1}, ReplicaEpoch{1}}};
    Write({BarrierEntry(kKeyedGroup, end(), term_)}, std::move(write));
  }
  // Batches of a few keys, in a few terms, over some segments.
  void WriteSome(int entries) {
    for (int i = 0; i < entries; ++i) {
      std::vector<KeyedRecord> records;
      for (uint64_t n = random_->Below(3) + 1; n > 0; --n) {
        KeyedRecord record{StrCat("key", random_->Below(8)), StrCat("value ", ++values_)};
        if (random_->OneIn(4)) record.value.reset();
        records.push_back(std::move(record));
      }
      const auto age = static_cast<int64_t>(random_->Below(20));
      const ProducerPair transaction = AnyTransaction();
      Write({KeyedEntry(kKeyedGroup, end(), term_, records, age, transaction)});
      if (random_->OneIn(5)) Roll();
      if (random_->OneIn(12)) NewTerm();
    }
  }
  // Of one of three producers, whose transactions end now and then.
  ProducerPair AnyTransaction() {
    if (!transactional || random_->OneIn(3)) return {};
    ProducerPair& pair = transactions_[random_->Below(transactions_.size())];
    if (random_->OneIn(3)) {
      const bool aborts = random_->OneIn(2);
      if (aborts) aborted.insert(pair);
      Write({MarkerEntry(kKeyedGroup, end(), term_, pair,
                         aborts ? TransactionOutcome::kAborted : TransactionOutcome::kCommitted)});
      ++pair.epoch;
    }
    return pair;
  }
  void SyncSegments() {
    host.scheduler.RunUntil([] { return false; }, 2 * host.options.sync_interval);
  }

  CompactionOptions Everything() {
    CompactionOptions options;
    options.through = end().last_index;
    options.newest = options.now = end().append_time;
    options.delete_retention_ms = 100;
    options.segment_bytes = 64 << 10;
    DerivedState state(kKeyedGroup, AllStateFolds());
    for (const Entry& entry : whole) EXPECT_TRUE(state.Apply(entry).ok());
    options.transactions = VerdictsIn(state.items());
    return options;
  }
  CompactionOptions SomeOptions() {
    CompactionOptions options = Everything();
    if (random_->OneIn(3)) options.most_keys = 3;
    if (random_->OneIn(3)) options.segment_bytes = 6000;
    if (random_->OneIn(3)) options.through = Index{random_->Below(end().last_index.value()) + 1};
    if (random_->OneIn(3)) options.delete_retention_ms = 0;
    options.again = random_->OneIn(3);
    return options;
  }
  void Begin(const CompactionOptions& options) {
    report.reset();
    host.OnShard([&] {
      log().Compact(
          options, [this](absl::StatusOr<CompactionReport> result) { report = std::move(result); });
    });
  }
  bool done() const { return report.has_value(); }
  void Compact(const CompactionOptions& options) {
    Begin(options);
    ASSERT_TRUE(host.scheduler.RunUntil([&] { return done(); }, 60 * kSecond));
    ASSERT_TRUE(report->ok()) << report->status();
  }

  // The log is whole, and stands for what all that was written stands for.
  void Check() {
    const auto image = host.Image(kKeyedGroup);
    ASSERT_TRUE(image.ok()) << image.status();
    ASSERT_EQ(WhyNotWhole(image->entries), "");
    ASSERT_EQ(image->end(), end());
    const Index from = log().consistent_from();
    ASSERT_LE(log().compacted_through(), from);
    for (const Entry& entry : image->entries) {
      const Index at = entry.header.last_index;
      if (at < from) continue;
      ASSERT_EQ(FoldOf(image->entries, at, aborted), FoldOf(whole, at, aborted)) << "at " << at;
    }
    kept = image->entries;
  }

  DirectoryHost host;
  std::vector<Entry> whole, kept;
  std::optional<absl::StatusOr<CompactionReport>> report;
  bool transactional = false;  // some of what is written
  std::set<ProducerPair> aborted;

 private:
  std::unique_ptr<Random> random_;
  Term term_{1};
  int values_ = 0;
  std::array<ProducerPair, 3> transactions_ = {{{1, 0}, {2, 0}, {3, 0}}};
};

}  // namespace varve::storage

#endif  // VARVE_TESTS_STORAGE_LOG_KEYED_LOG_HOST_H_
