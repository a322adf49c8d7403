#include "server/queues/core/commands/queue_lifecycle.h"

#include <limits>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

absl::Status QueueLifecycle::Restore(const Row& row) {
  if (static_cast<KeyKind>(row.key[0]) == KeyKind::kDeleted) {
    deleted_[NumberAt(row.key, 1)].name = row.value;
    unreported_.insert(NumberAt(row.key, 1));
    return absl::OkStatus();
  }
  pb::QueueConsumerValue value;
  if (!value.ParseFromString(row.value)) return BadRecord(row.key);
  const ConsumerId id{NumberAt(row.key, 1), NumberAt(row.key, 1 + kKeyNumberBytes)};
  consumers_[id] = value.queue_id();
  if (Queue* const queue = queues_.Find(value.queue_id())) queue->consumers().Add(id, value);
  return absl::OkStatus();
}

void QueueLifecycle::FindOrphans() {
  const auto ended = [&](uint64_t session) { return sessions_.Find(session) == nullptr; };
  for (const auto& [id, queue] : consumers_)
    if (ended(id.session) || queues_.Find(queue) == nullptr) orphaned_consumers_.insert(id);
  for (const Queue* const queue : queues_.Awake()) {
    if (!queue->definition().exclusive()) continue;
    const Session* const owner = sessions_.Find(queue->stored().owner_session());
    if (owner == nullptr || owner->fenced) orphaned_queues_.insert(queue->id());
  }
  for (Queue* const queue : queues_.WithTakenMessages()) {
    queue->dispatcher().Orphan(ended);
    queues_.Activate(queue->id());
  }
}

// --- Consumers

absl::Status QueueLifecycle::AddConsumer(ConsumerId id, Queue& queue,
                                         const pb::QueueConsume& consume) {
  Consumers& consumers = queue.consumers();
  if (id.consumer == 0 || consumers_.contains(id))
    return MakeError(Reason::INVALID_REQUEST, "consumer id ", id.consumer, " is 0 or in use");
  if (consumers.has_exclusive() || (consume.exclusive() && consumers.size() > 0))
    return MakeError(Reason::EXCLUSIVE_CONSUMER, "queue ", NameInMessage(queue.name()),
                     " in exclusive use");
  if (consumers_.size() >= kMaxConsumersPerPartition)
    return MakeError(Reason::QUEUE_LIMIT, "the partition of queue ", QuoteName(queue.name()),
                     " has ", consumers_.size(), " consumers, which is the limit");
  pb::QueueConsumerValue value;
  value.set_queue_id(queue.id());
  value.set_exclusive(consume.exclusive());
  value.set_priority(consume.priority());
  value.set_order(consumers.next_order());
  consumers.Add(id, value);
  consumers.Reset(id, /*attached=*/true);
  consumers_[id] = queue.id();
  context_.step.Put(Key(KeyKind::kConsumer, id.session, id.consumer), value);
  return absl::OkStatus();
}

// The next consumer must not begin while deliveries to this one are in flight, because they may
// come back. Withdrawing the most also voids the grants that are in flight.
pb::QueueReply QueueLifecycle::Cancel(uint64_t session, const pb::QueueCancel& cancel) {
  const ConsumerId id{session, cancel.consumer()};
  Queue* const queue = QueueOf(id);
  pb::QueueReply reply;
  reply.set_more(cancel.in_two_steps() && queue != nullptr &&
                 (queue->settings().single_active_consumer || queue->consumers().has_exclusive()));
  if (reply.more()) {
    pb::QueueCredit all;
    all.set_withdrawn(std::numeric_limits<uint32_t>::max());
    queue->consumers().Grant(id, all);
  } else {
    RemoveConsumer(id);
  }
  return reply;
}

void QueueLifecycle::RemoveConsumer(ConsumerId id) {
  orphaned_consumers_.erase(id);
  const auto found = consumers_.find(id);
  if (found == consumers_.end()) return;
  Queue* const queue = queues_.Find(found->second);
  consumers_.erase(found);
  context_.step.Delete(Key(KeyKind::kConsumer, id.session, id.consumer));
  if (queue == nullptr) return;
  queues_.Use(*queue);
  queue->consumers().Remove(id);
  queue->NoteUse();
  if (queue->definition().auto_delete() && queue->consumers().size() == 0) DeleteQueue(*queue);
}

void QueueLifecycle::Grant(uint64_t session, const pb::QueueCredit& credit) {
  const ConsumerId id{session, credit.consumer()};
  if (id.consumer == 0) {
    Consumers& forwarders = context_.forwarders;
    pb::QueueConsumerValue value;
    value.set_order(forwarders.next_order());
    if (!forwarders.contains(id)) forwarders.Add(id, value);
    forwarders.Grant(id, credit);
    return queues_.OnForwarderCredit();
  }
  Queue* const queue = QueueOf(id);
  if (queue == nullptr) {
    context_.step.AddNotice(session, id.consumer, pb::QueueConsumerNotice::CANCELLED);
    return;
  }
  queue->consumers().Grant(id, credit);
  queues_.Activate(queue->id());
}

