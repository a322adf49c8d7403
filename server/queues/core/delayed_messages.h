// DelayedMessages: the messages of one queue that were published with a delay.
#ifndef VARVE_SERVER_QUEUES_CORE_DELAYED_MESSAGES_H_
#define VARVE_SERVER_QUEUES_CORE_DELAYED_MESSAGES_H_

#include <cstdint>
#include <deque>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/queues/core/chunk.h"
#include "server/queues/core/queue_context.h"

namespace varve::server::queues {

// Each is a chunk of its own, ordered by due time in the state store. Only those that are due are
// read into memory. They are then written again as ordinary messages.
class DelayedMessages {
 public:
  DelayedMessages(QueueContext& context, uint64_t queue) : context_(context), queue_(queue) {}
  void Restore(const pb::QueueDelayProgress& progress) { progress_ = progress; }

  void Add(const NewMessage& message, int64_t due_ms);
  // Passes due messages to `enqueue` and deletes them. Returns false if it waits for chunks.
  // Calls `on_lost` instead for a message that no replica has any more.
  bool Release(absl::FunctionRef<void(const NewMessage&)> enqueue,
               absl::FunctionRef<void()> on_lost);
  void Clear();

  [[nodiscard]] bool wants_read() const;
  void PlanReads(std::vector<StoreRead>* reads);
  void Save(pb::QueueDelayProgress* progress) const;

  [[nodiscard]] uint64_t size() const { return progress_.count(); }
  [[nodiscard]] uint64_t body_bytes() const { return progress_.body_bytes(); }
  [[nodiscard]] bool has_due() const { return !due_.empty(); }
  // The due messages whose chunks are damaged. Release tries them again from time to time.
  [[nodiscard]] size_t unreadable() const { return unreadable_.size(); }
  [[nodiscard]] uint64_t stored_bytes() const { return progress_.stored_bytes(); }
  // No message is due earlier; kNever if there is none.
  [[nodiscard]] int64_t next_due_ms() const;
  // The same, or later while the clock is in doubt.
  [[nodiscard]] int64_t next_read_ms() const;
  // The same, including the unreadable messages.
  [[nodiscard]] int64_t first_due_ms() const;

 private:
  struct Due {
    std::string key;
    pb::QueueChunkIndex index;
  };
  [[nodiscard]] std::string Prefix(uint64_t generation) const;
  void RetryUnreadable();
  void Delete(const std::string& key, const pb::QueueChunkIndex& index);
  absl::Status AddDue(std::vector<Row> rows);

  QueueContext& context_;
  const uint64_t queue_;
  pb::QueueDelayProgress progress_;  // Its next_due_ms leaves out those in due_.
  std::deque<Due> due_;
  std::set<std::string> unreadable_;  // keys that reads pass over
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DELAYED_MESSAGES_H_
