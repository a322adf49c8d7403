#include "storage/lost_entries.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "common/base/error_detail.h"

namespace varve::storage {
namespace {

TEST(LostEntriesTest, TheStoredFormatStaysReadable) {
  const std::string frame = absl::HexStringToBytes(
      "850000009a69baee0101000000000000e803000000000000070000000000000007000000000000000300000000"
      "0000000a000000000000000c00000000000000e803000000000000000000000000000a000000310000000302fa"
      "19d34b800000000002ffffffffffffffff00000000000007d0ffffffffffffffffffffffffffff00000000");
  const absl::StatusOr<EntryHeader> header = VerifyEntryFrame(frame);
  ASSERT_TRUE(header.ok()) << header.status();
  const Entry stored{*header, SharedBytes::Copy(frame)};
  ASSERT_TRUE(IsPlaceholder(stored));
  EXPECT_EQ(GapOf(PlaceholderError(stored)), (LogGap{Index{7}, Index{8}, Offset{10}, Offset{13}}));
  EXPECT_EQ(ErrorDetail("next_offset", PlaceholderError(stored)), "13");
  EXPECT_EQ(MakePlaceholder(*header, WallTime{2000}).frame.view(), frame);
}

}  // namespace
}  // namespace varve::storage
