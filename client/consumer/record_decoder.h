// From batches as they come from a broker to Records.
#ifndef VARVE_CLIENT_CONSUMER_RECORD_DECODER_H_
#define VARVE_CLIENT_CONSUMER_RECORD_DECODER_H_

#include <cstdint>
#include <memory>
#include <string>

#include "client/core/records_access.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve::client {

// Appends the records of `batches` with offsets in [from, until) to *out, which then shares the
// bytes. Checks every batch's CRC. On an error (CORRUPT_BATCH, INVALID_BATCH, BATCH_TOO_LARGE,
// UNSUPPORTED_COMPRESSION) the records before the bad batch have been appended. It sets
// *compacted if a batch in that range has offsets without a record. Transactions cause no such
// batch, because the broker leaves out their markers and aborted batches whole.
Status DecodeBatches(std::shared_ptr<const std::string> batches,
                     std::shared_ptr<const TopicPartition> partition, int64_t from, int64_t until,
                     Records* out, bool* compacted);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_RECORD_DECODER_H_
