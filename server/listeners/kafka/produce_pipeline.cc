#include "server/listeners/kafka/produce_pipeline.h"

#include "common/log/producer_state.h"

namespace varve::server::kafka {
namespace {

// A client reads responses in order. Until it reads that of a failed batch, the rest of its window
// before that batch can end, and as many later batches. A gap that lasts longer is a real one.
constexpr size_t kMaxResultsBeforeRetry = 2 * (kRememberedBatches - 1);

bool ComesAfter(const ProducePipeline::SequencedBatch& batch,
                const std::optional<ProducePipeline::SequencedBatch>& other) {
  if (!other || other->producer != batch.producer) return false;
  const auto distance = SequenceDistance(other->first_sequence, batch.first_sequence);
  return distance > 0 && distance < kSequencesBehind;
}

}  // namespace

void ProducePipeline::BeginRequest(const CallPtr& call, size_t bytes) {
  bytes_ += bytes;
  blocking_.reset();
  if (bytes_ < kWindowBytes) return call->AllowNext();
  blocking_ = call;
}

void ProducePipeline::EndRequest(size_t bytes) {
  bytes_ -= bytes;
  if (bytes_ >= kWindowBytes) return;
  if (const CallPtr call = std::exchange(blocking_, {}).lock()) call->AllowNext();
}

bool ProducePipeline::BeginBatch(const SequencedBatch& batch) {
  PartitionQueue& queue = queues_[{batch.topic, batch.partition}];
  // A client retries from its earliest unacknowledged batch. If one before that has failed here,
  // another broker has appended it since.
  const bool starts_retry = queue.results_before_retry > 0 && queue.latest &&
                            queue.latest->producer == batch.producer &&
                            !ComesAfter(batch, queue.latest);
  if (starts_retry) queue.failed.reset();
  queue.latest = batch;
  return queue.in_flight++ == 0 && !ComesAfter(batch, queue.failed);
}

bool ProducePipeline::MayPrecedeRetry(const SequencedBatch& batch) const {
  return queues_.at({batch.topic, batch.partition}).results_before_retry > 0;
}

void ProducePipeline::EndBatch(const SequencedBatch& batch, Result result) {
  const auto found = queues_.find({batch.topic, batch.partition});
  PartitionQueue& queue = found->second;
  if (queue.results_before_retry > 0) --queue.results_before_retry;
  if (result == Result::kRetriable) queue.results_before_retry = kMaxResultsBeforeRetry;
  if (result == Result::kFailed) queue.results_before_retry = 0;
  if (result == Result::kAppended) {
    queue.failed.reset();
  } else if (!ComesAfter(batch, queue.failed)) {
    queue.failed = batch;
  }
  if (--queue.in_flight == 0 && !queue.failed && queue.results_before_retry == 0)
    queues_.erase(found);
}

void ProducePipeline::RefuseBatch(const SequencedBatch& batch, Result result) {
  // The client chooses these names, so their memory needs a limit.
  constexpr size_t kMaxRefusedPartitions = 1024;
  if (batch.topic.size() > limits::kMaxTopicNameBytes) return;
  if (queues_.size() >= kMaxRefusedPartitions && !queues_.contains({batch.topic, batch.partition}))
    return;
  BeginBatch(batch);
  EndBatch(batch, result);
}

void ProducePipeline::RefuseUnparsedBatch(const std::string& topic, PartitionId partition) {
  if (const auto found = queues_.find({topic, partition}); found != queues_.end())
    found->second.results_before_retry = 0;
}

}  // namespace varve::server::kafka
