// Queue: one queue with its messages, its settings and its counters.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "server/queues/core/backlog.h"
#include "server/queues/core/deduplication_window.h"
#include "server/queues/core/delayed_messages.h"
#include "server/queues/core/dispatcher.h"
#include "server/queues/core/dormant_queue.h"
#include "server/queues/core/queue_settings.h"
#include "server/queues/core/rate_meter.h"

namespace varve::server::queues {

// Every change goes into the context's step. Save must end each step in which the queue was used.
class Queue {
 public:
  Queue(QueueContext& context, uint64_t id, pb::QueueDefinitionValue stored,
        QueueSettings settings);
  // Takes a progress, cursor or taken record of this queue.
  absl::Status Restore(const Row& row);

  // Whether a queue with this definition can be dormant at all, and whether it can be now.
  [[nodiscard]] bool may_be_dormant() const;
  [[nodiscard]] bool IsIdle() const;
  // The queue must be saved and idle, or just restored. It cannot be used afterwards.
  std::unique_ptr<DormantQueue> TakeDormant();
  static std::unique_ptr<Queue> Wake(QueueContext& context, uint64_t id, DormantQueue dormant);
  // An estimate without its consumers and messages, which have limits of their own.
  [[nodiscard]] size_t memory_bytes() const;

  [[nodiscard]] uint64_t id() const { return id_; }
  [[nodiscard]] const pb::QueueDefinitionValue& stored() const { return stored_; }
  [[nodiscard]] const pb::QueueDefinition& definition() const { return stored_.definition(); }
  [[nodiscard]] const std::string& name() const { return definition().name(); }
  [[nodiscard]] const QueueSettings& settings() const { return settings_; }
  [[nodiscard]] const QueuePolicies& policies() const { return policies_; }
  [[nodiscard]] uint64_t ready() const { return backlog_.ready(); }
  [[nodiscard]] uint64_t delayed() const;
  [[nodiscard]] size_t unacknowledged() const { return backlog_.taken().count(TakenState::kHeld); }
  [[nodiscard]] size_t taken() const { return backlog_.taken().all().size(); }
  [[nodiscard]] size_t dead_letters() const { return backlog_.taken().outbound(); }
  [[nodiscard]] bool deleted() const { return stored_.has_deleted_ms(); }
  [[nodiscard]] const Backlog& backlog() const { return backlog_; }
  [[nodiscard]] Dispatcher& dispatcher() { return dispatcher_; }
  [[nodiscard]] Consumers& consumers() { return dispatcher_.consumers(); }

  // Returns whether the policies are other ones. The queue must then advance.
  // Stored messages keep the TTL and the back-off that they have.
  bool SetPolicies(QueuePolicies policies);

  // The window if this publish has to be checked against it, else null.
  [[nodiscard]] DeduplicationWindow* WindowFor(const pb::QueuePublish& publish);
  // Whether the queue takes all of these messages. Those over a length limit are counted as
  // refused, and become dead letters with reject-publish-dlx.
  absl::Status Admit(std::span<const Arrival> arrivals);
  // Admit must have accepted the message in this step.
  void Publish(const Arrival& arrival);
  absl::Status Feed(const pb::QueueFeed& feed);
  void SetCursor(const pb::QueueTopicCursor& cursor);
  void SetFeedStatus(const pb::QueueFeedStatus& status) { feed_status_ = status; }
  // Removes requeued and waiting messages, and then the rest if the step has room for all of it.
  // Adds what it removed to `*removed` and returns whether the purge is complete.
  bool Purge(uint64_t* removed);
  // Ends every message but the dead letters, which the queue goes on offering.
  void MarkDeleted();
  // Deletes every record of the queue, or leaves it to the sweeper.
  void DeleteRecords();

  QueueWaits Advance();
  [[nodiscard]] bool wants_read() const;
  void PlanReads(std::vector<StoreRead>* reads);
  void Save();
  // An upper bound of the record that Save writes besides those that were reserved.
  [[nodiscard]] size_t progress_bytes() const;
  // When the queue has work without a command, if ever.
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

  // x-expires counts from the last call.
  void NoteUse() { used_at_ = context_.step.now(); }
  // Holds x-expires back for a week, or until the queue has a consumer. Returns whether the stored
  // state changes, which it does at most once an hour.
  bool Keep();
  [[nodiscard]] bool HasExpired() const;

  [[nodiscard]] uint64_t live_bytes() const;
  [[nodiscard]] pb::QueueInfo Describe(int64_t now_ms, bool with_cursors) const;

 private:
  [[nodiscard]] absl::Status CheckStorable(const pb::QueuePublish& publish) const;
  [[nodiscard]] NewMessage MessageOf(const pb::QueuePublish& publish) const;
  // The result must be stored in this step.
  NewMessage Take(const Arrival& arrival);
  [[nodiscard]] bool DeadLettersWait() const;
  [[nodiscard]] bool IsOverLimit(uint64_t messages, uint64_t bytes, bool with_letters) const;
  bool HasRoomFor(const pb::QueuePublish& publish, uint64_t messages, uint64_t bytes);
  absl::Status RefuseAtLimit(const Arrival& arrival);
  bool CountIfDuplicate(const pb::QueuePublish& publish);
  void Store(const Arrival& arrival);
  [[nodiscard]] bool has_pending_messages() const {
    return holds_moved_ || unacknowledged() + delayed() > 0 ||
           (settings_.is_delay_queue && ready() + dead_letters() > 0);
  }
  [[nodiscard]] std::optional<MonoTime> ExpiryTime() const;
  [[nodiscard]] int64_t FirstDueMs() const;

  QueueContext& context_;
  const uint64_t id_;
  pb::QueueDefinitionValue stored_;
  QueuePolicies policies_;
  QueueSettings settings_;  // of the arguments and the policies
  pb::QueueCounters counters_;
  RateMeter rates_;
  Backlog backlog_;
  DelayedMessages delayed_;
  DeduplicationWindow window_;
  Dispatcher dispatcher_;
  std::map<uint32_t, pb::QueueTopicCursor> cursors_;
  pb::QueueFeedStatus feed_status_;
  std::optional<int64_t> topic_records_lost_ms_;
  std::string saved_progress_;
  MonoTime used_at_;
  bool had_pending_messages_ = false;  // at the end of the last Advance
  bool holds_moved_ = false;           // It has not been empty since a moved message arrived.
  int64_t kept_until_ms_ = 0;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_H_
