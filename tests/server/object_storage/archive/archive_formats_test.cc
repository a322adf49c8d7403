// The list of archived segments, and the bytes of their objects.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <iterator>
#include <map>

#include "common/base/error.h"
#include "common/log/archive_state.h"
#include "common/log/meta_entry.h"
#include "server/cluster/tier_settings.h"
#include "server/cluster/topic_settings.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/partition/log/archive_edits.h"
#include "tests/support/source_path.h"

namespace varve::server {
namespace {

ArchiveRow SegmentRow(uint32_t number) {
  const int64_t first = int64_t{number} * 10;
  return {{Offset(first), Offset(first + 10), WallTime(first), WallTime(first + 1), Term(2)},
          {Term(2), number, WallTime(1000), 7},
          0,
          128 << 20,
          100};
}

// Keeps a list in the shape that a leader gives it, with the pages in a map.
class PagedList {
 public:
  void Append() {
    EXPECT_TRUE(AppendSegmentRow(SegmentRow(next_++), &list));
    Settle();
  }
  void TrimTo(Offset offset) {
    list.TrimTo(offset);
    Settle();
  }

  ArchiveList list;
  size_t most_rows = 0;
  std::map<ArchiveId, std::string> pages;

 private:
  void Settle() {
    while (!list.rows.empty() && list.rows.front().level > 0) {
      const ArchiveRow page = list.rows.front();
      ASSERT_TRUE(
          ReplacePageByRows(page, DecodeArchivePage(page, pages.at(page.id)).value(), &list));
    }
    most_rows = std::max(most_rows, list.rows.size());
    for (auto rows = RowsForNextPage(list); !rows.empty(); rows = RowsForNextPage(list)) {
      const ArchiveId id{Term(3), static_cast<uint32_t>(pages.size()), WallTime(1000), 7};
      ArchiveRow page;
      pages[id] = EncodeArchivePage(id, rows, &page);
      ASSERT_TRUE(ReplaceRowsByPage(rows, page, &list));
      ASSERT_FALSE(ReplaceRowsByPage(rows, page, &list));
    }
  }

