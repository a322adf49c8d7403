#include "server/listeners/kafka/quota/produce_pacer.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <vector>

namespace varve::server::kafka {
namespace {

constexpr ProducePacer::Request kJavaRequest{30'000};
constexpr Nanos kHugeDebt = 3600 * kSecond;

MonoTime PacerTime(Nanos seconds) { return MonoTime() + seconds * kSecond; }

// Each producer sends its next record when the last is acknowledged, and obeys announced pauses.
TEST(ProducePacerTest, TwentyProducersKeepTheirQuotaAndTheirTimeouts) {
  constexpr Nanos kCost = 5 * kSecond;
  struct Producer {
    ProducePacer pacer;
    MonoTime record_created;
    bool waits_at_broker = false;
  };
  std::vector<Producer> producers(20);
  std::multimap<MonoTime, Producer*> events;
  for (Producer& producer : producers) events.emplace(MonoTime(), &producer);
  MonoTime paid_at;
  while (events.begin()->first < PacerTime(1000)) {
    const auto [now, producer] = *events.begin();
    events.erase(events.begin());
    producer->waits_at_broker = !producer->waits_at_broker;
    if (producer->waits_at_broker) {
      const Nanos patience = producer->pacer.Patience(kJavaRequest, now);
      ASSERT_LT(patience, 30 * kSecond);
      events.emplace(std::clamp(paid_at, now, now + patience), producer);
      continue;
    }
    ASSERT_LT(now - producer->record_created, 120 * kSecond);
    paid_at = std::max(paid_at, now) + kCost;
    const auto pause = producer->pacer.Charge(kJavaRequest, paid_at - now, now);
    producer->record_created = now;
    events.emplace(now + pause.announced, producer);
  }
  EXPECT_NEAR(static_cast<double>(paid_at - MonoTime()) / kSecond, 1050, 75);
}

TEST(ProducePacerTest, RequestsInFlightNeitherProlongAPauseNorWaitAfterIt) {
  ProducePacer pacer;
  EXPECT_EQ(pacer.Patience(kJavaRequest, PacerTime(0)), 30 * kSecond / 4);
  for (const Nanos second : {0, 15, 30, 45, 60}) {
    const auto pause = pacer.Charge(kJavaRequest, kHugeDebt, PacerTime(second));
    EXPECT_EQ(pause.enforced, 15 * kSecond);
    EXPECT_EQ(pause.announced, (90 - second) * kSecond);
    EXPECT_EQ(pacer.Patience(kJavaRequest, PacerTime(second + 15)), 0);
  }
  EXPECT_EQ(pacer.Patience(kJavaRequest, PacerTime(90)), 30 * kSecond / 4 * 3);
  for (int i = 1; i <= 5; ++i) {
    EXPECT_EQ(pacer.Charge(kJavaRequest, kHugeDebt, PacerTime(113)).enforced,
              i < 5 ? 0 : 15 * kSecond);
    EXPECT_EQ(pacer.Patience(kJavaRequest, PacerTime(113)), 0);
  }
}

TEST(ProducePacerTest, AClientThatIgnoresAnnouncementsSkipsNoPause) {
  ProducePacer pacer;
  for (Nanos second = 0; second < 300; second += 15) {
    EXPECT_EQ(pacer.Charge(kJavaRequest, kHugeDebt, PacerTime(second)).enforced, 15 * kSecond);
    EXPECT_EQ(pacer.Patience(kJavaRequest, PacerTime(second + 15)), 0);
  }
}

TEST(ProducePacerTest, TheLongestPauseFollowsTheTimeouts) {
  const auto announced = [](ProducePacer::Request request) {
    return ProducePacer().Charge(request, kHugeDebt, PacerTime(0)).announced / kSecond;
  };
  EXPECT_EQ(announced({-1}), 12);
  EXPECT_EQ(announced({30'000, /*transactional=*/true}), 30);
  EXPECT_EQ(announced({400'000}), 200);
  EXPECT_EQ(announced({INT32_MAX}), 300);
}

}  // namespace
}  // namespace varve::server::kafka
