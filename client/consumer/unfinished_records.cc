#include "client/consumer/unfinished_records.h"

#include <algorithm>
#include <atomic>
#include <iterator>
#include <string>
#include <utility>

#include "client/consumer/reader_inbox.h"
#include "client/core/status_mapping.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

// It is unique in the process, so a record of one consumer finishes nothing in another.
uint64_t NewReceipt() {
  static std::atomic<uint64_t> last{0};
  return last.fetch_add(1, std::memory_order_relaxed) + 1;
}

Status RecordUnfinished(const MemberPosition& record, std::string_view problem,
                        std::string advice) {
  const Status error({.reason = "RECORD_UNFINISHED",
                      .message = StrCat("offset ", record.offset, " of ",
                                        DescribePartition(record.partition), " ", problem),
                      .advice = std::move(advice),
                      .retryable = false,
                      .outcome = RequestOutcome::kNotApplied});
  return WithDetails(WithPartition(error, record.partition),
                     {{"offset", std::to_string(record.offset)}});
}

}  // namespace

void UnfinishedRecords::Add(std::span<ReadRecord> records, const ConsumerMember& member) {
  Partition* partition = nullptr;
  for (ReadRecord& record : records) {
    if (partition == nullptr || partition->first.partition.partition != record.partition ||
        partition->first.partition.topic != record.topic) {
      const TopicPartition name{std::string(record.topic), record.partition};
      partition = &Open(name, member.SeekNumber(name));
    }
    record.receipt = partition->receipt;
    Append(*partition, record.offset);
  }
}

UnfinishedRecords::Partition& UnfinishedRecords::Open(const TopicPartition& name,
                                                      uint64_t seek_number) {
  if (const auto at = by_partition_.find(name); at != by_partition_.end()) {
    if (at->second.first.seek_number == seek_number) return at->second;
    Forget(at);
  }
  Partition opened{.receipt = NewReceipt(), .first = {name, seek_number, -1}};
  Partition& partition = by_partition_.emplace(name, std::move(opened)).first->second;
  by_receipt_.emplace(partition.receipt, &partition);
  return partition;
}

UnfinishedRecords::Partitions::iterator UnfinishedRecords::Forget(Partitions::iterator at) {
  runs_ -= at->second.runs.size();
  by_receipt_.erase(at->second.receipt);
  return by_partition_.erase(at);
}

void UnfinishedRecords::Append(Partition& partition, int64_t offset) {
  Run* const last = partition.runs.empty() ? nullptr : &partition.runs.rbegin()->second;
  if (last == nullptr || (offset > last->end && runs_ < most_runs_)) {
    partition.runs.emplace_hint(partition.runs.end(), offset, Run{offset, offset + 1});
    ++runs_;
    return;
  }
  if (offset > last->end) partition.overflowed = true;
  last->end = std::max(last->end, offset + 1);
}

void UnfinishedRecords::Finish(header_internals::RecordNames names) {
  program_finishes_ = true;
  Partition* partition = nullptr;
  for (const header_internals::RecordName& name : names) {
    if (partition == nullptr || partition->receipt != name.receipt) {
      const auto at = by_receipt_.find(name.receipt);
      partition = at == by_receipt_.end() ? nullptr : at->second;
    }
    if (partition != nullptr) Remove(*partition, name.offset);
  }
}

void UnfinishedRecords::Remove(Partition& partition, int64_t offset) {
  Runs& runs = partition.runs;
  if (runs.empty()) return;
  const auto at =
      offset < runs.begin()->second.end ? runs.begin() : std::prev(runs.upper_bound(offset));
  Run& run = at->second;
  if (offset < run.first || offset >= run.end) return;
  partition.highest_named = std::max(partition.highest_named, offset);
  if (offset == run.first) {
    if (++run.first < run.end) return;
    runs.erase(at);
    --runs_;
  } else if (offset + 1 == run.end) {
    --run.end;
  } else if (runs_ < most_runs_) {
    runs.emplace_hint(std::next(at), offset + 1, Run{offset + 1, run.end});
    ++runs_;
    run.end = offset;
  } else {
    partition.overflowed = true;
  }
}

