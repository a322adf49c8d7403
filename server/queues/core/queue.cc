#include "server/queues/core/queue.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/queue_problems.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

constexpr int64_t kKeepSlackMs = 3'600'000;
constexpr int64_t kKeepMs = kKeepSlackMs * 24 * 7;

}  // namespace

Queue::Queue(QueueContext& context, uint64_t id, pb::QueueDefinitionValue stored,
             QueueSettings settings)
    : context_(context),
      id_(id),
      stored_(std::move(stored)),
      settings_(std::move(settings)),
      backlog_(context, id, settings_.weighted_priorities),
      delayed_(context, id),
      window_(context.step, id),
      dispatcher_({context, id, name(), stored_, settings_, policies_.policy, backlog_, counters_}),
      used_at_(context.step.now()) {
  dispatcher_.set_active_ms(context.step.clock_ms());
}

absl::Status Queue::Restore(const Row& row) {
  const auto kind = static_cast<KeyKind>(row.key[0]);
  if (kind == KeyKind::kTaken) return backlog_.RestoreTaken(row);
  if (kind == KeyKind::kCursor) {
    pb::QueueTopicCursor cursor;
    if (!cursor.ParseFromString(row.value)) return BadRecord(row.key);
    cursors_[cursor.partition()] = cursor;
    return absl::OkStatus();
  }
  pb::QueueProgressValue progress;
  if (!progress.ParseFromString(row.value)) return BadRecord(row.key);
  for (const pb::QueueLaneProgress& lane : progress.lanes())
    if (lane.head() > lane.next() || PriorityOf(lane.head()) != PriorityOf(lane.next()))
      return BadRecord(row.key);
  backlog_.Restore(progress);
  delayed_.Restore(progress.delayed());
  window_.Restore(progress.deduplication());
  counters_ = progress.counters();
  holds_moved_ = progress.holds_moved();
  kept_until_ms_ = progress.kept_until_ms();
  if (progress.has_topic_records_lost_ms())
    topic_records_lost_ms_ = progress.topic_records_lost_ms();
  rates_.Reset(counters_);
  dispatcher_.set_active_ms(progress.active_ms());
  saved_progress_ = row.value;
  return absl::OkStatus();
}

// As in RabbitMQ, the wait for x-expires begins again.
bool Queue::SetPolicies(QueuePolicies policies) {
  if (policies == policies_) return false;
  policies_ = std::move(policies);
  settings_ = SettingsUnderPolicy(definition(), policies_.Definition());
  NoteUse();
  return true;
}

// --- Dormancy

bool Queue::may_be_dormant() const {
  return !deleted() && !definition().exclusive() && settings_.topic.empty();
}

bool Queue::IsIdle() const {
  return dispatcher_.consumers().size() == 0 && taken() == 0 && may_be_dormant() &&
         cursors_.empty() && !dispatcher_.has_requests() && !wants_read() && !delayed_.has_due() &&
         delayed_.unreadable() == 0;
}

std::unique_ptr<DormantQueue> Queue::TakeDormant() {
  return std::make_unique<DormantQueue>(DormantQueue{
      stored_.SerializeAsString(), std::move(saved_progress_), backlog_.TakeReadLanes(),
      std::move(policies_), PolicySubject::OfQueue(definition()).kind, rates_, used_at_});
}

// TakeDormant has written both records, so they are well-formed.
std::unique_ptr<Queue> Queue::Wake(QueueContext& context, uint64_t id, DormantQueue dormant) {
  pb::QueueDefinitionValue stored;
  stored.ParseFromString(dormant.definition);
  QueueSettings settings = SettingsUnderPolicy(stored.definition(), dormant.policies.Definition());
  auto queue = std::make_unique<Queue>(context, id, std::move(stored), std::move(settings));
  if (!dormant.progress.empty())
    queue->Restore({Key(KeyKind::kProgress, id), std::move(dormant.progress)}).IgnoreError();
  queue->backlog_.AdoptLanes(std::move(dormant.lanes));
  queue->policies_ = std::move(dormant.policies);
  queue->rates_ = dormant.rates;
  queue->used_at_ = dormant.used_at;
  return queue;
}

