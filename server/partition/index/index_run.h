// A run of an index of keys: sorted rows that never change, packed into the values of a store
// (docs/internals/key-index.md#runs).
#ifndef VARVE_SERVER_PARTITION_INDEX_INDEX_RUN_H_
#define VARVE_SERVER_PARTITION_INDEX_INDEX_RUN_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

// A row says only that a record with some hash may lie at an offset. The rows of one hash sort
// newest first.
struct IndexRow {
  uint64_t hash = 0;
  uint64_t age = 0;  // No record has the highest one.

  static IndexRow Of(uint64_t hash, Offset offset) {
    return {hash, ~static_cast<uint64_t>(offset.value() + 1)};
  }
  [[nodiscard]] Offset offset() const { return Offset(static_cast<int64_t>(~age) - 1); }
  auto operator<=>(const IndexRow&) const = default;
};

void SortRows(std::vector<IndexRow>* rows);

// Both ends belong to it. By default it has all rows.
struct RowRange {
  IndexRow first = {};
  IndexRow last = {UINT64_MAX, UINT64_MAX};
};

struct IndexRun {
  uint64_t id = 0;
  uint8_t bucket_bits = 0;  // So many leading bits of a hash name its bucket.
  uint64_t rows = 0;
  Offset first{INT64_MAX};  // The offsets of its rows are in [first, end).
  Offset end = {};

  // Returns an empty run whose buckets suit that number of rows.
  static IndexRun Planned(uint64_t id, uint64_t rows);
  [[nodiscard]] RowRange BucketOf(uint64_t hash) const;
};

// Where one partition's index is stored.
struct IndexFold {
  std::shared_ptr<storage::StateStore> store;
  GroupId group;
  uint64_t generation = 0;
};

// Adds `rows` to the run. They are sorted, and are all the rows that it will have in `range`.
void PutRunRows(std::span<const IndexRow> rows, RowRange range, IndexRun* run,
                storage::StateBatch* batch);

// Deletes a bounded part of a run, from `*next` on, and advances that. Returns whether the run is
// then gone. It blocks.
absl::StatusOr<bool> DeleteRunPart(const IndexFold& fold, uint64_t id, std::string* next,
                                   storage::StateBatch* batch);

// Its methods block, append at most `limit` rows of the range in order, and have the errors of the
// store.
class RunReader {
 public:
  RunReader(const IndexFold& fold, const IndexRun& run) : fold_(fold), run_(run) {}

  absl::Status Scan(RowRange range, size_t limit, std::vector<IndexRow>* rows) const;
  // For a range within one hash. Calls in the order of the hashes read each bucket once.
  absl::Status LookUp(RowRange range, size_t limit, std::vector<IndexRow>* rows);

 private:
  const IndexFold& fold_;
  const IndexRun& run_;
  std::optional<IndexRow> bucket_;    // the end of the bucket of the last look-up
  std::optional<std::string> block_;  // of that bucket, unless it is empty or divided
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_INDEX_RUN_H_
