// The rows of one partition's index of keys (docs/internals/key-index.md).
//
// A row says only that a record with some hash may lie at an offset. A search reads that record
// from the log, so a row too many is harmless, and only a missing row gives a wrong answer.
#ifndef VARVE_SERVER_PARTITION_INDEX_INDEX_ROWS_H_
#define VARVE_SERVER_PARTITION_INDEX_INDEX_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/entry.h"
#include "common/record/record_view.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

// The header that holds the id of a record that is stored once.
inline constexpr std::string_view kRecordIdHeader = "varve-id";

// What a search looks for: the records with a key, or only those that also have an id.
struct RecordName {
  std::optional<std::string_view> key;
  std::optional<std::string_view> id = {};

  // It is stored, so it must not change between releases or machines.
  [[nodiscard]] uint64_t Hash() const;
  [[nodiscard]] bool Matches(const RecordView& record) const;
  auto operator<=>(const RecordName&) const = default;
};

// What an index stores about itself, atomically with its rows.
struct IndexProgress {
  storage::FoldPosition position;  // The rows cover the log up to this entry.
  Offset next_offset;              // after that entry
  uint64_t rows = 0;
  Offset swept_start;      // the log start of the last sweep
  Index swept_compaction;  // how far the log was compacted then
};

// One pass over all rows, which deletes those whose records have left the log.
struct IndexSweep {
  Offset log_start;
  Index compacted_through;
  // The records that compaction has kept get their rows again, with a stamp. That has reached
  // `next_to_stamp`, and a row below `stamped_below` without the stamp is dangling.
  Index next_to_stamp;
  Offset stamped_below = {};
  std::string next_row = {};
  bool done = false;

  [[nodiscard]] bool stamping() const { return next_to_stamp <= compacted_through; }
};

// A handle of one generation of one partition's rows. Its methods block. Any thread may search,
// but the writes must come from one thread. Errors are those of the StateStore.
class IndexRows {
 public:
  IndexRows(std::shared_ptr<storage::StateStore> store, GroupId group, uint64_t generation)
      : store_(std::move(store)), group_(group), generation_(generation) {}

  [[nodiscard]] uint64_t generation() const { return generation_; }
  // Returns at most `limit` offsets in [from, before) that may hold such a record, newest first.
  [[nodiscard]] absl::StatusOr<std::vector<Offset>> Find(const RecordName& name, Offset from,
                                                         Offset before, size_t limit) const;
  // Returns nothing if no entry was added yet.
  [[nodiscard]] absl::StatusOr<std::optional<IndexProgress>> LoadProgress(
      storage::FoldPosition position) const;

  // Adds the records of the entries that follow `progress`, and advances it.
  absl::Status Add(std::span<const Entry> entries, IndexProgress* progress) const;
  // Stamps the rows of the entries that the sweep has reached, and advances it.
  absl::Status Stamp(std::span<const Entry> entries, const IndexProgress& progress,
                     IndexSweep* sweep) const;
  // Looks at up to `limit` further rows, and deletes the dangling ones.
  absl::Status Sweep(size_t limit, IndexProgress* progress, IndexSweep* sweep) const;

 private:
  absl::Status Write(storage::StateBatch batch, const IndexProgress& progress) const;

  std::shared_ptr<storage::StateStore> store_;
  GroupId group_;
  uint64_t generation_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_INDEX_ROWS_H_
