// From batches as they come from a broker to Records.
#ifndef VARVE_CLIENT_CONSUMER_RECORD_DECODER_H_
#define VARVE_CLIENT_CONSUMER_RECORD_DECODER_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "client/core/records_access.h"
#include "common/record/record_batch.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve::client {

// Decodes the batches of one message in parts, so that a reader's memory does not grow with the
// compression ratio. It checks every batch's CRC. Not thread-safe.
class BatchDecoder {
 public:
  struct Part {
    // CORRUPT_BATCH, INVALID_BATCH, BATCH_TOO_LARGE or UNSUPPORTED_COMPRESSION. The records before
    // the bad batch have been appended.
    Status status = {};
    size_t decompressed_bytes = 0;
    // A batch has offsets without a record. Transactions cause no such batch, because the broker
    // leaves out their markers and aborted batches whole.
    bool compacted = false;
    std::optional<int64_t> next_offset = {};  // where the next part begins; absent after the last
  };

  BatchDecoder(std::shared_ptr<const std::string> batches,
               std::shared_ptr<const TopicPartition> partition)
      : batches_(std::move(batches)), partition_(std::move(partition)), rest_(*batches_) {}

  // Appends the next records with offsets in [from, until) to *out, which then shares their bytes.
  // The part ends once it has decompressed `max_bytes`, which must be positive. It exceeds that by
  // at most one record, or by 2 MiB.
  Part Decode(int64_t from, int64_t until, size_t max_bytes, Records* out);

 private:
  class Sink;
  Status TakeNextBatch(Sink& sink);
  Status TakeFromLargeBatch(Sink& sink, size_t max_bytes);

  const std::shared_ptr<const std::string> batches_;
  const std::shared_ptr<const TopicPartition> partition_;
  std::string_view rest_;                         // the batches that have not been begun
  std::optional<RecordBatchReader> large_batch_;  // one that is decompressed record by record
  int64_t next_offset_ = 0;                       // after the last batch or record that was passed
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_RECORD_DECODER_H_
