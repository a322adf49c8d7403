#include "server/groups/share_window.h"

#include <algorithm>
#include <iterator>
#include <limits>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr int64_t kAnyNumber = std::numeric_limits<int64_t>::max();

}  // namespace

struct ShareWindow::Acquisition {
  void Add(Offset first, Offset last, uint16_t deliveries) {
    records += last - first + 1;
    const bool continues = !std::exchange(begins_range, false) && !ranges.empty() &&
                           ranges.back().last + 1 == first &&
                           ranges.back().delivery_count == deliveries;
    if (continues)
      ranges.back().last = last;
    else
      ranges.push_back({first, last, deliveries});
  }

  const ShareDemand& demand;
  MonoTime deadline;
  int64_t limit;  // of `records`
  int64_t records = 0;
  bool begins_range = false;
  std::optional<uint16_t> only_deliveries = {};  // set once it has a record that may be poison
  std::vector<AcquiredRange> ranges = {};
};

ShareWindow::ShareWindow(const ShareProgress& stored, const ShareDeliverySettings& settings)
    : settings_(settings), start_(stored.start), end_(stored.start) {
  for (const StoredShareRange& range : stored.ranges) {
    if (range.first > end_) Append(range.first - 1, {});
    if (range.state == StoredRecordState::kAvailable)
      Append(range.last, {State::kAvailable, range.delivery_count, range.last - range.first + 1});
    else if (range.state == StoredRecordState::kAcknowledged)
      Append(range.last, {State::kAccepted});
    else if (range.state == StoredRecordState::kExhausted)
      Append(range.last, {State::kExhausted, range.delivery_count});
    else if (range.state == StoredRecordState::kRejected)
      Append(range.last, {State::kRejected, range.delivery_count});
    else
      Append(range.last, {range.delivery_count == 0 ? State::kGap : State::kArchived});
  }
  for (auto& run : runs_) SkipIfFailed(run);
  Normalize();
}

void ShareWindow::Configure(const ShareDeliverySettings& settings) {
  if (settings == settings_) return;
  settings_ = settings;
  for (auto& run : runs_) SkipIfFailed(run);
  Normalize();
}

// A lock is not stored, and neither is its delivery, which a new leader cannot know to have failed.
// Nor is a transaction marker behind a record that is left out. A new leader finds it again, and
// each record in flight would otherwise take a range.
ShareProgress ShareWindow::Progress() const {
  ShareProgress progress{start_};
  bool left_out = false;
  for (const auto& [first, run] : runs_) {
    StoredShareRange range{first, run.last, StoredRecordState::kAvailable, run.mark.deliveries};
    const State state = run.mark.state;
    if (state == State::kLocked) {
      --range.delivery_count;
    } else if (run.mark.failed()) {
      range.state =
          state == State::kRejected ? StoredRecordState::kRejected : StoredRecordState::kExhausted;
    } else if (state != State::kAvailable) {
      range.state = state == State::kAccepted ? StoredRecordState::kAcknowledged
                                              : StoredRecordState::kArchived;
      range.delivery_count = state == State::kGap ? 0 : 1;
    }
    left_out = (range.state == StoredRecordState::kAvailable && range.delivery_count == 0) ||
               (left_out && state == State::kGap && first == run.last);
    if (!left_out) progress.ranges.push_back(range);
  }
  return progress;
}

size_t ShareWindow::memory_bytes() const {
  constexpr size_t kNodeBytes = 48;
  return runs_.size() * (sizeof(Runs::value_type) + kNodeBytes + sizeof(StoredShareRange));
}

std::optional<Offset> ShareWindow::NextToRead() const {
  for (const auto& [first, run] : runs_)
    if (run.mark.state == State::kAvailable) return first;
  const bool full = records_ >= settings_.max_record_locks || FreePositions() <= 0;
  return full ? std::nullopt : std::optional(end_);
}

