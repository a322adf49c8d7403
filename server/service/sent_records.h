// SentRecords: a summary of plain records that can be compared with a stored batch.
#ifndef VARVE_SERVER_SERVICE_SENT_RECORDS_H_
#define VARVE_SERVER_SERVICE_SENT_RECORDS_H_

#include <cstdint>
#include <vector>

#include "common/record/record_batch.h"
#include "server/api/messages.h"

namespace varve::server {

// It takes 16 bytes for each record, so the records need not be kept while they are appended. Its
// hashes are never stored or sent.
class SentRecords {
 public:
  enum class Match : uint8_t { kSame, kDifferent, kUnknown };

  explicit SentRecords(const std::vector<PlainRecord>& records);

  [[nodiscard]] uint32_t size() const { return static_cast<uint32_t>(digests_.size()); }
  // Compares keys, values, headers and the timestamps that the producer has set. `first` is the
  // offset that the first sent record would have. Compaction may have removed records, so those
  // that `stored` still has decide; without any, the result is kUnknown.
  [[nodiscard]] Match Compare(const RecordBatchView& stored, Offset first) const;

 private:
  struct Digest {
    uint64_t content = 0;
    int64_t timestamp_ms = 0;  // 0: the broker chooses it
  };

  std::vector<Digest> digests_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SENT_RECORDS_H_
