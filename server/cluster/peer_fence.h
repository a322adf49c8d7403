// PeerFence: decides whose packets this broker accepts.
// docs/internals/peer_protocol.md, "Fencing".
#ifndef VARVE_SERVER_CLUSTER_PEER_FENCE_H_
#define VARVE_SERVER_CLUSTER_PEER_FENCE_H_

#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

#include "common/env/clock.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {

// Keeps out two kinds of processes: those on a data directory that the cluster has replaced, and
// those on the other side of a recovery from a lost majority. A node's latest heartbeat decides
// about all its packets. Thread-safe; nothing is durable. The references must outlive it.
class PeerFence {
 public:
  using Directories = std::set<std::pair<NodeId, DirectoryId>>;

  PeerFence(const ClusterView& view, const Clock& clock, uint64_t recovery_number)
      : view_(view), clock_(clock), recovery_number_(recovery_number) {}

  // The directories that the metadata lists as retired.
  void SetRetired(Directories retired);
  [[nodiscard]] bool IsListed(NodeId node, const DirectoryId& directory) const;
  // Whether the directory is listed, or is not the registered one although the metadata is current.
  [[nodiscard]] bool IsRetired(NodeId node, const DirectoryId& directory) const;

  // An empty `directory` is unknown.
  bool AdmitsHeartbeat(NodeId from, const DirectoryId& directory, uint64_t recovery_number);
  [[nodiscard]] bool AdmitsPacket(NodeId from) const;

  [[nodiscard]] uint64_t recovery_number() const;
  // While another node is known to have a later recovery, no packet is admitted.
  void NoteRecovery(NodeId node, uint64_t recovery_number);
  [[nodiscard]] std::optional<NodeId> RecoveredPeer() const;
  // Joins a recovery. With `only`, no other node is admitted until the next call.
  void EnterRecovery(uint64_t recovery_number, std::optional<NodeId> only);
  // Admits nothing from now on.
  void Close();

 private:
  // These require the mutex.
  [[nodiscard]] bool IsBehind() const;
  [[nodiscard]] bool IsOpenTo(NodeId node) const;

  const ClusterView& view_;
  const Clock& clock_;
  mutable std::mutex mutex_;  // guards the rest
  uint64_t recovery_number_;
  Directories retired_;
  std::map<NodeId, bool> admitted_;
  struct LaterRecovery {
    NodeId node;
    uint64_t number = 0;
    MonoTime heard;
  } later_;
  std::optional<NodeId> only_;
  bool closed_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_PEER_FENCE_H_
