#include "server/listeners/peer/peer_queue_link.h"

#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "common/base/bytes.h"
#include "server/listeners/peer/peer_link.h"
#include "server/listeners/peer/queue_inbox.h"
#include "server/listeners/peer/queue_stream.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server {
namespace {

class StreamQueueLink final : public PeerQueueLink {
 public:
  StreamQueueLink(const CertificateStore* tls, PeerSecrets* secrets)
      : tls_(tls), secrets_(secrets) {}
  ~StreamQueueLink() override {
    for (const auto& [node, opened] : streams_) opened.stream->Close();
    live_->WaitForNone();
  }

  void Start(const PeerHandshake& self, IsRetiredDirectory is_retired,
             std::shared_ptr<LinkThreads> threads) override {
    inbox_->SetIdentity(self.cluster, self.from, std::move(is_retired));
    std::lock_guard lock(mutex_);
    handshake_ = self;
    handshake_.lane = raft::Lane::kBulk;
    threads_ = std::move(threads);
  }
  [[nodiscard]] std::shared_ptr<QueueInbox> inbox() const override { return inbox_; }
  void SetReceiver(Receiver receiver) override { inbox_->SetReceiver(std::move(receiver)); }

  void Send(NodeId to, const std::string& address, const state::v1::LinkPacket& packet) override {
    const size_t size = packet.ByteSizeLong();
    std::string bytes(sizeof(uint32_t) + size, '\0');
    StoreLittle(bytes.data(), static_cast<uint32_t>(size));
    packet.SerializeWithCachedSizesToArray(reinterpret_cast<uint8_t*>(bytes.data()) +
                                           sizeof(uint32_t));
    StreamTo(to, address)->Send(SharedBytes::Take(std::move(bytes)));
  }

 private:
  struct Opened {
    std::shared_ptr<QueueStream> stream;
    std::string address;
    MonoTime at;
  };

  // A stream that failed at once is not replaced at once.
  std::shared_ptr<QueueStream> StreamTo(NodeId to, const std::string& address) {
    std::lock_guard lock(mutex_);
    Opened& opened = streams_[to];
    if (opened.stream != nullptr) {
      const bool is_due =
          opened.stream->IsBroken() && RealClock().Now() - opened.at >= 2 * kFirstBackoff;
      if (!is_due && opened.address == address) return opened.stream;
      opened.stream->Close();
    }
    handshake_.to = to;
    opened = {OpenDirectQueueStream(*threads_, {tls_, live_, handshake_, address, secrets_}),
              address, RealClock().Now()};
    return opened.stream;
  }

  const CertificateStore* const tls_;
  PeerSecrets* const secrets_;
  const std::shared_ptr<QueueInbox> inbox_ = std::make_shared<QueueInbox>();
  const std::shared_ptr<LiveCalls> live_ = std::make_shared<LiveCalls>();
  std::mutex mutex_;  // guards the rest
  PeerHandshake handshake_;
  std::shared_ptr<LinkThreads> threads_;
  std::map<NodeId, Opened> streams_;
};

}  // namespace

std::unique_ptr<PeerQueueLink> NewPeerQueueLink(const CertificateStore* tls, PeerSecrets* secrets) {
  return std::make_unique<StreamQueueLink>(tls, secrets);
}

}  // namespace varve::server
