#include "server/queues/core/dispatcher.h"

#include <algorithm>
#include <vector>

#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

// What the reply to a get or a peek holds, unless its first message is larger.
constexpr size_t kGetReplyBytes = 1 * limits::kMiB;

DropReason DropReasonOf(DeathReason reason) {
  if (reason == DeathReason::kExpired) return DropReason::kExpired;
  if (reason == DeathReason::kMaxLength) return DropReason::kMaxLength;
  return reason == DeathReason::kDeliveryLimit ? DropReason::kDeliveryLimit : DropReason::kRejected;
}

}  // namespace

Dispatcher::Dispatcher(const QueueParts& parts)
    : parts_(parts),
      step_(parts.context.step),
      backlog_(parts.backlog),
      consumers_(parts.settings.single_active_consumer),
      letters_(parts) {}

bool Dispatcher::DropGets(uint64_t session) {
  return std::erase_if(gets_, [&](const PendingGet& get) { return get.session == session; }) > 0;
}

void Dispatcher::AnnounceDeletion(const absl::Status& why) {
  for (const PendingGet& get : gets_)
    *step_.AddReply(get.session, get.sequence)->mutable_error() = ToQueueError(why);
  for (const ConsumerId id : consumers_.List())
    step_.AddNotice(id.session, id.consumer, pb::QueueConsumerNotice::CANCELLED);
}

// --- Messages that come back

// Messages yield in the order of their return, but equal back-offs end in the order of ids. One
// that was returned behind a newer one therefore waits a millisecond longer.
void Dispatcher::Settle(uint64_t session, const pb::QueueSettle& settle) {
  uint64_t newest = 0;
  for (const uint64_t id : settle.ids()) {
    SettleOne(session, id, settle);
    newest = std::max(newest, id);
    const Taken* const behind = id < newest ? backlog_.taken().Find(id) : nullptr;
    if (behind == nullptr || behind->state != TakenState::kWaiting ||
        behind->attempts() < TakenMessages::kLoopingDeliveries)
      continue;
    Taken later = *behind;
    ++later.due_ms;
    backlog_.Put(later);
  }
}

void Dispatcher::SettleOne(uint64_t session, uint64_t id, const pb::QueueSettle& settle) {
  const Taken* const taken = backlog_.taken().Find(id);
  if (taken == nullptr || !taken->held() || taken->session != session) return;
  if (taken->state == TakenState::kDeadHeld) return letters_.Settle(*taken, settle);
  if (!parts_.deleted()) SettleDelivery(*taken, settle);
}

void Dispatcher::SettleDelivery(Taken taken, const pb::QueueSettle& settle) {
  pb::QueueCounters& counters = parts_.counters;
  taken.session = 0;
  if (settle.outcome() == pb::QueueSettle::ACKNOWLEDGE) {
    counters.set_acknowledged(counters.acknowledged() + 1);
    active_ms_ = step_.clock_ms();
    backlog_.Erase(taken.message);
  } else if (settle.outcome() == pb::QueueSettle::REJECT) {
    Kill(taken, DeathReason::kRejected);
  } else if (settle.outcome() == pb::QueueSettle::UNSEEN) {
    counters.set_delivered(counters.delivered() - 1);
    if (--taken.deliveries > 0) counters.set_redelivered(counters.redelivered() - 1);
    if (settle.delay_ms() > 0) return ReturnAfter(taken, settle.delay_ms());
    taken.state = TakenState::kReady;
    backlog_.Put(taken);
  } else if (settle.outcome() == pb::QueueSettle::UNCOUNTED) {
    ++taken.uncounted;
    ReturnAfter(taken, settle.delay_ms());
  } else {
    Requeue(taken, settle.has_delay_ms() ? std::optional(settle.delay_ms()) : std::nullopt);
  }
}

void Dispatcher::Requeue(Taken taken, std::optional<int64_t> delay_ms) {
  if (FateAfter(taken.attempts()) != pb::QUEUE_FATE_RETRIED) {
    Kill(taken, DeathReason::kDeliveryLimit);
    return;
  }
  ReturnAfter(taken, delay_ms.value_or(BackoffMs(taken.attempts())));
}

void Dispatcher::ReturnAfter(Taken taken, int64_t wait_ms) {
  if (wait_ms <= 0) return MakeReady(taken);
  taken.state = TakenState::kWaiting;
  taken.due_ms = step_.clock_ms() + std::min(wait_ms, kMaxQueueDurationMs);
  backlog_.Put(taken);
}

