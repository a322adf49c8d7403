#include "server/queues/core/queue_table.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

// The lowest byte of a queue's id is its partition.
constexpr int kPartitionBits = 8;
constexpr Nanos kRetryPause = 250 * kMillisecond;
// Bounds the time for which reads hold up a step.
constexpr size_t kQueueReadsPerStep = 64;
// Bound the memory of the queues that a new leader or a policy wakes.
constexpr size_t kMinWakesPerStep = 32;
constexpr size_t kMaxWakesPerStep = 256;
// The stored estimate of the live bytes may be off by this much.
constexpr uint64_t kLiveBytesTolerance = 256 * limits::kKiB;

}  // namespace

// Records of a deleted queue remain until the sweeper reaches them.
absl::Status QueueTable::Restore(const Row& row) {
  const auto kind = static_cast<KeyKind>(row.key[0]);
  if (kind == KeyKind::kPolicy) return policies_.Restore(row);
  const uint64_t id = NumberAt(row.key, 1);
  if (kind == KeyKind::kTotals) {
    if (!totals_.ParseFromString(row.value)) return BadRecord(row.key);
    queues_created_ = totals_.queues_created();
    QueueClock& clock = context_.step.clock();
    clock.Start(clock.times(), totals_.clock());
    return absl::OkStatus();
  }
  if (kind == KeyKind::kDefinition) {
    pb::QueueDefinitionValue stored;
    if (!stored.ParseFromString(row.value) || !Insert(id, std::move(stored)).ok())
      return BadRecord(row.key);
    Slot& inserted = slots_.at(id);
    if (inserted.queue->may_be_dormant()) MakeDormant(inserted);
    Activate(id);
    return absl::OkStatus();
  }
  const auto slot = slots_.find(id);
  if (slot == slots_.end()) return absl::OkStatus();
  const bool stays_dormant = slot->second.dormant != nullptr && kind == KeyKind::kProgress;
  VARVE_RETURN_IF_ERROR(Wake(slot->second).Restore(row));
  SetLiveBytes(slot->second, slot->second.queue->live_bytes());
  if (stays_dormant) MakeDormant(slot->second);
  return absl::OkStatus();
}

void QueueTable::MatchPolicies() {
  if (policies_.set().by_name().empty()) return;
  ChangePolicies([this](const PolicySubject& queue, const QueuePolicies&) {
    return policies_.set().MatchQueue(queue);
  });
}

absl::Status QueueTable::SetPolicies(const pb::QueueSetPolicies& update) {
  const uint64_t before = policies_.version();
  VARVE_ASSIGN_OR_RETURN(const std::vector<PolicyRef> added, policies_.Apply(update));
  if (policies_.version() == before) return absl::OkStatus();
  ChangePolicies([&](const PolicySubject& queue, const QueuePolicies& former) {
    return policies_.set().MatchQueueAgain(queue, former, added);
  });
  return absl::OkStatus();
}

void QueueTable::ChangePolicies(
    absl::FunctionRef<QueuePolicies(const PolicySubject&, const QueuePolicies&)> match) {
  for (const auto& [id, slot] : slots_) {
    Queue* const queue = slot.queue.get();
    if (queue != nullptr &&
        queue->SetPolicies(match(PolicySubject::OfQueue(queue->definition()), queue->policies())))
      Activate(id);
  }
  for (const auto& [name, slot] : by_name_) {
    DormantQueue* const queue = slot->dormant.get();
    if (queue == nullptr) continue;
    QueuePolicies now =
        match({queue->kind, VirtualHost::Of(name), PlainName(name)}, queue->policies);
    if (now == queue->policies) continue;
    queue->policies = std::move(now);
    queue->used_at = context_.step.now();
    Activate(slot->id);
  }
}

