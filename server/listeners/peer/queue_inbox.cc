#include "server/listeners/peer/queue_inbox.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {

absl::Status QueueInbox::Reader::Take(std::string_view chunk) {
  return frames_.Take(chunk, [this](state::v1::LinkPacket& packet) {
    if (inbox_->Deliver(from_, number_, packet)) return absl::OkStatus();
    return MakeError(Reason::PEER_REFUSED, "node ", from_, " has opened another queue stream");
  });
}

absl::StatusOr<QueueInbox::Reader> QueueInbox::Accept(std::shared_ptr<QueueInbox> inbox,
                                                      const PeerHandshake& handshake) {
  if (inbox == nullptr) return MakeError(Reason::STARTING, "the peer broker is starting");
  VARVE_ASSIGN_OR_RETURN(const uint64_t number, inbox->Admit(handshake));
  return Reader(std::move(inbox), handshake.from, number);
}

void QueueInbox::SetIdentity(ClusterId cluster, NodeId node, IsRetiredDirectory is_retired) {
  std::lock_guard lock(mutex_);
  cluster_ = cluster;
  node_ = node;
  is_retired_ = std::move(is_retired);
}

void QueueInbox::SetReceiver(QueueLink::Receiver receiver) {
  std::lock_guard lock(mutex_);
  receiver_ = std::move(receiver);
}

absl::StatusOr<uint64_t> QueueInbox::Admit(const PeerHandshake& handshake) {
  std::lock_guard lock(mutex_);
  if (!receiver_) return MakeError(Reason::STARTING, "the peer broker is starting");
  if (handshake.cluster != cluster_)
    return MakeError(Reason::FOREIGN_CLUSTER, "this broker belongs to cluster ",
                     cluster_.ToString());
  if (handshake.to != node_ || handshake.from == node_)
    return MakeError(Reason::PEER_REFUSED, "this is node ", node_,
                     ", and the stream goes from node ", handshake.from, " to node ", handshake.to);
  VARVE_RETURN_IF_ERROR(CheckCallerDirectory(handshake, is_retired_));
  return ++newest_streams_[handshake.from];
}

bool QueueInbox::Deliver(NodeId from, uint64_t stream, state::v1::LinkPacket& packet) {
  std::lock_guard lock(mutex_);
  if (newest_streams_[from] != stream) return false;
  if (receiver_) receiver_(from, packet);
  return true;
}

}  // namespace varve::server
