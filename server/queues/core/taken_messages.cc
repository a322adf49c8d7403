#include "server/queues/core/taken_messages.h"

#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

absl::Status TakenMessages::Restore(const Row& row) {
  pb::QueueTakenValue value;
  if (!value.ParseFromString(row.value) || value.entries().empty()) return BadRecord(row.key);
  Taken taken;
  MessageRef& message = taken.message;
  message.chunk = NumberAt(row.key, 1 + kKeyNumberBytes);
  message.enqueued_ms = value.enqueued_ms();
  message.chunk_bytes = value.chunk_bytes();
  message.shared = value.shared();
  for (const pb::QueueTakenValue::Entry& entry : value.entries()) {
    message.id = message.chunk - entry.before_last();
    if (entry.state() >= std::size(counts_) || all_.contains(message.id)) return BadRecord(row.key);
    message.expires_ms = entry.has_ttl_ms() ? value.enqueued_ms() + entry.ttl_ms() : kNever;
    message.position = entry.position();
    message.size = entry.size();
    message.body_bytes = entry.body_bytes();
    taken.state = static_cast<TakenState>(entry.state());
    taken.reason = static_cast<DeathReason>(entry.reason());
    taken.deliveries = entry.deliveries();
    taken.uncounted = entry.uncounted();
    taken.session = entry.session();
    taken.due_ms = entry.due_ms();
    Insert(taken);
  }
  pinned_[message.chunk].stored = true;
  return absl::OkStatus();
}

void TakenMessages::Insert(const Taken& taken) {
  all_.emplace_hint(all_.end(), taken.message.id, taken);
  Index(taken);
  ++context_.taken;
  if (pinned_[taken.message.chunk].messages++ == 0 && taken.message.shared == 0)
    pinned_bytes_ += taken.message.chunk_bytes;
}

void TakenMessages::Put(const Taken& taken) {
  Touch(taken.message.chunk);
  const auto found = all_.find(taken.message.id);
  if (found == all_.end()) {
    context_.step.Reserve(kEntryBytes);
    return Insert(taken);
  }
  Unindex(found->second);
  found->second = taken;
  Index(taken);
}

void TakenMessages::Erase(const MessageRef& message) {
  Touch(message.chunk);
  const auto found = all_.find(message.id);
  if (found == all_.end()) return;
  Unindex(found->second);
  if (--pinned_[message.chunk].messages == 0 && message.shared == 0)
    pinned_bytes_ -= message.chunk_bytes;
  --context_.taken;
  all_.erase(found);
}

void TakenMessages::Index(const Taken& taken) {
  ++counts_[static_cast<int>(taken.state)];
  bytes_[static_cast<int>(taken.state)] += taken.message.body_bytes;
  if (taken.unreadable) ++unreadable_;
  if (taken.state >= TakenState::kDead && !taken.held()) kept_.insert(taken.message.id);
  if (taken.attempts() >= kLoopingDeliveries && taken.reason == DeathReason::kNone)
    looping_.insert(taken.message.id);
  if (taken.state == TakenState::kReady) {
    if (taken.yields()) {
      yielding_.emplace(taken.due_ms, taken.message.id);
    } else {
      ready_.insert(taken.message.id);
    }
  } else if (taken.state == TakenState::kDead) {
    dead_.insert(taken.message.id);
  } else if (!taken.held()) {
    waiting_.emplace(taken.due_ms, taken.message.id);
  }
}

void TakenMessages::Unindex(const Taken& taken) {
  --counts_[static_cast<int>(taken.state)];
  bytes_[static_cast<int>(taken.state)] -= taken.message.body_bytes;
  if (taken.unreadable) --unreadable_;
  if (taken.state >= TakenState::kDead) kept_.erase(taken.message.id);
  if (taken.attempts() >= kLoopingDeliveries) looping_.erase(taken.message.id);
  if (taken.state == TakenState::kReady) {
    ready_.erase(taken.message.id);
    yielding_.erase({taken.due_ms, taken.message.id});
  } else if (taken.state == TakenState::kDead) {
    dead_.erase(taken.message.id);
  } else if (!taken.held()) {
    waiting_.erase({taken.due_ms, taken.message.id});
  }
}

// The chunk will get a new record, or tombstones for the record and for itself.
void TakenMessages::Touch(uint64_t chunk) {
  if (!touched_.insert(chunk).second) return;
  const auto pin = pinned_.find(chunk);
  const size_t entries = pin == pinned_.end() ? 0 : pin->second.messages;
  context_.step.Reserve(2 * Step::kRecordBytes + entries * kEntryBytes);
}

std::set<uint64_t> TakenMessages::Save() {
  pb::QueueTakenValue value;
  for (const uint64_t chunk : touched_) {
    const auto pin = pinned_.find(chunk);
    if (pin == pinned_.end()) continue;
    if (pin->second.messages > 0) {
      Write(chunk, &value);
      pin->second.stored = true;
      continue;
    }
    if (pin->second.stored) context_.step.Delete(Key(KeyKind::kTaken, queue_, chunk));
    pinned_.erase(pin);
  }
  return std::exchange(touched_, {});
}

void TakenMessages::Write(uint64_t chunk, pb::QueueTakenValue* value) {
  value->Clear();
  for (auto at = all_.upper_bound(chunk); at != all_.begin();) {
    const Taken& taken = (--at)->second;
    const MessageRef& message = taken.message;
    if (message.chunk != chunk) break;
    value->set_enqueued_ms(message.enqueued_ms);
    value->set_chunk_bytes(message.chunk_bytes);
    value->set_shared(message.shared);
    pb::QueueTakenValue::Entry* const entry = value->add_entries();
    entry->set_before_last(static_cast<uint32_t>(chunk - message.id));
    entry->set_position(message.position);
    entry->set_size(message.size);
    entry->set_body_bytes(message.body_bytes);
    if (message.expires_ms != kNever) entry->set_ttl_ms(message.expires_ms - message.enqueued_ms);
    entry->set_state(static_cast<uint32_t>(taken.state));
    entry->set_reason(static_cast<uint32_t>(taken.reason));
    entry->set_deliveries(taken.deliveries);
    entry->set_uncounted(taken.uncounted);
    entry->set_session(taken.session);
    entry->set_due_ms(taken.due_ms);
  }
  context_.step.Put(Key(KeyKind::kTaken, queue_, chunk), *value);
}

const Taken* TakenMessages::Find(uint64_t id) const {
  const auto found = all_.find(id);
  return found == all_.end() ? nullptr : &found->second;
}

const Taken* TakenMessages::FirstYielding() const {
  return yielding_.empty() ? nullptr : Find(yielding_.begin()->second);
}

const Taken* TakenMessages::FirstWaiting() const {
  return waiting_.empty() ? nullptr : Find(waiting_.begin()->second);
}

}  // namespace varve::server::queues