std::vector<AcquiredRange> ShareWindow::Acquire(const ShareDemand& demand, const LogSlice& slice,
                                                MonoTime now) {
  if (slice.from > end_) return {};
  Acquisition taking{demand, now + settings_.lock_duration,
                     demand.exact ? int64_t{demand.max_records} : kAnyNumber};
  Offset at = std::max(slice.from, start_);
  bool goes_on = true;
  for (auto span = slice.spans.begin(); goes_on && span != slice.spans.end(); ++span) {
    if (span->last < at) continue;
    MarkGap(at, span->first);
    goes_on = span->first <= end_ && AcquireSpan(std::max(at, span->first), span->last, taking);
    at = span->last + 1;
    if (!span->ends_batch || taking.ranges.empty()) continue;
    goes_on = goes_on && taking.records < demand.max_records;
    const AcquiredRange& range = taking.ranges.back();
    taking.begins_range = !demand.exact && range.last - range.first + 1 >= demand.range_records;
  }
  if (goes_on) MarkGap(at, slice.to);
  Normalize();
  return std::move(taking.ranges);
}

bool ShareWindow::AcquireSpan(Offset first, Offset last, Acquisition& taking) {
  const ShareMember member = taking.demand.member;
  for (Offset at = first; at <= last;) {
    if (taking.records >= taking.limit) return false;
    if (at == end_) {
      const int64_t room = settings_.max_record_locks - records_;
      const int64_t count = std::min({last - at + 1, taking.limit - taking.records, FreePositions(),
                                      taking.demand.exact ? room : kAnyNumber});
      if (room <= 0 || count <= 0 || taking.only_deliveries) return false;
      taking.Add(at, at + (count - 1), 1);
      Append(at + (count - 1), {State::kLocked, 1, count, member, taking.deadline});
      at = end_;
      continue;
    }
    Run& run = SplitAt(at)->second;
    if (run.mark.state == State::kAvailable) {
      if (taking.demand.has_records && GoesAlone(run.mark.deliveries + 1)) return false;
      const int64_t most = RedeliveryLimit(run.mark);
      if (taking.records == 0 && most != kAnyNumber) {
        taking.limit = std::min(taking.limit, most);
        taking.only_deliveries = run.mark.deliveries;
      }
      if ((taking.only_deliveries || most != kAnyNumber) &&
          taking.only_deliveries != run.mark.deliveries)
        return false;
      const int64_t count =
          std::min(std::min(run.last, last) - at + 1, taking.limit - taking.records);
      SplitAt(at + count);
      run.mark = {State::kLocked, static_cast<uint16_t>(run.mark.deliveries + 1),
                  run.mark.companions == 0 ? count : run.mark.companions, member, taking.deadline};
      taking.Add(at, run.last, run.mark.deliveries);
    }
    at = run.last + 1;
  }
  return true;
}

// A record that crashes its consumer must not take its neighbours to the delivery limit. So records
// that have failed often go out in ever smaller portions, and alone on their last attempt.
int64_t ShareWindow::RedeliveryLimit(const Mark& mark) const {
  const int64_t limit = settings_.delivery_count_limit;
  const int64_t often = std::max<int64_t>(2, (limit + 1) / 2);
  if (mark.deliveries < often) return kAnyNumber;
  if (GoesAlone(mark.deliveries + 1)) return 1;
  return std::max<int64_t>(1,
                           mark.companions >> std::min<int64_t>(mark.deliveries - often + 1, 62));
}

bool ShareWindow::GoesAlone(int delivery_count) const {
  return delivery_count > 2 && delivery_count >= static_cast<int>(settings_.delivery_count_limit);
}

int64_t ShareWindow::FreePositions() const {
  return std::max(kMaxWindowPositions, 2 * int64_t{settings_.max_record_locks}) - positions_;
}

int64_t ShareWindow::MarkGap(Offset from, Offset to) {
  int64_t count = 0;
  if (from < std::min(to, end_)) {
    const auto stop = SplitAt(std::min(to, end_));
    for (auto run = SplitAt(from); run != stop; ++run) {
      if (run->second.mark.state != State::kAvailable) continue;
      run->second.mark = {State::kGap};
      count += run->second.last - run->first + 1;
    }
  }
  if (std::max(from, end_) < to && FreePositions() > 0) {
    count += to - end_;
    Append(to - 1, {State::kGap});
  }
  if (count > 0) ++version_;
  return count;
}