absl::StatusOr<Queue*> QueueTable::Insert(uint64_t id, pb::QueueDefinitionValue stored) {
  VARVE_ASSIGN_OR_RETURN(QueueSettings settings, ParseQueueSettings(stored.definition()));
  Slot& slot = slots_[id];
  slot.id = id;
  slot.queue = std::make_unique<Queue>(context_, id, std::move(stored), std::move(settings));
  SetMemoryBytes(slot, slot.queue->memory_bytes());
  if (!slot.queue->deleted()) by_name_[slot.queue->name()] = &slot;
  return slot.queue.get();
}

absl::StatusOr<Queue*> QueueTable::Create(pb::QueueDefinitionValue stored) {
  if (slots_.size() >= kMaxQueuesPerPartition)
    return MakeError(Reason::QUEUE_LIMIT, "partition ", partition_, " of @queues has ",
                     slots_.size(), " queues, which is the limit");
  if (memory_bytes_ >= memory_budget_)
    return MakeError(Reason::QUEUE_LIMIT, "the ", slots_.size(), " queues in partition ",
                     partition_, " of @queues use up its ", memory_budget_ / limits::kKiB,
                     " KiB of the leader's memory; delete queues or raise memory.limit");
  const uint64_t id = (queues_created_ + 1) << kPartitionBits | partition_.value();
  VARVE_ASSIGN_OR_RETURN(Queue* const queue, Insert(id, std::move(stored)));
  queue->SetPolicies(policies_.set().MatchQueue(PolicySubject::OfQueue(queue->definition())));
  ++queues_created_;
  context_.step.Put(Key(KeyKind::kDefinition, id), queue->stored());
  Use(*queue);
  return queue;
}

void QueueTable::Delete(Queue& queue) {
  by_name_.erase(queue.name());
  // The forwarder discards the due messages of a deleted delay queue.
  const size_t due = queue.settings().is_delay_queue ? queue.dead_letters() : 0;
  context_.drops.Add(DropReason::kQueueDeleted, queue.name(),
                     queue.ready() + queue.delayed() + queue.unacknowledged() + due);
  if (queue.dead_letters() > 0) {
    Use(queue);
    return queue.MarkDeleted();
  }
  Erase(queue);
}

// Save writes what the queue has begun in this step, so that DeleteRecords sees all of it.
void QueueTable::Erase(Queue& queue) {
  const auto slot = slots_.find(queue.id());
  if (slot->second.used) queue.Save();
  queue.DeleteRecords();
  SetDeadline(slot->second, std::nullopt);
  SetLiveBytes(slot->second, 0);
  SetMemoryBytes(slot->second, 0);
  awaiting_forwarder_.queues.erase(queue.id());
  slots_.erase(slot);
}

std::vector<Queue*> QueueTable::WithTakenMessages() const {
  std::vector<Queue*> queues;
  for (const auto& [id, slot] : slots_)
    if (slot.queue != nullptr && slot.queue->taken() > 0) queues.push_back(slot.queue.get());
  return queues;
}

std::vector<Queue*> QueueTable::Awake() const {
  std::vector<Queue*> queues;
  for (const auto& [name, slot] : by_name_)
    if (slot->queue != nullptr) queues.push_back(slot->queue.get());
  return queues;
}

// A queue that works off a topic is never dormant.
void QueueTable::Visit(const pb::QueueList& list, int64_t now_ms,
                       absl::FunctionRef<bool(pb::QueueInfo)> visit) const {
  for (auto at = by_name_.upper_bound(list.after()); at != by_name_.end(); ++at) {
    const Slot& slot = *at->second;
    if (!visit(slot.queue != nullptr ? slot.queue->Describe(now_ms, /*with_cursors=*/false)
                                     : slot.dormant->Describe(context_, slot.id, now_ms)))
      return;
  }
}

Queue* QueueTable::Find(uint64_t id) {
  Queue* const queue = FindEvenIfDeleted(id);
  return queue == nullptr || queue->deleted() ? nullptr : queue;
}

Queue* QueueTable::FindEvenIfDeleted(uint64_t id) {
  const auto found = slots_.find(id);
  return found == slots_.end() ? nullptr : &Wake(found->second);
}

