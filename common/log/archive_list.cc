#include "common/log/archive_list.h"

#include <algorithm>

#include "common/base/error.h"

namespace varve {
namespace {

constexpr uint8_t kMaxArchiveLevel = 12;
// In the byte of the level. Only feature level 9 has placeholders, so only it has this bit.
constexpr uint8_t kHasLossesBit = 0x80;
// No sum of a list's rows can overflow.
constexpr uint64_t kMaxArchiveRowBytes = uint64_t{1} << 53;

bool IsArchiveRow(const ArchiveRow& row, Offset previous_end) {
  return row.span.base_offset >= previous_end && row.span.next_offset > row.span.base_offset &&
         row.span.last_term <= kMaxTerm && row.id.term <= kMaxTerm &&
         row.id.created >= WallTime{} && row.level <= kMaxArchiveLevel &&
         row.bytes <= kMaxArchiveRowBytes && row.object_bytes > 0 &&
         row.object_bytes <= kMaxArchiveIndexBytes;
}

}  // namespace

void ArchiveSpan::Extend(const ArchiveSpan& later) {
  next_offset = later.next_offset;
  max_append_time = std::max(max_append_time, later.max_append_time);
  max_record_time = std::max(max_record_time, later.max_record_time);
  last_term = later.last_term;
}

uint64_t ArchiveList::bytes() const {
  uint64_t sum = 0;
  for (const ArchiveRow& row : rows) sum += row.bytes;
  return sum;
}

void ArchiveList::TrimTo(Offset offset) {
  start = std::max(start, offset);
  local_start = std::max(local_start, start);
  std::erase_if(rows, [this](const ArchiveRow& row) { return row.span.next_offset <= start; });
}

void PutArchiveId(const ArchiveId& id, ByteWriter* out) {
  out->Put(static_cast<uint32_t>(id.term.value()));
  out->Put(id.sequence);
  out->Put(id.created.value());
  out->Put(id.salt);
}

ArchiveId GetArchiveId(ByteReader* in) {
  return {Term(in->Get<uint32_t>()), in->Get<uint32_t>(), WallTime(in->Get<int64_t>()),
          in->Get<uint32_t>()};
}

void PutArchiveSpan(const ArchiveSpan& span, ByteWriter* out) {
  out->Put(span.base_offset.value());
  out->Put(span.next_offset.value());
  out->Put(span.max_append_time.value());
  out->Put(span.max_record_time.value());
  out->Put(static_cast<uint32_t>(span.last_term.value()));
}

ArchiveSpan GetArchiveSpan(ByteReader* in) {
  return {Offset(in->Get<int64_t>()), Offset(in->Get<int64_t>()), WallTime(in->Get<int64_t>()),
          WallTime(in->Get<int64_t>()), Term(in->Get<uint32_t>())};
}

void PutArchiveRows(const std::vector<ArchiveRow>& rows, ByteWriter* out) {
  out->Put(static_cast<uint32_t>(rows.size()));
  for (const ArchiveRow& row : rows) {
    PutArchiveSpan(row.span, out);
    PutArchiveId(row.id, out);
    out->Put(static_cast<uint8_t>(row.level | (row.has_losses ? kHasLossesBit : 0)));
    out->Put(row.bytes);
    out->Put(row.object_bytes);
  }
}

absl::StatusOr<std::vector<ArchiveRow>> GetArchiveRows(ByteReader* in) {
  const auto count = in->Get<uint32_t>();
  if (!in->ok() || count > kMaxArchiveRows)
    return MakeError(Reason::DATA_LOSS, "the list of archived segments has no valid length");
  std::vector<ArchiveRow> rows;
  rows.reserve(count);
  for (uint32_t i = 0; i < count; ++i) {
    ArchiveRow row{GetArchiveSpan(in), GetArchiveId(in), in->Get<uint8_t>(), in->Get<uint64_t>(),
                   in->Get<uint32_t>()};
    row.has_losses = (row.level & kHasLossesBit) != 0;
    row.level = static_cast<uint8_t>(row.level & ~kHasLossesBit);
    if (!in->ok() || !IsArchiveRow(row, rows.empty() ? Offset{} : rows.back().span.next_offset))
      return MakeError(Reason::DATA_LOSS, "row ", i, " of the archived segments is not valid");
    rows.push_back(row);
  }
  return rows;
}

void PutArchiveList(const ArchiveList& list, ByteWriter* out) {
  out->Put(list.local_start.value());
  out->Put(list.start.value());
  out->Put(list.settings_index.value());
  PutArchiveRows(list.rows, out);
}

absl::StatusOr<ArchiveList> GetArchiveList(ByteReader* in) {
  ArchiveList list{
      Offset(in->Get<int64_t>()), Offset(in->Get<int64_t>()), Index(in->Get<uint64_t>()), {}};
  VARVE_ASSIGN_OR_RETURN(list.rows, GetArchiveRows(in));
  if (list.start < Offset{} || list.local_start < list.start ||
      (!list.rows.empty() && list.rows.front().span.next_offset <= list.start))
    return MakeError(Reason::DATA_LOSS, "the archive cannot start at offset ", list.start);
  return list;
}

}  // namespace varve