// A delivery limit ends the loop by itself, so the queue keeps its order.
void Dispatcher::MakeReady(Taken taken) {
  taken.state = TakenState::kReady;
  taken.due_ms = 0;
  if (!parts_.settings.delivery_limit && taken.attempts() >= TakenMessages::kLoopingDeliveries) {
    const TakenMessages::Timeline& yielding = backlog_.taken().yielding();
    taken.due_ms = yielding.empty() ? 1 : yielding.rbegin()->first + 1;
  }
  backlog_.Put(taken);
}

int64_t Dispatcher::BackoffMs(uint32_t attempts) const {
  const QueueSettings& settings = parts_.settings;
  int64_t wait_ms = settings.backoff_ms;
  for (uint32_t i = 1; i < attempts && wait_ms > 0 && wait_ms < settings.backoff_max_ms; ++i)
    wait_ms *= 2;
  return std::min(wait_ms, settings.backoff_max_ms);
}

// A TTL and an overflow that drops are requests to drop.
bool Dispatcher::Keeps(DeathReason reason) const {
  const bool failed = reason == DeathReason::kRejected || reason == DeathReason::kDeliveryLimit;
  return parts_.settings.dead_letter_exchange || (failed && parts_.settings.keeps_failed_messages);
}

pb::QueueFate Dispatcher::FateAfter(uint32_t attempts) const {
  const std::optional<int64_t>& limit = parts_.settings.delivery_limit;
  if (!limit || attempts <= *limit) return pb::QUEUE_FATE_RETRIED;
  return Keeps(DeathReason::kDeliveryLimit) ? pb::QUEUE_FATE_DEAD_LETTER : pb::QUEUE_FATE_DROPPED;
}

bool Dispatcher::Kill(Taken taken, DeathReason reason) {
  pb::QueueCounters& counters = parts_.counters;
  if (!Keeps(reason)) {
    parts_.CountDrop(DropReasonOf(reason));
    backlog_.Erase(taken.message);
  } else if (backlog_.MayTake(taken.message)) {
    taken.state = TakenState::kDead;
    taken.reason = reason;
    backlog_.Put(taken);
    // A message that is due has not failed, so it must not look like that to a monitor.
    if (parts_.settings.is_delay_queue) {
      counters.set_delivered(counters.delivered() + 1);
      counters.set_acknowledged(counters.acknowledged() + 1);
      active_ms_ = step_.clock_ms();
      return true;
    }
    counters.set_dead_lettered(counters.dead_lettered() + 1);
  } else {
    waits_.retry = true;
    return false;
  }
  if (reason == DeathReason::kExpired) counters.set_expired(counters.expired() + 1);
  return true;
}

// The deletion has counted these messages already.
void Dispatcher::EraseAllButDeadLetters() {
  const TakenMessages& taken = backlog_.taken();
  for (auto at = taken.all().begin(); taken.all().size() > taken.outbound() && step_.has_room();) {
    const Taken each = (at++)->second;
    if (each.state < TakenState::kDead) backlog_.Erase(each.message);
  }
}

std::vector<uint64_t> Dispatcher::HeldBesides(uint64_t session,
                                              const std::set<uint64_t>& kept) const {
  std::vector<uint64_t> ids;
  for (const auto& [id, taken] : backlog_.taken().all())
    if (taken.held() && taken.session == session && !kept.contains(id)) ids.push_back(id);
  return ids;
}

bool Dispatcher::Reclaim(uint64_t session, const std::vector<uint64_t>& ids) {
  pb::QueueSettle unseen;
  unseen.set_outcome(pb::QueueSettle::UNSEEN);
  for (const uint64_t id : ids) {
    if (!step_.has_room()) return false;
    SettleOne(session, id, unseen);
  }
  return true;
}

void Dispatcher::Orphan(absl::FunctionRef<bool(uint64_t session)> ended) {
  for (const auto& [id, taken] : backlog_.taken().all())
    if (taken.held() && ended(taken.session)) orphans_.emplace_back(taken.session, id);
}

void Dispatcher::GiveBack(uint64_t session, const pb::QueueSettle& settle) {
  for (const uint64_t id : settle.ids()) orphans_.emplace_back(session, id);
}

void Dispatcher::ReleaseOrphans() {
  if (orphans_.empty()) return;
  pb::QueueSettle requeue;
  requeue.set_outcome(pb::QueueSettle::REQUEUE);
  for (; !orphans_.empty() && step_.has_room(); orphans_.pop_front())
    SettleOne(orphans_.front().first, orphans_.front().second, requeue);
}

// --- Time and limits

// A message with a TTL of 0 expires at the time of its publish, but after consumers had their turn.
QueueWaits Dispatcher::Advance() {
  waits_ = {};
  ReleaseOrphans();
  WakeWaiting();
  if (parts_.deleted()) {
    EraseAllButDeadLetters();
    letters_.Advance(&waits_);
    return waits_;
  }
  ExpireBefore(step_.clock_ms());
  ServeGets();
  ServeConsumers();
  ExpireBefore(step_.clock_ms() + 1);
  Trim();
  letters_.Advance(&waits_);
  // A queue at its limit must not tie up a prefetch that its consumers share with other queues.
  const bool held_back = consumers_.size() > 0 && AtTakenLimit();
  waits_.retry = waits_.retry || held_back;
  consumers_.Notify(backlog_.ready() > 0 && !held_back, step_);
  return waits_;
}