Queue* QueueTable::Find(const std::string& name) {
  const auto found = by_name_.find(name);
  return found == by_name_.end() ? nullptr : &Wake(*found->second);
}

const Queue* QueueTable::FindAwake(uint64_t id) const {
  const auto found = slots_.find(id);
  const Queue* const queue = found == slots_.end() ? nullptr : found->second.queue.get();
  return queue == nullptr || queue->deleted() ? nullptr : queue;
}

Queue& QueueTable::Wake(Slot& slot) {
  if (slot.queue != nullptr) return *slot.queue;
  slot.queue = Queue::Wake(context_, slot.id, std::move(*slot.dormant));
  slot.dormant.reset();
  SetMemoryBytes(slot, slot.queue->memory_bytes());
  NoteIdle(slot);
  return *slot.queue;
}

void QueueTable::WakeActivated() {
  const size_t busy = std::min(active_.size() + reading_.size(), kMaxWakesPerStep);
  for (size_t left = std::max(kMaxWakesPerStep - busy, kMinWakesPerStep);
       left > 0 && !waking_.empty(); --left, waking_.pop_front()) {
    const auto found = slots_.find(waking_.front());
    if (found == slots_.end()) continue;
    found->second.waking = false;
    Wake(found->second);
    Activate(found->first);
  }
}

void QueueTable::NoteIdle(Slot& slot) {
  if (!std::exchange(slot.idle, true)) idle_.push_back(slot.id);
}

void QueueTable::MakeDormant(Slot& slot) {
  slot.dormant = slot.queue->TakeDormant();
  slot.queue.reset();
  SetMemoryBytes(slot, slot.dormant->memory_bytes());
}

// A queue that is busy again returns to the list when it is saved.
void QueueTable::MakeIdleQueuesDormant() {
  for (; idle_.size() > max_idle_awake_; idle_.pop_front()) {
    const auto found = slots_.find(idle_.front());
    if (found == slots_.end()) continue;
    Slot& slot = found->second;
    slot.idle = false;
    if (slot.queue != nullptr && !slot.active && !slot.retries && slot.queue->IsIdle())
      MakeDormant(slot);
  }
}

void QueueTable::SetMemoryBytes(Slot& slot, size_t bytes) {
  memory_bytes_ += bytes - std::exchange(slot.memory_bytes, bytes);
}

void QueueTable::MarkUsed(Slot& slot) {
  if (std::exchange(slot.used, true)) return;
  used_.push_back(slot.queue->id());
  context_.step.Reserve(slot.queue->progress_bytes());
}

void QueueTable::Use(Queue& queue) {
  Slot& slot = slots_.at(queue.id());
  MarkUsed(slot);
  if (!std::exchange(slot.active, true)) active_.push_back(queue.id());
}

void QueueTable::Activate(uint64_t id) {
  const auto slot = slots_.find(id);
  if (slot == slots_.end()) return;
  if (slot->second.queue == nullptr) {
    if (!std::exchange(slot->second.waking, true)) waking_.push_back(id);
  } else if (!std::exchange(slot->second.active, true)) {
    active_.push_back(id);
  }
}

// The first queue may take all that the others wait for, so each is first in its turn.
void QueueTable::ActivateInTurn(Waiters& waiters) {
  if (waiters.queues.empty()) return;
  auto at = waiters.queues.upper_bound(waiters.last_first);
  waiters.last_first = at == waiters.queues.end() ? *waiters.queues.begin() : *at;
  for (; !waiters.queues.empty(); at = waiters.queues.erase(at)) {
    if (at == waiters.queues.end()) at = waiters.queues.begin();
    Activate(*at);
  }
}

void QueueTable::OnChunksFetched() { ActivateInTurn(awaiting_chunks_); }

void QueueTable::OnForwarderCredit() { ActivateInTurn(awaiting_forwarder_); }

