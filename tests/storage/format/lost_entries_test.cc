#include "storage/lost_entries.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "storage/restated_entries.h"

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

TEST(LostEntriesTest, ARestatedBatchStaysReadable) {
  EntryHeader header;
  header.group = GroupId{200};
  header.first_index = Index{7};
  header.last_index = Index{8};
  header.term = Term{3};
  header.base_offset = Offset{10};
  header.last_offset = Offset{15};
  header.append_time = WallTime{1000};
  const Entry made = MakeRestatedEntry(header, {{Offset{9}, {"earlier", "v"}},
                                                {Offset{11}, {"chunk", "i", 2, "queue \"q\""}},
                                                {Offset{14}, {"gone", std::nullopt}}});
  const std::string frame = absl::HexStringToBytes(
      "ae000000dc18b4830101010000000000c80000000000000007000000000000000800000000000000030000000000"
      "00000a000000000000000f00000000000000e803000000000000000000000000000a0000005a0000000302ae6d19"
      "5b400000000005ffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff000000023a0000020a"
      "6368756e6b026902086c6f73741632207175657565202271221400000808676f6e650100");
  EXPECT_EQ(absl::BytesToHexString(std::string(made.frame.view())), absl::BytesToHexString(frame));
  const Entry stored{VerifyEntryFrame(frame).value(), SharedBytes::Copy(frame)};
  EXPECT_TRUE(MessageOf(LostMessagesIn({stored, stored})).ends_with(": 4 of queue \"q\""));
}

}  // namespace
}  // namespace varve::storage
