#include "server/queues/core/delayed_messages.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

constexpr size_t kDelayedPerRead = 256;
constexpr int64_t kHeldDelayPollMs = 10'000;

}  // namespace

std::string DelayedMessages::Prefix(uint64_t generation) const {
  return WithNumber(BacklogKey(queue_, BacklogKind::kDelayed), generation);
}

void DelayedMessages::Add(const NewMessage& message, int64_t due_ms) {
  progress_.set_next_due_ms(size() == 0 ? due_ms : std::min(progress_.next_due_ms(), due_ms));
  progress_.set_count(size() + 1);
  progress_.set_stored_bytes(stored_bytes() + message.bytes.size() + kMessageOverheadBytes);
  progress_.set_body_bytes(body_bytes() + message.body_bytes);
  progress_.set_last_number(progress_.last_number() + 1);
  ChunkBuilder builder;
  builder.Add(message, context_.step.clock_ms());
  pb::QueueChunkIndex index;
  std::string key = WithNumber(Prefix(progress_.generation()), static_cast<uint64_t>(due_ms));
  context_.step.Put(WithNumber(std::move(key), progress_.last_number()),
                    context_.shared.Finish(builder, &index));
}

void DelayedMessages::RetryUnreadable() {
  if (unreadable_.empty() || !due_.empty() || context_.chunks.IsUnreadable(*unreadable_.begin()))
    return;
  progress_.set_next_due_ms(std::min(progress_.next_due_ms(), DueTimeIn(*unreadable_.begin())));
  unreadable_.clear();
}

bool DelayedMessages::Release(absl::FunctionRef<void(const NewMessage&)> enqueue,
                              absl::FunctionRef<void()> on_lost) {
  Step& step = context_.step;
  RetryUnreadable();
  for (; !due_.empty() && step.has_room() && context_.room.ok(); due_.pop_front()) {
    const auto& [key, index] = due_.front();
    // A shared message stays where it is.
    const std::optional<std::string_view> bytes =
        index.shared() != 0 ? std::optional(std::string_view())
                            : context_.chunks.Find(key, 0, index.sizes(0));
    if (!bytes && context_.chunks.IsLost(key)) {
      on_lost();
      Delete(key, index);
      continue;
    }
    if (!bytes && context_.chunks.IsUnreadable(key)) {
      unreadable_.insert(key);
      continue;
    }
    if (!bytes) {
      for (const Due& each : due_)
        if (each.index.shared() == 0) context_.chunks.Want(each.key, each.index.sizes(0));
      return false;
    }
    if (!step.MakeRoomFor(bytes->size())) break;
    NewMessage message{*bytes, index.body_bytes(0), index.priority(), std::nullopt};
    if (!index.ttl_ms().empty()) message.ttl_ms = index.ttl_ms(0);
    if (index.shared() != 0)
      message.shared = {index.shared(), index.shared_positions(0), index.sizes(0)};
    // A step of the clock that was corrected has not shortened the delay.
    const int64_t due_ms = step.clock().Corrected(index.enqueued_ms(), DueTimeIn(key));
    due_ms > step.clock_ms() ? Add(message, due_ms) : enqueue(message);
    context_.shared.Release(index.shared());
    Delete(key, index);
  }
  return true;
}

void DelayedMessages::Delete(const std::string& key, const pb::QueueChunkIndex& index) {
  const size_t own_bytes = index.shared() == 0 ? index.sizes(0) : 0;
  progress_.set_count(size() - 1);
  progress_.set_body_bytes(body_bytes() - std::min<uint64_t>(body_bytes(), index.body_bytes(0)));
  progress_.set_stored_bytes(stored_bytes() - own_bytes - kMessageOverheadBytes);
  context_.chunks.Drop(key);
  context_.step.Delete(key);
}

void DelayedMessages::Clear() {
  if (size() == 0) return;
  context_.sweeper.Add(Prefix(progress_.generation()), Prefix(progress_.generation() + 1));
  progress_.set_generation(progress_.generation() + 1);
  progress_.clear_count();
  progress_.clear_body_bytes();
  progress_.clear_stored_bytes();
  due_.clear();
  unreadable_.clear();
}

bool DelayedMessages::wants_read() const {
  return due_.empty() && next_read_ms() <= context_.step.clock_ms();
}

// Delays must end on time after a night without power, so only an unusual step holds them up.
int64_t DelayedMessages::next_read_ms() const {
  const QueueClock& clock = context_.step.clock();
  if (!clock.times().unusual_step) return next_due_ms();
  return std::max(next_due_ms(), clock.time_ms() + kHeldDelayPollMs);
}

void DelayedMessages::PlanReads(std::vector<StoreRead>* reads) {
  if (!wants_read()) return;
  const uint64_t generation = progress_.generation();
  reads->push_back({WithNumber(Prefix(generation), static_cast<uint64_t>(next_due_ms())),
                    Prefix(generation + 1), kDelayedPerRead + unreadable_.size(),
                    [this](std::vector<Row> rows) { return AddDue(std::move(rows)); }});
}

absl::Status DelayedMessages::AddDue(std::vector<Row> rows) {
  if (rows.empty()) return BadRecord(Prefix(progress_.generation()));
  for (Row& row : rows) {
    if (unreadable_.contains(row.key)) continue;
    progress_.set_next_due_ms(DueTimeIn(row.key));
    if (progress_.next_due_ms() > context_.step.clock_ms()) break;
    VARVE_ASSIGN_OR_RETURN(pb::QueueChunkIndex index, ChunkIndexIn(row));
    due_.push_back({std::move(row.key), std::move(index)});
  }
  return absl::OkStatus();
}

int64_t DelayedMessages::next_due_ms() const {
  if (size() == unreadable_.size()) return kNever;
  if (due_.empty()) return progress_.next_due_ms();
  return std::min(progress_.next_due_ms(), DueTimeIn(due_.front().key));
}

int64_t DelayedMessages::first_due_ms() const {
  return std::min(next_due_ms(), unreadable_.empty() ? kNever : DueTimeIn(*unreadable_.begin()));
}

void DelayedMessages::Save(pb::QueueDelayProgress* progress) const {
  *progress = progress_;
  progress->set_next_due_ms(size() == 0 ? 0 : first_due_ms());
}

}  // namespace varve::server::queues