void QueueTable::PlanReads(std::vector<StoreRead>* reads) {
  for (size_t i = 0; i < kQueueReadsPerStep && !reading_.empty(); ++i, reading_.pop_front()) {
    in_reading_.erase(reading_.front());
    if (Queue* const queue = FindEvenIfDeleted(reading_.front())) queue->PlanReads(reads);
    Activate(reading_.front());
  }
}

void QueueTable::Advance(absl::FunctionRef<void(Queue&)> expire) {
  Step& step = context_.step;
  while (!deadlines_.empty() && deadlines_.begin()->first <= step.now()) {
    const uint64_t id = deadlines_.begin()->second;
    SetDeadline(slots_.at(id), std::nullopt);
    Activate(id);
  }
  WakeActivated();
  for (size_t turns = active_.size(); turns > 0 && step.has_room() && !step.crowded(); --turns) {
    const uint64_t id = active_.front();
    active_.pop_front();
    const auto found = slots_.find(id);
    if (found == slots_.end()) continue;
    Slot& slot = found->second;
    MarkUsed(slot);
    const QueueWaits waits = slot.queue->Advance();
    slot.retries = waits.retry;
    if (waits.chunks) awaiting_chunks_.queues.insert(id);
    if (waits.forwarder) awaiting_forwarder_.queues.insert(id);
    // A queue that has filled the step goes last. One that needs an empty step goes first.
    slot.active = step.crowded() || !step.has_room();
    if (slot.active) {
      step.crowded() ? active_.push_front(id) : active_.push_back(id);
    } else if (slot.queue->deleted()) {
      if (slot.queue->dead_letters() == 0) Erase(*slot.queue);
    } else if (slot.queue->HasExpired()) {
      expire(*slot.queue);
    }
  }
}

void QueueTable::Save() {
  for (const uint64_t id : std::exchange(used_, {})) {
    const auto found = slots_.find(id);
    if (found == slots_.end()) continue;
    Slot& slot = found->second;
    Queue& queue = *slot.queue;
    slot.used = false;
    queue.Save();
    SetLiveBytes(slot, queue.live_bytes());
    std::optional<MonoTime> deadline = queue.NextDeadline();
    const MonoTime retry = context_.step.now() + kRetryPause;
    SetDeadline(slot, slot.retries ? std::min(deadline.value_or(retry), retry) : deadline);
    if (queue.wants_read() && in_reading_.insert(id).second) reading_.push_back(id);
    if (queue.IsIdle()) NoteIdle(slot);
  }
  MakeIdleQueuesDormant();
  context_.shared.Save();
  SaveTotals();
}

void QueueTable::SaveTotals() {
  const QueueClock& clock = context_.step.clock();
  const bool clock_due = clock.Outdates(totals_.clock(), context_.step.has_changes());
  const uint64_t live = live_bytes_ + context_.shared.stored_bytes();
  const uint64_t error =
      std::max(live, totals_.live_bytes()) - std::min(live, totals_.live_bytes());
  if (queues_created_ == totals_.queues_created() && error <= kLiveBytesTolerance && !clock_due)
    return;
  clock.Save(totals_.mutable_clock());
  totals_.set_queues_created(queues_created_);
  totals_.set_live_bytes(live);
  context_.step.Put(Key(KeyKind::kTotals), totals_);
}

void QueueTable::SetDeadline(Slot& slot, std::optional<MonoTime> deadline) {
  if (slot.deadline) deadlines_.erase({*slot.deadline, slot.id});
  slot.deadline = deadline;
  if (deadline) deadlines_.emplace(*deadline, slot.id);
}

void QueueTable::SetLiveBytes(Slot& slot, uint64_t bytes) {
  live_bytes_ += bytes - std::exchange(slot.live_bytes, bytes);
}

std::optional<MonoTime> QueueTable::NextDeadline() const {
  if (deadlines_.empty()) return std::nullopt;
  return deadlines_.begin()->first;
}

}  // namespace varve::server::queues
