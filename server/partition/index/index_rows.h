// The rows of one partition's index of keys (docs/internals/key-index.md).
//
// A search reads the record of a row from the log, so a row too many is harmless, and only a
// missing row gives a wrong answer.
#ifndef VARVE_SERVER_PARTITION_INDEX_INDEX_ROWS_H_
#define VARVE_SERVER_PARTITION_INDEX_INDEX_ROWS_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/log/entry.h"
#include "common/record/record_view.h"
#include "server/partition/index/index_run.h"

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

// Returns the rows of the entries' records from offset `from` on, in any order.
absl::StatusOr<std::vector<IndexRow>> IndexRowsOf(std::span<const Entry> entries, Offset from);

// A run that is in use. Its blocks stay in the store for as long as a copy of this exists.
struct HeldRun {
  std::shared_ptr<const IndexRun> run;
  Offset floor = {};  // Its rows below this offset no longer count.
};

// Asks for at most `limit` offsets below `before` that may hold a record with the hash.
struct RowQuery {
  uint64_t hash = 0;
  Offset before;
  size_t limit = 0;
  std::vector<Offset> found = {};  // newest first
};

// The rows at one moment, which later writes do not change. Thread-safe, and cheap to copy.
class IndexRows {
 public:
  // `recent` is sorted.
  IndexRows(std::shared_ptr<const IndexFold> fold, std::vector<IndexRow> recent,
            std::vector<HeldRun> runs);

  // Answers the queries with offsets from `from` on. It blocks, and has the errors of the store.
  absl::Status Find(Offset from, std::span<RowQuery> queries) const;
  [[nodiscard]] uint64_t size() const;
  // Only the writer that has made these rows knows that their runs are held.
  [[nodiscard]] bool HasWriterOf(const IndexRows& other) const { return fold_ == other.fold_; }

 private:
  struct Content {
    std::vector<IndexRow> recent;
    std::vector<HeldRun> newest_first;
  };

  std::shared_ptr<const IndexFold> fold_;
  std::shared_ptr<const Content> content_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_INDEX_ROWS_H_