size_t Queue::memory_bytes() const {
  constexpr size_t kContainersBytes = 3'500;  // empty deques, a lane, and the entries of the table
  constexpr size_t kArgumentBytes = 200;
  return sizeof(Queue) + kContainersBytes + 3 * stored_.ByteSizeLong() +
         kArgumentBytes * static_cast<size_t>(definition().arguments().entries_size());
}

// --- Publishing

DeduplicationWindow* Queue::WindowFor(const pb::QueuePublish& publish) {
  return settings_.deduplication_ms > 0 && !publish.deduplication_id().empty() ? &window_ : nullptr;
}

absl::Status Queue::CheckStorable(const pb::QueuePublish& publish) const {
  if (publish.message().size() > kMaxStoredMessageBytes)
    return MakeError(Reason::MESSAGE_TOO_LARGE, "the message has ", publish.message().size(),
                     " bytes; the limit is ", kMaxStoredMessageBytes);
  return context_.room;
}

NewMessage Queue::MessageOf(const pb::QueuePublish& publish) const {
  NewMessage message{publish.message(), publish.body_bytes(), settings_.LaneOf(publish.priority()),
                     settings_.message_ttl_ms};
  if (publish.has_ttl_ms())
    message.ttl_ms =
        std::clamp<int64_t>(publish.ttl_ms(), 0, message.ttl_ms.value_or(kMaxQueueDurationMs));
  return message;
}

NewMessage Queue::Take(const Arrival& arrival) {
  NewMessage message = MessageOf(arrival.publish);
  if (arrival.place == nullptr) return message;
  if (!context_.shared.Has(*arrival.place)) *arrival.place = context_.shared.Store(arrival.publish);
  message.bytes = {};
  message.shared = *arrival.place;
  return message;
}

bool Queue::CountIfDuplicate(const pb::QueuePublish& publish) {
  if (WindowFor(publish) == nullptr || !window_.Contains(publish.deduplication_id())) return false;
  counters_.set_duplicates(counters_.duplicates() + 1);
  context_.drops.Add(DropReason::kDuplicate, name());
  return true;
}

// Letters that are on their way leave within milliseconds, and RabbitMQ does not count those.
// With reject-publish-dlx, a refusal would only add another letter.
bool Queue::DeadLettersWait() const {
  if (settings_.overflow != Overflow::kRejectPublish) return false;
  return settings_.dead_letters_need_target || dispatcher_.letters().has_refused() ||
         backlog_.taken().count(TakenState::kDeadWaiting) > 0;
}

// As in RabbitMQ, the messages that clients hold do not count.
bool Queue::IsOverLimit(uint64_t messages, uint64_t bytes, bool with_letters) const {
  const TakenMessages& taken = backlog_.taken();
  return dispatcher_.Exceeds(messages + delayed() + (with_letters ? taken.outbound() : 0),
                             bytes + delayed_.body_bytes() + taken.bytes(TakenState::kWaiting) +
                                 (with_letters ? taken.outbound_bytes() : 0));
}

bool Queue::HasRoomFor(const pb::QueuePublish& publish, uint64_t messages, uint64_t bytes) {
  // The letters of a queue would otherwise take the room that they need for their own return.
  const auto fits = [&] {
    return !IsOverLimit(messages, bytes, !publish.redriven() && DeadLettersWait());
  };
  if (fits()) return true;
  // Consumers may have credit for the messages that this step has published.
  backlog_.Seal();
  dispatcher_.Advance();
  if (fits()) return true;
  // In a retry loop, the letters of full queues would otherwise refuse each other for ever.
  pb::QueueMessage letter;
  return publish.kept_if_refused() && !IsOverLimit(messages, bytes, /*with_letters=*/false) &&
         letter.ParseFromString(publish.message()) && HasDiedIn(letter, PlainName(name()));
}

