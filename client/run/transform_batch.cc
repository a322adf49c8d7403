#include "client/run/transform_batch.h"

#include <string>

#include "client/producer/partition_queue.h"
#include "client/run/dead_letters.h"

namespace varve {
namespace client {

Status TransformBatch::Add(const RecordRef& record) {
  call_bytes_ += RecordBound(record) + sizeof(Output);
  if (call_bytes_ > kMostOutputOfOneCall)
    return call_error_ = PermanentFailure("the handler has sent more than 256 MiB for one record");
  RecordRef::Headers headers;
  if (!record.headers.empty()) headers = output_headers_.emplace_back(record.headers);
  outputs_.push_back({*Copy(record.topic), record.partition, Copy(record.key), Copy(record.value),
                      headers, record.timestamp_ms});
  return {};
}

std::optional<std::string_view> TransformBatch::Copy(std::optional<std::string_view> bytes) {
  if (!bytes) return std::nullopt;
  auto* copy = static_cast<char*>(output_bytes_.allocate(bytes->size() + 1, 1));
  return std::string_view(copy, bytes->copy(copy, bytes->size()));
}

void TransformBatch::Keep(const ReadRecord& input) {
  const TopicPartition* last = partitions_.empty() ? nullptr : &partitions_.back();
  if (last == nullptr || last->partition != input.partition || last->topic != input.topic) {
    partitions_.push_back({std::string(input.topic), input.partition});
    const ReadRecord seen = OriginalRecord(input);
    first_inputs_.insert({{std::string(seen.topic), seen.partition}, seen.offset});
  }
  inputs_.push_back({partitions_.size() - 1, input.offset, outputs_.size()});
  bytes_ += std::exchange(call_bytes_, 0) + sizeof(Input);
}

void TransformBatch::Drop() {
  outputs_.resize(OutputsBefore(size()));
  bytes_ += std::exchange(call_bytes_, 0);
  call_error_ = {};
}

void TransformBatch::Clear() {
  partitions_.clear();
  first_inputs_.clear();
  inputs_.clear();
  outputs_.clear();
  output_bytes_.release();
  output_headers_.clear();
  bytes_ = 0;
}

TransformBatch::RecordId TransformBatch::IdOf(size_t input) const {
  return {partitions_[inputs_[input].partition], inputs_[input].offset};
}

std::span<const TransformBatch::Output> TransformBatch::OutputsOf(size_t input) const {
  return std::span(outputs_).first(inputs_[input].outputs_end).subspan(OutputsBefore(input));
}

std::vector<PartitionOffset> TransformBatch::FirstInputs() const {
  std::vector<PartitionOffset> offsets;
  offsets.reserve(first_inputs_.size());
  for (const auto& [partition, offset] : first_inputs_) offsets.push_back({partition, offset});
  return offsets;
}

}  // namespace client

inline namespace v0 {

Status TransformOutput::Send(const client::RecordRef& record) { return batch_.Add(record); }

}  // namespace v0
}  // namespace varve
