// QueueTable: the queues of one partition, and which of them has work.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_TABLE_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_TABLE_H_

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/queues/core/partition_policies.h"
#include "server/queues/core/queue.h"

namespace varve::server::queues {

// A step visits only the queues that a command, a read or a timer has activated. At its end, idle
// queues become dormant, so a pointer to a Queue is valid only until then.
class QueueTable {
 public:
  QueueTable(QueueContext& context, PartitionId partition)
      : context_(context), partition_(partition) {}
  // Takes a record of the totals, of a queue or of the policies, in order of key.
  absl::Status Restore(const Row& row);
  // After the last record.
  void MatchPolicies();
  // Changes the settings of the queues at once. It writes no record for a queue.
  absl::Status SetPolicies(const pb::QueueSetPolicies& update);

  absl::StatusOr<Queue*> Create(pb::QueueDefinitionValue stored);
  // Frees the name and drops the messages. A queue that has dead letters stays until they are
  // published, but only FindEvenIfDeleted and WithTakenMessages return it.
  void Delete(Queue& queue);
  // These three wake a dormant queue.
  [[nodiscard]] Queue* FindEvenIfDeleted(uint64_t id);
  [[nodiscard]] Queue* Find(uint64_t id);
  [[nodiscard]] Queue* Find(const std::string& name);
  // Null for a dormant queue too.
  [[nodiscard]] const Queue* FindAwake(uint64_t id) const;
  [[nodiscard]] std::vector<Queue*> WithTakenMessages() const;
  // In order of name. It has every queue that is exclusive, or has a consumer or a waiting get.
  [[nodiscard]] std::vector<Queue*> Awake() const;
  // Describes the queues that `list` selects, in order of name, until `visit` returns false.
  void Visit(const pb::QueueList& list, int64_t now_ms,
             absl::FunctionRef<bool(pb::QueueInfo)> visit) const;

  // Create refuses a queue once the estimate of all queues' memory has reached `bytes`.
  void SetMemoryBudget(size_t bytes) { memory_budget_ = bytes; }
  [[nodiscard]] size_t memory_bytes() const { return memory_bytes_; }
  // So many idle queues stay awake, because they are likely to be used again.
  void SetMaxIdleAwake(size_t queues) { max_idle_awake_ = queues; }

  // Must precede every change of the queue. It is saved at the end of the step and advanced in
  // this one or the next.
  void Use(Queue& queue);
  // Makes the queue advance soon, without reserving room in this step.
  void Activate(uint64_t id);
  void OnChunksFetched();
  void OnForwarderCredit();

  void PlanReads(std::vector<StoreRead>* reads);
  // Advances active queues in turn. `expire` must delete a queue whose x-expires has passed.
  void Advance(absl::FunctionRef<void(Queue&)> expire);
  // Ends the step.
  void Save();

  [[nodiscard]] bool has_work() const {
    return !active_.empty() || !reading_.empty() || !waking_.empty();
  }
  [[nodiscard]] bool awaits_chunks() const { return !awaiting_chunks_.queues.empty(); }
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

 private:
  struct Slot {
    uint64_t id = 0;
    std::unique_ptr<Queue> queue;  // Exactly one of these two is set.
    std::unique_ptr<DormantQueue> dormant;
    bool waking = false;  // in waking_
    bool idle = false;    // in idle_
    bool active = false;
    bool used = false;
    bool retries = false;
    std::optional<MonoTime> deadline = std::nullopt;
    uint64_t live_bytes = 0;
    size_t memory_bytes = 0;
  };
  struct Waiters {
    std::set<uint64_t> queues;
    uint64_t last_first = 0;
  };
  void ChangePolicies(
      absl::FunctionRef<QueuePolicies(const PolicySubject&, const QueuePolicies& former)> match);
  void ActivateInTurn(Waiters& waiters);
  absl::StatusOr<Queue*> Insert(uint64_t id, pb::QueueDefinitionValue stored);
  void Erase(Queue& queue);
  Queue& Wake(Slot& slot);
  void WakeActivated();
  void NoteIdle(Slot& slot);
  void MakeDormant(Slot& slot);
  void MakeIdleQueuesDormant();
  void SetMemoryBytes(Slot& slot, size_t bytes);
  void MarkUsed(Slot& slot);
  void SetDeadline(Slot& slot, std::optional<MonoTime> deadline);
  void SetLiveBytes(Slot& slot, uint64_t bytes);
  void SaveTotals();

  QueueContext& context_;
  const PartitionId partition_;
  PartitionPolicies policies_{context_.step};
  pb::QueueTotalsValue totals_;  // as stored
  uint64_t queues_created_ = 0;
  uint64_t live_bytes_ = 0;
  size_t memory_bytes_ = 0;
  size_t memory_budget_ = SIZE_MAX;
  size_t max_idle_awake_ = 64;
  std::map<uint64_t, Slot> slots_;
  std::map<std::string, Slot*> by_name_;
  // These may name queues that were erased since.
  std::deque<uint64_t> active_;
  std::deque<uint64_t> waking_;  // activated while they were dormant
  std::deque<uint64_t> idle_;    // awake, and perhaps still idle
  std::vector<uint64_t> used_;
  std::deque<uint64_t> reading_;
  std::set<uint64_t> in_reading_;
  Waiters awaiting_chunks_;
  Waiters awaiting_forwarder_;
  std::set<std::pair<MonoTime, uint64_t>> deadlines_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_TABLE_H_
