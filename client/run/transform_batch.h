// TransformBatch: the inputs and outputs of one transaction of Transform.
#ifndef VARVE_CLIENT_RUN_TRANSFORM_BATCH_H_
#define VARVE_CLIENT_RUN_TRANSFORM_BATCH_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory_resource>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "client/core/records_access.h"
#include "varve/consumer.h"

namespace varve::client {

inline constexpr size_t kMostOutputOfOneCall = size_t{256} << 20;

// Not thread-safe. Outputs are added during a call of the handler, which ends with Keep or Drop.
// It refers to no input record, so the memory of a poll is free before the transaction begins.
class TransformBatch {
 public:
  using RecordId = std::pair<TopicPartition, int64_t>;
  using Output = RecordRef;  // Its fields point into the batch.

  Status Add(const RecordRef& record);
  // OK unless Add has refused an output of the current call.
  [[nodiscard]] const Status& call_error() const { return call_error_; }
  // Makes the outputs of the current call the results of `input`.
  void Keep(const ReadRecord& input);
  void Drop();
  void Clear();

  // The number of inputs.
  [[nodiscard]] size_t size() const { return inputs_.size(); }
  // It includes the outputs of dropped calls, whose memory stays in use.
  [[nodiscard]] size_t bytes() const { return bytes_; }
  [[nodiscard]] RecordId IdOf(size_t input) const;
  [[nodiscard]] std::span<const Output> OutputsOf(size_t input) const;
  // The first input of each partition as the handler has seen it, sorted by partition.
  [[nodiscard]] std::vector<PartitionOffset> FirstInputs() const;

 private:
  struct Input {
    size_t partition;  // an index into partitions_
    int64_t offset;
    size_t outputs_end;
  };
  std::optional<std::string_view> Copy(std::optional<std::string_view> bytes);
  [[nodiscard]] size_t OutputsBefore(size_t input) const {
    return input == 0 ? 0 : inputs_[input - 1].outputs_end;
  }

  std::vector<TopicPartition> partitions_;  // one for each series of inputs
  std::map<TopicPartition, int64_t> first_inputs_;
  std::vector<Input> inputs_;
  std::vector<Output> outputs_;
  std::pmr::monotonic_buffer_resource output_bytes_;
  std::deque<OwnedHeaders> output_headers_;
  size_t bytes_ = 0;
  size_t call_bytes_ = 0;
  Status call_error_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_TRANSFORM_BATCH_H_
