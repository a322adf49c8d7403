#include "server/groups/group_histories.h"

#include <algorithm>
#include <utility>

#include "server/groups/group_limits.h"
#include "server/groups/share_windows.h"

namespace varve::server {
namespace {

constexpr std::string_view kPartitionWasRecovered = "a partition of the group was recovered";

// An offset gap that follows the epoch has no record, so a group in it or at its end skips nothing.
bool LiesBeyondEpoch(Offset offset, const HistoryAnswer& answer) {
  return offset > answer.epoch_end &&
         answer.gaps.Count({answer.epoch_end, offset}) < offset - answer.epoch_end;
}

}  // namespace

GroupHistories::GroupHistories(GroupCore& core, const std::string& name)
    : core_(core), name_(name) {
  const auto at = core.LookUp(name);
  if (at != core.groups_.end() && GroupCore::CheckType(name, at->second).ok()) group_ = &at->second;
}

std::set<std::string> GroupHistories::TakeDue(GroupCore& core) {
  return std::exchange(core.history_checks_due_, {});
}

bool GroupHistories::IsDue(const GroupCore& core, const std::string& name) {
  return core.history_checks_due_.contains(name);
}

LogHistory GroupHistories::HistoryOf(const TopicPartition& partition) const {
  return core_.topics_->HistoryOf(partition);
}

// --- The end of a history

void GroupHistories::Review(MonoTime now) {
  // Members cannot be removed before the coordinator knows their topics.
  if (group_ == nullptr || !core_.CheckTopics(*group_).ok()) return;
  bool recovered = false;
  for (auto& [partition, committed] : group_->offsets)
    recovered |= ReviewOffset(partition, &committed);
  if (group_->type != GroupType::kShare)
    for (const auto& [partition, epoch] : group_->seen_epochs)
      recovered |= ReviewUncommitted(partition);
  for (const auto& [partition, window] : group_->windows)
    if (NeedsCheck(partition, window)) core_.history_checks_due_.insert(name_);
  if (recovered) RemoveKafkaMembers(now);
}

void GroupHistories::ReviewCommit(MonoTime now, const std::vector<OffsetToCommit>& offsets) {
  if (group_ == nullptr) return;
  const auto has_ended = [this](const OffsetToCommit& item) {
    const auto committed = group_->offsets.find(item.partition);
    if (committed != group_->offsets.end())
      return HistoryOf(item.partition).BeganAfter(committed->second.history.epoch);
    const auto seen = group_->seen_epochs.find(item.partition);
    return seen != group_->seen_epochs.end() && HistoryOf(item.partition).BeganAfter(seen->second);
  };
  if (std::ranges::any_of(offsets, has_ended)) Review(now);
}

void GroupHistories::ReviewAndStore(MonoTime now) {
  Review(now);
  if (group_ == nullptr || group_->type == GroupType::kShare) return;
  size_t bytes = 0;
  for (auto& [partition, committed] : group_->offsets) {
    if (core_.topics_->feature_level < kOffsetHistoryFeatureLevel || bytes >= kStepBytes) break;
    if (std::exchange(committed.history.is_stored, true)) continue;
    core_.changed_[group_->id].offsets.insert(partition);
    bytes += kOffsetBytes + committed.metadata.size();
  }

  std::erase_if(group_->seen_epochs, [this](const auto& seen) {
    return group_->offsets.contains(seen.first) || group_->member_count() == 0;
  });
  const auto watch = [this](const auto& by_partition) {
    for (const auto& [partition, value] : by_partition) {
      if (group_->offsets.contains(partition)) continue;
      if (const Term leader = HistoryOf(partition).leader; leader != Term{})
        group_->seen_epochs[partition] = leader;
    }
  };
  watch(group_->holders);
  watch(core_.ClassicHolders(*group_));
  watch(group_->cursors);
}

// The mark need not be written: the next coordinator finds the same epoch, and sets it again.
bool GroupHistories::ReviewOffset(const TopicPartition& partition, CommittedOffset* committed) {
  OffsetHistory& own = committed->history;
  const LogHistory log = HistoryOf(partition);
  const bool recovered = log.RecoveredAfter(own.epoch);
  if (log.BeganAfter(own.epoch)) {
    if (own.check != OffsetCheck::kFormerHistory) own.former_epoch = own.epoch;
    own.former_offset = committed->offset;
    own.check = OffsetCheck::kFormerHistory;
    own.epoch = log.leader;
  } else if (own.epoch == Term{} && log.leader != Term{}) {
    own.epoch = log.leader;
    own.is_stored = false;
  }
  if (own.check != OffsetCheck::kNone) core_.history_checks_due_.insert(name_);
  return recovered;
}

// Without an offset, the next member begins by its reset policy, and so gets a new cursor.
bool GroupHistories::ReviewUncommitted(const TopicPartition& partition) {
  Term& seen = group_->seen_epochs.at(partition);
  const LogHistory log = HistoryOf(partition);
  if (group_->offsets.contains(partition) || !log.RecoveredAfter(seen)) return false;
  seen = log.leader;
  EraseCursor(partition);
  return true;
}

// Native members always read with leader epochs, and find the new end by themselves.
void GroupHistories::RemoveKafkaMembers(MonoTime now) {
  if (group_->type == GroupType::kClassic) {
    const auto remove = [now](ClassicGroup& classic) {
      classic.RemoveMembers(now, kPartitionWasRecovered);
      return absl::OkStatus();
    };
    core_.WithClassic(name_, remove).IgnoreError();
  } else if (group_->type == GroupType::kConsumer) {
    while (!group_->members.empty())
      core_.RemoveMember(std::string(group_->members.begin()->first), kPartitionWasRecovered,
                         group_);
    core_.MembersChanged(group_);
    core_.Settle(now, group_);
  }
}

void GroupHistories::EraseCursor(const TopicPartition& partition) {
  if (group_->cursors.erase(partition) > 0) core_.changed_[group_->id].cursors.insert(partition);
  group_->commit_steps.erase(partition);
}

// --- Commits

OffsetHistory GroupHistories::OfCommit(const OffsetToCommit& item, bool by_kafka_member) {
  const LogHistory log = HistoryOf(item.partition);
  OffsetHistory next = core_.topics_->NewHistory(log.leader);
  if (group_ == nullptr) return next;
  const auto at = group_->offsets.find(item.partition);
  if (at == group_->offsets.end()) {
    const auto seen = group_->seen_epochs.find(item.partition);
    if (next.epoch == Term{} && seen != group_->seen_epochs.end()) next.epoch = seen->second;
    return next;
  }
  const OffsetHistory& before = at->second.history;
  if (next.epoch == Term{}) next.epoch = before.epoch;
  next.former_epoch = before.former_epoch;
  next.former_offset = before.former_offset;
  if (before.former_epoch == Term{} ||
      (before.check == OffsetCheck::kNone && item.offset <= at->second.offset))
    return next;
  // A Kafka member has joined since the recovery. Any other client may not have noticed it.
  const bool repeats =
      !by_kafka_member && item.leader_epoch == 0 && item.offset == before.former_offset;
  next.check = repeats || log.BeganAfter(Term(item.leader_epoch)) ? OffsetCheck::kFormerHistory
                                                                  : OffsetCheck::kUnknownHistory;
  core_.history_checks_due_.insert(name_);
  return next;
}

// --- Checks

bool GroupHistories::NeedsCheck(const TopicPartition& partition, const StoredWindow& window) const {
  const LogHistory log = HistoryOf(partition);
  const auto checked = group_->seen_epochs.find(partition);
  return window.started() && log.BeganAfter(window.written_in) &&
         (checked == group_->seen_epochs.end() || log.BeganAfter(checked->second));
}

std::vector<HistoryQuestion> GroupHistories::Questions(
    const std::optional<TopicPartition>& after) const {
  std::vector<HistoryQuestion> questions;
  if (group_ == nullptr) return questions;
  size_t bytes = 0;
  const auto add = [&](const HistoryQuestion& question, size_t metadata_bytes) {
    if (bytes >= kStepBytes || question.partition <= after ||
        HistoryOf(question.partition).leader == Term{})
      return;
    questions.push_back(question);
    bytes += kOffsetBytes + metadata_bytes;
  };
  for (const auto& [partition, committed] : group_->offsets)
    if (committed.history.check != OffsetCheck::kNone)
      add({partition, committed.history.former_epoch, committed.offset}, committed.metadata.size());
  for (const auto& [partition, window] : group_->windows)
    if (NeedsCheck(partition, window))
      add({partition, window.written_in, window.progress.start}, 0);
  return questions;
}

std::optional<Offset> GroupHistories::Apply(WallTime now, const HistoryQuestion& question,
                                            const HistoryAnswer& answer) {
  if (group_ == nullptr) return std::nullopt;
  if (group_->type == GroupType::kShare) return ApplyToWindow(now, question, answer);
  const auto at = group_->offsets.find(question.partition);
  if (at == group_->offsets.end()) return std::nullopt;
  CommittedOffset& committed = at->second;
  OffsetHistory& own = committed.history;
  if (own.check == OffsetCheck::kNone || own.former_epoch != question.epoch) return std::nullopt;
  const auto is_new = [&](Offset offset) {
    return own.check == OffsetCheck::kUnknownHistory && LiesBeyondEpoch(offset, answer) &&
           offset <= answer.high_watermark;
  };
  std::optional<Offset> moved_from;
  if (is_new(committed.offset) || is_new(question.offset)) {
    own.former_epoch = {};
    own.former_offset = {};
    // The offset of an open transaction must not bring the former history back.
    if (const auto pending = group_->pending.find(question.partition);
        pending != group_->pending.end() &&
        pending->second.offset.history.check == OffsetCheck::kUnknownHistory)
      pending->second.offset.history = core_.topics_->NewHistory(own.epoch);
  } else if (LiesBeyondEpoch(committed.offset, answer)) {
    // The log may have grown since the answer, so a later commit needs its own.
    if (committed.offset != question.offset) return std::nullopt;
    moved_from = std::exchange(committed.offset, answer.epoch_end);
    committed.leader_epoch = 0;
    own.former_offset = *moved_from;
  }
  const auto cursor = group_->cursors.find(question.partition);
  if (moved_from || (own.former_epoch != Term{} && cursor != group_->cursors.end() &&
                     LiesBeyondEpoch(cursor->second.to, answer)))
    EraseCursor(question.partition);
  own.check = OffsetCheck::kNone;
  core_.changed_[group_->id].offsets.insert(question.partition);
  return moved_from;
}

// The partition's leader disregards the same offsets when it reads the window. This corrects the
// start offset and the lag of a group that has no members.
std::optional<Offset> GroupHistories::ApplyToWindow(WallTime now, const HistoryQuestion& question,
                                                    const HistoryAnswer& answer) {
  const auto at = group_->windows.find(question.partition);
  if (at == group_->windows.end() || at->second.written_in != question.epoch) return std::nullopt;
  group_->seen_epochs[question.partition] = HistoryOf(question.partition).leader;
  const Offset start = at->second.progress.start;
  if (!LiesBeyondEpoch(start, answer)) return std::nullopt;
  ShareWindows(core_, name_)
      .Reset(now, question.partition, answer.epoch_end, /*keeps=*/false, question.epoch);
  return start;
}

}  // namespace varve::server
