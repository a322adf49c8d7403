// Lane: the messages of one queue and priority that were never delivered, in order.
#ifndef VARVE_SERVER_QUEUES_CORE_LANE_H_
#define VARVE_SERVER_QUEUES_CORE_LANE_H_

#include <cstdint>
#include <deque>
#include <vector>

#include "server/queues/core/chunk.h"
#include "server/queues/core/queue_context.h"

namespace varve::server::queues {

// Only a window at the head is in memory. It is small at first and grows while the lane is
// consumed, so that many idle queues with a backlog cost little.
class Lane {
 public:
  Lane(QueueContext& context, uint64_t queue, pb::QueueLaneProgress progress);

  // `consumed`: the queue has consumers, so the message is worth keeping in memory.
  void Append(const NewMessage& message, bool consumed);
  // Writes the chunk that Append has begun. Its messages reach the window only then.
  void Seal();

  [[nodiscard]] const std::deque<MessageRef>& window() const { return window_; }
  [[nodiscard]] bool all_in_window() const { return window_.size() == size(); }
  // Removes the first message of the window.
  void Pop();
  // Forgets every message. The caller deletes the chunks.
  void Clear();
  // Makes the window as large as it can be.
  void Widen() { capacity_ = kMaxWindow; }

  [[nodiscard]] bool wants_read() const;
  void PlanReads(std::vector<StoreRead>* reads);

  [[nodiscard]] uint64_t size() const { return progress_.next() - progress_.head(); }
  [[nodiscard]] const pb::QueueLaneProgress& progress() const { return progress_; }

 private:
  static constexpr size_t kMinWindow = 16;
  static constexpr size_t kMaxWindow = 4'096;

  [[nodiscard]] uint64_t window_end() const { return progress_.head() + window_.size(); }
  absl::Status AddToWindow(const std::vector<Row>& chunks);

  QueueContext& context_;
  const uint64_t queue_;
  pb::QueueLaneProgress progress_;
  ChunkBuilder unsealed_;
  std::deque<MessageRef> window_;
  size_t capacity_ = kMinWindow;
  size_t messages_per_chunk_ = 1;  // of the chunk that was read last
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_LANE_H_
