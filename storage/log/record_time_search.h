// Finds records by their timestamps, with the segment indexes as a guide.
#ifndef VARVE_STORAGE_LOG_RECORD_TIME_SEARCH_H_
#define VARVE_STORAGE_LOG_RECORD_TIME_SEARCH_H_

#include <optional>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "storage/partition_log.h"
#include "storage/segment/replica_files.h"

namespace varve::storage {

// A blocking PartitionLog::ReadOffset.
using BlockingRead = absl::FunctionRef<absl::StatusOr<ReadResult>(Offset from, size_t max_bytes)>;

// Implements PartitionLog::FindRecordTime. It blocks, and must run on a cold reader.
absl::StatusOr<std::optional<RecordLookup>> SearchRecordTime(ReplicaFiles& files, BlockingRead read,
                                                             std::optional<WallTime> time,
                                                             Offset end);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_RECORD_TIME_SEARCH_H_
