// QueueInbox: the accepting side of the queue streams of other brokers.
#ifndef VARVE_SERVER_LISTENERS_PEER_QUEUE_INBOX_H_
#define VARVE_SERVER_LISTENERS_PEER_QUEUE_INBOX_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "server/api/queue_link.h"
#include "server/api/queue_types/link_frames.h"
#include "server/listeners/peer/peer_handshake.h"

namespace varve::server {

// Thread-safe. Each stream shares ownership of it.
class QueueInbox {
 public:
  // Takes the bytes of one accepted stream. Not thread-safe.
  class Reader {
   public:
    Reader(std::shared_ptr<QueueInbox> inbox, NodeId from, uint64_t number)
        : inbox_(std::move(inbox)), from_(from), number_(number) {}
    // The stream must be closed after an error.
    absl::Status Take(std::string_view chunk);

   private:
    std::shared_ptr<QueueInbox> inbox_;
    NodeId from_;
    uint64_t number_;
    queues::LinkFrameReader frames_;
  };

  // A null `inbox` refuses the stream with STARTING.
  static absl::StatusOr<Reader> Accept(std::shared_ptr<QueueInbox> inbox,
                                       const PeerHandshake& handshake);

  void SetIdentity(ClusterId cluster, NodeId node, IsRetiredDirectory is_retired);
  void SetReceiver(QueueLink::Receiver receiver);

 private:
  // Returns the number of the new stream, which replaces the sender's former one.
  absl::StatusOr<uint64_t> Admit(const PeerHandshake& handshake);
  // False if the stream has been replaced.
  bool Deliver(NodeId from, uint64_t stream, state::v1::LinkPacket& packet);

  std::mutex mutex_;  // held while the receiver runs
  ClusterId cluster_;
  NodeId node_;
  IsRetiredDirectory is_retired_;
  QueueLink::Receiver receiver_;
  std::map<NodeId, uint64_t> newest_streams_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_QUEUE_INBOX_H_
