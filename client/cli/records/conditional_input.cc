#include "client/cli/records/conditional_input.h"

#include <utility>

#include "client/cli/core/cli_error.h"
#include "common/base/limits.h"

namespace varve::cli {

Status ConditionalInput::Add(const RecordView& record, DeliveryCallback on_delivery) {
  // A batch stores the length too.
  const auto size = [](std::optional<std::string_view> text) {
    return text ? text->size() + 1 : 0;
  };
  bytes_ += size(record.key) + size(record.value);
  for (const HeaderView& header : record.headers) bytes_ += size(header.key) + size(header.value);
  records_.push_back({std::optional<std::string>(record.key),
                      std::optional<std::string>(record.value), OwnedHeaders(record.headers),
                      record.timestamp_ms});
  callbacks_.push_back(std::move(on_delivery));
  if (bytes_ <= limits::kMaxBatchBytes && records_.size() <= limits::kMaxBatchRecords) return {};
  return RefusalError("BATCH_TOO_LARGE",
                      "the records of a conditional append must fit into one batch",
                      "Send fewer records at a time.");
}

void ConditionalInput::ReportStored(const TopicPartition& partition, int64_t first_offset) const {
  int64_t offset = first_offset;
  for (const DeliveryCallback& report : callbacks_)
    report({.topic = partition.topic,
            .partition = partition.partition,
            .offset = offset++,
            .status = {}});
}

}  // namespace varve::cli
