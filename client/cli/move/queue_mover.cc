#include "client/cli/move/queue_mover.h"

#include <algorithm>
#include <string_view>
#include <variant>

namespace varve::cli {
namespace {

// Also the most messages that are stored twice if the command is killed.
constexpr uint64_t kRoundMessages = 500;
constexpr size_t kMoveRequestBytes = size_t{1} << 20;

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

}  // namespace

QueueMover::Room QueueMover::RoomIn(const QueueDescription& queue) {
  const QueueStatistics& held = queue.statistics;
  const auto left = [](uint64_t limit, uint64_t used) {
    return limit == UINT64_MAX ? limit : limit - std::min(limit, used);
  };
  return {left(LengthLimit(queue, "max-length"),
               held.ready + held.delayed + held.unacknowledged + held.refused_dead_letters),
          left(LengthLimit(queue, "max-length-bytes"), held.ready_bytes)};
}

Status QueueMover::Measure() {
  const Result<SourceDepth> depth = parts_->source.Depth(name_);
  if (depth.ok()) depth_ = *depth;
  return depth.status();
}

Result<uint64_t> QueueMover::MoveRound() {
  const Result<QueueDescription> queue = parts_->target.Describe(name_);
  if (queue.status().reason() == "UNKNOWN_QUEUE")
    return SourceError(Reason::UNKNOWN_QUEUE, "varve has no queue of this name",
                       "Create it with 'varve definitions import', and run the command again.");
  if (!queue.ok()) return queue.status();
  Room room = RoomIn(*queue);
  if (room.messages == 0 || room.bytes < awaited_bytes_) return NoRoomInTarget();
  awaited_bytes_ = 0;
  // If varve refuses this user, only the one message of the first round goes back.
  uint64_t count = std::min({moved_ == 0 ? 1 : kRoundMessages, depth_.ready, room.messages});
  if (room.bytes != UINT64_MAX) count = std::min(count, 1 + room.bytes / (2 * largest_body_ + 1));
  if (count == 0) return uint64_t{0};

  Status status = parts_->source.BeginRound(name_, static_cast<uint16_t>(count), may_subscribe_);
  if (!status.ok()) return status;
  std::vector<bool> stored;
  while (status.ok()) {
    Result<std::vector<MovedMessage>> taken = parts_->source.Take(kMoveRequestBytes);
    if (taken.ok() && taken->empty()) break;
    status = taken.ok() ? Store(*std::move(taken), room, stored) : taken.status();
  }
  const Status ended = parts_->source.EndRound(stored);
  // A quorum queue with a single active consumer refuses basic.get, and is never auto-delete.
  if (status.reason() == "QUEUE_LOCKED" && !std::exchange(may_subscribe_, true)) return MoveRound();
  const bool broke =
      status.ok() ? !ended.ok() : status.retryable() && status.reason() != "QUEUE_FULL";
  failed_rounds_ = broke ? failed_rounds_ + 1 : 0;
  const auto moved = static_cast<uint64_t>(std::count(stored.begin(), stored.end(), true));
  moved_ += moved;
  depth_.ready -= std::min(depth_.ready, moved);
  if (!status.ok() || !ended.ok()) return status.ok() ? ended : status;
  return moved;
}

Status QueueMover::Store(std::vector<MovedMessage> messages, Room& room,
                         std::vector<bool>& stored) {
  Status full;
  for (size_t i = 0; i < messages.size(); ++i) {
    const uint64_t bytes = messages[i].body.size();
    largest_body_ = std::max(largest_body_, bytes);
    if (bytes > room.bytes) {
      awaited_bytes_ = bytes;
      full = NoRoomInTarget();
      messages.resize(i);
    } else if (room.bytes != UINT64_MAX) {
      room.bytes -= bytes;
    }
  }
  const Status sent = messages.empty() ? Status() : Send(messages, stored);
  return sent.ok() ? full : sent;
}

// It keeps the messages while it retries, so that they do not use up their deliveries.
Status QueueMover::Send(const std::vector<MovedMessage>& messages, std::vector<bool>& stored) {
  const size_t first = stored.size();
  stored.resize(first + messages.size());
  std::vector<MovedMessage> rest;
  for (const std::vector<MovedMessage>* sending = &messages;; sending = &rest) {
    const Result<std::vector<Status>> results = parts_->target.SendMoved(name_, *sending);
    Status error = results.status();
    std::vector<MovedMessage> failed;
    for (size_t i = 0, sent = 0; i < messages.size(); ++i) {
      if (stored[first + i]) continue;
      const Status& result = results.ok() ? (*results)[sent++] : error;
      stored[first + i] = result.ok();
      if (result.ok()) {
        parts_->on_stored(messages[i].body.size());
        continue;
      }
      failed.push_back(messages[i]);
      if (error.ok()) error = result;
    }
    if (error.ok() || !error.retryable() || !parts_->retry(error)) return error;
    rest = std::move(failed);
  }
}

}  // namespace varve::cli
