#include "server/object_storage/archive/archive_objects.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr ObjectFrame kSegmentIndexFrame{"varveidx", 1};
constexpr ObjectFrame kArchivePageFrame{"varvepag", 1};
constexpr ObjectFrame kArchiveGarbageFrame{"varvegbg", 1};
constexpr size_t kEncodedBlockBytes = 48;
constexpr size_t kEncodedRangeBytes = 16;

// Yields 0 for text that is no number; the callers compare the key that follows from the result.
uint64_t HexAt(std::string_view text, size_t at, size_t digits) {
  const std::string_view part = text.substr(std::min(at, text.size()), digits);
  uint64_t value = 0;
  std::from_chars(part.data(), part.data() + part.size(), value, 16);
  return value;
}

absl::Status NotTheNamedObject() {
  return MakeError(Reason::DATA_LOSS, "it does not hold what the list of segments says");
}

// The row that names `items`, without its id and object size.
template <class Item>
ArchiveRow SummaryRow(const std::vector<Item>& items, uint8_t level) {
  ArchiveRow row{.span = items.front().span, .id = {}, .level = level};
  for (const Item& item : items) {
    row.span.Extend(item.span);
    row.bytes += item.bytes;
  }
  return row;
}

template <class Item>
bool IsSummaryOf(const ArchiveRow& row, const std::vector<Item>& items) {
  if (items.empty()) return false;
  const ArchiveRow summary = SummaryRow(items, row.level);
  return summary.span == row.span && summary.bytes == row.bytes;
}

void PutRanges(const std::vector<OffsetRange>& ranges, ByteWriter* out) {
  out->Put(static_cast<uint32_t>(ranges.size()));
  for (const OffsetRange& range : ranges) {
    out->Put(range.from.value());
    out->Put(range.to.value());
  }
}

bool GetRanges(ByteReader* in, std::vector<OffsetRange>* ranges) {
  const auto count = in->Get<uint32_t>();
  if (count > in->remaining() / kEncodedRangeBytes) return false;
  ranges->reserve(count);
  for (Offset previous; ranges->size() < count; previous = ranges->back().to) {
    ranges->push_back({Offset(in->Get<int64_t>()), Offset(in->Get<int64_t>())});
    if (ranges->back().from < previous || ranges->back().to <= ranges->back().from) return false;
  }
  return true;
}

bool BlockFollows(const ArchiveBlock& block, const ArchiveBlock* previous) {
  if (block.span.next_offset <= block.span.base_offset || block.bytes < kEntryHeaderBytes ||
      uint64_t{block.position} + block.bytes > kMaxArchivePartBytes)
    return false;
  if (previous == nullptr) return block.part == 0 && block.position == 0;
  if (block.span.base_offset != previous->span.next_offset) return false;
  return block.part == previous->part ? block.position == previous->position + previous->bytes
                                      : block.part == previous->part + 1 && block.position == 0;
}

bool GetBlocks(ByteReader* in, std::vector<ArchiveBlock>* blocks) {
  const auto count = in->Get<uint32_t>();
  if (count > in->remaining() / kEncodedBlockBytes) return false;
  blocks->reserve(count);
  while (blocks->size() < count) {
    const ArchiveBlock block{GetArchiveSpan(in), in->Get<uint32_t>(), in->Get<uint32_t>(),
                             in->Get<uint32_t>()};
    if (!BlockFollows(block, blocks->empty() ? nullptr : &blocks->back())) return false;
    blocks->push_back(block);
  }
  return true;
}

// The header of the Data frame that `frames` begin with. Its checksums are not verified.
absl::StatusOr<EntryHeader> WholeFrameAt(std::string_view frames) {
  VARVE_ASSIGN_OR_RETURN(const EntryHeader header, DecodeEntryHeader(frames));
  if (header.kind == EntryKind::kData && header.frame_bytes() <= frames.size()) return header;
  return MakeError(Reason::DATA_LOSS, "the entry at offset ", header.base_offset, " is cut off");
}