absl::Status Queue::RefuseAtLimit(const Arrival& arrival) {
  counters_.set_refused(counters_.refused() + 1);
  if (settings_.overflow == Overflow::kRejectPublishDlx && settings_.dead_letter_exchange &&
      !arrival.publish.kept_if_refused() && backlog_.MayTakeMore()) {
    counters_.set_dead_lettered(counters_.dead_lettered() + 1);
    backlog_.AppendDead(Take(arrival), DeathReason::kMaxLength);
  }
  return MakeError(Reason::QUEUE_FULL, "queue ", QuoteName(name()), " is at its length limit");
}

void Queue::Store(const Arrival& arrival) {
  const pb::QueuePublish& publish = arrival.publish;
  const int64_t now_ms = context_.step.clock_ms();
  if (WindowFor(publish) != nullptr)
    window_.Add(publish.deduplication_id(), now_ms + settings_.deduplication_ms);
  counters_.set_published(counters_.published() + 1);
  if (publish.moved()) holds_moved_ = true;
  // A length limit consumes the head too, and should hold by the time the publish is confirmed.
  const bool consumed =
      consumers().size() > 0 || settings_.max_length || settings_.max_length_bytes;
  if (publish.delay_ms() <= 0) return backlog_.Append(Take(arrival), consumed);
  delayed_.Add(Take(arrival), now_ms + std::min(publish.delay_ms(), kMaxQueueDurationMs));
}

// A refused message does not enter the deduplication window, so its retry is not a duplicate.
absl::Status Queue::Admit(std::span<const Arrival> arrivals) {
  const bool limited = settings_.overflow != Overflow::kDropHead;
  // Messages that go straight to a consumer take no room.
  uint64_t credit = limited && arrivals.size() > 1 ? consumers().MessageCredit() : 0;
  credit -= std::min(credit, ready());
  uint64_t messages = 0;
  uint64_t bytes = 0;
  std::set<std::string_view> ids;
  absl::Status refusal;
  for (const Arrival& arrival : arrivals) {
    const pb::QueuePublish* const publish = &arrival.publish;
    const std::string& id = publish->deduplication_id();
    if (WindowFor(*publish) != nullptr && (window_.Contains(id) || !ids.insert(id).second))
      continue;
    VARVE_RETURN_IF_ERROR(CheckStorable(*publish));
    if ((limited || publish->redriven()) &&
        !HasRoomFor(*publish, messages + 1, bytes + publish->body_bytes())) {
      refusal = RefuseAtLimit(arrival);
      continue;
    }
    if (credit > 0 && publish->delay_ms() <= 0) {
      --credit;
    } else {
      ++messages;
      bytes += publish->body_bytes();
    }
  }
  return refusal;
}

void Queue::Publish(const Arrival& arrival) {
  if (!CountIfDuplicate(arrival.publish)) Store(arrival);
}

absl::Status Queue::Feed(const pb::QueueFeed& feed) {
  const uint32_t partition = feed.cursor().partition();
  const auto cursor = cursors_.find(partition);
  const bool matches =
      cursor == cursors_.end()
          ? !feed.has_expected_offset()
          : feed.has_expected_offset() && feed.expected_offset() == cursor->second.next_offset();
  if (!matches)
    return MakeError(Reason::STALE_QUEUE_CURSOR, "the cursor of queue ", QuoteName(name()),
                     " in partition ", partition, " of its topic has moved");
  for (const pb::QueuePublish& record : feed.records())
    VARVE_RETURN_IF_ERROR(CheckStorable(record));
  for (const pb::QueuePublish& record : feed.records())
    if (!CountIfDuplicate(record)) Store({record});
  counters_.set_topic_records_lost(counters_.topic_records_lost() + feed.records_lost());
  context_.drops.Add(DropReason::kTopicRecordLost, name(), feed.records_lost());
  if (feed.records_lost() > 0) topic_records_lost_ms_ = context_.step.clock_ms();
  SetCursor(feed.cursor());
  return absl::OkStatus();
}

void Queue::SetCursor(const pb::QueueTopicCursor& cursor) {
  cursors_[cursor.partition()] = cursor;
  context_.step.Put(Key(KeyKind::kCursor, id_, cursor.partition()), cursor);
}

// --- Removing

