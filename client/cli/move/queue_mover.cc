#include "client/cli/move/queue_mover.h"

#include <algorithm>
#include <string_view>
#include <variant>

#include "client/cli/core/cli_error.h"
#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// Also the most messages that are stored twice if the command is killed.
constexpr uint64_t kRoundMessages = 500;
constexpr size_t kMoveRequestBytes = size_t{1} << 20;
constexpr size_t kMaxNamedUnfit = 20;  // of each queue

// The smaller of a queue's argument and its policy's key.
uint64_t LengthLimit(const QueueDescription& queue, const std::string& key) {
  uint64_t limit = UINT64_MAX;
  const auto apply = [&limit](const QueueTable& table, std::string_view name) {
    for (const QueueField& field : table) {
      const int64_t* const value = std::get_if<int64_t>(&field.value);
      if (field.name == name && value != nullptr && *value >= 0)
        limit = std::min(limit, static_cast<uint64_t>(*value));
    }
  };
  apply(queue.arguments, "x-" + key);
  apply(queue.effective_policy, key);
  return limit;
}

Status NoRoomInTarget() {
  return SourceError(Reason::QUEUE_FULL, "varve's queue is at its length limit",
                     "Start its consumers or raise the limit. The rest waits at the source.");
}

bool IsUnfit(const Status& refusal) {
  return HasReason(refusal, Reason::MESSAGE_TOO_LARGE, Reason::INVALID_MESSAGE,
                   Reason::REQUEST_TOO_LARGE);
}

}  // namespace

Result<QueueMover::Room> QueueMover::RoomInTarget() const {
  const Result<QueueDescription> queue = parts_->target.Describe(name_);
  if (HasReason(queue.status(), Reason::UNKNOWN_QUEUE, Reason::UNKNOWN_VIRTUAL_HOST))
    return SourceError(
        Reason::UNKNOWN_QUEUE, "varve has no queue of this name",
        name_.starts_with("amq.")
            ? "Let its consumers empty it, because only the broker gives such names."
            : "Create it with 'varve definitions import', and run the command again.");
  if (!queue.ok()) return queue.status();
  const QueueStatistics& held = queue->statistics;
  const auto left = [](uint64_t limit, uint64_t used) {
    return limit == UINT64_MAX ? limit : limit - std::min(limit, used);
  };
  const uint64_t max_bytes = LengthLimit(*queue, "max-length-bytes");
  return Room{left(LengthLimit(*queue, "max-length"),
                   held.ready + held.delayed + held.unacknowledged + held.refused_dead_letters),
              left(max_bytes, held.ready_bytes),
              std::min<uint64_t>(max_bytes, limits::kMaxBatchBytes)};
}

Status QueueMover::CheckTarget() const {
  const Result<Room> room = RoomInTarget();
  if (!room.ok()) return room.status();
  return room->messages < depth_.ready || room->bytes == 0 ? NoRoomInTarget() : Status();
}

Status QueueMover::Measure() {
  const Result<SourceDepth> depth = parts_->source.Depth(name_);
  if (depth.ok()) depth_ = *depth;
  return depth.status();
}