absl::Status ShareWindow::CheckLocked(ShareMember member, const ShareAck& ack) const {
  if (ack.last < start_) return absl::OkStatus();
  if (ack.last >= end_)
    return MakeError(runs_.empty() ? Reason::RECORD_NOT_LOCKED : Reason::INVALID_REQUEST, "offset ",
                     ack.last, " has not been delivered by this leader");
  if (ack.type == ShareAckType::kRenew && !settings_.renew_enabled)
    return MakeError(Reason::RECORD_NOT_LOCKED,
                     "locks cannot be renewed, because share.renew.acknowledge.enable is false");
  auto run = std::prev(runs_.upper_bound(std::max(ack.first, start_)));
  for (; run != runs_.end() && run->first <= ack.last; ++run) {
    const Mark& mark = run->second.mark;
    if (mark.state != State::kLocked || mark.member != member)
      return MakeError(Reason::RECORD_NOT_LOCKED, "the member holds no lock on offset ",
                       std::max(run->first, ack.first));
  }
  return absl::OkStatus();
}

absl::Status ShareWindow::Acknowledge(ShareMember member, std::span<const ShareAck> acks,
                                      MonoTime now) {
  for (size_t i = 0; i < acks.size(); ++i) {
    if (i > 0 && acks[i].first <= acks[i - 1].last)
      return MakeError(Reason::RECORD_NOT_LOCKED, "offset ", acks[i].first,
                       " is acknowledged twice");
    VARVE_RETURN_IF_ERROR(CheckLocked(member, acks[i]));
  }
  for (const ShareAck& ack : acks) {
    if (ack.last < start_) continue;
    const auto stop = SplitAt(ack.last + 1);
    for (auto run = SplitAt(std::max(ack.first, start_)); run != stop; ++run)
      Settle(*run, ack.type, now);
  }
  Normalize();
  return absl::OkStatus();
}

void ShareWindow::Settle(Runs::value_type& run, ShareAckType type, MonoTime now) {
  const int64_t count = run.second.last - run.first + 1;
  Mark& mark = run.second.mark;
  if (type == ShareAckType::kRenew) {
    counts_.renewed += count;
    mark.deadline = now + settings_.lock_duration;
  } else if (type == ShareAckType::kRelease) {
    counts_.released += count;
    Unlock(run);
  } else if (type == ShareAckType::kReject) {
    counts_.rejected += count;
    mark = {State::kRejected, mark.deliveries};
    ++version_;
    SkipIfFailed(run);
  } else {
    if (type == ShareAckType::kAccept) counts_.accepted += count;
    mark = {type == ShareAckType::kAccept ? State::kAccepted : State::kArchived};
    ++version_;
  }
}

void ShareWindow::Unlock(Runs::value_type& run, bool interrupted) {
  Mark& mark = run.second.mark;
  ++version_;
  if (interrupted) --mark.deliveries;
  if (interrupted || mark.deliveries < settings_.delivery_count_limit) {
    mark = {State::kAvailable, mark.deliveries, mark.companions};
    return;
  }
  counts_.dropped += run.second.last - run.first + 1;
  mark = {State::kExhausted, mark.deliveries};
  SkipIfFailed(run);
}

void ShareWindow::SkipIfFailed(Runs::value_type& run) {
  Mark& mark = run.second.mark;
  if (!mark.failed() || !settings_.dead_letter_topic.empty()) return;
  counts_.skipped.push_back(
      {run.first, run.second.last, mark.deliveries, mark.state == State::kRejected});
  mark = {State::kArchived};
  ++version_;
}