bool Queue::Purge(uint64_t* removed) {
  const std::map<uint64_t, Taken>& taken = backlog_.taken().all();
  for (auto at = taken.begin(); at != taken.end();) {
    const Taken each = (at++)->second;
    if (each.state != TakenState::kReady && each.state != TakenState::kWaiting && !each.unreadable)
      continue;
    if (!context_.step.has_room()) return false;
    backlog_.Erase(each.message);
    ++*removed;
  }
  *removed += backlog_.ready() + delayed_.size();
  backlog_.ClearLanes();
  delayed_.Clear();
  return true;
}

void Queue::MarkDeleted() {
  stored_.set_deleted_ms(context_.step.clock_ms());
  context_.step.Put(Key(KeyKind::kDefinition, id_), stored_);
  backlog_.ClearLanes();
  delayed_.Clear();
}

void Queue::DeleteRecords() {
  Step& step = context_.step;
  step.Delete(Key(KeyKind::kDefinition, id_));
  if (!saved_progress_.empty()) step.Delete(Key(KeyKind::kProgress, id_));
  const auto sweep = [&](KeyKind kind) {
    context_.sweeper.Add(Key(kind, id_), Key(kind, id_ + 1));
  };
  if (!cursors_.empty()) sweep(KeyKind::kCursor);
  if (taken() > 0) sweep(KeyKind::kTaken);
  if (taken() > 0 || ready() > 0 || delayed_.size() > 0 || window_.stored_bytes() > 0)
    sweep(KeyKind::kBacklog);
}

// --- Steps

QueueWaits Queue::Advance() {
  if (had_pending_messages_ || has_pending_messages()) NoteUse();
  const bool consumed = consumers().size() > 0 || settings_.is_delay_queue;
  if (consumed) kept_until_ms_ = 0;
  const bool released =
      delayed_.Release([&](const NewMessage& message) { backlog_.Append(message, consumed); },
                       [this] { dispatcher_.CountDrop(DropReason::kDamaged); });
  backlog_.Seal();
  QueueWaits waits = dispatcher_.Advance();
  window_.Sweep();
  if (holds_moved_ && ready() + unacknowledged() + delayed() == 0) holds_moved_ = false;
  had_pending_messages_ = has_pending_messages();
  waits.chunks = waits.chunks || !released;
  waits.retry =
      waits.retry || (delayed_.has_due() && !context_.room.ok()) || delayed_.unreadable() > 0;
  return waits;
}

bool Queue::wants_read() const {
  return backlog_.wants_read() || delayed_.wants_read() || window_.wants_read();
}

void Queue::PlanReads(std::vector<StoreRead>* reads) {
  backlog_.PlanReads(reads);
  delayed_.PlanReads(reads);
  window_.PlanReads(reads);
}

size_t Queue::progress_bytes() const { return 256 + 48 * backlog_.lanes(); }

void Queue::Save() {
  pb::QueueProgressValue progress;
  backlog_.Save(&progress);
  delayed_.Save(progress.mutable_delayed());
  window_.Save(progress.mutable_deduplication());
  window_.EndStep();
  *progress.mutable_counters() = counters_;
  rates_.Note(context_.step.clock_ms(), counters_);
  progress.set_active_ms(dispatcher_.active_ms());
  progress.set_holds_moved(holds_moved_);
  progress.set_kept_until_ms(kept_until_ms_);
  if (topic_records_lost_ms_) progress.set_topic_records_lost_ms(*topic_records_lost_ms_);
  std::string value = progress.SerializeAsString();
  if (value == saved_progress_) return;
  saved_progress_ = value;
  context_.step.Put(Key(KeyKind::kProgress, id_), std::move(value));
}

// A queue does not expire while it has dead letters to publish, or messages that a client holds or
// that no client can have yet. The clients of moved messages may still use the other broker.
std::optional<MonoTime> Queue::ExpiryTime() const {
  if (!settings_.expires_ms || dispatcher_.consumers().size() > 0 ||
      (dead_letters() > 0 && settings_.dead_letter_exchange) || had_pending_messages_ ||
      has_pending_messages())
    return std::nullopt;
  const MonoTime unused = used_at_ + *settings_.expires_ms * kMillisecond;
  if (kept_until_ms_ == 0) return unused;
  const int64_t until_ms =
      context_.step.clock().Extended(kept_until_ms_ - kKeepMs - kKeepSlackMs, kept_until_ms_);
  if (until_ms <= context_.step.clock_ms()) return unused;
  return std::max(unused, context_.step.TimeOf(until_ms));
}