Queue* QueueLifecycle::QueueOf(ConsumerId id) const {
  const auto found = consumers_.find(id);
  return found == consumers_.end() ? nullptr : queues_.Find(found->second);
}

void QueueLifecycle::ResetCredit(uint64_t session, bool attached) {
  for (auto at = consumers_.lower_bound({session, 0});
       at != consumers_.end() && at->first.session == session; ++at) {
    Queue* const queue = queues_.Find(at->second);
    if (queue == nullptr) continue;
    queue->consumers().Reset(at->first, attached);
    if (attached) queues_.Activate(queue->id());
  }
}

// --- Queues

void QueueLifecycle::DeleteQueue(Queue& queue) {
  // Messages that have expired or overflowed in this step are dead letters, and must not be
  // dropped.
  if (queue.settings().dead_letter_exchange) {
    queues_.Use(queue);
    queue.Advance();
  }
  queue.dispatcher().AnnounceDeletion(UnknownQueue(queue.name()));
  for (const ConsumerId id : queue.consumers().List()) orphaned_consumers_.insert(id);
  deleted_[queue.id()].name = queue.name();
  unreported_.insert(queue.id());
  context_.step.Put(Key(KeyKind::kDeleted, queue.id()), queue.name());
  queues_.Delete(queue);
}

bool QueueLifecycle::DeleteQueuesOf(uint64_t session, uint64_t connection) {
  std::vector<Queue*> owned;
  for (Queue* const queue : queues_.Awake())
    if (queue->stored().owner_session() == session &&
        queue->stored().owner_connection() == connection)
      owned.push_back(queue);
  for (Queue* const queue : owned) {
    if (!context_.step.has_room()) return false;
    DeleteQueue(*queue);
  }
  return true;
}

void QueueLifecycle::ForgetDeleted(uint64_t queue) {
  unreported_.erase(queue);
  if (deleted_.erase(queue) > 0) context_.step.Delete(Key(KeyKind::kDeleted, queue));
}

void QueueLifecycle::ReportDeleted() {
  if (unreported_.empty() || context_.forwarders.size() == 0) return;
  // The newest link is the most likely to be alive.
  const uint64_t session = context_.forwarders.List().back().session;
  for (const uint64_t queue : std::exchange(unreported_, {})) {
    Deleted& deleted = deleted_.at(queue);
    deleted.reported_to = session;
    pb::QueueDeleted* const event = context_.step.EventsFor(session).add_deleted();
    event->set_queue_id(queue);
    event->set_name(deleted.name);
  }
}

// --- Sessions

void QueueLifecycle::Unlink(uint64_t session) {
  ResetCredit(session, /*attached=*/false);
  context_.forwarders.Remove({session, 0});
  for (Queue* const queue : queues_.Awake())
    if (queue->dispatcher().DropGets(session)) queues_.Activate(queue->id());
  for (const auto& [queue, deleted] : deleted_)
    if (deleted.reported_to == session) unreported_.insert(queue);
}

bool QueueLifecycle::Attach(Session& session) {
  std::map<uint64_t, std::set<uint64_t>> kept;
  for (const pb::QueueMessageIds& held : session.attach->held())
    if (held.settle_sequence() == 0 || held.settle_sequence() > session.sequence)
      kept[held.queue_id()].insert(held.ids().begin(), held.ids().end());
  for (Queue* const queue : queues_.WithTakenMessages()) {
    const std::vector<uint64_t> lost =
        queue->dispatcher().HeldBesides(session.id, kept[queue->id()]);
    if (lost.empty()) continue;
    if (!context_.step.has_room()) return false;
    queues_.Use(*queue);
    if (!queue->dispatcher().Reclaim(session.id, lost)) return false;
  }
  session.attach.reset();
  ResetCredit(session.id, /*attached=*/true);
  context_.step.EventsFor(session.id).set_attached(true);
  return true;
}

void QueueLifecycle::Suspend(Session& session) {
  session.suspended = true;
  session.BreakLink();
  Unlink(session.id);
  for (const Queue* const queue : queues_.Awake()) {
    if (queue->stored().owner_session() != session.id) continue;
    session.fenced = session.changed = true;
    orphaned_queues_.insert(queue->id());
  }
}

void QueueLifecycle::EndSession(Session& session) {
  Unlink(session.id);
  sessions_.Erase(session);
  FindOrphans();
}

void QueueLifecycle::Advance() {
  while (!orphaned_queues_.empty() && context_.step.has_room()) {
    Queue* const queue = queues_.Find(*orphaned_queues_.begin());
    orphaned_queues_.erase(orphaned_queues_.begin());
    if (queue != nullptr) DeleteQueue(*queue);
  }
  while (!orphaned_consumers_.empty() && context_.step.has_room())
    RemoveConsumer(*orphaned_consumers_.begin());
  ReportDeleted();
}

bool QueueLifecycle::has_work() const {
  return !orphaned_queues_.empty() || !orphaned_consumers_.empty() ||
         (!unreported_.empty() && context_.forwarders.size() > 0);
}

}  // namespace varve::server::queues
