#include "client/consumer/consumer_member.h"

#include <algorithm>
#include <utility>

#include "client/consumer/loop_letters.h"
#include "client/core/status_mapping.h"
#include "common/base/check.h"

namespace varve::client {

// The program may commit any offset and seek anywhere, so `processed`, `asked` and `committed` have
// no fixed place in this order.
bool ConsumerMember::IsInOrder(const Partition& at) {
  if (!at.position) return !at.repeats_until && !at.rewind_to;
  return at.begun && at.processed && at.begun <= at.position &&
         (!at.rewind_to || at.begun <= at.rewind_to);
}

// --- Heartbeats

bool ConsumerMember::IsGivenUp(const TopicPartition& partition, const Partition& at) const {
  return at.stage == Stage::kReleased && !commits_.Contains(partition);
}

bool ConsumerMember::HasGivenUp() const {
  return std::any_of(partitions_.begin(), partitions_.end(),
                     [this](const auto& item) { return IsGivenUp(item.first, item.second); });
}

ConsumerMember::Beat ConsumerMember::NextBeat(MonoTime now) {
  std::erase_if(partitions_,
                [this](const auto& item) { return IsGivenUp(item.first, item.second); });
  Beat beat{membership_, epoch_, {}, now};
  for (const auto& [partition, at] : partitions_) beat.held.push_back({partition, at.topic_id});
  return beat;
}

void ConsumerMember::OnAnswer(const Beat& beat, uint64_t epoch,
                              const std::optional<std::vector<HeldPartition>>& assignment) {
  if (beat.membership != membership_) return;
  if (beat.sent >= distrusted_) valid_until_ = std::max(valid_until_, beat.sent + session_timeout_);
  // Answers may overtake each other; the newest epoch is the truth.
  if (epoch <= epoch_ || !assignment) return;
  epoch_ = epoch;
  std::map<TopicPartition, const HeldPartition*> wanted;
  for (const HeldPartition& held : *assignment) wanted[held.partition] = &held;
  for (auto& [partition, at] : partitions_) {
    if (wanted.contains(partition)) continue;
    if (at.stage == Stage::kOwned) at.stage = Stage::kTaken;
    if (at.stage == Stage::kNew) at.stage = Stage::kReleased;  // the application never heard of it
  }
  for (const auto& [partition, held] : wanted) {
    const auto known = partitions_.find(partition);
    if (known != partitions_.end()) {
      const Partition& at = known->second;
      const bool stays = at.stage == Stage::kNew || at.stage == Stage::kOwned;
      if (stays && at.topic_id == held->topic_id) continue;
      // What is under way is of a topic that is gone, or of a time when others had the partition.
      if (IsKnown(at.stage)) lost_.push_back(partition);
      Leave(at);
      commits_.FailAll(
          Error(Reason::PARTITION_NOT_HELD, "the partition was lost and assigned again"));
    }
    Add(*held);
  }
  BeginAgain();
}

void ConsumerMember::Add(const HeldPartition& added) {
  Partition& at = partitions_[added.partition] = Partition{};
  at.topic_id = added.topic_id;
  Look(added.partition, &at, std::nullopt);
}

bool ConsumerMember::OnLost(uint64_t membership, const Status& why) {
  if (membership != membership_) return false;
  ++membership_;
  epoch_ = 0;
  valid_until_ = {};
  for (const auto& [partition, at] : partitions_) {
    if (IsKnown(at.stage)) lost_.push_back(partition);
    if (MayCommit(partition) && at.position != at.committed) lost_uncommitted_ = partition;
    Leave(at);
  }
  partitions_.clear();
  delivered_.clear();
  commits_.FailAll(why);
  return true;
}

// --- The application

ConsumerMember::News ConsumerMember::TakeNews(bool await_unfinished) {
  News news;
  lost_uncommitted_.reset();
  news.lost = std::exchange(lost_, {});
  std::set<TopicPartition> with_unfinished_letters;
  for (const auto& [partition, position] : unfinished_)
    if (auto source = SourceOfRedrive(partition))
      with_unfinished_letters.insert(*std::move(source));
  for (auto& [partition, at] : partitions_) {
    if (at.stage == Stage::kTaken) {
      if (await_unfinished &&
          (unfinished_.contains(partition) || with_unfinished_letters.contains(partition)))
        continue;
      at.stage = Stage::kFinishing;
      news.revoked.push_back(partition);
    } else if (at.stage == Stage::kNew && at.position && at.committed) {
      at.stage = Stage::kOwned;
      news.assigned.push_back(partition);
    }
  }
  return news;
}

void ConsumerMember::Release(const Partitions& revoked) {
  for (const TopicPartition& partition : revoked) {
    const auto at = partitions_.find(partition);
    if (at == partitions_.end() || at->second.stage != Stage::kFinishing) continue;
    Leave(at->second);
    at->second.stage = Stage::kReleased;
  }
}

bool ConsumerMember::HasUncommitted(const Partition& at) {
  return at.sought_uncommitted ||
         (at.position && at.position != at.begun && at.position != at.asked);
}

// The partition is to be another member's.
void ConsumerMember::Leave(const Partition& at) {
  if (at.stage != Stage::kReleased && HasUncommitted(at)) lost_records_ = true;
}

void ConsumerMember::Distrust(MonoTime now) {
  distrusted_ = now;
  valid_until_ = {};
}

void ConsumerMember::Delivered(const TopicPartition& partition, int64_t next_offset,
                               uint32_t leader_epoch) {
  Partition* at = FindOwned(partition);
  if (at == nullptr) return;
  at->leader_epoch = leader_epoch;
  if (at->position == next_offset) return;
  if (!at->first_uncommitted || at->position < at->first_uncommitted)
    at->first_uncommitted = at->position;
  at->position = next_offset;
  awaits_poll_ = false;
  delivered_.push_back(partition);
}

uint64_t ConsumerMember::SeekNumber(const TopicPartition& partition) const {
  const auto at = partitions_.find(partition);
  return at == partitions_.end() ? 0 : at->second.seek_number;
}

void ConsumerMember::SetUnfinished(const std::vector<MemberPosition>& positions) {
  unfinished_.clear();
  for (const MemberPosition& position : positions) {
    if (!IsCurrent(position)) continue;
    int64_t& first = unfinished_.try_emplace(position.partition, position).first->second.offset;
    first = std::min(first, position.offset);
  }
}

ConsumerMember::Offset ConsumerMember::FinishedUpTo(const TopicPartition& partition,
                                                    const Partition& at) const {
  VARVE_CHECK(IsInOrder(at));
  const auto first = unfinished_.find(partition);
  if (first == unfinished_.end() || first->second.seek_number != at.seek_number) return at.position;
  return std::min(at.position, std::max<Offset>(first->second.offset, at.processed));
}

void ConsumerMember::Processed() {
  std::ranges::sort(delivered_);
  delivered_.erase(std::unique(delivered_.begin(), delivered_.end()), delivered_.end());
  std::erase_if(delivered_, [this](const TopicPartition& partition) {
    const auto at = partitions_.find(partition);
    if (at == partitions_.end() || !at->second.position) return true;
    at->second.processed = FinishedUpTo(partition, at->second);
    return at->second.processed == at->second.position;
  });
}

bool ConsumerMember::PutBack(const MemberPosition& position) {
  if (!IsCurrent(position) || !MayCommit(position.partition)) return false;
  Partition& at = partitions_.at(position.partition);
  const Offset offset = std::max<Offset>(position.offset, at.processed);
  if (offset >= at.position) return false;
  at.stay = next_stay_++;
  at.position = offset;
  return true;
}

void ConsumerMember::Redeliver() {
  for (const TopicPartition& partition : std::exchange(delivered_, {})) {
    if (!MayCommit(partition)) continue;
    const Partition& at = partitions_.at(partition);
    if (at.processed < at.position)
      Seek(partition, StartPosition::Offset(*at.processed, at.leader_epoch));
  }
}

bool ConsumerMember::HasUncommittedRecords() const {
  return std::ranges::any_of(partitions_, [](const auto& item) {
    const Partition& at = item.second;
    return at.first_uncommitted && (!at.position || at.first_uncommitted < at.position);
  });
}

void ConsumerMember::RepeatUncommitted() {
  for (auto& [partition, at] : partitions_) {
    const Offset first = std::exchange(at.first_uncommitted, std::nullopt);
    const Offset reached = at.position;
    if (first && (!reached || first < reached) &&
        Seek(partition, StartPosition::Offset(*first, reached ? at.leader_epoch : 0)))
      at.repeats_until = reached;
  }
}

void ConsumerMember::RepeatUnclaimed() {
  for (auto& [partition, at] : partitions_) {
    const Offset first = IsReached(at, at.asked) ? at.asked : at.begun;
    if (at.first_uncommitted && first < at.position)
      Seek(partition, StartPosition::Offset(*first, at.leader_epoch));
  }
}

bool ConsumerMember::SkipsRepeated(const PartitionOffset& offset) const {
  const auto at = partitions_.find(offset.partition);
  return at != partitions_.end() && at->second.position < at->second.repeats_until &&
         at->second.position < offset.offset;
}

// Whether an offset is one of this stay: of what was committed before a seek, none need be.
bool ConsumerMember::IsReached(const Partition& at, Offset offset) {
  return offset && at.begun <= offset && offset <= at.position;
}

void ConsumerMember::PlanRewind(const TopicPartition& partition) {
  Partition* at = FindOwned(partition);
  if (at == nullptr || !at->position || at->rewind_to) return;
  at->rewind_to = IsReached(*at, at->committed) ? at->committed : at->begun;
}

size_t ConsumerMember::Rewind() {
  size_t count = 0;
  for (auto& [partition, at] : partitions_) {
    const Offset to = std::exchange(at.rewind_to, std::nullopt);
    const Offset known = IsReached(at, at.asked) ? std::max(at.known, at.asked) : at.known;
    if (!to || to >= at.position || at.stage != Stage::kOwned) continue;
    Seek(partition, StartPosition::Offset(*to, at.leader_epoch));
    at.known = known;
    ++count;
  }
  return count;
}

// --- Positions

void ConsumerMember::BeginSeek(Partition* at) {
  at->sought_uncommitted = HasUncommitted(*at);
  at->stay = at->seek_number = next_stay_++;
  at->search.reset();
  at->rewind_to = at->known = at->repeats_until = std::nullopt;
}

void ConsumerMember::BeginAt(Partition* at, int64_t offset, uint32_t leader_epoch) {
  at->position = at->processed = at->begun = offset;
  at->leader_epoch = leader_epoch;
}

void ConsumerMember::Look(const TopicPartition& partition, Partition* at,
                          std::optional<StartPosition> to) {
  BeginSeek(at);
  at->position = std::nullopt;
  at->search = Search{partition, at->stay, to, at->topic_id};
}

std::vector<ConsumerMember::Search> ConsumerMember::TakeSearches() {
  std::vector<Search> out;
  for (auto& [partition, at] : partitions_)
    if (at.search) out.push_back(*std::exchange(at.search, std::nullopt));
  return out;
}

bool ConsumerMember::Wants(const Search& search) const {
  const auto at = partitions_.find(search.partition);
  return at != partitions_.end() && at->second.stay == search.id;
}

void ConsumerMember::OnFound(const Search& search, int64_t offset, bool committed,
                             uint32_t leader_epoch) {
  if (!Wants(search)) return;
  Partition& at = partitions_.at(search.partition);
  BeginAt(&at, offset, leader_epoch);
  if (committed) {
    at.asked = offset;
    SetCommitted(&at, offset);
  }
  if (at.committed || at.stage != Stage::kNew) return;
  at.asked = offset;
  commits_.Add({Mark(search.partition, at, offset)}, nullptr);
}

ConsumerMember::Partition* ConsumerMember::FindOwned(const TopicPartition& partition) {
  const auto at = partitions_.find(partition);
  return at == partitions_.end() || at->second.stage != Stage::kOwned ? nullptr : &at->second;
}

bool ConsumerMember::Seek(const TopicPartition& partition, StartPosition to) {
  Partition* at = FindOwned(partition);
  if (at == nullptr) {
    if (!MayCommit(partition) || to.kind != StartPosition::Kind::kOffset) return false;
    // It is being taken, which the application cannot foresee: the next member begins there.
    Partition& taken = partitions_.at(partition);
    BeginSeek(&taken);
    BeginAt(&taken, to.value, to.leader_epoch);
    return true;
  }
  if (to.kind != StartPosition::Kind::kOffset) {
    Look(partition, at, to);
    return true;
  }
  BeginSeek(at);
  BeginAt(at, to.value, to.leader_epoch);
  return true;
}

void ConsumerMember::GoBack(const TopicPartition& partition, int64_t offset) {
  const Partition* at = FindOwned(partition);
  if (at == nullptr || offset >= at->position) return;
  Seek(partition, StartPosition::Offset(offset));
  // Otherwise a program that ends at this error would meet it at every start.
  if (at->asked > offset) Commit({{partition, offset}}, nullptr);
}

void ConsumerMember::SkipTo(const TopicPartition& partition, const StartPosition& to) {
  Partition* at = FindOwned(partition);
  if (at == nullptr) return;
  const bool committed = at->asked == at->position;
  at->stay = next_stay_++;
  Delivered(partition, to.value, to.leader_epoch);
  Processed();
  // As in GoBack. It passes no record that exists, so it needs no transaction.
  if (committed) Commit({Mark(partition, *at, to.value)}, nullptr);
}

bool ConsumerMember::Pause(const TopicPartition& partition, bool paused) {
  Partition* at = FindOwned(partition);
  if (at != nullptr) at->paused = paused;
  return at != nullptr;
}

bool ConsumerMember::Throttle(const std::set<TopicPartition>& partitions) {
  bool changed = false;
  for (auto& [partition, at] : partitions_) {
    const bool wanted = partitions.contains(partition);
    changed |= std::exchange(at.throttled, wanted) != wanted;
  }
  return changed;
}

// Dead letters that come back wait until the application knows their partition, and share its
// pause.
bool ConsumerMember::IsPaused(const TopicPartition& partition, const Partition& at) const {
  const std::optional<TopicPartition> source = SourceOfRedrive(partition);
  const auto followed = source ? partitions_.find(*source) : partitions_.end();
  if (followed == partitions_.end()) return at.paused;
  return followed->second.paused || followed->second.stage == Stage::kNew;
}

std::map<TopicPartition, ConsumerMember::Reading> ConsumerMember::Readings() const {
  std::map<TopicPartition, Reading> out;
  for (const auto& [partition, at] : partitions_)
    if (at.stage == Stage::kOwned && at.position)
      out[partition] = {at.stay, *at.position, at.leader_epoch,
                        IsPaused(partition, at) || at.throttled};
  return out;
}

std::vector<PartitionOffset> ConsumerMember::Owned() const {
  std::vector<PartitionOffset> out;
  for (const auto& [partition, at] : partitions_)
    if (at.stage == Stage::kOwned) out.push_back(Mark(partition, at, at.position.value_or(-1)));
  return out;
}

std::vector<ConsumerMember::Holding> ConsumerMember::Holdings() const {
  std::vector<Holding> out;
  for (const auto& [partition, at] : partitions_)
    if (IsKnown(at.stage))
      out.push_back({partition, at.seek_number, at.committed.value_or(-1),
                     at.stage == Stage::kTaken, IsPaused(partition, at)});
  return out;
}

bool ConsumerMember::IsSettled() const {
  return epoch_ != 0 && std::none_of(partitions_.begin(), partitions_.end(), [](const auto& item) {
           return item.second.stage == Stage::kNew;
         });
}

bool ConsumerMember::BeginAgain() {
  bool any = false;
  for (auto& [partition, at] : partitions_) {
    if (at.stage != Stage::kNew || !at.position || at.committed || commits_.Contains(partition))
      continue;
    Look(partition, &at, std::nullopt);
    any = true;
  }
  return any;
}

// --- Commits

// What was known to be committed before a Rewind lies before the position of then.
PartitionOffset ConsumerMember::Mark(const TopicPartition& partition, const Partition& at,
                                     int64_t offset) {
  const bool covered = offset <= std::max(at.position, at.known);
  return {partition, offset, {}, covered ? at.leader_epoch : 0, at.topic_id};
}

bool ConsumerMember::MayCommit(const TopicPartition& partition) const {
  const auto at = partitions_.find(partition);
  return at != partitions_.end() && at->second.stage != Stage::kNew &&
         at->second.stage != Stage::kReleased;
}

void ConsumerMember::CommitProcessed() {
  std::vector<PartitionOffset> offsets;
  for (const auto& [partition, at] : partitions_)
    if (MayCommit(partition) && at.processed &&
        (at.processed != at.asked ||
         (at.processed != at.committed && !commits_.Contains(partition))))
      offsets.push_back(Mark(partition, at, *at.processed));
  if (!offsets.empty()) Commit(std::move(offsets), nullptr);
}

std::vector<PartitionOffset> ConsumerMember::DeliveredOffsets() const {
  std::vector<PartitionOffset> offsets;
  for (const auto& [partition, at] : partitions_) {
    const Offset finished = FinishedUpTo(partition, at);
    if (MayCommit(partition) && finished && (finished != at.committed || finished != at.asked))
      offsets.push_back(Mark(partition, at, *finished));
  }
  return offsets;
}

bool ConsumerMember::PassesRecords(const std::vector<PartitionOffset>& offsets) const {
  return std::ranges::any_of(offsets, [this](const PartitionOffset& offset) {
    const auto at = partitions_.find(offset.partition);
    return at != partitions_.end() && at->second.first_uncommitted &&
           at->second.first_uncommitted < offset.offset;
  });
}

void ConsumerMember::SetCommitted(Partition* at, int64_t offset) {
  at->committed = offset;
  if (!at->first_uncommitted) return;
  at->first_uncommitted = std::max<Offset>(at->first_uncommitted, offset);
  if (at->position && at->first_uncommitted >= at->position) at->first_uncommitted.reset();
}

void ConsumerMember::Commit(std::vector<PartitionOffset> offsets, CommitQueue::Done done) {
  for (PartitionOffset& offset : offsets) {
    const auto at = partitions_.find(offset.partition);
    if (at == partitions_.end() || offset.offset < 0) continue;
    offset.offset = std::max(offset.offset, at->second.known.value_or(0));
    const PartitionOffset known = Mark(offset.partition, at->second, offset.offset);
    offset.leader_epoch = std::max(offset.leader_epoch, known.leader_epoch);
    // Or the next automatic commit would take it back.
    at->second.asked = at->second.processed = offset.offset;
    at->second.sought_uncommitted = false;
  }
  commits_.Add(std::move(offsets), std::move(done));
}

void ConsumerMember::CommitWithin(OffsetTransaction transaction, CommitQueue::Done done) {
  in_transaction_ = DeliveredOffsets();
  commits_.Add(in_transaction_, std::move(done), std::move(transaction));
}

void ConsumerMember::OnTransactionEnd(bool committed) {
  if (std::exchange(lost_records_, false) && !committed) awaits_poll_ = true;
  for (const PartitionOffset& offset : std::exchange(in_transaction_, {})) {
    const auto at = partitions_.find(offset.partition);
    if (committed && at != partitions_.end() && IsReached(at->second, offset.offset)) {
      at->second.asked = offset.offset;
      SetCommitted(&at->second, offset.offset);
    }
  }
  for (auto& [partition, at] : partitions_) {
    if (!committed && at.position && at.position != at.committed) {
      if (at.position != at.begun && at.position != at.asked) awaits_poll_ = true;
      // Only the group knows what became of a transaction whose end was not heard of.
      if (at.stage == Stage::kOwned) Look(partition, &at, std::nullopt);
      // Without a position, nothing more is committed for a partition that is being taken.
      if (at.stage == Stage::kTaken || at.stage == Stage::kFinishing) {
        BeginSeek(&at);
        at.position = at.processed = std::nullopt;
      }
    }
    at.sought_uncommitted = false;
  }
}

void ConsumerMember::OnCommitted(uint64_t number, const std::vector<Status>& results) {
  for (const PartitionOffset& committed : commits_.OnAnswer(number, results)) {
    const auto at = partitions_.find(committed.partition);
    if (at != partitions_.end()) SetCommitted(&at->second, committed.offset);
  }
}

std::string ConsumerMember::TopicId(const TopicPartition& partition) const {
  const auto at = partitions_.find(partition);
  return at == partitions_.end() ? std::string() : at->second.topic_id;
}

}  // namespace varve::client
