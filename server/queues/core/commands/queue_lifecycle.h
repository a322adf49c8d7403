// QueueLifecycle: ties consumers and temporary queues to sessions, and deletes queues.
#ifndef VARVE_SERVER_QUEUES_CORE_COMMANDS_QUEUE_LIFECYCLE_H_
#define VARVE_SERVER_QUEUES_CORE_COMMANDS_QUEUE_LIFECYCLE_H_

#include <cstdint>
#include <map>
#include <set>
#include <string>

#include "server/queues/core/commands/session_table.h"
#include "server/queues/core/queue_table.h"

namespace varve::server::queues {

// Owns the records of consumers and of deleted queues.
//
// The end of a session deletes only the session's record. Its consumers, exclusive queues and
// deliveries follow over the next steps, and a new leader finds what is left of them.
class QueueLifecycle {
 public:
  QueueLifecycle(QueueContext& context, QueueTable& queues, SessionTable& sessions)
      : context_(context), queues_(queues), sessions_(sessions) {}
  // Takes the record of a consumer or of a deleted queue.
  absl::Status Restore(const Row& row);
  // After the last record, and whenever a session has ended.
  void FindOrphans();

  absl::Status AddConsumer(ConsumerId id, Queue& queue, const pb::QueueConsume& consume);
  pb::QueueReply Cancel(uint64_t session, const pb::QueueCancel& cancel);
  void Grant(uint64_t session, const pb::QueueCredit& credit);
  // Null if the consumer or its queue is gone.
  [[nodiscard]] Queue* QueueOf(ConsumerId id) const;

  void DeleteQueue(Queue& queue);
  // These two return false if the step had no room for all of it.
  bool DeleteQueuesOf(uint64_t session, uint64_t connection);
  bool Attach(Session& session);
  // The session's link is gone, and its credit and waiting gets with it.
  void Unlink(uint64_t session);
  // The session's broker has stopped, so it loses its link and its exclusive queues. Its deliveries
  // and consumers stay until the timeout, in case a firewall only makes the broker look stopped.
  void Suspend(Session& session);
  void EndSession(Session& session);
  void ForgetDeleted(uint64_t queue);

  // Removes orphans and reports deleted queues, as far as the step has room.
  void Advance();
  [[nodiscard]] bool has_work() const;

 private:
  // Deletes an auto-delete queue with its last consumer.
  void RemoveConsumer(ConsumerId id);
  void ResetCredit(uint64_t session, bool attached);
  void ReportDeleted();

  struct Deleted {
    std::string name;
    uint64_t reported_to = 0;  // a session
  };

  QueueContext& context_;
  QueueTable& queues_;
  SessionTable& sessions_;
  std::map<ConsumerId, uint64_t> consumers_;  // with their queues, which may have been deleted
  std::set<ConsumerId> orphaned_consumers_;
  std::set<uint64_t> orphaned_queues_;
  std::map<uint64_t, Deleted> deleted_;
  std::set<uint64_t> unreported_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_COMMANDS_QUEUE_LIFECYCLE_H_