Result<uint64_t> QueueMover::MoveRound() {
  const Result<Room> found = RoomInTarget();
  if (!found.ok()) return found.status();
  Room room = *found;
  if (room.messages == 0 || room.bytes < awaited_bytes_) return NoRoomInTarget();
  awaited_bytes_ = 0;
  // If varve refuses this user, only the one message of the first round goes back.
  uint64_t count = std::min({moved_ == 0 ? 1 : kRoundMessages, depth_.ready, room.messages});
  if (room.bytes != UINT64_MAX) count = std::min(count, 1 + room.bytes / (2 * largest_body_ + 1));
  if (count == 0) return uint64_t{0};

  Status status = parts_->source.BeginRound(name_, static_cast<uint16_t>(count), may_subscribe_);
  if (!status.ok()) return status;
  fates_.clear();
  while (status.ok()) {
    Result<std::vector<MovedMessage>> taken = parts_->source.Take(kMoveRequestBytes);
    if (taken.ok() && taken->empty()) break;
    status = taken.ok() ? Store(*std::move(taken), room) : taken.status();
  }
  const Status ended = parts_->source.EndRound(fates_);
  // A quorum queue with a single active consumer refuses basic.get, and is never auto-delete.
  if (HasReason(status, Reason::QUEUE_LOCKED) && !std::exchange(may_subscribe_, true))
    return MoveRound();
  const bool broke =
      status.ok() ? !ended.ok() : status.retryable() && !HasReason(status, Reason::QUEUE_FULL);
  failed_rounds_ = broke ? failed_rounds_ + 1 : 0;
  const auto moved = static_cast<uint64_t>(std::ranges::count(fates_, MessageFate::kStored));
  const auto kept = static_cast<uint64_t>(std::ranges::count(fates_, MessageFate::kKept));
  moved_ += moved;
  depth_.kept += kept;
  depth_.ready -= std::min(depth_.ready, moved + kept);
  if (!status.ok() || !ended.ok()) return status.ok() ? ended : status;
  return moved + kept;
}

Status QueueMover::Store(std::vector<MovedMessage> messages, Room& room) {
  Status full;
  std::vector<MovedMessage> fitting;
  std::vector<size_t> indexes;
  for (MovedMessage& message : messages) {
    const uint64_t bytes = message.body.size();
    const size_t index = fates_.size();
    fates_.push_back(MessageFate::kReturned);
    if (bytes > room.largest_body) {
      Keep(message, index, StrCat("varve's queue takes at most ", room.largest_body, " bytes"));
      continue;
    }
    largest_body_ = std::max(largest_body_, bytes);
    if (bytes > room.bytes) {
      awaited_bytes_ = bytes;
      full = NoRoomInTarget();
      break;
    }
    if (room.bytes != UINT64_MAX) room.bytes -= bytes;
    fitting.push_back(std::move(message));
    indexes.push_back(index);
  }
  const Status sent = Send(std::move(fitting), std::move(indexes));
  return sent.ok() ? full : sent;
}

// It holds the messages while it retries, so that they do not use up their deliveries.
Status QueueMover::Send(std::vector<MovedMessage> messages, std::vector<size_t> indexes) {
  while (!messages.empty()) {
    const Result<std::vector<Status>> results = parts_->target.SendMoved(name_, messages);
    // One unfit message makes varve refuse the whole request.
    if (IsUnfit(results.status()) && messages.size() > 1) break;
    Status error;
    std::vector<MovedMessage> failed;
    std::vector<size_t> failed_indexes;
    for (size_t i = 0; i < messages.size(); ++i) {
      const Status result = results.ok() ? (*results)[i] : results.status();
      if (result.ok()) {
        fates_[indexes[i]] = MessageFate::kStored;
        parts_->on_stored(messages[i].body.size());
      } else if (IsUnfit(result)) {
        Keep(messages[i], indexes[i], result.message());
      } else {
        failed.push_back(std::move(messages[i]));
        failed_indexes.push_back(indexes[i]);
        if (error.ok()) error = result;
      }
    }
    if (error.ok() || !error.retryable() || !parts_->retry(error)) return error;
    messages = std::move(failed);
    indexes = std::move(failed_indexes);
  }
  for (size_t i = 0; i < messages.size(); ++i)
    if (Status status = Send({std::move(messages[i])}, {indexes[i]}); !status.ok()) return status;
  return {};
}

void QueueMover::Keep(const MovedMessage& message, size_t index, std::string_view why) {
  fates_[index] = MessageFate::kKept;
  const std::string id = parts_->source.IdOf(index);
  std::string text = StrCat("the message ", id.empty() ? "without an id" : QuoteText(id),
                            ", with the routing key ", QuoteText(message.routing_key),
                            " and a body of ", message.body.size(), " bytes: ", why);
  if (unfit_.size() < kMaxNamedUnfit && std::ranges::find(unfit_, text) == unfit_.end())
    unfit_.push_back(std::move(text));
}

}  // namespace varve::cli
