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
#include "server/queues/core/policies/partition_policies.h"
#include "server/queues/core/queue.h"

namespace varve::server::queues {

// A step visits only the queues that a command, a read or a timer has activated.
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
  [[nodiscard]] Queue* FindEvenIfDeleted(uint64_t id) const;
  [[nodiscard]] std::vector<Queue*> WithTakenMessages() const;
  [[nodiscard]] Queue* Find(uint64_t id) const;
  [[nodiscard]] Queue* Find(const std::string& name) const;
  [[nodiscard]] const std::map<std::string, Queue*>& by_name() const { return by_name_; }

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
  void StoreClock() { stores_clock_ = true; }

  [[nodiscard]] bool has_work() const { return !active_.empty() || !reading_.empty(); }
  [[nodiscard]] bool awaits_chunks() const { return !awaiting_chunks_.queues.empty(); }
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

 private:
  struct Slot {
    std::unique_ptr<Queue> queue;
    bool active = false;
    bool used = false;
    bool retries = false;
    std::optional<MonoTime> deadline = std::nullopt;
    uint64_t live_bytes = 0;
  };
  struct Waiters {
    std::set<uint64_t> queues;
    uint64_t last_first = 0;
  };
  void ActivateInTurn(Waiters& waiters);
  absl::StatusOr<Queue*> Insert(uint64_t id, pb::QueueDefinitionValue stored);
  void Erase(Queue& queue);
  void MarkUsed(Slot& slot);
  void SetDeadline(Slot& slot, std::optional<MonoTime> deadline);
  void SetLiveBytes(Slot& slot, uint64_t bytes);
  void SaveTotals();

  QueueContext& context_;
  const PartitionId partition_;
  PartitionPolicies policies_{context_.step};
  pb::QueueTotalsValue totals_;  // as stored
  bool stores_clock_ = false;
  uint64_t queues_created_ = 0;
  uint64_t live_bytes_ = 0;
  std::map<uint64_t, Slot> slots_;
  std::map<std::string, Queue*> by_name_;
  // These may name queues that were erased since.
  std::deque<uint64_t> active_;
  std::vector<uint64_t> used_;
  std::deque<uint64_t> reading_;
  std::set<uint64_t> in_reading_;
  Waiters awaiting_chunks_;
  Waiters awaiting_forwarder_;
  std::set<std::pair<MonoTime, uint64_t>> deadlines_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_TABLE_H_
