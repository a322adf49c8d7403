// A QueueStream on a direct connection.
#include <algorithm>
#include <mutex>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/listeners/peer/direct_codec.h"
#include "server/listeners/peer/peer_link.h"
#include "server/listeners/peer/proved_link.h"
#include "server/listeners/peer/queue_stream.h"

namespace varve::server {
namespace {

class DirectQueueStream final : public QueueStream,
                                public LinkHandler,
                                public std::enable_shared_from_this<DirectQueueStream> {
 public:
  DirectQueueStream(LinkThreads& threads, QueueStreamParts parts)
      : parts_(std::move(parts)),
        link_(threads.NewConnection(DirectLinkOptions(LinkClass::kBulk, kAttemptTimeout, {}))) {}

  void Open() {
    parts_.live->Add();
    link_->Send(EncodeQueuesOpening(parts_.handshake));
    DialPeer(link_, {parts_.address, parts_.handshake.to}, parts_.tls, parts_.secrets,
             shared_from_this());
  }

  void Send(const SharedBytes& packet) override {
    const std::lock_guard lock(mutex_);
    if (state_ == State::kAccepted) return Write(packet);
    if (state_ == State::kBroken) return;
    if (early_bytes_ > kMaxQueueBacklogBytes) return Break();
    early_.push_back(packet);
    early_bytes_ += packet.size();
  }
  void Close() override {
    const std::lock_guard lock(mutex_);
    Break();
  }
  bool IsBroken() override {
    const std::lock_guard lock(mutex_);
    return state_ == State::kBroken;
  }

  void OnFrame(LinkFrame frame) override {
    const std::lock_guard lock(mutex_);
    if (state_ != State::kOpening || frame.type != LinkFrameType::kAccept)
      return link_->Close(UnexpectedFrame(frame));
    state_ = State::kAccepted;
    link_->Establish({.max_unsent_bytes = kMaxQueueBacklogBytes});
    for (const SharedBytes& packet : std::exchange(early_, {})) Write(packet);
  }
  void OnEnd(const LinkEnd& /*end*/) override {
    {
      const std::lock_guard lock(mutex_);
      state_ = State::kBroken;
      early_.clear();
    }
    parts_.live->Remove();
  }

 private:
  enum class State : uint8_t { kOpening, kAccepted, kBroken };

  // These two require the mutex.
  void Write(const SharedBytes& packet) {
    for (size_t at = 0; at < packet.size(); at += kQueueChunkBytes) {
      const size_t size = std::min(kQueueChunkBytes, packet.size() - at);
      link_->Send(EncodeLinkFrame(LinkFrameType::kPacket, {}, {packet.Slice(at, size)}));
    }
  }
  void Break() {
    state_ = State::kBroken;
    link_->Close(MakeError(Reason::CANCELLED, "this broker closed the connection"));
  }

  const QueueStreamParts parts_;
  const std::shared_ptr<LinkConnection> link_;

  std::mutex mutex_;  // guards the rest
  State state_ = State::kOpening;
  std::vector<SharedBytes> early_;  // what was sent while the stream was being opened
  size_t early_bytes_ = 0;
};

}  // namespace

std::shared_ptr<QueueStream> OpenDirectQueueStream(LinkThreads& threads, QueueStreamParts parts) {
  auto stream = std::make_shared<DirectQueueStream>(threads, std::move(parts));
  stream->Open();
  return stream;
}

}  // namespace varve::server
