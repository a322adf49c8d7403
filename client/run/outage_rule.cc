#include "client/run/outage_rule.h"

#include <algorithm>
#include <utility>

#include "client/run/handler_failures.h"

namespace varve::client {
namespace {

// When so many records fail in a row, earlier evidence against others is doubtful too.
constexpr uint64_t kLongStreak = 10;
// Quick failures can precede the slower successes of one wave of calls, which is no outage.
constexpr Nanos kShortestOutage = kSecond;
constexpr Nanos kLongestPause = 60 * kSecond;
// Retries find the end of an outage, so they come at most this far apart, and at least that far.
constexpr Nanos kLongestUncountedPause = 5 * kSecond;
constexpr Nanos kShortestUncountedPause = 100 * kMillisecond;
// Outages come in bursts. For twice the length of one, but at most this long, no turn begins.
constexpr Nanos kLongestWariness = 60 * kSecond;
constexpr Nanos kLongestWaitForTurn = 600 * kSecond;

Nanos WaitAfterGivingUp(int records) {
  Nanos wait = kSecond;
  for (int i = 1; i < records && wait < kLongestWaitForTurn; ++i) wait *= 5;
  return std::min(wait, kLongestWaitForTurn);
}

}  // namespace

OutageRule::OutageRule(int64_t retries, std::chrono::milliseconds backoff, bool reports_outages)
    : retries_(retries),
      backoff_(backoff.count() * kMillisecond),
      reports_outages_(reports_outages) {}

bool OutageRule::in_outage() const { return series_ != nullptr && series_->outage; }

bool OutageRule::Succeed(Call call, const History* record, MonoTime now) {
  bool outage_ended = false;
  if (series_ != nullptr && call >= series_->first_failure) {
    outage_ended = series_->outage;
    series_->successes_at_end = successes_;
    series_->length = now - series_->began;
    if (outage_ended && streak_records_ >= kLongStreak) BeWaryAfter(*series_, now);
    series_ = nullptr;
    given_up_ = 0;
    ++turn_;
    turn_expires_ = last_uncounted_retry_ = {};
    next_turn_ = wary_until_;
  }
  ++successes_;
  latest_success_ = std::max(latest_success_, call);
  if (std::exchange(streak_records_, 0) > 0) ++streak_;
  Series* const own = record != nullptr ? record->series.get() : nullptr;
  if (own != nullptr && own->outage && !std::exchange(own->cleared, true)) BeWaryAfter(*own, now);
  return outage_ended;
}

// It is only for an outage that a few bad records cannot explain, since it delays their successors.
void OutageRule::BeWaryAfter(const Series& outage, MonoTime now) {
  wary_until_ = std::max(wary_until_, now + std::min(2 * outage.length, kLongestWariness));
  next_turn_ = std::max(next_turn_, wary_until_);
}

bool OutageRule::HasEvidence(const History& record) const {
  const Series* series = record.series.get();
  return series != nullptr && !series->cleared && series->successes_at_end &&
         latest_success_ >= record.failure &&
         successes_ - *series->successes_at_end >= series->records;
}

void OutageRule::ExtendSeries(MonoTime now) {
  ++failures_;
  if (series_ != nullptr) return;
  series_ = std::make_shared<Series>();
  series_->first_failure = failures_;
  series_->began = now;
}

void OutageRule::NoteFailure(History& record, MonoTime now) {
  ExtendSeries(now);
  if (record.series == nullptr || record.series->cleared) {
    record.series = series_;
    record.failure = failures_;
    ++series_->records;
  }
  if (!HasEvidence(record) && std::exchange(record.streak, streak_) != streak_ &&
      streak_records_++ == 0)
    streak_began_ = now;
}

bool OutageRule::CountsWithoutEvidence(History& record, MonoTime now) {
  if (record.lost_if_given_up) return false;
  const bool last = record.counted >= retries_;
  if (!last && streak_records_ < kLongStreak && !series_->outage) return true;
  if (now < next_turn_ || (record.turn != turn_ && now < turn_expires_)) return false;
  record.turn = ++turn_;
  if (last) {
    next_turn_ = now + WaitAfterGivingUp(++given_up_);
    turn_expires_ = {};
  } else {
    // The record may never come back, as after a rebalance.
    turn_expires_ = now + 2 * PauseAfter(record.counted + 1, 0) + kLongestUncountedPause;
  }
  return true;
}

OutageRule::Verdict OutageRule::Fail(History& record, const Status& error, MonoTime now,
                                     uint64_t random) {
  if (IsReportedOutage(error)) return ReportOutage(record, now, random);
  ++record.attempts;
  if (IsPermanentFailure(error)) {
    ++record.counted;
    return {.counts = true, .gives_up = true};
  }
  record.is_bad = reports_outages_;
  if (record.is_bad) return Count(record, random);
  NoteFailure(record, now);
  if ((HasEvidence(record) && streak_records_ < kLongStreak) || CountsWithoutEvidence(record, now))
    return Count(record, random);
  return AwaitRecovery(record, streak_began_, now, random);
}

OutageRule::Verdict OutageRule::ReportOutage(History& record, MonoTime now, uint64_t random) {
  ++record.attempts;
  record.is_bad = false;
  ExtendSeries(now);
  return AwaitRecovery(record, series_->began, now, random);
}

OutageRule::Verdict OutageRule::Count(History& record, uint64_t random) const {
  if (++record.counted > retries_) return {.counts = true, .gives_up = true};
  return {.counts = true, .pause = PauseAfter(record.counted, random)};
}

OutageRule::Verdict OutageRule::AwaitRecovery(const History& record, MonoTime since, MonoTime now,
                                              uint64_t random) {
  const bool began = now - since >= kShortestOutage && !series_->outage;
  if (began) series_->outage = true;
  return {.pause = UncountedPause(record, now, random), .outage_began = began};
}

OutageRule::Verdict OutageRule::Excuse(History& record, MonoTime now, uint64_t random) {
  ++record.attempts;
  record.is_bad = false;
  return {.pause = UncountedPause(record, now, random)};
}

Nanos OutageRule::PauseAfter(int64_t failures, uint64_t random) const {
  // Sixteen doublings take the shortest back-off to the longest.
  const Nanos pause = std::min(backoff_ << std::min<int64_t>(failures - 1, 16), kLongestPause);
  return pause + static_cast<Nanos>(random % static_cast<uint64_t>(pause / 5 + 1));
}

Nanos OutageRule::UncountedPause(const History& record, MonoTime now, uint64_t random) {
  const Nanos pause = std::clamp(PauseAfter(record.attempts, random), kShortestUncountedPause,
                                 std::max(kLongestUncountedPause, backoff_));
  if (!in_outage()) return pause;
  // However many records wait, the database that is coming back gets ten retries a second.
  last_uncounted_retry_ = std::max(last_uncounted_retry_ + kShortestUncountedPause, now);
  return std::max(pause, last_uncounted_retry_ - now);
}

std::string DescribeOutage(const std::string& loop, const std::string& last_failure) {
  return "no call of the handler succeeds, so " + loop +
         " treats this as an outage and keeps retrying; " + last_failure;
}

std::string DescribeEndOfOutage(const std::string& loop) {
  return "the handler succeeds again, so the outage has ended for " + loop;
}

}  // namespace varve::client
