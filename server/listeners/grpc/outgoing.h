// Outgoing: what a stream has yet to send, and how the stream ends.
#ifndef VARVE_SERVER_LISTENERS_GRPC_OUTGOING_H_
#define VARVE_SERVER_LISTENERS_GRPC_OUTGOING_H_

#include <grpcpp/grpcpp.h>

#include <deque>
#include <mutex>
#include <optional>
#include <type_traits>
#include <utility>

#include "server/api/gate.h"
#include "server/listeners/grpc/external_rewriter.h"
#include "server/listeners/grpc/transport/shard_completion.h"

namespace varve::server {

// gRPC allows one write under way per stream. Thread-safe. A client that does not read, or asks
// faster than shards answer, must not make queues grow: the stream reads no further requests while
// too much waits, for itself or for its whole connection, and takes what it sends unasked from
// queued_bytes(). After End nothing more is queued; the stream finishes when what was queued is
// written, or at once after Abort.
template <class Reactor, class Message>
class Outgoing {
 public:
  // Requests are read into `request`. A stream that can name a leader passes DoorParts::external.
  Outgoing(Reactor& reactor, Gate& gate, ClientRef client, grpc::ByteBuffer* request,
           const ExternalRewriter* external = nullptr)
      : reactor_(reactor),
        gate_(gate),
        client_(std::move(client)),
        request_(request),
        external_(external) {}

  // A request was read that one Answer will follow.
  void Expect() {
    std::lock_guard lock(mutex_);
    expected_.push_back(gate_.Charge(client_, MemoryUse::kReplies, kMessageOverheadBytes));
  }
  void Answer(Message message) {
    std::lock_guard lock(mutex_);
    expected_.pop_back();
    Queue(std::move(message));
  }
  // For a message that is only repeated later: it is dropped while the client does not keep up.
  void SendUnlessBehind(Message message) {
    std::lock_guard lock(mutex_);
    if (queue_.size() <= kMostRepeated && !gate_.Exhausted(client_, MemoryUse::kReplies))
      Queue(std::move(message));
  }
  void Send(Message message) {
    std::lock_guard lock(mutex_);
    Queue(std::move(message));
  }
  void End(grpc::Status status) {
    if (external_ != nullptr) external_->Rewrite(&status);
    std::lock_guard lock(mutex_);
    if (!end_) end_ = std::move(status);
    Advance();
  }
  // Drops what waits: the client does not read, or is gone.
  void Abort(grpc::Status status) {
    if (external_ != nullptr) external_->Rewrite(&status);
    std::lock_guard lock(mutex_);
    if (finished_) return;
    end_ = std::move(status);
    while (queue_.size() > (writing_ ? 1u : 0u)) {
      queued_bytes_ -= queue_.back().bytes;
      queue_.pop_back();
    }
    // A write that hangs ends with the call: finish does not wait for it.
    finished_ = true;
    reactor_.Finish(*end_);
  }
  // Reads the next request, now or once enough has been written. Any thread may call this: under
  // the lock, no read can begin after the stream has finished.
  void ReadNext() {
    std::lock_guard lock(mutex_);
    read_waits_ = true;
    ReadIfDue();
  }
  // From OnWriteDone.
  void Written(bool ok) {
    std::lock_guard lock(mutex_);
    queued_bytes_ -= queue_.front().bytes;
    queue_.pop_front();
    writing_ = false;
    ++written_;
    if (!ok && !finished_) {
      queue_.clear();
      queued_bytes_ = 0;
      if (!end_) end_ = grpc::Status(grpc::StatusCode::CANCELLED, "the client went away");
    }
    Advance();
    ReadIfDue();
  }
  // What waits, the message being written included.
  [[nodiscard]] size_t queued_bytes() const {
    std::lock_guard lock(mutex_);
    return queued_bytes_;
  }
  // To be asked at regular intervals: whether one write has been under way at the last three looks,
  // because the client does not read.
  [[nodiscard]] bool Stuck() {
    std::lock_guard lock(mutex_);
    const bool same = writing_ && written_ == written_at_look_;
    stuck_looks_ = same ? stuck_looks_ + 1 : 0;
    written_at_look_ = written_;
    return stuck_looks_ >= 2;
  }

 private:
  struct Queued {
    Message message;
    size_t bytes = 0;
    MemoryPermit memory;
  };
  static constexpr size_t kMostWaiting = 8192;
  // More than one message for each partition of a subscription.
  static constexpr size_t kMostRepeated = 32'768;
  // The memory of a message object, or of a request in flight, besides its bytes.
  static constexpr size_t kMessageOverheadBytes = 512;

  static size_t BytesOf(const Message& message) {
    if constexpr (std::is_same_v<Message, grpc::ByteBuffer>)
      return message.Length();
    else
      return message.ByteSizeLong();
  }
  // While anything waits, a later Written tries again.
  void ReadIfDue() {
    const size_t waiting = queue_.size() + expected_.size();
    if (!read_waits_ || finished_ || waiting > kMostWaiting) return;
    if (waiting > 0 && gate_.Exhausted(client_, MemoryUse::kReplies)) return;
    read_waits_ = false;
    reactor_.StartRead(request_);
  }
  void Queue(Message message) {
    if (end_ || finished_) return;
    if constexpr (!std::is_same_v<Message, grpc::ByteBuffer>) {
      if (external_ != nullptr) external_->Rewrite(&message);
    }
    const size_t bytes = BytesOf(message);
    queue_.push_back({std::move(message), bytes,
                      gate_.Charge(client_, MemoryUse::kReplies, bytes + kMessageOverheadBytes)});
    queued_bytes_ += bytes;
    Advance();
  }
  void Advance() {
    if (finished_ || writing_) return;
    if (!queue_.empty()) {
      writing_ = true;
      grpc::WriteOptions options;
      if (queue_.size() > 1) options.set_buffer_hint();  // one system call with those behind it
      completion_.Start([&] { reactor_.StartWrite(&queue_.front().message, options); });
    } else if (end_) {
      finished_ = true;
      reactor_.Finish(*end_);
    }
  }

  Reactor& reactor_;
  Gate& gate_;
  const ClientRef client_;
  grpc::ByteBuffer* const request_;
  const ExternalRewriter* const external_;
  const ShardCompletion completion_;
  mutable std::mutex mutex_;
  std::deque<Queued> queue_;
  size_t queued_bytes_ = 0;
  std::deque<MemoryPermit> expected_;
  bool read_waits_ = false;
  std::optional<grpc::Status> end_;
  bool writing_ = false;
  bool finished_ = false;
  uint64_t written_ = 0;
  uint64_t written_at_look_ = 0;
  int stuck_looks_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_OUTGOING_H_