// Verifies the frame that `frames` begin with, which must hold the offset.
absl::StatusOr<EntryHeader> VerifiedFrameAt(std::string_view frames, Offset offset) {
  VARVE_ASSIGN_OR_RETURN(const EntryHeader header, WholeFrameAt(frames));
  VARVE_RETURN_IF_ERROR(VerifyEntryFrame(frames.substr(0, header.frame_bytes())).status());
  if (header.base_offset <= offset && offset < header.next_offset()) return header;
  return MakeError(Reason::DATA_LOSS, "it has offset ", header.base_offset, " in place of ",
                   offset);
}

}  // namespace

std::string ObjectFrame::Seal(std::string_view body) const {
  std::string bytes(magic);
  ByteWriter out(&bytes);
  out.Put(version);
  out.PutSized(body);
  out.Put(Crc32c(bytes));
  return bytes;
}

absl::StatusOr<ByteReader> ObjectFrame::Open(std::string_view bytes) const {
  ByteReader in(bytes);
  const bool named = in.GetBytes(magic.size()) == magic;
  const auto stated = in.Get<uint32_t>();
  const std::string_view body = in.GetSized();
  const std::string_view covered = bytes.substr(0, in.position());
  const auto checksum = in.Get<uint32_t>();
  if (!in.ok() || in.remaining() != 0 || !named || checksum != Crc32c(covered))
    return MakeError(Reason::DATA_LOSS, subject, " has a wrong length or checksum");
  if (stated != version)
    return MakeError(Reason::NEWER_FORMAT, subject, " has version ", stated,
                     ", which this varve does not know");
  return ByteReader(body);
}

std::string HexDigits(uint64_t value, size_t digits) {
  return absl::StrCat(absl::Hex(value, absl::kZeroPad16)).substr(16 - digits);
}

std::string ArchivePrefix(const DirectoryId& generation) {
  return StrCat("archive/", generation.ToString(), "/");
}

std::string ArchivePrefix(const ArchivePlace& place) {
  return StrCat(ArchivePrefix(place.generation), HexDigits(place.group.value(), 16), "/");
}

// A directory store lists a whole folder for each page, so the uploads are spread over 256.
std::string UploadStem(const ArchivePlace& place, const ArchiveId& id) {
  return StrCat(ArchivePrefix(place), HexDigits(id.salt + id.sequence, 2), "/",
                HexDigits(id.term.value(), 8), "-", HexDigits(id.sequence, 8), "-",
                HexDigits(static_cast<uint64_t>(id.created.value()), 16), "-",
                HexDigits(id.salt, 8), ".");
}

std::string IdentityKey(const DirectoryId& generation, uint32_t token) {
  return StrCat("backup/", generation.ToString(), "/identity",
                token == 0 ? "" : "-" + HexDigits(token, 8));
}

absl::Status ForeignStore(const ObjectStore& store) {
  return MakeError(Reason::INVALID_CONFIG, store.url(),
                   " lacks this cluster's identity object: mount it or correct object_store.url "
                   "(a directory must be shared between all brokers); if the former store is lost "
                   "for good, run 'varve backup adopt'");
}

absl::Status EmptiedStore(const ObjectStore& store) {
  return MakeError(Reason::INVALID_CONFIG, store.url(),
                   " lacks the partition's earlier segments: mount it or correct object_store.url; "
                   "if they are lost, trim the partition up to the end of its archive");
}

std::string RowKey(const ArchivePlace& place, const ArchiveRow& row) {
  return UploadStem(place, row.id) + (row.level == 0 ? "index" : "page");
}

std::string PartKey(const ArchivePlace& place, const ArchiveId& id, uint32_t part) {
  return StrCat(UploadStem(place, id), part);
}

std::string GarbageKey(const ArchivePlace& place) { return ArchivePrefix(place) + "garbage"; }

std::optional<GroupId> GroupOfArchiveKey(const DirectoryId& generation, std::string_view key) {
  const GroupId group(HexAt(key, ArchivePrefix(generation).size(), 16));
  if (!key.starts_with(ArchivePrefix(ArchivePlace{generation, group}))) return std::nullopt;
  return group;
}

