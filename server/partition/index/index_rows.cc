#include "server/partition/index/index_rows.h"

#include <algorithm>
#include <functional>

#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/murmur2.h"
#include "common/record/record_batch.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

// The leading bits choose a bucket, so they must be spread evenly. Those of Murmur2 are, although
// its remainder has chosen the partition.
uint64_t HashForIndex(std::string_view bytes) {
  return uint64_t{Murmur2(bytes)} << 32 | Crc32c(bytes);
}

std::optional<std::string_view> IdOfRecord(const RecordView& record) {
  for (const RecordHeaderView& header : record.headers)
    if (header.key == kRecordIdHeader) return header.value;
  return std::nullopt;
}

// The rows with offsets in [from, end) that could still change the query's answer.
std::optional<RowRange> RangeToAsk(const RowQuery& query, Offset from, Offset end) {
  if (query.found.size() == query.limit) from = std::max(from, query.found.back() + 1);
  end = std::min(end, query.before);
  if (from >= end) return std::nullopt;
  return RowRange{IndexRow::Of(query.hash, end - 1), IndexRow::Of(query.hash, from)};
}

// The offsets of two runs may overlap.
void KeepNewest(std::span<const IndexRow> rows, RowQuery* query) {
  if (rows.empty()) return;
  std::vector<Offset>& found = query->found;
  for (const IndexRow& row : rows) found.push_back(row.offset());
  std::ranges::sort(found, std::greater());
  found.erase(std::unique(found.begin(), found.end()), found.end());
  found.resize(std::min(found.size(), query->limit));
}

}  // namespace

uint64_t RecordName::Hash() const {
  const uint64_t of_key = key ? HashForIndex(*key) : 0;
  // The odd factor keeps a record's id from cancelling an equal key.
  return id ? of_key * 0x9E3779B97F4A7C15 + HashForIndex(*id) + 1 : of_key;
}

bool RecordName::Matches(const RecordView& record) const {
  return record.key == key && (!id || IdOfRecord(record) == id);
}

absl::StatusOr<std::vector<IndexRow>> IndexRowsOf(std::span<const Entry> entries, Offset from) {
  std::vector<IndexRow> rows;
  for (const Entry& entry : entries) {
    if (entry.header.kind != EntryKind::kData || storage::IsPlaceholder(entry)) continue;
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    if (batch.is_control()) continue;
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      if (record->offset < from) continue;
      if (record->key) rows.push_back(IndexRow::Of(RecordName{record->key}.Hash(), record->offset));
      if (const std::optional<std::string_view> id = IdOfRecord(*record))
        rows.push_back(IndexRow::Of(RecordName{record->key, id}.Hash(), record->offset));
    }
    if (!reader.status().ok())
      return AddContext(reader.status(), StrCat("the batch at offset ", entry.header.base_offset));
  }
  return rows;
}

IndexRows::IndexRows(std::shared_ptr<const IndexFold> fold, std::vector<IndexRow> recent,
                     std::vector<HeldRun> runs)
    : fold_(std::move(fold)) {
  std::ranges::sort(runs, std::greater(),
                    [](const HeldRun& held) { return std::pair(held.run->end, held.run->id); });
  content_ = std::make_shared<const Content>(Content{std::move(recent), std::move(runs)});
}

uint64_t IndexRows::size() const {
  uint64_t rows = content_->recent.size();
  for (const HeldRun& held : content_->newest_first) rows += held.run->rows;
  return rows;
}

absl::Status IndexRows::Find(Offset from, std::span<RowQuery> queries) const {
  std::vector<RowQuery*> by_hash;
  by_hash.reserve(queries.size());
  const std::vector<IndexRow>& recent = content_->recent;
  for (RowQuery& query : queries) {
    const std::optional<RowRange> range = RangeToAsk(query, from, query.before);
    if (!range) continue;
    KeepNewest({std::lower_bound(recent.begin(), recent.end(), range->first),
                std::upper_bound(recent.begin(), recent.end(), range->last)},
               &query);
    by_hash.push_back(&query);
  }
  std::ranges::sort(by_hash, {}, &RowQuery::hash);
  std::vector<IndexRow> rows;
  for (const auto& [run, floor] : content_->newest_first) {
    RunReader reader(*fold_, *run);
    const Offset lowest = std::max({from, floor, run->first});
    for (RowQuery* query : by_hash) {
      const std::optional<RowRange> range = RangeToAsk(*query, lowest, run->end);
      if (!range) continue;
      rows.clear();
      VARVE_RETURN_IF_ERROR(reader.LookUp(*range, query->limit, &rows));
      KeepNewest(rows, query);
    }
  }
  return absl::OkStatus();
}

}  // namespace varve::server
