// QueueMover: moves the messages of one queue from another broker into varve's queue of that name.
#ifndef VARVE_CLIENT_CLI_MOVE_QUEUE_MOVER_H_
#define VARVE_CLIENT_CLI_MOVE_QUEUE_MOVER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cli/move/message_source.h"
#include "varve/queue.h"

namespace varve::cli {

// A message is acknowledged at the source only after varve has made it durable. It takes only as
// many messages as the target has room for, because a full queue would drop its oldest ones, and a
// message that returns to the source counts against its delivery limit there. A message that the
// target can never take is kept at the source, and those behind it pass. Not thread-safe.
class QueueMover {
 public:
  struct Parts {
    MessageSource& source;
    QueueClient& target;
    std::function<void(uint64_t body_bytes)> on_stored;
    // After a retryable error of the target, it pauses and says whether to try again.
    std::function<bool(const Status&)> retry;
  };
  QueueMover(const Parts& parts, std::string name) : parts_(&parts), name_(std::move(name)) {}

  // The source deletes an auto-delete queue with its messages when a consumer leaves it, and AMQP
  // does not tell which queues those are. Until this call, messages are therefore fetched singly.
  void set_may_subscribe(bool may) { may_subscribe_ = may; }
  // Updates depth().
  Status Measure();
  // Moves or keeps some of the messages that Measure has counted, and returns how many. QUEUE_FULL
  // if the target has no room.
  Result<uint64_t> MoveRound();
  // Takes no message. It fails unless the target has room for as many as Measure has counted.
  [[nodiscard]] Status CheckTarget() const;

  [[nodiscard]] const std::string& name() const { return name_; }
  [[nodiscard]] const SourceDepth& depth() const { return depth_; }
  // Further attempts would only use up the deliveries of the messages that keep going back.
  [[nodiscard]] bool keeps_failing() const { return failed_rounds_ >= 3; }
  [[nodiscard]] uint64_t moved() const { return moved_; }
  // Describes the first messages that the target can never take, each with the reason.
  [[nodiscard]] const std::vector<std::string>& unfit() const { return unfit_; }

 private:
  struct Room {
    uint64_t messages = UINT64_MAX;
    uint64_t bytes = UINT64_MAX;
    uint64_t largest_body = UINT64_MAX;  // that would fit into the empty queue
  };
  [[nodiscard]] Result<Room> RoomInTarget() const;
  // Appends to `fates_` for each message that it has dealt with.
  Status Store(std::vector<MovedMessage> messages, Room& room);
  // `indexes` are the places of the messages in the round.
  Status Send(std::vector<MovedMessage> messages, std::vector<size_t> indexes);
  void Keep(const MovedMessage& message, size_t index, std::string_view why);

  const Parts* parts_;
  std::string name_;
  bool may_subscribe_ = false;
  int failed_rounds_ = 0;  // in a row
  SourceDepth depth_;
  uint64_t moved_ = 0;
  uint64_t largest_body_ = 0;
  uint64_t awaited_bytes_ = 0;      // of a message that went back because it did not fit
  std::vector<MessageFate> fates_;  // of the current round
  std::vector<std::string> unfit_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MOVE_QUEUE_MOVER_H_