bool Queue::Keep() {
  const int64_t until_ms = context_.step.clock_ms() + kKeepMs;
  if (kept_until_ms_ >= until_ms) return false;
  kept_until_ms_ = until_ms + kKeepSlackMs;
  return true;
}

bool Queue::HasExpired() const {
  const std::optional<MonoTime> expiry = ExpiryTime();
  return expiry && *expiry <= context_.step.now();
}

// What is due already waits for a read, a fetch or a retry, and needs no timer.
std::optional<MonoTime> Queue::NextDeadline() const {
  std::optional<MonoTime> next = ExpiryTime();
  const Step& step = context_.step;
  for (const int64_t due_ms : {dispatcher_.next_expiry_ms(), dispatcher_.next_wake_ms(),
                               delayed_.next_read_ms(), window_.next_sweep_ms()}) {
    if (due_ms == kNever || due_ms <= step.clock_ms()) continue;
    next = std::min(next.value_or(step.TimeOf(due_ms)), step.TimeOf(due_ms));
  }
  return next;
}

// --- Statistics

uint64_t Queue::delayed() const {
  return delayed_.size() + backlog_.taken().count(TakenState::kWaiting);
}

uint64_t Queue::live_bytes() const {
  return name().size() + progress_bytes() + cursors_.size() * 2 * Step::kRecordBytes +
         backlog_.stored_bytes() + delayed_.stored_bytes() + window_.stored_bytes();
}

// The message of a delay queue is late until its targets have it. Its due time is not kept after
// its release, so it then counts from the release.
int64_t Queue::FirstDueMs() const {
  if (!settings_.is_delay_queue) return delayed_.first_due_ms();
  const std::map<uint64_t, Taken>& released = backlog_.taken().all();
  return std::min({delayed_.first_due_ms(), backlog_.oldest_ms(),
                   released.empty() ? kNever : released.begin()->second.message.enqueued_ms});
}

pb::QueueInfo Queue::Describe(int64_t now_ms, bool with_cursors) const {
  pb::QueueInfo info;
  info.set_id(id_);
  info.set_created_ms(stored_.created_ms());
  *info.mutable_definition() = definition();
  policies_.Describe(&info);
  pb::QueueStatistics* const statistics = info.mutable_statistics();
  statistics->set_ready(ready());
  statistics->set_ready_bytes(backlog_.ready_bytes());
  statistics->set_unacknowledged(backlog_.taken().count(TakenState::kHeld));
  statistics->set_unacknowledged_bytes(backlog_.taken().bytes(TakenState::kHeld));
  statistics->set_delayed(delayed());
  statistics->set_outbound(backlog_.taken().outbound());
  statistics->set_consumers(static_cast<uint32_t>(dispatcher_.consumers().size()));
  const int64_t oldest_ms =
      context_.step.clock().Corrected(backlog_.oldest_ms(), backlog_.oldest_ms());
  statistics->set_oldest_age_ms(now_ms - std::min(now_ms, oldest_ms));
  statistics->set_overdue_ms(now_ms - std::min(now_ms, FirstDueMs()));
  statistics->set_idle_ms(now_ms - std::min(now_ms, dispatcher_.active_ms()));
  dispatcher_.letters().Describe(now_ms, statistics);
  *statistics->mutable_counters() = counters_;
  *statistics->mutable_rates() = rates_.At(now_ms);
  if (const std::optional<ConsumerId> active = dispatcher_.consumers().single_active_consumer()) {
    info.set_active_session(active->session);
    info.set_active_consumer(active->consumer);
  }
  DescribeProblems({context_, settings_, backlog_, delayed_, feed_status_, topic_records_lost_ms_},
                   now_ms, statistics);
  if (with_cursors)
    for (const auto& [partition, cursor] : cursors_) *info.add_cursors() = cursor;
  return info;
}

}  // namespace varve::server::queues
