// UnfinishedRecords: the records that Poll has returned and the program has not named as finished.
#ifndef VARVE_CLIENT_CONSUMER_UNFINISHED_RECORDS_H_
#define VARVE_CLIENT_CONSUMER_UNFINISHED_RECORDS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/consumer/consumer_member.h"
#include "common/env/clock.h"
#include "varve/finished_records.h"
#include "varve/record.h"

namespace varve::client {

// Keeps runs of consecutive unfinished offsets, so finished records and offsets without a record
// take no memory and hold no commit. A partition's records share one receipt until they are all
// finished, or the partition is sought or lost. An older receipt therefore finishes nothing.
// Not thread-safe.
class UnfinishedRecords {
 public:
  // About 64 MiB. A program that names nothing of a compacted topic would otherwise grow for good.
  static constexpr size_t kMostRuns = 1'000'000;

  // `patience` is how long one record may hold the commits of its partition. Beyond `most_runs`,
  // finished offsets between two runs count as unfinished.
  explicit UnfinishedRecords(Nanos patience, size_t most_runs = kMostRuns)
      : patience_(patience), most_runs_(most_runs) {}

  // Sets the receipts of the records that a Poll is about to return.
  void Add(std::span<ReadRecord> records, const ConsumerMember& member);
  // Naming a partition's first unfinished record takes constant time and allocates nothing.
  void Finish(header_internals::RecordNames names);
  void FinishBelow(const TopicPartition& partition, int64_t offset);
  void FinishAll();

  // Returns the first unfinished record of each partition. It forgets the partitions that the
  // member has sought or lost. Call it before the following functions.
  std::vector<MemberPosition> Review(const ConsumerMember& member, MonoTime now);
  [[nodiscard]] bool empty() const { return by_partition_.empty(); }
  // Both return OK or RECORD_UNFINISHED, for a plain commit and for one within a transaction.
  [[nodiscard]] Status CheckCommit(MonoTime now) const;
  [[nodiscard]] Status CheckTransaction() const;
  // Names an unfinished record that keeps finished ones from being committed, if there is one.
  [[nodiscard]] std::optional<std::string> DescribeHeldBack() const;

  [[nodiscard]] size_t runs() const { return runs_; }

 private:
  struct Run {
    int64_t first;
    int64_t end;
  };
  // The key is the offset at which the run began. It stays when `first` advances.
  using Runs = std::map<int64_t, Run>;
  struct Partition {
    uint64_t receipt = 0;
    MemberPosition first;  // the first unfinished record at the last Review
    MonoTime first_since;
    Runs runs;
    int64_t highest_named = -1;
    bool overflowed = false;
  };
  using Partitions = std::map<TopicPartition, Partition>;

  Partition& Open(const TopicPartition& name, uint64_t seek_number);
  Partitions::iterator Forget(Partitions::iterator at);
  void Append(Partition& partition, int64_t offset);
  void Remove(Partition& partition, int64_t offset);
  // Requires that a record is unfinished.
  [[nodiscard]] const Partition& LongestHeld() const;

  const Nanos patience_;
  const size_t most_runs_;
  Partitions by_partition_;
  std::unordered_map<uint64_t, Partition*> by_receipt_;
  size_t runs_ = 0;
  bool program_finishes_ = false;  // It has done so at least once, in any way.
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_UNFINISHED_RECORDS_H_