void Dispatcher::WakeWaiting() {
  while (step_.has_room()) {
    const Taken* const first = backlog_.taken().FirstWaiting();
    if (first == nullptr || first->due_ms > step_.clock_ms()) return;
    Taken taken = *first;
    if (taken.state == TakenState::kWaiting) {
      MakeReady(taken);
      continue;
    }
    taken.state = TakenState::kDead;
    taken.due_ms = 0;
    backlog_.Put(taken);
  }
}

void Dispatcher::ExpireBefore(int64_t time_ms) {
  while (step_.has_room()) {
    const std::optional<Taken> first = backlog_.FirstToExpire();
    if (!first || ExpiryOf(first->message) >= time_ms || !Kill(*first, DeathReason::kExpired))
      return;
  }
}

bool Dispatcher::Exceeds(uint64_t messages, uint64_t bytes) const {
  const QueueSettings& settings = parts_.settings;
  return (settings.max_length &&
          backlog_.ready() + messages > static_cast<uint64_t>(*settings.max_length)) ||
         (settings.max_length_bytes &&
          backlog_.ready_bytes() + bytes > static_cast<uint64_t>(*settings.max_length_bytes));
}

// In a queue that works off a topic, the length limits pace the feed and discard nothing.
void Dispatcher::Trim() {
  if (!parts_.settings.topic.empty()) return;
  if (parts_.settings.overflow != Overflow::kDropHead) return;
  while (step_.has_room() && Exceeds(0, 0)) {
    const std::optional<Taken> front = backlog_.FirstToDrop();
    if (!front || !Kill(*front, DeathReason::kMaxLength)) return;
  }
}

int64_t Dispatcher::next_expiry_ms() const {
  const std::optional<Taken> first = backlog_.FirstToExpire();
  return first ? ExpiryOf(first->message) : kNever;
}

int64_t Dispatcher::ExpiryOf(const MessageRef& message) const {
  return step_.clock().Extended(message.enqueued_ms, message.expires_ms);
}

int64_t Dispatcher::next_wake_ms() const {
  const Taken* const first = backlog_.taken().FirstWaiting();
  return first != nullptr ? first->due_ms : kNever;
}

// --- Messages that go out

void Dispatcher::Fill(const Taken& taken, std::string_view bytes, pb::QueueDelivery* delivery) {
  delivery->set_queue_id(parts_.queue);
  delivery->set_id(taken.message.id);
  delivery->set_earlier_deliveries(taken.deliveries);
  delivery->set_uncounted_deliveries(taken.uncounted);
  delivery->set_fate(FateAfter(taken.attempts() + 1));
  const int64_t enqueued_ms =
      step_.clock().Corrected(taken.message.enqueued_ms, taken.message.enqueued_ms);
  delivery->set_enqueued_ms(step_.clock().WallOf(enqueued_ms).value());
  delivery->set_timeout_ms(parts_.settings.consumer_timeout_ms);
  delivery->set_message(bytes.data(), bytes.size());
  step_.CountSent(bytes.size() + kMessageOverheadBytes);
}

bool Dispatcher::Deliver(uint64_t session, absl::FunctionRef<pb::QueueDelivery*()> delivery) {
  std::optional<Taken> next = backlog_.Front();
  for (; next && step_.has_room(); next = backlog_.Front()) {
    if (ExpiryOf(next->message) < step_.clock_ms()) {
      if (!Kill(*next, DeathReason::kExpired)) return false;
    } else if (!letters_.DropIfLost(*next) && !backlog_.PostponeIfUnreadable(*next)) {
      break;
    }
  }
  if (!next || !step_.has_room()) return false;
  if (!backlog_.MayTake(next->message)) {
    waits_.retry = true;
    return false;
  }
  const std::optional<std::string_view> bytes = backlog_.BytesOf(next->message);
  if (!bytes) {
    backlog_.WantReadyChunks();
    waits_.chunks = true;
    return false;
  }
  Fill(*next, *bytes, delivery());
  backlog_.NoteDelivery(*next);
  pb::QueueCounters& counters = parts_.counters;
  counters.set_delivered(counters.delivered() + 1);
  if (next->deliveries++ > 0) counters.set_redelivered(counters.redelivered() + 1);
  active_ms_ = step_.clock_ms();
  next->state = TakenState::kHeld;
  next->session = session;
  next->unreadable = false;
  backlog_.Put(*next);
  return true;
}