  uint32_t next_ = 0;
};

TEST(ArchiveListTest, StaysSmallWithAHundredThousandSegmentsAndRetention) {
  for (const int64_t retained : {40, 64, 1100, 100'000}) {
    PagedList paged;
    const int64_t total = retained + 40'000;
    for (int64_t count = 1; count <= total; ++count) {
      paged.Append();
      if (count > retained) paged.TrimTo(Offset((count - retained) * 10));
    }
    EXPECT_EQ(CountArchivedSegments(paged.list), retained);
    EXPECT_EQ(paged.list.bytes(), static_cast<uint64_t>(retained) * (128 << 20));
    EXPECT_LT(paged.most_rows, 250) << retained;
    EXPECT_LT(paged.pages.size(), total / 15) << "pages are written again and again";
    EXPECT_LT(EncodeMeta(paged.list).size(), 18'000);
  }
}

TEST(ArchiveListTest, OnlyASegmentThatContinuesItIsAdded) {
  ArchiveList list;
  EXPECT_FALSE(AppendSegmentRow(SegmentRow(1), &list));
  EXPECT_TRUE(AppendSegmentRow(SegmentRow(0), &list));
  EXPECT_FALSE(AppendSegmentRow(SegmentRow(0), &list));
  list.TrimTo(Offset(25));
  EXPECT_FALSE(AppendSegmentRow(SegmentRow(1), &list));
  EXPECT_TRUE(AppendSegmentRow(SegmentRow(2), &list));
}

Entry MetaEntry(uint64_t index, const MetaBody& body) {
  EntryHeader header;
  header.kind = EntryKind::kMeta;
  header.group = GroupId(9);
  header.first_index = header.last_index = Index(index);
  header.term = Term(2);
  header.base_offset = Offset(100);
  header.last_offset = Offset(99);
  return FrameBuffer::Copy(EncodeMeta(body)).Seal(header);
}

TEST(ArchiveListTest, TheDerivedStateFollowsListsAndTrims) {
  const ArchiveList list{
      Offset(20), Offset(0), Index(4), {SegmentRow(0), SegmentRow(1), SegmentRow(2)}};
  EXPECT_EQ(TrimOf(EncodeMeta(list)), Offset(20));
  StateItems items;
  ASSERT_TRUE(ArchiveFold().Apply(MetaEntry(5, list), &items).ok());
  EXPECT_EQ(FindArchive(items).value().list, list);
  const std::string version(ArchiveVersion(items));
  ASSERT_TRUE(ArchiveFold().Apply(MetaEntry(6, Trim{Offset(15)}), &items).ok());
  EXPECT_NE(ArchiveVersion(items), version);
  EXPECT_EQ(FindArchive(items).value().list,
            (ArchiveList{Offset(20), Offset(15), Index(4), {SegmentRow(1), SegmentRow(2)}}));
  EXPECT_EQ(FindArchive(items).value().stated_at, Index(5));
  ASSERT_TRUE(ArchiveFold().Apply(MetaEntry(7, Trim{Offset(30)}), &items).ok());
  EXPECT_EQ(items.digest(), EmptyStateDigest());
}

TEST(ArchiveKeysTest, NameTheirUploadAndNothingElseDoes) {
  const ArchivePlace place{{}, GroupId(65536)};
  const ArchiveRow row = SegmentRow(3);
  for (const std::string& key : {RowKey(place, row), PartKey(place, row.id, 12)}) {
    EXPECT_EQ(CheckObjectKey(key), absl::OkStatus());
    EXPECT_EQ(GroupOfArchiveKey({}, key), place.group);
    EXPECT_EQ(IdOfArchiveKey(place, key), row.id);
    EXPECT_FALSE(IdOfArchiveKey({{}, GroupId(65537)}, key).has_value());
  }
  EXPECT_FALSE(IdOfArchiveKey(place, GarbageKey(place)).has_value());
  EXPECT_FALSE(GroupOfArchiveKey({}, ArchivePrefix(DirectoryId{}) + "notes.txt").has_value());
}

std::string Sample(std::string_view name) {
  std::ifstream in(StrCat(SourcePath("tests/server/object_storage/archive/golden/"), name),
                   std::ios::binary);
  return {std::istreambuf_iterator<char>(in), {}};
}

// The samples are in the formats of feature level 8, and must never change.
TEST(ArchiveFormatTest, ReadsTheStoredSamples) {
  const ArchiveRow page = std::get<ArchiveList>(DecodeMeta(Sample("list")).value()).rows.at(0);
  EXPECT_EQ(page.level, 1);
  const ArchiveRow segment = DecodeArchivePage(page, Sample("page")).value().at(0);
  EXPECT_EQ(segment.span.next_offset, Offset(1));
  const SegmentIndex index = DecodeSegmentIndex(segment, Sample("index")).value();
  EXPECT_NE(FindRange(index.aborted, Offset(0)), nullptr);
  EXPECT_EQ(VerifyArchiveBlock(index.blocks.at(0), Sample("part")), absl::OkStatus());
  EXPECT_EQ(DecodeArchivedEntries(SharedBytes::Take(Sample("part")), 0, Offset(0), Offset(1), 1)
                .value()
                .size(),
            1);
  EXPECT_EQ(DecodeArchiveGarbage(Sample("garbage")).value(),
            (ArchiveGarbage{{segment.id, WallTime(5000)}}));

  EXPECT_EQ(ReasonOf(DecodeSegmentIndex(SegmentRow(0), Sample("index")).status()),
            Reason::DATA_LOSS);
  for (size_t at = 0; at < Sample("index").size(); ++at) {
    std::string damaged = Sample("index");
    damaged[at] ^= 1;
    EXPECT_EQ(ReasonOf(DecodeSegmentIndex(segment, damaged).status()), Reason::DATA_LOSS) << at;
  }
}

TEST(TierSettingsTest, ASmallLocalRetentionShortensSegmentsUnlessTheirSizeIsSet) {
  TopicConfig config;
  ASSERT_TRUE(SetTopicSetting("local.retention.bytes", "67108864", &config).ok());
  EXPECT_EQ(SegmentBytesWithTiering(config), 128 << 20);
  ASSERT_TRUE(SetTopicSetting("remote.storage.enable", "TRUE", &config).ok());
  EXPECT_EQ(SegmentBytesWithTiering(config), 32 << 20);
  ASSERT_TRUE(SetTopicSetting("segment.bytes", "100000000", &config).ok());
  EXPECT_EQ(SegmentBytesWithTiering(config), 100'000'000);
}

}  // namespace
}  // namespace varve::server
