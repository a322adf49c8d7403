// PeerLink: the connecting side of one lane to one other broker.
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_LINK_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_LINK_H_

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/random.h"
#include "server/listeners/peer/listener_calls.h"
#include "server/listeners/peer/packet_sender.h"
#include "server/listeners/peer/peer_channel.h"
#include "server/listeners/peer/peer_handshake.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

// Counts what must be gone before the transport is. Thread-safe.
class LiveCalls {
 public:
  void Add() {
    std::lock_guard lock(mutex_);
    ++count_;
  }
  void Remove() {
    std::lock_guard lock(mutex_);
    if (--count_ == 0) none_.notify_all();
  }
  void WaitForNone() {
    std::unique_lock lock(mutex_);
    none_.wait(lock, [this] { return count_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  size_t count_ = 0;
};

// A lane to a node came up (OK), or fails for another reason than before, such as FOREIGN_CLUSTER,
// PEER_REFUSED or UNAVAILABLE.
using LinkReport = absl::AnyInvocable<void(NodeId to, raft::Lane lane, const absl::Status& status)>;

// What all links of a transport share.
struct LinkParts {
  PeerKeepalive keepalive;
  const Clock& clock;
  Executor& loop;  // makes and destroys channels
  std::shared_ptr<ListenerCalls> calls;
  std::shared_ptr<LiveCalls> live;
  std::shared_ptr<Random> random;      // on the loop only
  std::shared_ptr<LinkReport> report;  // called on the loop
  const CertificateStore* tls = nullptr;
  LinkThreads* threads = nullptr;  // valid while `live` counts an attempt
  PeerSecrets* secrets = nullptr;
};

// Makes one attempt after the other, and resolves the address anew for each. Thread-safe.
class PeerLink : public std::enable_shared_from_this<PeerLink> {
 public:
  PeerLink(LinkParts parts, PeerHandshake handshake, std::string address);

  [[nodiscard]] const std::string& address() const { return address_; }
  [[nodiscard]] const PeerHandshake& handshake() const { return handshake_; }
  [[nodiscard]] const LinkParts& parts() const { return parts_; }
  void Start();
  // Dropped while the connection is not up. The listener's OnReady may run before this returns.
  void Send(raft::OutgoingPacket packet);
  // For good. The listener is told that a connection which was up is down; on the loop, before
  // whatever is posted there later.
  void Close();

  // For the PacketSender, on any thread.
  void OnAccepted();
  void OnWritten(bool ok);
  void OnBroken();
  void OnEnded(LinkEnd end);

 private:
  [[nodiscard]] ListenerCalls::Key key() const { return {handshake_.to, handshake_.lane}; }
  // On the loop.
  void Attempt();
  void HandleEnd(const LinkEnd& end);
  void Retry(bool was_up);
  void Report(const absl::Status& status);
  // Under the lock. Both return whether the caller must drain the listener's calls.
  [[nodiscard]] bool WriteWaiting();
  [[nodiscard]] bool PushReady();

  const LinkParts parts_;
  const PeerHandshake handshake_;
  const std::string address_;

  std::mutex mutex_;  // guards what several threads touch: the next ones
  bool closed_ = false;
  bool up_ = false;       // accepted, and not known to be broken
  bool broken_ = false;   // the call has ended, and may be told so before it is told to be accepted
  bool told_up_ = false;  // the listener got OnReady, and no OnDown since
  bool writing_ = false;  // one write is under way
  std::deque<raft::OutgoingPacket> waiting_;
  size_t nested_sends_ = 0;               // in a row, from within a call of the listener
  std::shared_ptr<PacketSender> sender_;  // made and released on the loop

  // On the loop only.
  Nanos backoff_ = 0;
  MonoTime up_since_;
  absl::Status reported_ = absl::UnknownError("");
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_LINK_H_
