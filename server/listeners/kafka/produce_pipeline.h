// ProducePipeline: the Produce requests that one connection has in flight.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_PRODUCE_PIPELINE_H_
#define VARVE_SERVER_LISTENERS_KAFKA_PRODUCE_PIPELINE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "common/base/limits.h"
#include "common/base/types.h"
#include "common/log/transaction_state.h"
#include "server/listeners/kafka/call.h"
#include "server/listeners/kafka/quota/produce_pacer.h"

namespace varve::server::kafka {

// Limits the bytes in flight, so that a fast producer is paused instead of refused, and decides
// which idempotent batches may be the first that a partition sees of their producer, and which gaps
// a retry will close. The connection owns it and uses it on its executor. It stores nothing.
class ProducePipeline {
 public:
  // The connection's next request waits while this many bytes are in flight.
  static constexpr size_t kWindowBytes = 4 * limits::kMiB;

  struct SequencedBatch {
    std::string topic;  // Its name or id, as in the request. The topic need not exist.
    PartitionId partition;
    ProducerPair producer;
    int32_t first_sequence = 0;
  };

  enum class Result : uint8_t { kAppended, kRetriable, kGap, kFailed };

  void BeginRequest(const CallPtr& call, size_t bytes);
  void EndRequest(size_t bytes);
  ProducePacer& pacer() { return pacer_; }

  // Returns any_first_sequence. A batch must not be accepted at an arbitrary sequence while an
  // earlier one may still be sent again: that one could then never be appended.
  bool BeginBatch(const SequencedBatch& batch);
  // Returns whether the client may have sent this batch, which is in flight, before it learned that
  // it must retry an earlier one.
  [[nodiscard]] bool MayPrecedeRetry(const SequencedBatch& batch) const;
  void EndBatch(const SequencedBatch& batch, Result result);
  // Notes a batch that was not submitted. This broker may not have heard of its partition yet.
  void RefuseBatch(const SequencedBatch& batch, Result result);
  // Notes a permanent failure of a batch whose producer and sequence are unknown.
  void RefuseUnparsedBatch(const std::string& topic, PartitionId partition);

 private:
  struct PartitionQueue {
    size_t in_flight = 0;
    std::optional<SequencedBatch> latest;  // the batch that began last
    std::optional<SequencedBatch> failed;  // the earliest failure since the last success
    size_t results_before_retry = 0;       // at most, after the latest retriable failure
  };

  ProducePacer pacer_;
  size_t bytes_ = 0;
  std::weak_ptr<Call> blocking_;  // the request that filled the window
  std::map<std::pair<std::string, PartitionId>, PartitionQueue> queues_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_PRODUCE_PIPELINE_H_
