// Changes the codec of a record batch.
#ifndef VARVE_COMMON_RECORD_RECOMPRESS_H_
#define VARVE_COMMON_RECORD_RECOMPRESS_H_

#include <cstddef>
#include <string>

#include "absl/status/statusor.h"
#include "common/record/record_batch.h"

namespace varve {

// Returns the valid `batch` with the same records in `codec`; `level` is as for Compress. Only the
// length, the codec and the CRC of its header change. The records pass through in small blocks, and
// the work ends with BATCH_TOO_LARGE as soon as the result exceeds `max_batch_bytes`.
absl::StatusOr<std::string> RecompressRecordBatch(const RecordBatchView& batch,
                                                  const BatchSummary& summary, Codec codec,
                                                  int level, size_t max_batch_bytes);

}  // namespace varve

#endif  // VARVE_COMMON_RECORD_RECOMPRESS_H_
