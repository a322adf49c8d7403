#include "client/consumer/commit_queue.h"

#include <algorithm>
#include <iterator>
#include <memory>

#include "client/core/status_mapping.h"
#include "common/base/limits.h"

namespace varve::client {
namespace {

// More than a broker counts for it, and so much that a request has few enough of them.
size_t CommitBytesOf(const PartitionOffset& offset) {
  constexpr size_t kLeast = 256;
  static_assert(limits::kMaxOffsetCommitBytes / kLeast <= limits::kMaxRequestItems);
  return kLeast + offset.partition.topic.size() + offset.metadata.size();
}

}  // namespace

void CommitQueue::Add(std::vector<PartitionOffset> offsets, Done done,
                      std::optional<OffsetTransaction> transaction) {
  const auto status = std::make_shared<Status>();
  Commit commit{{}, nullptr, transaction, status};
  for (PartitionOffset& offset : offsets) {
    const size_t bytes = CommitBytesOf(offset);
    if (commit.bytes > 0 && commit.bytes + bytes > limits::kMaxOffsetCommitBytes)
      waiting_.push_back(std::exchange(commit, {{}, nullptr, transaction, status}));
    commit.bytes += bytes;
    commit.offsets.push_back(std::move(offset));
  }
  commit.done = std::move(done);
  if (commit.offsets.empty()) return Finish(commit, Status());
  waiting_.push_back(std::move(commit));
}

std::optional<CommitQueue::Request> CommitQueue::Next() {
  if (!sent_.empty() || waiting_.empty()) return std::nullopt;
  size_t bytes = waiting_.front().bytes;
  const auto other = std::find_if(waiting_.begin() + 1, waiting_.end(), [&](const Commit& commit) {
    bytes += commit.bytes;
    return commit.transaction != waiting_.front().transaction ||
           bytes > limits::kMaxOffsetCommitBytes;
  });
  sent_.assign(std::move_iterator(waiting_.begin()), std::move_iterator(other));
  waiting_.erase(waiting_.begin(), other);
  under_way_.transaction = sent_.front().transaction;
  std::map<TopicPartition, const PartitionOffset*> newest;
  for (const Commit& commit : sent_)
    for (const PartitionOffset& offset : commit.offsets) newest[offset.partition] = &offset;
  under_way_.offsets.clear();
  for (const auto& [partition, offset] : newest) under_way_.offsets.push_back(*offset);
  ++under_way_.number;
  return under_way_;
}

std::vector<PartitionOffset> CommitQueue::OnAnswer(uint64_t number,
                                                   const std::vector<Status>& results) {
  const std::vector<PartitionOffset>& offsets = under_way_.offsets;
  std::vector<PartitionOffset> committed;
  if (!IsInFlight(number) || results.size() != offsets.size()) return committed;
  std::map<TopicPartition, const Status*> by_partition;
  for (size_t i = 0; i < offsets.size(); ++i) {
    by_partition[offsets[i].partition] = &results[i];
    if (results[i].ok() && !under_way_.transaction) committed.push_back(offsets[i]);
  }
  for (Commit& commit : std::exchange(sent_, {})) {
    Status first;
    for (const PartitionOffset& offset : commit.offsets) {
      const Status& status = *by_partition.at(offset.partition);
      if (first.ok() && !status.ok()) first = status;
    }
    Finish(commit, first);
  }
  return committed;
}

void CommitQueue::FailAll(const Status& why) {
  // The coordinator may have taken what was sent.
  for (Commit& commit : std::exchange(sent_, {}))
    Finish(commit, WithOutcome(why, RequestOutcome::kUnknown));
  for (Commit& commit : std::exchange(waiting_, {})) Finish(commit, why);
}

void CommitQueue::FailUnsent(const Status& why) {
  for (Commit& commit : std::exchange(sent_, {})) Finish(commit, why);
  FailAll(why);
}

void CommitQueue::Finish(Commit& commit, const Status& status) {
  if (commit.status->ok()) *commit.status = status;
  if (!commit.done) return;
  done_.emplace_back([done = std::move(commit.done), all = *commit.status] { done(all); });
}

bool CommitQueue::Names(const std::vector<Commit>& commits, const TopicPartition& partition) {
  return std::any_of(commits.begin(), commits.end(), [&](const Commit& commit) {
    return std::any_of(
        commit.offsets.begin(), commit.offsets.end(),
        [&](const PartitionOffset& offset) { return offset.partition == partition; });
  });
}

bool CommitQueue::Contains(const TopicPartition& partition) const {
  return Names(sent_, partition) || Names(waiting_, partition);
}

}  // namespace varve::client
