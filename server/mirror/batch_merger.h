// BatchMerger: joins small batches, as from producers that do not linger, because each batch costs
// a Raft entry on every replica.
#ifndef VARVE_SERVER_MIRROR_BATCH_MERGER_H_
#define VARVE_SERVER_MIRROR_BATCH_MERGER_H_

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "common/record/record_batch.h"

namespace varve::server::mirror {

class BatchMerger {
 public:
  // Takes the next batch of the log, which must outlive Finish. False if the batch is too large,
  // invalid, or does not fit those before it; nothing has changed then.
  bool Add(const RecordBatchView& batch);
  [[nodiscard]] bool empty() const { return !first_; }
  // Returns one batch with the codec, offsets and records of those added, and becomes empty. Its
  // CRC is not valid.
  absl::StatusOr<std::string> Finish();

 private:
  std::optional<RecordBatchView> first_;
  Offset last_offset_;
  std::string records_;
  int32_t count_ = 0;
  WallTime newest_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_BATCH_MERGER_H_
