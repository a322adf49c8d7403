#include "common/log/append_time_stamp.h"

#include <cstdint>
#include <limits>
#include <string_view>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_layout.h"

namespace varve {
namespace {

// No valid batch has this maximum timestamp.
constexpr int64_t kStampRequested = std::numeric_limits<int64_t>::min();

}  // namespace

void RequestAppendTimeStamp(std::span<char> batch) {
  char* const attributes = batch.data() + batch_layout::kAttributesAt;
  StoreBig(attributes,
           static_cast<uint16_t>(LoadBig<uint16_t>(attributes) | batch_layout::kLogAppendTimeBit));
  StoreBig(batch.data() + batch_layout::kMaxTimestampAt, kStampRequested);
}

void CompleteAppendTimeStamp(std::span<char> batch, WallTime append_time) {
  const auto attributes = LoadBig<uint16_t>(batch.data() + batch_layout::kAttributesAt);
  char* const max_timestamp = batch.data() + batch_layout::kMaxTimestampAt;
  if ((attributes & batch_layout::kLogAppendTimeBit) == 0 ||
      LoadBig<int64_t>(max_timestamp) != kStampRequested)
    return;
  StoreBig(max_timestamp, append_time.value());
  const std::string_view bytes(batch.data(), batch.size());
  StoreBig(batch.data() + batch_layout::kCrcAt, Crc32c(bytes.substr(kBatchCrcCoversFrom)));
}

}  // namespace varve
