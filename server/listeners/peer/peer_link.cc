#include "server/listeners/peer/peer_link.h"

#include <algorithm>
#include <utility>

#include "common/base/limits.h"

namespace varve::server {
namespace {

// A listener that answers late may send for connections that broke meanwhile. More than this is not
// that.
constexpr size_t kMostWaiting = 8;
// The thread that sends a packet also sends what others add meanwhile. After this many it leaves
// the rest to the loop, so that a shard is not kept from its own work.
constexpr size_t kMostNestedSends = 16;

}  // namespace

PeerLink::PeerLink(LinkParts parts, PeerHandshake handshake, std::string address)
    : parts_(std::move(parts)), handshake_(handshake), address_(std::move(address)) {}

void PeerLink::Start() {
  parts_.loop.Post([self = shared_from_this()] { self->Attempt(); });
}

void PeerLink::Attempt() {
  {
    std::lock_guard lock(mutex_);
    if (closed_) return;
    parts_.live->Add();
  }
  const std::shared_ptr<PacketSender> sender = NewDirectSender(shared_from_this());
  {
    std::lock_guard lock(mutex_);
    // Closed meanwhile: it is cancelled before it begins, and ends like any other.
    if (closed_) sender->Cancel();
    broken_ = false;
    sender_ = sender;
  }
  sender->Begin();
}

void PeerLink::OnAccepted() {
  bool drain = false;
  {
    std::lock_guard lock(mutex_);
    if (closed_ || broken_) return;
    up_ = told_up_ = true;
    drain = PushReady();
  }
  if (drain) parts_.calls->Drain(key());
  parts_.loop.Post([self = shared_from_this()] {
    self->up_since_ = self->parts_.clock.Now();
    self->Report(absl::OkStatus());
  });
}

bool PeerLink::PushReady() {
  return parts_.calls->Push(key(), [key = key()](raft::TransportListener& listener) {
    listener.OnReady(key.first, key.second);
  });
}

void PeerLink::Send(raft::OutgoingPacket packet) {
  std::unique_lock lock(mutex_);
  if (!up_) return;
  if (packet.bytes() > limits::kMaxPeerMessageBytes || waiting_.size() >= kMostWaiting) {
    // Never from a sound sender. The listener must learn that it was not sent.
    up_ = false;
    return sender_->Cancel();
  }
  waiting_.push_back(std::move(packet));
  if (writing_ || !WriteWaiting()) return;
  lock.unlock();
  parts_.calls->Drain(key());
}

bool PeerLink::WriteWaiting() {
  while (!waiting_.empty()) {
    raft::OutgoingPacket next = std::move(waiting_.front());
    waiting_.pop_front();
    writing_ = !sender_->Write(std::move(next));
    if (writing_) return false;
  }
  if (nested_sends_ < kMostNestedSends) {
    const bool drain = PushReady();
    nested_sends_ = drain ? 0 : nested_sends_ + 1;
    return drain;
  }
  nested_sends_ = 0;
  writing_ = true;
  // The sender is up, so the end of its connection is handled after this task.
  parts_.loop.Post([self = shared_from_this()] { self->OnWritten(true); });
  return false;
}

void PeerLink::OnWritten(bool ok) {
  std::unique_lock lock(mutex_);
  writing_ = false;
  if (!ok || !up_ || !WriteWaiting()) return;
  lock.unlock();
  parts_.calls->Drain(key());
}

void PeerLink::OnBroken() {
  std::lock_guard lock(mutex_);
  broken_ = true;
  up_ = false;
}

void PeerLink::OnEnded(LinkEnd end) {
  parts_.loop.Post([self = shared_from_this(), end = std::move(end)] { self->HandleEnd(end); });
}

void PeerLink::HandleEnd(const LinkEnd& end) {
  std::shared_ptr<PacketSender> ended;
  std::deque<raft::OutgoingPacket> dropped;
  const bool was_up = up_since_ != MonoTime{};
  const bool refused = end.kind == LinkEnd::Kind::kRefusedByHost && !was_up;
  bool closed = false;
  bool drain = false;
  {
    std::lock_guard lock(mutex_);
    up_ = writing_ = false;
    dropped.swap(waiting_);
    ended = std::move(sender_);
    closed = closed_;
    told_up_ = false;
    if (!closed)
      drain = parts_.calls->Push(key(), [key = key(), refused](raft::TransportListener& listener) {
        listener.OnDown(key.first, key.second, refused);
      });
  }
  if (drain) parts_.calls->Drain(key());
  ended.reset();
  if (!closed) {
    Report(end.why);
    Retry(was_up);
  }
  up_since_ = MonoTime{};
  // Last: the transport may be destroyed now.
  parts_.live->Remove();
}

void PeerLink::Retry(bool was_up) {
  // At once after a connection that held for a while; one that is made and broken all the time
  // counts as failing.
  if (was_up && parts_.clock.Now() - up_since_ >= kLastBackoff) {
    backoff_ = 0;
    return Start();
  }
  backoff_ = std::clamp(2 * backoff_, kFirstBackoff, kLastBackoff);
  const Nanos jitter =
      static_cast<Nanos>(parts_.random->Below(static_cast<uint64_t>(backoff_ * 2 / 5)));
  parts_.loop.RunAt(parts_.clock.Now() + backoff_ * 4 / 5 + jitter, [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->Attempt();
  });
}

void PeerLink::Report(const absl::Status& status) {
  if (status == reported_) return;
  reported_ = status;
  if (*parts_.report) (*parts_.report)(handshake_.to, handshake_.lane, status);
}

void PeerLink::Close() {
  bool tell = false;
  {
    std::lock_guard lock(mutex_);
    if (std::exchange(closed_, true)) return;
    if (sender_) sender_->Cancel();
    up_ = false;
    tell = std::exchange(told_up_, false);
  }
  if (!tell) return;
  parts_.loop.Post([self = shared_from_this()] {
    if (self->parts_.calls->Push(self->key(), [key = self->key()](auto& listener) {
          listener.OnDown(key.first, key.second, false);
        }))
      self->parts_.calls->Drain(self->key());
  });
}

}  // namespace varve::server
