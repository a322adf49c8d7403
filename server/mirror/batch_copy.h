// Turns the batches that a source returns into batches for the local log. These are pure functions
// that take untrusted bytes.
#ifndef VARVE_SERVER_MIRROR_BATCH_COPY_H_
#define VARVE_SERVER_MIRROR_BATCH_COPY_H_

#include <cstdint>
#include <optional>
#include <vector>

#include "common/base/bytes.h"
#include "common/log/entry.h"
#include "common/record/record_batch.h"
#include "server/mirror/problem.h"

namespace varve::server::mirror {

// One partition of a read-committed Fetch response.
struct SourceRecords {
  struct Aborted {
    int64_t first_offset = 0;
    int64_t producer = 0;
  };
  SharedBytes bytes;
  std::vector<Aborted> aborted = {};
  Offset high_watermark = {};
};

struct CommittedBatches {
  std::vector<RecordBatchView> batches;  // without markers, aborted batches and empty ones
  Offset next;                           // behind the last whole batch of any kind
  bool has_holes = false;                // some offsets belong to no record or marker
  absl::Status status;                   // of the batch at `next`, if that is invalid
};
// Checks the framing, order and CRC of the batches that reach `from` or beyond.
CommittedBatches ScanBatches(const SourceRecords& records, Offset from);

// Identifies a record by its timestamp, key, value and headers.
struct RecordDigest {
  Offset offset;
  uint64_t digest = 0;
  uint64_t key = 0;        // a hash
  bool tombstone = false;  // or without a key, so that compaction removes it too
  WallTime timestamp = {};
};
// Appends the digests of the batch's records in [from, to).
absl::Status AddDigests(const RecordBatchView& batch, Offset from, Offset to,
                        std::vector<RecordDigest>* out);

// After an interruption, the copy fetches again from its last record. If the source has another
// record there, or more records below `end`, it has replaced a part of its log.
struct CopyPosition {
  Offset fetch;                                  // the next offset to fetch; at most `end`
  Offset end;                                    // of the local log, with the appends in flight
  std::optional<RecordDigest> last_record = {};  // until it has been compared
  bool compacted = false;                        // either side may have removed records
  // The source has nothing from `fetch` to `end`. The copy keeps asking for these offsets, so that
  // it would notice a record there.
  bool in_gap = false;

  [[nodiscard]] bool checked() const { return fetch == end; }
};

struct CopiedBatch {
  FrameBuffer frame;
  Offset base;
  uint32_t width = 0;  // in offsets
};

struct CopyStep {
  std::vector<CopiedBatch> batches;  // contiguous from the former end
  CopyPosition next;
  bool has_holes = false;
  bool unconfirmed = false;  // compaction may explain a difference below the former end, or not
  std::optional<Problem> problem = {};  // what stops the copy behind `batches`
};
// The batches lose their producer, and only small ones are compressed again. As after compaction,
// offsets without a committed record extend the batch before them, or become an empty batch.
CopyStep CopyBatches(const SourceRecords& records, const CopyPosition& from);
// Moves the end to `to` without records.
CopyStep CopyGap(const CopyPosition& from, Offset to);
// The source has no batch from `from.fetch` to `to`, where its log ends.
CopyStep CopyFinalGap(const CopyPosition& from, Offset to);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_BATCH_COPY_H_
