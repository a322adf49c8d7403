#include "client/cli/records/conditional_input.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "client/cli/core/cli_error.h"
#include "common/base/limits.h"
#include "common/base/strings.h"

namespace varve::cli {

Result<LogPosition> ParseLogPosition(const std::string& text) {
  constexpr size_t kTopicIdDigits = 32;
  const std::vector<std::string> parts = absl::StrSplit(text, ':');
  LogPosition position;
  const bool has_history =
      parts.size() == 3 && absl::SimpleAtoi(parts[1], &position.leader_epoch) &&
      parts[2].size() == kTopicIdDigits && std::ranges::all_of(parts[2], absl::ascii_isxdigit);
  if ((parts.size() != 1 && !has_history) || !absl::SimpleAtoi(parts[0], &position.offset) ||
      position.offset < 0)
    return UsageError("--expected-offset \"" + text + "\" is not a position",
                      "Give an offset, or the next position that an earlier append has printed.");
  // No overload of absl::HexStringToBytes exists in all supported releases without a warning.
  for (size_t at = 0; has_history && at < kTopicIdDigits; at += 2)
    position.topic_id += static_cast<char>(std::stoi(parts[2].substr(at, 2), nullptr, 16));
  return position;
}

std::string LogPositionText(const LogPosition& position) {
  return StrCat(position.offset, ":", position.leader_epoch, ":",
                absl::BytesToHexString(position.topic_id));
}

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
