#include "common/base/units.h"

#include <gtest/gtest.h>

namespace varve {
namespace {

TEST(Units, SizesAreExact) {
  EXPECT_EQ(units::ParseBytes("64MiB"), 64U << 20);
  EXPECT_EQ(units::ParseBytes("64 MiB"), 64U << 20);
  EXPECT_EQ(units::ParseBytes("512Mi"), 512U << 20);
  EXPECT_EQ(units::ParseBytes("065536"), 65536U);
  EXPECT_EQ(units::ParseBytes("2KB"), 2000U);
  EXPECT_EQ(units::ParseBytes("1.5GiB"), 1'610'612'736U);
  EXPECT_EQ(units::ParseBytes(".5KiB"), 512U);
  EXPECT_EQ(units::ParseBytes("1.001kB"), 1001U);  // a double gives 1000
  EXPECT_EQ(units::ParseBytes("9007199254740993B"), 9'007'199'254'740'993U);
  EXPECT_EQ(units::ParseBytes("18446744073709551615"), UINT64_MAX);
  for (const char* bad : {"", "MiB", ".", "-1", "1G", "1,5GiB", "1..5KiB", "64 MiB x", "1KiB2",
                          "99999999999999999999", "9999999TiB", " 1", "0x10", "1e3"})
    EXPECT_EQ(units::ParseBytes(bad), std::nullopt) << bad;
}

TEST(Units, DurationsNeedAUnit) {
  EXPECT_EQ(units::ParseDuration("5 s"), 5'000'000'000);
  EXPECT_EQ(units::ParseDuration("0.25ms"), 250'000);
  EXPECT_EQ(units::ParseDuration("1h30m"), 5'400'000'000'000);
  EXPECT_EQ(units::ParseDuration("1.5ns"), 2);
  EXPECT_EQ(units::ParseDuration("0"), 0);
  for (const char* bad : {"", "5", "5 sec", "s", "-5s", "1s2", "300000d", "100000d100000d"})
    EXPECT_EQ(units::ParseDuration(bad), std::nullopt) << bad;
  for (const char* bad : {"", "5s", "5 ", "+5", "1.0", "x", "-1", "99999999999999999999999"})
    EXPECT_EQ(units::ParseCount(bad), std::nullopt) << bad;
}

TEST(Units, FormatsWithTheLargestUnitThatDivides) {
  EXPECT_EQ(units::FormatBytes(64 << 20), "64MiB");
  EXPECT_EQ(units::FormatBytes(1025), "1025B");
  EXPECT_EQ(units::FormatDuration(1'500'000'000), "1500ms");
  EXPECT_EQ(units::FormatDuration(0), "0");
}

}  // namespace
}  // namespace varve
