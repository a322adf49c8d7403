// CommandQueue: the numbered commands of a session that have no outcome yet.
#ifndef VARVE_SERVER_QUEUES_SERVICE_COMMAND_QUEUE_H_
#define VARVE_SERVER_QUEUES_SERVICE_COMMAND_QUEUE_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>

#include "absl/functional/function_ref.h"
#include "server/queues/service/service_parts.h"

namespace varve::server::queueing {

// The reply is empty after an error, and for a publish or a settlement.
using CommandDone = absl::AnyInvocable<void(const absl::Status&, pb::QueueReply&)>;

// Not thread-safe. Callbacks may add commands.
class CommandQueue {
 public:
  // `publish`, if set, becomes part of the command each time it is sent, so that the targets of a
  // message share one copy while they wait. If the command's own `publish` has an audience, a run
  // of such commands also travels with one copy. `done` may be null.
  void Add(pb::QueueCommand command, std::shared_ptr<const pb::QueuePublish> publish,
           CommandDone done);
  // The commands that are added between the two calls are committed together.
  void BeginGroup() { group_start_ = commands_.size(); }
  void EndGroup();

  // Adds unsent commands to the request while the window has room. False if it added none.
  // `sharers` sessions, this one included, divide the broker's window equally. Large publishes
  // wait until `may_send_large` accepts their size.
  bool Fill(pb::QueueSessionRequest* request, size_t sharers,
            absl::FunctionRef<bool(size_t bytes)> may_send_large);
  // For a new link: every command counts as unsent again.
  void Rewind();
  // Names the deliveries whose settlement has no outcome yet.
  void ListSettling(pb::QueueAttach* attach) const;

  void OnReply(pb::QueueReply& reply);
  void OnCommitted(uint64_t through);
  void FailAll(const absl::Status& why);

  [[nodiscard]] bool empty() const { return commands_.empty(); }
  // What `may_send_large` has accepted on this link, and has no outcome yet.
  [[nodiscard]] size_t large_bytes() const { return large_bytes_; }
  [[nodiscard]] uint64_t answered_through() const { return first_ - 1; }

 private:
  struct Entry {
    pb::QueueCommand command;
    std::shared_ptr<const pb::QueuePublish> publish;
    CommandDone done;
    size_t bytes = 0;        // as it was last sent
    size_t large_bytes = 0;  // likewise; of its group, if it is the first of a large one
    bool answered = false;
  };
  [[nodiscard]] size_t MessageBytesOfGroup(size_t first) const;
  void Finish(uint64_t sequence, const absl::Status& status, pb::QueueReply& reply);

  std::deque<Entry> commands_;
  uint64_t first_ = 1;         // the sequence of the first entry
  uint64_t next_to_send_ = 1;  // on the current link
  uint64_t next_to_commit_ = 1;
  size_t bytes_in_flight_ = 0;
  size_t large_bytes_ = 0;
  size_t group_start_ = 0;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_COMMAND_QUEUE_H_
