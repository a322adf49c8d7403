#include "server/partition/index/index_rows.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "common/record/record_batch.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

// A row's key is the hash and the complement of the offset, both big-endian, so that a scan finds
// the newest record first. The row of the progress has a shorter key, which comes before them all.
constexpr size_t kIndexRowBytes = 16;
constexpr std::string_view kProgressRow("\0", 1);

struct IndexRow {
  uint64_t hash;
  uint64_t inverted_offset;

  IndexRow(uint64_t of, Offset offset)
      : hash(of), inverted_offset(~static_cast<uint64_t>(offset.value())) {}
  auto operator<=>(const IndexRow&) const = default;
  [[nodiscard]] std::string Encode() const {
    std::string key(kIndexRowBytes, '\0');
    StoreBig<uint64_t>(key.data(), hash);
    StoreBig<uint64_t>(key.data() + 8, inverted_offset);
    return key;
  }
};

Offset OffsetOfIndexRow(std::string_view key) {
  return Offset(static_cast<int64_t>(~LoadBig<uint64_t>(key.data() + 8)));
}

uint64_t HashForIndex(std::string_view bytes) {
  return uint64_t{Murmur2(bytes)} << 32 | Crc32c(bytes);
}

std::optional<std::string_view> IdOfRecord(const RecordView& record) {
  for (const RecordHeaderView& header : record.headers)
    if (header.key == kRecordIdHeader) return header.value;
  return std::nullopt;
}

// The rows are sorted, which makes their insertion cheaper.
absl::StatusOr<std::vector<IndexRow>> IndexRowsOf(std::span<const Entry> entries, Offset from) {
  std::vector<IndexRow> rows;
  for (const Entry& entry : entries) {
    if (entry.header.kind != EntryKind::kData || storage::IsPlaceholder(entry)) continue;
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    if (batch.is_control()) continue;
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      if (record->offset < from) continue;
      if (record->key) rows.emplace_back(RecordName{record->key}.Hash(), record->offset);
      if (const std::optional<std::string_view> id = IdOfRecord(*record))
        rows.emplace_back(RecordName{record->key, id}.Hash(), record->offset);
    }
    VARVE_RETURN_IF_ERROR(
        AddContext(reader.status(), StrCat("the batch at offset ", entry.header.base_offset)));
  }
  std::ranges::sort(rows);
  return rows;
}

std::string StampOf(const IndexSweep& sweep) { return StrCat(sweep.compacted_through); }

}  // namespace

uint64_t RecordName::Hash() const {
  const uint64_t of_key = key ? HashForIndex(*key) : 0;
  // The odd factor keeps a record's id from cancelling an equal key.
  return id ? of_key * 0x9E3779B97F4A7C15 + HashForIndex(*id) + 1 : of_key;
}

bool RecordName::Matches(const RecordView& record) const {
  return record.key == key && (!id || IdOfRecord(record) == id);
}

absl::StatusOr<std::vector<Offset>> IndexRows::Find(const RecordName& name, Offset from,
                                                    Offset before, size_t limit) const {
  std::vector<Offset> offsets;
  if (from >= before) return offsets;
  const uint64_t hash = name.Hash();
  const auto take = [&](std::string_view key, std::string_view /*stamp*/) {
    offsets.push_back(OffsetOfIndexRow(key));
    return offsets.size() < limit;
  };
  VARVE_RETURN_IF_ERROR(store_->ScanRange(group_, generation_, IndexRow(hash, before - 1).Encode(),
                                          IndexRow(hash, from).Encode() + '\0', take));
  return offsets;
}

absl::StatusOr<std::optional<IndexProgress>> IndexRows::LoadProgress(
    storage::FoldPosition position) const {
  VARVE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                         store_->Get(group_, generation_, kProgressRow));
  if (!stored) return std::nullopt;
  ByteReader reader(*stored);
  IndexProgress progress{.position = position};
  progress.next_offset = Offset(reader.Get<int64_t>());
  progress.rows = reader.Get<uint64_t>();
  progress.swept_start = Offset(reader.Get<int64_t>());
  progress.swept_compaction = Index(reader.Get<uint64_t>());
  // Another release may lay the rows out differently. It then changes the size of this one.
  if (!reader.ok() || reader.remaining() != 0) return std::nullopt;
  return progress;
}

absl::Status IndexRows::Write(storage::StateBatch batch, const IndexProgress& progress) const {
  std::string value;
  ByteWriter writer(&value);
  writer.Put<int64_t>(progress.next_offset.value());
  writer.Put<uint64_t>(progress.rows);
  writer.Put<int64_t>(progress.swept_start.value());
  writer.Put<uint64_t>(progress.swept_compaction.value());
  batch.Put(std::string(kProgressRow), std::move(value));
  return store_->Apply(group_, generation_, batch, progress.position);
}

absl::Status IndexRows::Add(std::span<const Entry> entries, IndexProgress* progress) const {
  VARVE_ASSIGN_OR_RETURN(const std::vector<IndexRow> rows,
                         IndexRowsOf(entries, progress->next_offset));
  storage::StateBatch batch;
  for (const IndexRow& row : rows) batch.Put(row.Encode(), {});
  const EntryHeader& last = entries.back().header;
  progress->position = {last.last_index, last.term};
  progress->next_offset = last.next_offset();
  progress->rows += rows.size();
  return Write(std::move(batch), *progress);
}

absl::Status IndexRows::Stamp(std::span<const Entry> entries, const IndexProgress& progress,
                              IndexSweep* sweep) const {
  VARVE_ASSIGN_OR_RETURN(const std::vector<IndexRow> rows, IndexRowsOf(entries, sweep->log_start));
  storage::StateBatch batch;
  const std::string stamp = StampOf(*sweep);
  for (const IndexRow& row : rows) batch.Put(row.Encode(), stamp);
  sweep->next_to_stamp = entries.back().header.last_index + 1;
  sweep->stamped_below = entries.back().header.next_offset();
  return Write(std::move(batch), progress);
}

absl::Status IndexRows::Sweep(size_t limit, IndexProgress* progress, IndexSweep* sweep) const {
  storage::StateBatch batch;
  const std::string stamp = StampOf(*sweep);
  const std::string from = std::exchange(sweep->next_row, {});
  size_t seen = 0;
  const auto look = [&](std::string_view key, std::string_view value) {
    if (key.size() != kIndexRowBytes) return true;
    if (seen++ == limit) {
      sweep->next_row = key;
      return false;
    }
    const Offset offset = OffsetOfIndexRow(key);
    if (offset < sweep->log_start || (offset < sweep->stamped_below && value != stamp))
      batch.Delete(std::string(key));
    return true;
  };
  VARVE_RETURN_IF_ERROR(
      store_->ScanRange(group_, generation_, from, std::string(kIndexRowBytes + 1, '\xff'), look));
  progress->rows -= std::min<uint64_t>(progress->rows, batch.changes().size());
  sweep->done = sweep->next_row.empty();
  if (sweep->done) {
    progress->swept_start = sweep->log_start;
    progress->swept_compaction = sweep->compacted_through;
  }
  return Write(std::move(batch), *progress);
}

}  // namespace varve::server
