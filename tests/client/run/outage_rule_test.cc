// The rule that tells a bad record from an outage, under a simulated loop and clock.
#include "client/run/outage_rule.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>
#include <random>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "varve/run.h"

namespace varve::client::outage_rule {
namespace {

using History = OutageRule::History;
using std::chrono::milliseconds;
constexpr Nanos kNever = INT64_MAX;

MonoTime At(Nanos time) { return MonoTime{} + time; }

// Runs unordered records. Retries start before new records.
struct Loop {
  explicit Loop(uint32_t seed) : random(seed) {}

  int64_t OneOf(const std::vector<int64_t>& values) { return values[random() % values.size()]; }

  // A call fails if `fails` holds for its record at its end.
  void Run(size_t records, Nanos gap, const std::function<bool(size_t, Nanos)>& fails,
           Nanos until = kNever) {
    OutageRule rule(retries, backoff);
    histories.resize(records);
    for (size_t i = 0; i < records; ++i) due.emplace(static_cast<Nanos>(i) * gap, i);
    std::set<std::pair<bool, size_t>> ready;
    std::set<std::tuple<Nanos, size_t, OutageRule::Call>> running;
    while (true) {
      const Nanos end = running.empty() ? kNever : std::get<0>(*running.begin());
      const Nanos now = std::min(end, due.empty() ? kNever : due.begin()->first);
      if (now >= until) return;
      if (now == end) {
        const auto [time, record, call] = running.extract(running.begin()).value();
        uncounted.erase(record);
        fails(record, now) ? Fail(rule, record, now) : Succeed(rule, call, record, now);
      }
      for (; !due.empty() && due.begin()->first <= now; due.erase(due.begin()))
        ready.emplace(histories[due.begin()->second].attempts == 0, due.begin()->second);
      for (; !ready.empty() && std::ssize(running) < concurrency; ready.erase(ready.begin())) {
        ++calls;
        running.emplace(now + kMillisecond + static_cast<Nanos>(random() % 2'000'000),
                        ready.begin()->second, rule.Begin());
      }
    }
  }

  void Succeed(OutageRule& rule, OutageRule::Call call, size_t record, Nanos now) {
    handled[record] = now;
    if (!rule.Succeed(call, &histories[record], At(now))) return;
    for (const auto& [time, each] : std::exchange(due, {})) {
      const Nanos soon = uncounted.contains(each) ? uncounted[each] + rule.backoff() : time;
      due.emplace(std::min(time, std::max(now, soon)), each);
    }
  }

  void Fail(OutageRule& rule, size_t record, Nanos now) {
    const OutageRule::Verdict verdict =
        rule.Fail(histories[record], HandlerFailure("busy"), At(now), random());
    outages += verdict.outage_began ? 1 : 0;
    if (!verdict.counts) uncounted[record] = now;
    if (!verdict.gives_up) return (void)due.emplace(now + verdict.pause, record);
    EXPECT_EQ(histories[record].counted, retries + 1);
    dead.insert(record);
  }

