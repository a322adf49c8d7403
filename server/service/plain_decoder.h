// PlainDecoder: turns the batches of a Fetch reply into plain records, within the reply's limit.
#ifndef VARVE_SERVER_SERVICE_PLAIN_DECODER_H_
#define VARVE_SERVER_SERVICE_PLAIN_DECODER_H_

#include <cstddef>

#include "absl/status/status.h"
#include "common/base/limits.h"
#include "common/log/entry.h"
#include "common/record/record_view.h"
#include "server/api/messages.h"

namespace varve::server {

// One record after decompression. It must fit a reply in plain form, also a forwarded one, so the
// broker stores no larger record for a producer.
inline constexpr size_t kMaxRecordBytes = limits::kMaxBatchBytes + 1 * limits::kMiB;
static_assert(kMaxRecordBytes < limits::kMaxPeerMessageBytes);

PlainRecord ToPlain(const RecordView& record);

// One for each reply; not thread-safe. It decompresses, so it must run on the WorkPool.
//
// The records of all partitions together take at most max_bytes, and each partition gets a fair
// part. Only the first record of the reply may exceed that. A record that cannot be sent in plain
// form is RECORD_UNREADABLE for its partition, once the records before it have been delivered.
class PlainDecoder {
 public:
  // `max_bytes` is the limit in effect, and `reply` holds the batches that were read.
  PlainDecoder(size_t max_bytes, const FetchReply& reply);

  // Replaces the result's entries by records from `asked.offset` on, and sets its next_offset.
  // Returns the stored size of these records, which is a share of a batch that is sent in part.
  size_t Decode(const FetchPartition& asked, FetchResult* result);
  // The size of the records so far.
  [[nodiscard]] size_t bytes() const { return bytes_; }

 private:
  // False when the partition's result is complete.
  bool DecodeBatch(const Entry& entry, size_t until_bytes, FetchResult* result);

  const size_t max_bytes_;
  size_t partitions_left_;  // with batches that are not decoded yet
  size_t bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_PLAIN_DECODER_H_