std::optional<ArchiveId> IdOfArchiveKey(const ArchivePlace& place, std::string_view key) {
  const size_t at = ArchivePrefix(place).size() + 3;
  const ArchiveId id{Term(HexAt(key, at, 8)), static_cast<uint32_t>(HexAt(key, at + 9, 8)),
                     WallTime(static_cast<int64_t>(HexAt(key, at + 18, 16))),
                     static_cast<uint32_t>(HexAt(key, at + 35, 8))};
  if (id.created < WallTime{} || !key.starts_with(UploadStem(place, id))) return std::nullopt;
  return id;
}

std::optional<UploadId> UploadOfKey(const DirectoryId& generation, std::string_view key) {
  const GroupId group = GroupOfArchiveKey(generation, key).value_or(GroupId{});
  const std::optional<ArchiveId> id = IdOfArchiveKey({generation, group}, key);
  return id ? std::optional(UploadId(group, *id)) : std::nullopt;
}

size_t SegmentIndex::BlockOf(Offset offset) const {
  const auto at = std::partition_point(
      blocks.begin(), blocks.end(),
      [&](const ArchiveBlock& block) { return block.span.next_offset <= offset; });
  return static_cast<size_t>(at - blocks.begin());
}

const OffsetRange* FindRange(const std::vector<OffsetRange>& ranges, Offset offset) {
  const auto at = std::partition_point(
      ranges.begin(), ranges.end(), [&](const OffsetRange& range) { return range.to <= offset; });
  return at != ranges.end() && at->from <= offset ? &*at : nullptr;
}

std::vector<OffsetRange> GapsAmong(const std::vector<ArchiveRow>& rows, OffsetRange span) {
  std::vector<OffsetRange> gaps;
  for (const ArchiveRow& row : rows) {
    if (span.from < row.span.base_offset) gaps.push_back({span.from, row.span.base_offset});
    span.from = std::max(span.from, row.span.next_offset);
  }
  if (span.from < span.to) gaps.push_back(span);
  return gaps;
}

std::vector<OffsetRange> GapsOf(const ArchiveList& list) {
  return GapsAmong(list.rows, {list.start, list.local_start});
}

std::string EncodeSegmentIndex(const ArchiveId& id, const SegmentIndex& index, ArchiveRow* row) {
  std::string body;
  ByteWriter out(&body);
  PutArchiveId(id, &out);
  out.Put(static_cast<uint32_t>(index.blocks.size()));
  for (const ArchiveBlock& block : index.blocks) {
    PutArchiveSpan(block.span, &out);
    out.Put(block.part);
    out.Put(block.position);
    out.Put(block.bytes);
  }
  PutRanges(index.aborted, &out);
  PutRanges(index.unknown, &out);
  if (!index.lost.empty()) PutRanges(index.lost, &out);
  std::string bytes = kSegmentIndexFrame.Seal(body);
  *row = SummaryRow(index.blocks, 0);
  row->id = id;
  row->has_losses = !index.lost.empty();
  row->object_bytes = static_cast<uint32_t>(bytes.size());
  return bytes;
}

absl::StatusOr<SegmentIndex> DecodeSegmentIndex(const ArchiveRow& row, std::string_view bytes) {
  VARVE_ASSIGN_OR_RETURN(ByteReader in, kSegmentIndexFrame.Open(bytes));
  SegmentIndex index;
  if (GetArchiveId(&in) != row.id || !GetBlocks(&in, &index.blocks) ||
      !GetRanges(&in, &index.aborted) || !GetRanges(&in, &index.unknown) ||
      (row.has_losses && !GetRanges(&in, &index.lost)) || !in.ok() || in.remaining() != 0 ||
      !IsSummaryOf(row, index.blocks))
    return NotTheNamedObject();
  return index;
}

absl::StatusOr<ArchiveSpan> SpanOfSegmentIndex(std::string_view bytes) {
  VARVE_ASSIGN_OR_RETURN(ByteReader in, kSegmentIndexFrame.Open(bytes));
  GetArchiveId(&in);
  std::vector<ArchiveBlock> blocks;
  if (!GetBlocks(&in, &blocks) || !in.ok() || blocks.empty())
    return MakeError(Reason::DATA_LOSS, "its blocks are not valid");
  return SummaryRow(blocks, 0).span;
}