  std::mt19937_64 random;
  int64_t retries = OneOf({0, 1, 5});
  milliseconds backoff{OneOf({0, 10, 500})};
  int64_t concurrency = OneOf({1, 4, 32, 200});
  std::vector<History> histories;
  std::set<std::pair<Nanos, size_t>> due;
  std::map<size_t, Nanos> uncounted;
  std::map<size_t, Nanos> handled;
  std::set<size_t> dead;
  int64_t calls = 0;
  int outages = 0;
};

TEST(OutageRuleTest, AnOutageMakesAHandfulOfDeadLettersAndTheRestFollowsSoon) {
  for (uint32_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    Loop loop(seed);
    const int64_t seconds = loop.OneOf({3, 40, 300});
    const Nanos gap = loop.OneOf({0, 10 * kMillisecond, kSecond});
    loop.Run(300, gap,
             [&](size_t, Nanos now) { return now > 4 * kMillisecond && now < seconds * kSecond; });
    EXPECT_LE(loop.dead.size(), seconds == 3 ? 2u : seconds == 40 ? 4u : 5u);
    EXPECT_EQ(loop.dead.size() + loop.handled.size(), 300u);
    for (const auto& [record, time] : loop.handled)
      ASSERT_LT(time, std::max(static_cast<Nanos>(record) * gap, seconds * kSecond) + 10 * kSecond);
    EXPECT_LT(loop.calls, 300 * 12 + 15 * seconds);
    EXPECT_LE(loop.outages, 1);
  }
}

TEST(OutageRuleTest, WithoutASuccessTheWaitBetweenDeadLettersGrowsToTenMinutes) {
  OutageRule rule(0, milliseconds(500));
  History record;
  std::vector<int> letters;
  for (int second = 0; second < 3'600; second += 5) {
    if (!rule.Fail(record, HandlerFailure("busy"), At(second * kSecond), 0).gives_up) continue;
    record = {};
    letters.push_back(second);
  }
  EXPECT_EQ(letters, (std::vector{0, 5, 10, 35, 160, 760, 1'360, 1'960, 2'560, 3'160}));
}

TEST(OutageRuleTest, AJobThatWouldBeDroppedWaitsForEvidenceHoweverLongThatTakes) {
  OutageRule rule(0, milliseconds(500));
  History job;
  job.lost_if_given_up = true;
  for (int second = 0; second < 86'400; second += 30)
    ASSERT_FALSE(rule.Fail(job, HandlerFailure("busy"), At(second * kSecond), 0).counts);
}

TEST(OutageRuleTest, AReportedOutageNeverCountsEvenIfOtherCallsSucceed) {
  for (const bool declared : {false, true}) {
    OutageRule rule(0, milliseconds(500), declared);
    History record;
    int outages = 0;
    for (int second = 0; second < 3'600; second += 5) {
      const OutageRule::Verdict verdict =
          rule.Fail(record, Outage("away"), At(second * kSecond), 0);
      ASSERT_FALSE(verdict.counts);
      ASSERT_LE(verdict.pause, 5 * kSecond);
      outages += verdict.outage_began ? 1 : 0;
    }
    EXPECT_EQ(outages, 1);
    EXPECT_TRUE(rule.Succeed(rule.Begin(), nullptr, At(3'600 * kSecond)));
    EXPECT_FALSE(rule.Fail(record, Outage("away"), At(3'600 * kSecond), 0).counts);
  }
}

TEST(OutageRuleTest, ALoopThatReportsOutagesCountsEveryOtherFailureAlsoDuringOne) {
  OutageRule rule(1, milliseconds(500), /*reports_outages=*/true);
  for (int second = 0; second < 100; ++second) {
    const MonoTime now = At(second * kSecond);
    History waiting;
    rule.Fail(waiting, Outage("away"), now, 0);
    History record;
    record.lost_if_given_up = second % 2 == 0;
    ASSERT_TRUE(rule.Fail(record, HandlerFailure("bad"), now, 0).counts);
    ASSERT_TRUE(rule.Fail(record, HandlerFailure("bad"), now, 0).gives_up);
  }
}

TEST(OutageRuleTest, OutagesThatFollowEachOtherMakeFewDeadLettersTogether) {
  for (uint32_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    Loop loop(seed);
    const Nanos away = loop.OneOf({8, 20}) * kSecond;
    const Nanos back = loop.OneOf({5, 300, 2'000}) * kMillisecond;
    loop.Run(
        600, 250 * kMillisecond, [&](size_t, Nanos now) { return now % (away + back) < away; },
        150 * kSecond);
    // The loop misses some short breaks, so outages grow.
    EXPECT_LE(loop.dead.size(), back < 250 * kMillisecond ? 10u : 5u);
  }
}

TEST(OutageRuleTest, TheBadRecordsOfABacklogBecomeDeadLettersAfterTheirRetries) {
  for (uint32_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    Loop loop(seed);
    std::set<size_t> bad;
    // No call begins after those of the last wave, whose bad records therefore take turns.
    while (bad.size() < 18) bad.insert(loop.random() % 1'700);
    bad.insert({1'950, 1'999});
    loop.Run(
        2'000, 0, [&](size_t record, Nanos) { return bad.contains(record); }, 120 * kSecond);
    EXPECT_EQ(loop.dead, bad);
  }
}

TEST(OutageRuleTest, AFewBadRecordsOnAQuietTopicBecomeDeadLetters) {
  for (uint32_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    const auto always = [](size_t, Nanos) { return true; };
    Loop one(seed);
    one.Run(1, 0, always, 20 * kSecond);
    EXPECT_EQ(one.dead.size(), 1u);
    EXPECT_EQ(one.calls, one.retries + 1);
    Loop five(seed);
    five.Run(5, 0, always, 240 * kSecond);
    EXPECT_EQ(five.dead.size(), 5u);
  }
}

TEST(OutageRuleTest, OnlyACallThatBeganAfterTheFailureIsEvidence) {
  OutageRule rule(0, milliseconds(500));
  const auto gives_up = [&](History& record) {
    return rule.Fail(record, HandlerFailure("busy"), At(0), 0).gives_up;
  };
  std::vector<History> others(3);
  History record;
  EXPECT_TRUE(gives_up(others[0]));
  const OutageRule::Call earlier = rule.Begin();
  EXPECT_FALSE(gives_up(record));
  rule.Succeed(earlier, nullptr, At(0));
  rule.Succeed(earlier, nullptr, At(0));
  EXPECT_TRUE(gives_up(others[1]));
  EXPECT_FALSE(gives_up(record));
  rule.Succeed(rule.Begin(), nullptr, At(0));
  EXPECT_TRUE(gives_up(others[2]));
  EXPECT_TRUE(gives_up(record));
}

TEST(OutageRuleTest, APermanentFailureCountsAtOnceAlsoInAnOutage) {
  OutageRule rule(5, milliseconds(500));
  for (int second = 0; second < 20; ++second) {
    History record;
    rule.Fail(record, HandlerFailure("busy"), At(second * kSecond), 0);
  }
  History record;
  EXPECT_TRUE(rule.in_outage());
  EXPECT_TRUE(rule.Fail(record, PermanentFailure("bad"), At(20 * kSecond), 0).gives_up);
}

}  // namespace
}  // namespace varve::client::outage_rule
