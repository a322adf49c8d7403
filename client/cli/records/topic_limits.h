// TopicLimits: foresees which records a producer may refuse once it knows their topic.
#ifndef VARVE_CLIENT_CLI_RECORDS_TOPIC_LIMITS_H_
#define VARVE_CLIENT_CLI_RECORDS_TOPIC_LIMITS_H_

#include <cstddef>
#include <cstdint>
#include <string>

#include "client/cli/records/record_view.h"
#include "common/base/limits.h"
#include "varve/admin.h"
#include "varve/record.h"

namespace varve::cli {

class TopicLimits {
 public:
  // Without a description, it foresees nothing.
  explicit TopicLimits(const Result<TopicDescription>& topic) {
    if (!topic.ok()) return;
    partitions_ = topic->partition_count;
    max_bytes_ = topic->settings.max_batch_bytes;
    if (max_bytes_ == 0) max_bytes_ = limits::kDefaultBatchBytes;
    for (const TopicSetting& setting : topic->named_settings)
      if (setting.name == "cleanup.policy")
        requires_key_ = setting.value.find("compact") != std::string::npos;
  }

  [[nodiscard]] bool MayRefuse(const RecordView& record) const {
    size_t bytes = kFraming + record.key.value_or("").size() + record.value.value_or("").size();
    for (const HeaderView& header : record.headers)
      bytes += kFraming + header.key.size() + header.value.value_or("").size();
    return bytes > max_bytes_ || (requires_key_ && !record.key) ||
           record.partition.value_or(0) >= partitions_;
  }

 private:
  // An upper bound of what a batch, or a header, adds to the bytes of a record.
  static constexpr size_t kFraming = 256;

  uint32_t partitions_ = UINT32_MAX;
  size_t max_bytes_ = SIZE_MAX;
  bool requires_key_ = false;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_TOPIC_LIMITS_H_
