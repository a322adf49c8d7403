// QueueInbox: the accepting side of the queue streams of other brokers.
#ifndef VARVE_SERVER_PEER_QUEUE_INBOX_H_
#define VARVE_SERVER_PEER_QUEUE_INBOX_H_

#include <grpcpp/generic/async_generic_service.h>

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>

#include "absl/status/statusor.h"
#include "server/api/queue_link.h"
#include "server/peer/peer_handshake.h"

namespace varve::server {

// The messages of this method are chunks of one byte stream, which LinkFrameReader reads.
inline constexpr char kQueueStreamMethod[] = "/varve.internal.v1.PeerLink/Queues";

// Thread-safe. Each stream shares ownership of it until gRPC is done with the stream.
class QueueInbox {
 public:
  // `inbox` null: the stream is refused with STARTING.
  static grpc::ServerGenericBidiReactor* Open(std::shared_ptr<QueueInbox> inbox,
                                              grpc::CallbackServerContext* context);

  void SetIdentity(ClusterId cluster, NodeId node);
  void SetReceiver(QueueLink::Receiver receiver);

 private:
  class Stream;
  // Returns the number of the new stream, which replaces the sender's former one.
  absl::StatusOr<uint64_t> Admit(const PeerHandshake& handshake);
  // False if the stream has been replaced.
  bool Deliver(NodeId from, uint64_t stream, state::v1::LinkPacket& packet);

  std::mutex mutex_;  // held while the receiver runs
  ClusterId cluster_;
  NodeId node_;
  QueueLink::Receiver receiver_;
  std::map<NodeId, uint64_t> newest_streams_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PEER_QUEUE_INBOX_H_