std::string EncodeArchivePage(const ArchiveId& id, const std::vector<ArchiveRow>& rows,
                              ArchiveRow* page) {
  std::string body;
  ByteWriter out(&body);
  PutArchiveId(id, &out);
  PutArchiveRows(rows, &out);
  std::string bytes = kArchivePageFrame.Seal(body);
  *page = SummaryRow(rows, static_cast<uint8_t>(rows.front().level + 1));
  page->id = id;
  page->object_bytes = static_cast<uint32_t>(bytes.size());
  return bytes;
}

absl::StatusOr<std::vector<ArchiveRow>> DecodeArchivePage(const ArchiveRow& page,
                                                          std::string_view bytes) {
  VARVE_ASSIGN_OR_RETURN(ByteReader in, kArchivePageFrame.Open(bytes));
  const ArchiveId id = GetArchiveId(&in);
  VARVE_ASSIGN_OR_RETURN(std::vector<ArchiveRow> rows, GetArchiveRows(&in));
  const auto is_below = [&](const ArchiveRow& row) { return row.level + 1 == page.level; };
  if (id != page.id || in.remaining() != 0 || rows.size() > kArchivePageRows ||
      !IsSummaryOf(page, rows) || !std::all_of(rows.begin(), rows.end(), is_below))
    return NotTheNamedObject();
  return rows;
}

// The copy keeps a reply from holding on to a whole download.
absl::StatusOr<std::vector<Entry>> DecodeArchivedEntries(const SharedBytes& download, size_t block,
                                                         Offset from, Offset end,
                                                         size_t max_bytes) {
  std::string_view frames = download.view().substr(block);
  for (;;) {
    VARVE_ASSIGN_OR_RETURN(const EntryHeader header, WholeFrameAt(frames));
    if (header.next_offset() > from) break;
    frames.remove_prefix(header.frame_bytes());
  }
  size_t length = 0;
  for (auto next = WholeFrameAt(frames); next.ok(); next = WholeFrameAt(frames.substr(length))) {
    if (length > 0 && (next->base_offset >= end || length + next->frame_bytes() > max_bytes)) break;
    length += next->frame_bytes();
  }
  SharedBytes run = download.Slice(download.size() - frames.size(), length);
  if (length < download.size() / 2) run = SharedBytes::Copy(run.view());
  std::vector<Entry> entries;
  for (size_t at = 0; at < length; at += entries.back().frame.size()) {
    const absl::StatusOr<EntryHeader> header = VerifiedFrameAt(run.view().substr(at), from);
    if (!header.ok() && entries.empty()) return header.status();
    if (!header.ok()) break;
    entries.push_back({*header, run.Slice(at, header->frame_bytes())});
    from = header->next_offset();
  }
  return entries;
}

absl::Status VerifyArchiveBlock(const ArchiveBlock& block, std::string_view frames) {
  Offset next = block.span.base_offset;
  while (!frames.empty()) {
    VARVE_ASSIGN_OR_RETURN(const EntryHeader header, VerifiedFrameAt(frames, next));
    next = header.next_offset();
    frames.remove_prefix(header.frame_bytes());
  }
  return next == block.span.next_offset ? absl::OkStatus() : NotTheNamedObject();
}

std::string EncodeArchiveGarbage(const ArchiveGarbage& garbage) {
  std::string body;
  ByteWriter out(&body);
  for (const auto& [id, since] : garbage) {
    PutArchiveId(id, &out);
    out.Put(since.value());
  }
  return kArchiveGarbageFrame.Seal(body);
}

absl::StatusOr<ArchiveGarbage> DecodeArchiveGarbage(std::string_view bytes) {
  VARVE_ASSIGN_OR_RETURN(ByteReader in, kArchiveGarbageFrame.Open(bytes));
  ArchiveGarbage garbage;
  while (in.remaining() > 0) {
    const ArchiveId id = GetArchiveId(&in);
    garbage[id] = WallTime(in.Get<int64_t>());
    if (!in.ok()) return MakeError(Reason::DATA_LOSS, "its last row is cut off");
  }
  return garbage;
}

}  // namespace varve::server