void UnfinishedRecords::FinishBelow(const TopicPartition& partition, int64_t offset) {
  program_finishes_ = true;
  const auto at = by_partition_.find(partition);
  if (at == by_partition_.end()) return;
  Runs& runs = at->second.runs;
  for (; !runs.empty() && runs.begin()->second.end <= offset; --runs_) runs.erase(runs.begin());
  if (!runs.empty()) runs.begin()->second.first = std::max(runs.begin()->second.first, offset);
}

void UnfinishedRecords::FinishAll() {
  if (!empty()) program_finishes_ = true;
  for (auto at = by_partition_.begin(); at != by_partition_.end();) at = Forget(at);
}

std::vector<MemberPosition> UnfinishedRecords::Review(const ConsumerMember& member, MonoTime now) {
  std::vector<MemberPosition> firsts;
  for (auto at = by_partition_.begin(); at != by_partition_.end();) {
    Partition& partition = at->second;
    if (partition.runs.empty() || !member.IsCurrent(partition.first) ||
        !member.MayCommit(at->first)) {
      at = Forget(at);
      continue;
    }
    const int64_t offset = partition.runs.begin()->second.first;
    if (std::exchange(partition.first.offset, offset) != offset) partition.first_since = now;
    firsts.push_back(partition.first);
    ++at;
  }
  return firsts;
}

const UnfinishedRecords::Partition& UnfinishedRecords::LongestHeld() const {
  const auto earlier = [](const auto& a, const auto& b) {
    return a.second.first_since < b.second.first_since;
  };
  return std::min_element(by_partition_.begin(), by_partition_.end(), earlier)->second;
}

Status UnfinishedRecords::CheckCommit(MonoTime now) const {
  if (empty()) return {};
  const Partition& held = LongestHeld();
  if (!program_finishes_)
    return RecordUnfinished(
        held.first, "was not committed, because the program has never named a finished record",
        "Pass the finished records to the commit, as in consumer.Commit(*records, timeout), or "
        "call consumer.Finish(record) for each of them first.");
  if (now - held.first_since < patience_) return {};
  const std::string problem = StrCat("is unfinished, and has held the commits for the whole ",
                                     "progress_timeout of ", patience_ / kMillisecond, " ms");
  if (held.overflowed)
    return RecordUnfinished(held.first, problem,
                            StrCat("More than ", most_runs_,
                                   " records were unfinished at once, so the consumer has lost "
                                   "track of them. Seek to this offset, and name records sooner."));
  return RecordUnfinished(
      held.first, problem,
      "Call consumer.Finish(record) for every record, also for one that the program skips. No Poll "
      "repeats this record; to get it again, Seek to its offset.");
}

Status UnfinishedRecords::CheckTransaction() const {
  if (empty()) return {};
  return RecordUnfinished(
      LongestHeld().first, "is unfinished, so the transaction cannot commit",
      "Abort the transaction. Name every polled record, also one that the program skips, as in "
      "producer.Commit(*records, timeout) or with consumer.Finish(record).");
}

std::optional<std::string> UnfinishedRecords::DescribeHeldBack() const {
  const auto holds_back = [](const auto& entry) {
    return entry.second.highest_named > entry.second.first.offset;
  };
  const auto at = std::ranges::find_if(by_partition_, holds_back);
  if (at == by_partition_.end()) return std::nullopt;
  const auto partitions = std::ranges::count_if(by_partition_, holds_back);
  return StrCat("offset ", at->second.first.offset, " of ", DescribePartition(at->first),
                " is unfinished, so that record and the finished ones after it will come again",
                partitions > 1 ? StrCat(" (", partitions, " partitions have such a record)") : "",
                "; call Finish for every record, also for one that the program skips");
}

}  // namespace varve::client
