// What compaction makes of a record batch: fewer records, a later end, a time for its tombstones.
// docs/internals/record_batch.md, "Compacted batches". Pure.
#ifndef VARVE_COMMON_RECORD_RECORD_BATCH_THIN_H_
#define VARVE_COMMON_RECORD_RECORD_BATCH_THIN_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "common/record/record_batch.h"

namespace varve {

struct ThinnedBatch {
  uint32_t removed = 0;
  uint32_t kept = 0;
  // The new batch; empty when the old one stays as it is, or nothing of it.
  std::string bytes;
};

// The batch without the records for which `keep` says no; each is asked about once, in order. What
// stays has its offset, timestamp and headers, and the batch its codec, producer and last offset.
// When tombstones stay in a batch that has no time for them yet, it gets `delete_horizon`.
// Errors as of RecordBatchReader; BATCH_TOO_LARGE when what stays, compressed anew, is larger than
// any entry.
absl::StatusOr<ThinnedBatch> ThinRecordBatch(const RecordBatchView& batch, WallTime delete_horizon,
                                             absl::FunctionRef<bool(const RecordView&)> keep);

// The same batch with only its records from `first` to `last`, which are copied and not decoded.
// Absent if the batch is compressed or broken, or has no such record.
std::optional<std::string> CutRecordBatch(const RecordBatchView& batch, Offset first, Offset last);

// When the tombstones of the batch may go; nullopt when no pass has kept them yet.
std::optional<WallTime> DeleteHorizonOf(const RecordBatchView& batch);

// The same batch, reaching to this offset delta, which is not below its own.
std::string WidenRecordBatch(std::string batch, int32_t last_offset_delta);
// The same batch, ending one offset earlier. It must have no record at its last offset.
std::string WithoutLastOffset(std::string batch);
// A batch without records that stands for the offsets 0 to `last_offset_delta`.
std::string EmptyRecordBatch(int32_t last_offset_delta);

}  // namespace varve

#endif  // VARVE_COMMON_RECORD_RECORD_BATCH_THIN_H_
