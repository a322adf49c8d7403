// IndexWriter: adds rows to one partition's index of keys, and merges its runs
// (docs/internals/key-index.md#runs).
#ifndef VARVE_SERVER_PARTITION_INDEX_INDEX_WRITER_H_
#define VARVE_SERVER_PARTITION_INDEX_INDEX_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "server/partition/index/index_rows.h"
#include "server/partition/index/index_run.h"

namespace varve::server {

// What an index stores about itself, atomically with its rows.
struct IndexProgress {
  storage::FoldPosition position = {};  // The rows cover the log up to this entry.
  Offset next_offset = {};              // after that entry
  Index compacted_through = {};         // No row is left of what compaction has removed up to here.
};

// Its methods block, and have the errors of the store. After an error it must be loaded again.
// One thread uses it.
class IndexWriter {
 public:
  // Begins an index in an empty fold.
  IndexWriter(IndexFold fold, IndexProgress progress)
      : fold_(std::make_shared<const IndexFold>(std::move(fold))), progress_(progress) {}
  // Returns null if the fold has no index that this release can read.
  static absl::StatusOr<std::unique_ptr<IndexWriter>> Load(const IndexFold& fold,
                                                           storage::FoldPosition position);

  [[nodiscard]] const IndexProgress& progress() const { return progress_; }
  [[nodiscard]] IndexRows Rows() const;

  // Adds the rows of the entries up to `position`.
  absl::Status Add(std::vector<IndexRow> rows, storage::FoldPosition position, Offset next_offset);
  // The rows below this offset no longer count. The next write stores that.
  void Trim(Offset log_start);

  // Collects the rows of the records that compaction has kept. No search sees them yet.
  absl::Status AddKept(std::vector<IndexRow> rows);
  // Those rows replace all others below `end`.
  absl::Status ReplaceWithKept(Offset end, Index compacted_through);

  // Merges and deletes runs, for a time that is proportional to the rows added since the last call.
  absl::Status Tidy();
  // Whether Tidy has work, or will have once the previous Rows are released.
  [[nodiscard]] bool untidy() const;

 private:
  struct Listed {
    HeldRun held;
    bool kept = false;         // It has come from AddKept, and waits for ReplaceWithKept.
    uint64_t merged_into = 0;  // the output of the merge that reads it
  };
  struct Merge {
    IndexRun output;
    IndexRow next = {};
  };
  struct Retired {
    std::weak_ptr<const IndexRun> held = {};
    std::string next_block = {};
  };

  [[nodiscard]] std::string EncodeList() const;
  bool DecodeList(std::string_view bytes);
  absl::Status Write(storage::StateBatch batch);
  void AddRun(const std::vector<IndexRow>& rows, bool kept, storage::StateBatch* batch);
  void RaiseFloors(Offset floor, bool of_kept_too);
  template <class Predicate>
  void RetireIf(Predicate retires);
  void BeginMerges();
  void BeginMerge(const std::vector<Listed*>& inputs);
  // Returns how many rows it has read.
  absl::StatusOr<size_t> ContinueMerge(Merge& merge);
  void FinishMerge(IndexRun output);
  absl::Status DeleteRetired();

  const std::shared_ptr<const IndexFold> fold_;
  IndexProgress progress_;
  uint64_t last_run_ = 0;
  std::vector<IndexRow> recent_;  // sorted; too few for a run
  std::vector<Listed> runs_;
  std::map<uint64_t, Merge> merges_;     // by the id of the output
  std::map<uint64_t, Retired> retired_;  // by id
  bool has_just_retired_ = false;
  size_t rows_since_tidy_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_INDEX_INDEX_WRITER_H_
