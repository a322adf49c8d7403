#include "server/queues/service/holdings.h"

#include <gtest/gtest.h>

#include <iterator>
#include <map>
#include <random>

namespace varve::server::queueing {
namespace {

TEST(HoldingsTest, AgreesWithATimeForEachDelivery) {
  std::mt19937 random(1);
  Holdings holdings;
  const Holdings::Holder holder{1, 7, 0};
  std::map<uint64_t, MonoTime> model;
  MonoTime now;
  for (uint64_t tag = 1; tag < 20'000; ++tag) {
    now = now + static_cast<Nanos>(random() % 60) * kMillisecond;
    if (model.empty() || random() % 100 < 48) {
      holdings.Add(holder, tag, now);
      model[tag] = now;
    } else {
      const auto one = std::next(model.begin(), static_cast<int64_t>(random() % model.size()));
      holdings.Remove(holder, one->first);
      model.erase(one);
    }
    ASSERT_EQ(holdings.all().empty(), model.empty());
    if (model.empty()) continue;
    const Holdings::Held& held = holdings.all().at(holder);
    ASSERT_EQ(held.messages(), model.size());
    ASSERT_GE(model.begin()->second - held.since(), 0);
    ASSERT_LT(model.begin()->second - held.since(), Holdings::kResolution);
  }
}

TEST(HoldingsTest, CountsDeliveriesThatARollbackAddsAgain) {
  Holdings holdings;
  const Holdings::Holder holder{1, 7, 0};
  const MonoTime start;
  for (uint64_t tag = 1; tag <= 4; ++tag)
    holdings.Add(holder, tag, start + (tag == 1 ? 0 : kSecond));
  holdings.Add({0, 7, 0}, 5, start + kSecond);
  for (const uint64_t tag : {1U, 3U}) holdings.Remove(holder, tag);
  for (const uint64_t tag : {3U, 1U}) holdings.Add(holder, tag, start + 5 * kSecond);
  EXPECT_EQ(holdings.all().at(holder).messages(), 4u);
  for (const uint64_t tag : {4U, 1U, 2U}) {
    holdings.Remove(holder, tag);
    EXPECT_EQ(holdings.all().at(holder).since() - start, kSecond);
  }
  holdings.Remove(holder, 3);
  EXPECT_EQ(holdings.all().size(), 1u);
}

}  // namespace
}  // namespace varve::server::queueing
