#include "server/partition/index/index_run.h"

#include <algorithm>
#include <bit>
#include <numeric>
#include <string_view>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

// A block is a value of the store. Its key is the run's id and an upper bound of its rows, so a
// scan finds any row. A block that has a whole bucket takes the bucket's end as that bound, so a
// look-up can name it, which costs much less than a scan.
constexpr size_t kIndexRowBytes = 16;
constexpr size_t kRowsInBucket = 256;  // on average, half of this to all of it
constexpr size_t kMostRowsInBlock = 4 * kRowsInBucket;
constexpr size_t kMostBlocksInDeletion = 256;

std::string BlockKey(uint64_t run, IndexRow bound) {
  std::string key(8 + kIndexRowBytes, '\0');
  StoreBig(key.data(), run);
  StoreBig(key.data() + 8, bound.hash);
  StoreBig(key.data() + 16, bound.age);
  return key;
}

std::string EncodeBlock(std::span<const IndexRow> rows) {
  std::string block(rows.size() * kIndexRowBytes, '\0');
  char* at = block.data();
  for (const IndexRow& row : rows) {
    StoreLittle(at, row.hash);
    StoreLittle(at + 8, row.age);
    at += kIndexRowBytes;
  }
  return block;
}

// Returns whether a later block may have further rows to take.
bool TakeFromBlock(std::string_view block, RowRange range, size_t until_size,
                   std::vector<IndexRow>* rows) {
  const auto row_at = [block](size_t i) {
    const char* at = block.data() + i * kIndexRowBytes;
    return IndexRow{LoadLittle<uint64_t>(at), LoadLittle<uint64_t>(at + 8)};
  };
  const size_t count = block.size() / kIndexRowBytes;
  size_t next = 0;
  for (size_t end = count; next < end;) {
    const size_t middle = (next + end) / 2;
    if (row_at(middle) < range.first) {
      next = middle + 1;
    } else {
      end = middle;
    }
  }
  for (; next < count && rows->size() < until_size; ++next) {
    const IndexRow row = row_at(next);
    if (range.last < row) return false;
    rows->push_back(row);
  }
  return rows->size() < until_size;
}

}  // namespace

// Hashes are spread evenly, so one pass by their leading bits leaves little to compare.
void SortRows(std::vector<IndexRow>* rows) {
  const auto bits = static_cast<int>(std::bit_width(rows->size() | 1));
  const auto bin_of = [bits](const IndexRow& row) { return row.hash >> (64 - bits); };
  std::vector<uint32_t> starts(size_t{1} << bits);
  for (const IndexRow& row : *rows) ++starts[bin_of(row)];
  std::partial_sum(starts.begin(), starts.end(), starts.begin());
  std::vector<IndexRow> sorted(rows->size());
  for (const IndexRow& row : *rows) sorted[--starts[bin_of(row)]] = row;
  for (auto begin = sorted.begin(), end = begin; begin != sorted.end(); begin = end) {
    while (end != sorted.end() && bin_of(*end) == bin_of(*begin)) ++end;
    if (end - begin > 1) std::sort(begin, end);
  }
  *rows = std::move(sorted);
}

IndexRun IndexRun::Planned(uint64_t id, uint64_t rows) {
  return {.id = id, .bucket_bits = static_cast<uint8_t>(std::bit_width(rows / kRowsInBucket))};
}

RowRange IndexRun::BucketOf(uint64_t hash) const {
  const uint64_t within = UINT64_MAX >> bucket_bits;
  return {{hash & ~within, 0}, {hash | within, UINT64_MAX}};
}

void PutRunRows(std::span<const IndexRow> rows, RowRange range, IndexRun* run,
                storage::StateBatch* batch) {
  run->rows += rows.size();
  for (const IndexRow& row : rows) {
    run->first = std::min(run->first, row.offset());
    run->end = std::max(run->end, row.offset() + 1);
  }
  while (!rows.empty()) {
    const RowRange bucket = run->BucketOf(rows.front().hash);
    const auto count =
        static_cast<size_t>(std::upper_bound(rows.begin(), rows.end(), bucket.last) - rows.begin());
    const bool whole =
        count <= kMostRowsInBlock && range.first <= bucket.first && bucket.last <= range.last;
    for (size_t at = 0; at < count; at += kMostRowsInBlock) {
      const auto block = rows.subspan(at, std::min(kMostRowsInBlock, count - at));
      batch->Put(BlockKey(run->id, whole ? bucket.last : block.back()), EncodeBlock(block));
    }
    rows = rows.subspan(count);
  }
}

absl::StatusOr<bool> DeleteRunPart(const IndexFold& fold, uint64_t id, std::string* next,
                                   storage::StateBatch* batch) {
  const std::string from = std::max(std::exchange(*next, {}), BlockKey(id, {}));
  size_t deleted = 0;
  const auto remove = [&](std::string_view key, std::string_view /*block*/) {
    if (deleted++ == kMostBlocksInDeletion) {
      *next = key;
      return false;
    }
    batch->Delete(std::string(key));
    return true;
  };
  VARVE_RETURN_IF_ERROR(
      fold.store->ScanRange(fold.group, fold.generation, from, BlockKey(id + 1, {}), remove));
  return next->empty();
}

absl::Status RunReader::Scan(RowRange range, size_t limit, std::vector<IndexRow>* rows) const {
  const size_t until_size = rows->size() + limit;
  const auto take = [&](std::string_view /*key*/, std::string_view block) {
    return TakeFromBlock(block, range, until_size, rows);
  };
  return fold_.store->ScanRange(fold_.group, fold_.generation, BlockKey(run_.id, range.first),
                                BlockKey(run_.id, run_.BucketOf(range.last.hash).last) + '\0',
                                take);
}

absl::Status RunReader::LookUp(RowRange range, size_t limit, std::vector<IndexRow>* rows) {
  if (const IndexRow bucket = run_.BucketOf(range.first.hash).last; bucket_ != bucket) {
    VARVE_ASSIGN_OR_RETURN(
        block_, fold_.store->Get(fold_.group, fold_.generation, BlockKey(run_.id, bucket)));
    bucket_ = bucket;
  }
  if (!block_) return Scan(range, limit, rows);
  TakeFromBlock(*block_, range, rows->size() + limit, rows);
  return absl::OkStatus();
}

}  // namespace varve::server