bool Dispatcher::AtTakenLimit() const {
  if (backlog_.MayTakeMore()) return false;
  const std::optional<Taken> front = backlog_.Front();
  return front && !backlog_.MayTake(front->message);
}

void Dispatcher::ServeConsumers() {
  while (const std::optional<ConsumerId> id = consumers_.Next()) {
    pb::QueueDelivery* delivery = nullptr;
    const auto add = [&] { return delivery = step_.EventsFor(id->session).add_deliveries(); };
    if (!Deliver(id->session, add)) return;
    delivery->set_consumer(id->consumer);
    consumers_.Charge(*id, delivery->message().size());
  }
}

void Dispatcher::ServeGets() {
  for (; !gets_.empty() && step_.has_room(); gets_.pop_front()) {
    const PendingGet& get = gets_.front();
    const bool served = get.kept ? ServeKept(get) : (get.peek ? ServePeek(get) : ServeGet(get));
    if (!served) return;
  }
}

bool Dispatcher::ServeGet(const PendingGet& get) {
  pb::QueueReply reply;
  for (size_t bytes = 0, count = 0; count < get.max_messages && bytes < kGetReplyBytes; ++count) {
    if (!Deliver(get.session, [&] { return reply.add_deliveries(); })) break;
    bytes += reply.deliveries().rbegin()->message().size();
  }
  // At the limit on taken messages the wait could be endless, so the queue then looks empty.
  if (reply.deliveries().empty() && backlog_.ready() > 0 && !AtTakenLimit()) return false;
  ExpireBefore(step_.clock_ms());  // The count leaves out what has just reached the head.
  reply.set_sequence(get.sequence);
  reply.set_queue_id(parts_.queue);
  reply.set_messages(backlog_.ready());
  *step_.EventsFor(get.session).add_replies() = std::move(reply);
  return true;
}

std::optional<std::vector<Taken>> Dispatcher::Select(const PendingGet& get) {
  std::vector<Taken> shown;
  size_t chunk_bytes = 0;
  size_t unreadable = 0;
  size_t skipped = 0;
  const auto visit = [&](const Taken& next) {
    if (backlog_.IsUnreadable(next.message)) return ++unreadable < kMaxPeekMessages;
    if (skipped++ < get.skip) return true;
    if (shown.empty() || shown.back().message.chunk != next.message.chunk) {
      chunk_bytes += next.message.chunk_bytes;
      if (!shown.empty() && chunk_bytes > kGetReplyBytes) return false;
    }
    shown.push_back(next);
    return shown.size() < get.max_messages;
  };
  if (get.kept) {
    for (const uint64_t id : backlog_.taken().kept())
      if (!visit(*backlog_.taken().Find(id))) break;
  } else if (!backlog_.VisitReady(visit)) {
    return std::nullopt;
  }
  bool fetched = true;
  for (const Taken& each : shown) {
    if (backlog_.BytesOf(each.message)) continue;
    backlog_.Want(each.message);
    fetched = false;
  }
  waits_.chunks = waits_.chunks || !fetched;
  if (!fetched) return std::nullopt;
  return shown;
}

bool Dispatcher::ServePeek(const PendingGet& peek) {
  const std::optional<std::vector<Taken>> shown = Select(peek);
  if (!shown) return false;
  pb::QueueReply* const reply = step_.AddReply(peek.session, peek.sequence);
  reply->set_queue_id(parts_.queue);
  reply->set_messages(backlog_.ready());
  for (const Taken& each : *shown)
    Fill(each, *backlog_.BytesOf(each.message), reply->add_deliveries());
  return true;
}

// The history names this queue, so a redrive treats the letter like any other.
bool Dispatcher::ServeKept(const PendingGet& get) {
  const std::optional<std::vector<Taken>> shown = Select(get);
  if (!shown) return false;
  pb::QueueReply* const reply = step_.AddReply(get.session, get.sequence);
  reply->set_queue_id(parts_.queue);
  for (Taken each : *shown) {
    if (!get.peek && !reply->deliveries().empty() && !step_.has_room()) break;
    const std::string_view bytes = *backlog_.BytesOf(each.message);
    pb::QueueMessage letter;
    letter.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
    const std::string exchange = letter.exchange();
    RecordDeath({PlainName(parts_.name), each.reason, step_.clock().times().wall, exchange, {}},
                &letter);
    Fill(each, letter.SerializeAsString(), reply->add_deliveries());
    if (get.peek) continue;
    each.state = TakenState::kDeadHeld;
    each.session = get.session;
    each.unreadable = false;
    backlog_.Put(each);
  }
  reply->set_messages(backlog_.taken().kept().size());
  return true;
}

}  // namespace varve::server::queues
