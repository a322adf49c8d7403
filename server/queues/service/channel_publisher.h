// ChannelPublisher: the publishes of one channel.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CHANNEL_PUBLISHER_H_
#define VARVE_SERVER_QUEUES_SERVICE_CHANNEL_PUBLISHER_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>

#include "server/queues/service/client_connection.h"

namespace varve::server::queueing {

// Checks, authorises and routes messages, and reports their outcomes in the order of the publishes.
// Confined to its shard.
class ChannelPublisher final : public PatientPublisher,
                               public std::enable_shared_from_this<ChannelPublisher> {
 public:
  struct Prepared {
    RoutedMessage routed;
    std::unique_ptr<pb::QueueMessage> returned;  // if the message is mandatory
    queues::DropPlace place;
  };

  explicit ChannelPublisher(ScopeRef scope)
      : scope_(std::move(scope)), fan_out_(scope_->backend.dispatcher().NewFanOutShare()) {}

  // `dispatched` runs when every message is on its way, perhaps within the call. No other batch may
  // start before that.
  void Publish(PublishBatch batch, Task dispatched);
  // Reports the error for each message.
  void Refuse(const PublishBatch& batch, const absl::Status& why);

  // The two steps of a publish, for transactions. The route table must be current for Prepare,
  // which takes the message if it succeeds.
  // `done` gets the refusal, after the outcome is recorded. Only topics wait for disk space.
  absl::StatusOr<Prepared> Prepare(PublishRequest& request) const;
  void SendAtOnce(Prepared prepared, StatusDone done);

  // Runs `done` when every outcome so far has been reported. One may wait at a time.
  void WhenReported(Task done);

  void OnWaiting(bool begins) override { scope_->connection->NoteWaitingForDisk(begins); }
  [[nodiscard]] bool gives_up() const override { return scope_->closing; }

 private:
  struct Slot {
    PublishOutcome outcome;
    size_t cost = 0;
    size_t fan_out_cost = 0;
    bool decided = false;
    queues::DropPlace place = {};
    MonoTime began = {};
    NodeId leader = {};  // of its queue, if that is its only target
  };
  void Continue();
  void PublishNext();
  absl::StatusOr<Prepared> PrepareMoved(const PublishRequest& request) const;
  absl::Status CheckMessage(pb::QueueMessage& message) const;
  absl::Status AuthorizeTargets(const pb::QueueMessage& message,
                                const routes::Targets& targets) const;
  absl::StatusOr<routes::Targets> FindTargets(const pb::QueueMessage& message, bool holds) const;
  // Lets the dispatcher route the message again. Call it while the message still has its BCC.
  void AllowRerouting(const pb::QueueMessage& message, RoutedMessage& routed) const;
  uint64_t AddSlot(Prepared& prepared, size_t cost, MonoTime began);
  void AddFailure(const pb::QueueMessage& message, const absl::Status& why, size_t cost);
  void OnOutcome(uint64_t number, const absl::Status& error, bool stored);
  void ScheduleReport();
  void Report();

  const ScopeRef scope_;
  std::deque<Slot> slots_;
  uint64_t first_slot_ = 0;
  FanOutShare fan_out_;
  bool report_scheduled_ = false;
  Task when_reported_;

  // The batch that is being dispatched.
  PublishBatch batch_;
  size_t next_ = 0;
  MonoTime began_;
  absl::Status routes_error_;
  bool awaits_routes_ = false;
  Task dispatched_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CHANNEL_PUBLISHER_H_
