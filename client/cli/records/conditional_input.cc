#include "client/cli/records/conditional_input.h"

#include <utility>

#include "client/cli/core/cli_error.h"
#include "common/base/limits.h"

namespace varve::cli {

Status ConditionalInput::Add(const ProducerRecord& record, DeliveryCallback on_delivery) {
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
                      "with --expected-offset, all records must fit into one batch",
                      "Send fewer records at a time.");
}

Result<LogPosition> ConditionalInput::Append(const Client& client, const TopicPartition& partition,
                                             const ConditionalWriterOptions& options,
                                             const LogPosition& expected) {
  Result<ConditionalWriter> writer = ConditionalWriter::Create(client, partition, options);
  if (!writer.ok()) return writer.status();
  Result<LogPosition> next = writer->Append(records_, expected);
  if (!next.ok()) return next;
  int64_t offset = expected.offset;
  for (const DeliveryCallback& report : callbacks_)
    report({.topic = partition.topic,
            .partition = partition.partition,
            .offset = offset++,
            .status = {}});
  return next;
}

}  // namespace varve::cli
