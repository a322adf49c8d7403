// QueueCore: the state machine of one partition of @queues. See docs/internals/queues.md.
#ifndef VARVE_SERVER_QUEUES_CORE_COMMANDS_QUEUE_CORE_H_
#define VARVE_SERVER_QUEUES_CORE_COMMANDS_QUEUE_CORE_H_

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "server/queues/core/commands/command_scheduler.h"

namespace varve::server::queues {

// Pure: it has no clock, thread or file. Its owner repeats this cycle:
//
// 1. Receive for each request that has arrived.
// 2. PlanReads, and carry out the reads on a state store that has every earlier step.
// 3. Decide, commit the changes as one batch, and only then send the events.
//
// Chunks are fetched from the log alongside, and handed in before a Receive or a Decide. If a batch
// is not committed, the owner discards the core and restores a new one from the state store.
class QueueCore {
 public:
  struct Decision {
    Changes changes;
    std::vector<AddressedEvents> events;
    std::vector<Drop> drops;  // Like the events, they hold once the changes are committed.
  };

  // The keys of the records that Restore takes. The backlog is not among them.
  static std::string RestoreFrom();
  static std::string RestoreTo();

  QueueCore(PartitionId partition, const QueueTimes& times);
  // Takes the records in order of key. DATA_LOSS for one that is malformed.
  absl::Status Restore(const Row& row);
  void FinishRestore() {
    queues_.MatchPolicies();
    lifecycle_.FindOrphans();
  }
  // As in QueueTable.
  void SetMemoryBudget(size_t bytes) { queues_.SetMemoryBudget(bytes); }
  void SetMaxIdleAwake(size_t queues) { queues_.SetMaxIdleAwake(queues); }
  [[nodiscard]] size_t memory_bytes() const { return queues_.memory_bytes(); }
  // Sets the limit on taken messages for a broker with so much memory.
  void SetMemory(size_t bytes) {
    context_.taken_limit = std::clamp(bytes / limits::kKiB, kLowestTakenLimit, kHighestTakenLimit);
  }

  // Whether the request has only acknowledgements that no client waits for and credit, for queues
  // without a ready message. It then causes no delivery and no reply, so it may wait for a cycle
  // that something else begins. Call it between cycles.
  [[nodiscard]] bool MayWait(const pb::QueueSessionRequest& request) const;
  void Receive(pb::QueueSessionRequest request, const QueueTimes& times);
  // As SessionTable::RenewLease. It may be called while a decision is being committed. Send the
  // event once a majority has confirmed the leadership.
  std::optional<AddressedEvents> RenewLease(const pb::QueueSessionRequest& request, MonoTime now) {
    return sessions_.RenewLease(request, now);
  }
  // QueueLifecycle::Suspend for the sessions of brokers that have stopped.
  void SuspendSessions(absl::FunctionRef<bool(NodeId)> has_stopped);
  std::vector<StoreRead> PlanReads(const QueueTimes& times);
  // `room` is NO_SPACE while the disk takes no messages.
  absl::StatusOr<Decision> Decide(const QueueTimes& times, const absl::Status& room);

  // Whether TakeWantedChunks must be called, and then AddChunks with its result.
  [[nodiscard]] bool wants_chunks() const {
    return queues_.awaits_chunks() || context_.eraser.awaits_chunks();
  }
  std::vector<std::string> TakeWantedChunks() { return context_.chunks.TakeWanted(); }
  void AddChunks(FetchedChunks fetched);

  // Whether another cycle has work at once, and when it has at the latest.
  [[nodiscard]] bool has_work() const;
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

  void VisitQueues(MonoTime now, absl::FunctionRef<void(pb::QueueInfo)> visit) const;
  // The events for when this core is discarded.
  [[nodiscard]] std::vector<AddressedEvents> BreakLinks(const absl::Status& why) const {
    return sessions_.BreakLinks(why);
  }

 private:
  QueueContext context_;
  QueueTable queues_;
  SessionTable sessions_;
  QueueLifecycle lifecycle_{context_, queues_, sessions_};
  CommandRunner runner_{context_, queues_, sessions_, lifecycle_};
  CommandScheduler scheduler_{context_, queues_, sessions_, lifecycle_, runner_};
  bool commands_pause_ = false;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_COMMANDS_QUEUE_CORE_H_
