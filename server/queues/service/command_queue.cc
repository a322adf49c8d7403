#include "server/queues/service/command_queue.h"

#include <algorithm>

#include "common/base/limits.h"
#include "common/log/entry.h"
#include "server/queues/core/message.h"

namespace varve::server::queueing {
namespace {

// The unanswered commands that a leader holds for one broker, and the size of one request. A
// single command or group may exceed both.
constexpr size_t kSessionWindowBytes = 4 * limits::kMiB;
constexpr size_t kSessionRequestBytes = 512 * limits::kKiB;
constexpr size_t kCommandOverheadBytes = 128;

}  // namespace

void CommandQueue::Add(pb::QueueCommand command, std::shared_ptr<const pb::QueuePublish> publish,
                       CommandDone done) {
  command.set_sequence(first_ + commands_.size());
  commands_.push_back({std::move(command), std::move(publish), std::move(done)});
}

void CommandQueue::EndGroup() {
  for (size_t i = group_start_; i + 1 < commands_.size(); ++i)
    commands_[i].command.set_joined(true);
}

size_t CommandQueue::MessageBytesOfGroup(size_t first) const {
  size_t bytes = 0;
  for (size_t i = first; i < commands_.size(); ++i) {
    if (commands_[i].publish) bytes += commands_[i].publish->message().size();
    if (!commands_[i].command.joined()) break;
  }
  return bytes;
}

bool CommandQueue::Fill(pb::QueueSessionRequest* request, size_t sharers,
                        absl::FunctionRef<bool(size_t bytes)> may_send_large) {
  size_t bytes = 0;
  bool joined = false;
  const pb::QueuePublish* shared = nullptr;  // the message of the last command, if others repeat it
  for (next_to_send_ = std::max(next_to_send_, first_); next_to_send_ - first_ < commands_.size();
       ++next_to_send_) {
    Entry& entry = commands_[next_to_send_ - first_];
    if (entry.answered) continue;
    const bool repeats = shared != nullptr && shared == entry.publish.get();
    entry.large_bytes = 0;
    if (!joined && !repeats) {
      if (bytes_in_flight_ >= kSessionWindowBytes / sharers || bytes >= kSessionRequestBytes) break;
      const size_t group = MessageBytesOfGroup(next_to_send_ - first_);
      if (group > LargePublishWindow::kLargeBytes) {
        if (!may_send_large(group)) break;
        entry.large_bytes = group;
        large_bytes_ += group;
      }
    }
    pb::QueueCommand& command = *request->add_commands();
    command = entry.command;
    shared = command.publish().audience() != 0 ? entry.publish.get() : nullptr;
    if (repeats) {
      command.mutable_publish()->clear_audience();
      command.mutable_publish()->set_repeats(true);
    } else if (entry.publish) {
      command.mutable_publish()->MergeFrom(*entry.publish);
    }
    entry.bytes = kCommandOverheadBytes +
                  (entry.publish ? command.publish().message().size() : command.ByteSizeLong());
    joined = command.joined();
    bytes += entry.bytes;
    bytes_in_flight_ += entry.bytes;
  }
  return bytes > 0;
}

void CommandQueue::Rewind() {
  next_to_send_ = next_to_commit_ = first_;
  bytes_in_flight_ = large_bytes_ = 0;
}

void CommandQueue::ListSettling(pb::QueueAttach* attach) const {
  for (const Entry& entry : commands_) {
    if (entry.answered || !entry.command.has_settle()) continue;
    pb::QueueMessageIds& held = *attach->add_held();
    held.set_queue_id(entry.command.queue_id());
    held.set_settle_sequence(entry.command.sequence());
    *held.mutable_ids() = entry.command.settle().ids();
  }
}

void CommandQueue::OnReply(pb::QueueReply& reply) {
  Finish(reply.sequence(), queues::FromQueueError(reply.error()), reply);
}

void CommandQueue::OnCommitted(uint64_t through) {
  pb::QueueReply none;
  while (true) {
    next_to_commit_ = std::max(next_to_commit_, first_);
    if (next_to_commit_ > through || next_to_commit_ >= next_to_send_) return;
    const Entry& entry = commands_[next_to_commit_ - first_];
    const uint64_t sequence = next_to_commit_++;
    if (entry.publish || entry.command.has_settle()) Finish(sequence, absl::OkStatus(), none);
  }
}

void CommandQueue::Finish(uint64_t sequence, const absl::Status& status, pb::QueueReply& reply) {
  if (sequence < first_ || sequence >= next_to_send_) return;
  Entry& entry = commands_[sequence - first_];
  if (std::exchange(entry.answered, true)) return;
  bytes_in_flight_ -= entry.bytes;
  large_bytes_ -= entry.large_bytes;
  entry.publish.reset();
  entry.command.clear_kind();
  CommandDone done = std::exchange(entry.done, nullptr);
  for (; !commands_.empty() && commands_.front().answered; ++first_) commands_.pop_front();
  if (done) done(status, reply);
}

void CommandQueue::FailAll(const absl::Status& why) {
  std::deque<Entry> failed = std::exchange(commands_, {});
  first_ += failed.size();
  Rewind();
  for (Entry& entry : failed) {
    pb::QueueReply none;
    if (entry.done) entry.done(why, none);
  }
}

}  // namespace varve::server::queueing
