#include "server/groups/share_window.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "common/base/error.h"
#include "common/env/random.h"

namespace varve::server {
namespace {

using Ranges = std::vector<AcquiredRange>;

constexpr ShareMember kAnn{1};
constexpr ShareMember kBen{2};

AcquiredRange RangeOf(int64_t first, int64_t last, uint16_t deliveries) {
  return {Offset(first), Offset(last), deliveries};
}

LogSlice BatchesOfSize(int64_t size, int64_t end) {
  LogSlice slice{Offset(0), Offset(end), {}};
  for (int64_t at = 0; at < end; at += size)
    slice.spans.push_back({Offset(at), Offset(at + size - 1)});
  return slice;
}

Reason AckRange(ShareWindow& window, ShareMember member, int64_t first, int64_t last,
                ShareAckType type) {
  const std::vector<ShareAck> acks = {{Offset(first), Offset(last), type}};
  return ReasonOf(window.Acknowledge(member, acks, MonoTime{}));
}

TEST(ShareWindow, RoundsUpToBatchesUnlessTheLimitIsExact) {
  ShareWindow window({Offset(0)}, {.max_record_locks = 100});
  const LogSlice log = BatchesOfSize(30, 300);
  EXPECT_EQ(window.Acquire({kAnn, 40, false, 30}, log, {}),
            (Ranges{RangeOf(0, 29, 1), RangeOf(30, 59, 1)}));
  EXPECT_EQ(window.Acquire({kBen, 35, true}, log, {}), Ranges{RangeOf(60, 94, 1)});
  EXPECT_EQ(window.Acquire({kBen, 500}, log, {}), Ranges{RangeOf(95, 119, 1)});
  EXPECT_EQ(window.NextToRead(), std::nullopt);
  EXPECT_EQ(AckRange(window, kBen, 60, 119, ShareAckType::kAccept), Reason::OK);
  EXPECT_EQ(window.NextToRead(), std::nullopt) << "the oldest records hold the window";
  EXPECT_EQ(AckRange(window, kAnn, 0, 59, ShareAckType::kReject), Reason::OK);
  EXPECT_EQ(window.Progress(), ShareProgress{Offset(120)});
}

TEST(ShareWindow, APoisonRecordReachesTheLimitAlone) {
  ShareWindow window({Offset(0)}, {});
  const LogSlice log = BatchesOfSize(64, 64);
  for (Ranges got; !(got = window.Acquire({kAnn}, log, {})).empty();) {
    const bool poisoned = std::ranges::any_of(got, [](const AcquiredRange& range) {
      return range.first <= Offset(21) && Offset(21) <= range.last;
    });
    if (poisoned) window.Release(kAnn);
    for (const AcquiredRange& range : poisoned ? Ranges{} : got)
      AckRange(window, kAnn, range.first.value(), range.last.value(), ShareAckType::kAccept);
  }
  const ShareCounts counts = window.TakeCounts();
  EXPECT_EQ(counts.accepted, 63);
  EXPECT_EQ(counts.dropped, 1);
  EXPECT_EQ(counts.skipped, (std::vector<FailedRange>{{Offset(21), Offset(21), 5}}));
}

TEST(ShareWindow, HugeGapsAndBatchesStayWithinTheStoredLimit) {
  constexpr int64_t kFar = int64_t{1} << 39;
  ShareWindow window({Offset(0)}, {});
  const LogSlice log{Offset(0),
                     Offset(kFar + 1'000'000),
                     {{Offset(0), Offset(0)}, {Offset(kFar), Offset(kFar + 999'999)}}};
  const Ranges got = window.Acquire({kAnn}, log, {});
  ASSERT_EQ(got, (Ranges{RangeOf(0, 0, 1), RangeOf(kFar, kFar + kMaxWindowPositions - 3, 1)}));
  std::vector<ShareAck> acks;
  for (Offset at = got[1].first; at <= got[1].last; ++at)
    acks.push_back({at, at, at.value() % 2 == 0 ? ShareAckType::kAccept : ShareAckType::kRelease});
  ASSERT_TRUE(window.Acknowledge(kAnn, acks, {}).ok());
  EXPECT_LE(window.Progress().ranges.size(), kMaxShareRanges);
  EXPECT_EQ(ShareWindow(window.Progress(), {}).Progress(), window.Progress());
}

// Each record is a transaction of its own, so a marker follows it.
LogSlice RecordsAndMarkers(int64_t records) {
  LogSlice slice{Offset(0), Offset(2 * records), {}};
  for (Offset at(0); at < slice.to; at = at + 2) slice.spans.push_back({at, at});
  return slice;
}

TEST(ShareWindow, FinishedRecordsAndMarkersBehindASlowJobTakeOneRange) {
  ShareWindow window({Offset(0)}, {.max_record_locks = 100});
  const LogSlice log = RecordsAndMarkers(200);
  ASSERT_EQ(window.Acquire({kAnn, 99}, log, {}).size(), 99u);
  EXPECT_EQ(window.Progress(), ShareProgress{Offset(0)}) << "jobs in flight store nothing";
  for (int64_t at = 2; at < 198; at += 2)
    ASSERT_EQ(
        AckRange(window, kAnn, at, at, at % 3 ? ShareAckType::kAccept : ShareAckType::kReject),
        Reason::OK);
  EXPECT_EQ(
      window.Progress(),
      (ShareProgress{Offset(0), {{Offset(1), Offset(196), StoredRecordState::kAcknowledged, 1}}}));
  EXPECT_LT(window.memory_bytes(), 1'000u);
  EXPECT_EQ(window.Acquire({kBen}, log, {}), Ranges{RangeOf(198, 198, 1)})
      << "the merged records count against the limit, and the markers do not";
  ShareWindow next(window.Progress(), {});
  EXPECT_EQ(next.Acquire({kBen, 2}, log, {}), (Ranges{RangeOf(0, 0, 1), RangeOf(198, 198, 1)}));
}

TEST(ShareWindow, TheMostRecordsInFlightFitTheStoredLimit) {
  for (const uint32_t locks : {4'000u, kMaxShareRecordLocks}) {
    ShareWindow window({Offset(0)}, {.max_record_locks = locks});
    EXPECT_EQ(window.Acquire({kAnn, 2 * locks}, RecordsAndMarkers(2 * locks), {}).size(), locks);
    window.Release(kAnn);
    EXPECT_EQ(window.Progress().ranges.size(), 2 * locks);
    EXPECT_LE(window.Progress().ranges.size(), kMaxShareRanges);
  }
}

TEST(ShareWindow, AnInterruptedDeliveryDoesNotCount) {
  ShareWindow window({Offset(0)}, {.delivery_count_limit = 2});
  const LogSlice log = BatchesOfSize(1, 1);
  window.Acquire({kAnn}, log, {});
  window.Release(kAnn);
  EXPECT_EQ(window.Acquire({kAnn}, log, {}), Ranges{RangeOf(0, 0, 2)});
  window.Release(kAnn, /*interrupted=*/true);
  EXPECT_EQ(window.Acquire({kAnn}, log, {}), Ranges{RangeOf(0, 0, 2)});
  window.Expire(window.NextExpiry().value(), /*interrupted=*/true);
  EXPECT_EQ(window.Acquire({kAnn}, log, {}), Ranges{RangeOf(0, 0, 2)});
}

TEST(ShareWindow, ForgetsOffsetsThatTheLogHasLost) {
  const ShareProgress stored{Offset(10),
                             {{Offset(12), Offset(19), StoredRecordState::kAcknowledged, 1}}};
  ShareWindow window(stored, {});
  window.TruncateTo(Offset(15));
  EXPECT_EQ(window.Acquire({kAnn}, BatchesOfSize(20, 20), {}),
            (Ranges{RangeOf(10, 11, 1), RangeOf(15, 19, 1)}));
  ShareWindow earlier(stored, {});
  earlier.TruncateTo(Offset(4));
  EXPECT_EQ(earlier.Progress(), ShareProgress{Offset(4)});
  EXPECT_GT(earlier.version(), 0u);
}

// Keeps a state for each offset, and checks every answer of the window against it.
class WindowModel {
 public:
  explicit WindowModel(uint64_t seed) : random_(SeededRandom(seed)) {
    settings_.delivery_count_limit = 2 + static_cast<uint32_t>(Below(5));
    settings_.max_record_locks = 5 + static_cast<uint32_t>(Below(60));
    settings_.lock_duration = 20;
    for (Slot& slot : slots_) slot.finished = random_->OneIn(5);  // It has no record.
    window_.emplace(ShareProgress{Offset(0)}, settings_);
  }

  void Step() {
    const ShareMember member(static_cast<uint64_t>(1 + Below(3)));
    const uint64_t version = window_->version();
    const ShareProgress before = window_->Progress();
    const int64_t choice = Below(100);
    if (choice < 35) {
      Acquire(member);
    } else if (choice < 85) {
      Acknowledge(member);
    } else if (choice < 96) {
      Pass(Below(10));
    } else if (choice < 98) {
      window_->Release(member);
      for (Slot& slot : slots_)
        if (slot.holder == member) Unlock(slot);
    } else if (choice < 99) {
      trimmed_ = std::max(trimmed_, std::min(kEnd, before.start.value() + Below(10)));
    } else {
      return ChangeLeader();
    }
    EXPECT_TRUE(window_->version() > version || Flatten(window_->Progress()) == Flatten(before));
    Compare();
  }

  void Drain() {
    for (int round = 0; round < 10'000 && window_->start() < Offset(kEnd); ++round) {
      Acquire(kAnn);
      Pass(settings_.lock_duration);
    }
    EXPECT_EQ(window_->Progress(), ShareProgress{Offset(kEnd)});
    Compare();
  }

 private:
  static constexpr int64_t kEnd = 400;
  struct Slot {
    bool finished = false;
    int deliveries = 0;
    ShareMember holder;
    MonoTime deadline;
  };

  int64_t Below(int64_t bound) {
    return static_cast<int64_t>(random_->Below(static_cast<uint64_t>(bound)));
  }
  Slot& At(int64_t offset) { return slots_.at(static_cast<size_t>(offset)); }
  static bool Locked(const Slot& slot) { return slot.holder != ShareMember{}; }
  static void Vanish(Slot& slot) { slot.finished = slot.finished || !Locked(slot); }
  void Unlock(Slot& slot) const {
    slot.holder = {};
    slot.finished = slot.deliveries >= static_cast<int>(settings_.delivery_count_limit);
  }

  // The delivery count of each offset, or -1 if it is finished.
  static std::vector<int> Flatten(const ShareProgress& progress) {
    std::vector<int> counts(kEnd);
    std::fill_n(counts.begin(), progress.start.value(), -1);
    for (const StoredShareRange& range : progress.ranges)
      std::fill(counts.begin() + range.first.value(), counts.begin() + range.last.value() + 1,
                range.state == StoredRecordState::kAvailable ? range.delivery_count : -1);
    return counts;
  }

  void Compare() {
    const std::vector<int> counts = Flatten(window_->Progress());
    for (int64_t at = 0; at < kEnd; ++at) {
      const Slot& slot = At(at);
      const int stored = counts[static_cast<size_t>(at)];
      if (slot.finished && slot.deliveries == 0) continue;  // The window may not have seen the gap.
      ASSERT_EQ(stored, slot.finished ? -1 : slot.deliveries - (Locked(slot) ? 1 : 0)) << at;
    }
  }

  void Acquire(ShareMember member) {
    const std::optional<Offset> from = window_->NextToRead();
    if (!from || *from == Offset(kEnd)) return;
    if (from->value() < trimmed_) {
      window_->SkipTo(Offset(trimmed_));
      for (int64_t at = 0; at < trimmed_; ++at) Vanish(At(at));
      return;
    }
    LogSlice slice{*from, Offset(std::min(kEnd, from->value() + 1 + Below(50))), {}};
    std::optional<Offset> first_available;
    for (Offset at = slice.from; at < slice.to; ++at) {
      const Slot& slot = At(at.value());
      if (slot.finished && slot.deliveries == 0) continue;
      if (!first_available && !slot.finished && !Locked(slot)) first_available = at;
      if (slice.spans.empty() || slice.spans.back().last + 1 != at || at.value() % 8 == 0)
        slice.spans.push_back({at, at});
      slice.spans.back().last = at;
    }
    const ShareDemand demand{member, 1 + static_cast<uint32_t>(Below(20)), random_->OneIn(2)};
    const Ranges got = window_->Acquire(demand, slice, now_);
    ASSERT_TRUE(got.empty() ? first_available != from : got.front().first == first_available);
    int64_t records = 0;
    for (const AcquiredRange& range : got) {
      for (Offset at = range.first; at <= range.last; ++at, ++records) {
        Slot& slot = At(at.value());
        ASSERT_FALSE(slot.finished || Locked(slot)) << "offset " << at;
        slot = {false, slot.deliveries + 1, member, now_ + settings_.lock_duration};
        ASSERT_EQ(range.delivery_count, slot.deliveries);
      }
    }
    EXPECT_LE(records, demand.max_records + (demand.exact ? 0 : 7));
    EXPECT_LE(std::ranges::count_if(slots_, Locked), settings_.max_record_locks + 7);
  }

  void Acknowledge(ShareMember member) {
    const int64_t start = window_->start().value();
    std::vector<ShareAck> acks;
    bool valid = true;
    for (int64_t at = std::max<int64_t>(0, start - 2); at < std::min(kEnd, start + 80); ++at) {
      const bool holds = At(at).holder == member;
      if (!random_->OneIn(holds ? 2 : 300)) continue;
      valid = valid && (holds || at < start);
      const auto type = static_cast<ShareAckType>(Below(5));
      if (!acks.empty() && acks.back().last + 1 == Offset(at) && random_->OneIn(2))
        acks.back().last = Offset(at);
      else
        acks.push_back({Offset(at), Offset(at), type});
    }
    ASSERT_EQ(window_->Acknowledge(member, acks, now_).ok(), valid);
    for (const ShareAck& ack : valid ? acks : std::vector<ShareAck>{}) {
      for (int64_t at = std::max(start, ack.first.value()); at <= ack.last.value(); ++at) {
        Slot& slot = At(at);
        slot.deadline = now_ + settings_.lock_duration;
        if (ack.type == ShareAckType::kRenew) continue;
        Unlock(slot);
        slot.finished = slot.finished || ack.type != ShareAckType::kRelease;
      }
    }
  }

  void Pass(Nanos time) {
    now_ = now_ + time;
    window_->Expire(now_);
    std::optional<MonoTime> next;
    for (Slot& slot : slots_) {
      if (Locked(slot) && slot.deadline <= now_) Unlock(slot);
      if (Locked(slot)) next = std::min(next.value_or(slot.deadline), slot.deadline);
    }
    EXPECT_EQ(window_->NextExpiry(), next);
  }

  void ChangeLeader() {
    const ShareProgress stored = window_->Progress();
    window_.emplace(stored, settings_);
    for (Slot& slot : slots_)
      if (Locked(slot)) slot = {false, slot.deliveries - 1, {}, {}};
    Compare();
  }

  const std::unique_ptr<Random> random_;
  ShareDeliverySettings settings_;
  std::vector<Slot> slots_ = std::vector<Slot>(kEnd);
  std::optional<ShareWindow> window_;
  int64_t trimmed_ = 0;
  MonoTime now_;
};

TEST(ShareWindow, AgreesWithAModelOfEachOffset) {
  for (uint64_t seed = 1; seed <= 20 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    WindowModel model(seed);
    for (int step = 0; step < 400 && !HasFailure(); ++step) model.Step();
    model.Drain();
  }
}

}  // namespace
}  // namespace varve::server
