#include "common/env/lifetime.h"

#include <gtest/gtest.h>

namespace varve {
namespace {

TEST(LifetimeTest, RenewStopsOnlyEarlierGuardsAndEndStopsLaterOnesToo) {
  int calls = 0;
  const auto count = [&calls] { ++calls; };
  Lifetime lifetime;
  auto before = lifetime.Guard(count);
  lifetime.Renew();
  auto after = lifetime.Guard(count);
  before();
  after();
  EXPECT_EQ(calls, 1);

  lifetime.End();
  after();
  lifetime.Guard(count)();
  EXPECT_EQ(calls, 1);
  EXPECT_TRUE(lifetime.ended() && lifetime.token().expired());
}

}  // namespace
}  // namespace varve