std::vector<FailedRange> ShareWindow::AwaitingDeadLetters(int64_t max_records) const {
  std::vector<FailedRange> ranges;
  for (auto run = runs_.begin(); run != runs_.end() && max_records > 0; ++run) {
    const Mark& mark = run->second.mark;
    if (!mark.failed()) continue;
    const Offset last = std::min(run->second.last, run->first + (max_records - 1));
    ranges.push_back({run->first, last, mark.deliveries, mark.state == State::kRejected});
    max_records -= last - run->first + 1;
  }
  return ranges;
}

void ShareWindow::Archive(const FailedRange& range) {
  if (range.last < start_) return;
  const auto stop = SplitAt(range.last + 1);
  for (auto run = SplitAt(std::max(range.first, start_)); run != stop; ++run)
    if (run->second.mark.failed()) run->second.mark = {State::kArchived};
  ++version_;
  Normalize();
}

void ShareWindow::Release(ShareMember member, bool interrupted) {
  for (auto& run : runs_)
    if (run.second.mark.state == State::kLocked && run.second.mark.member == member)
      Unlock(run, interrupted);
  Normalize();
}

void ShareWindow::Expire(MonoTime now, bool interrupted) {
  for (auto& run : runs_) {
    if (run.second.mark.state != State::kLocked || run.second.mark.deadline > now) continue;
    counts_.expired += run.second.last - run.first + 1;
    Unlock(run, interrupted);
  }
  Normalize();
}

std::optional<MonoTime> ShareWindow::NextExpiry(std::optional<ShareMember> member) const {
  std::optional<MonoTime> next;
  for (const auto& [first, run] : runs_)
    if (run.mark.state == State::kLocked && (!member || run.mark.member == *member) &&
        (!next || run.mark.deadline < *next))
      next = run.mark.deadline;
  return next;
}

int64_t ShareWindow::SkipTo(Offset log_start) {
  const int64_t count = MarkGap(start_, log_start);
  Normalize();
  return count;
}

void ShareWindow::TruncateTo(Offset end) {
  if (end >= end_) return;
  start_ = std::min(start_, end);
  if (end == start_)
    runs_.clear();
  else
    runs_.erase(SplitAt(end), runs_.end());
  end_ = end;
  ++version_;
  Normalize();
}

ShareWindow::Runs::iterator ShareWindow::SplitAt(Offset offset) {
  const auto next = runs_.lower_bound(offset);
  if (offset == end_ || (next != runs_.end() && next->first == offset)) return next;
  Run& before = std::prev(next)->second;
  const auto rest = runs_.emplace_hint(next, offset, Run{before.last, before.mark});
  before.last = offset - 1;
  return rest;
}

void ShareWindow::Append(Offset last, const Mark& mark) {
  const int64_t records = mark.state == State::kGap ? 0 : last - end_ + 1;
  records_ += records;
  positions_ += std::max<int64_t>(records, 1);
  runs_.emplace_hint(runs_.end(), end_, Run{last, mark});
  end_ = last + 1;
}

void ShareWindow::Normalize() {
  const auto gaps_of = [](const Runs::value_type& run) {
    return run.second.mark.state == State::kGap ? run.second.last - run.first + 1 : run.second.gaps;
  };
  records_ = positions_ = 0;
  for (auto run = runs_.begin(); run != runs_.end();) {
    Mark& mark = run->second.mark;
    if (run == runs_.begin() && mark.finished()) {
      start_ = run->second.last + 1;
      run = runs_.erase(run);
      continue;
    }
    auto next = std::next(run);
    for (; next != runs_.end(); next = runs_.erase(next)) {
      const Mark& other = next->second.mark;
      if (mark.finished() ? !other.finished() : other != mark) break;
      run->second.gaps = gaps_of(*run) + gaps_of(*next);
      run->second.last = next->second.last;
      mark.state = std::min(mark.state, other.state);
    }
    const int64_t offsets = run->second.last - run->first + 1;
    records_ += std::max<int64_t>(offsets - gaps_of(*run), 0);
    positions_ += mark.finished() ? 1 : offsets;
    run = next;
  }
}

}  // namespace varve::server
