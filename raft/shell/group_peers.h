// What a Raft group asks of its node, and hears from it, about the nodes of its other replicas.
#ifndef VARVE_RAFT_SHELL_GROUP_PEERS_H_
#define VARVE_RAFT_SHELL_GROUP_PEERS_H_

#include <optional>
#include <vector>

#include "common/env/clock.h"
#include "raft/core/message.h"
#include "raft/shell/packet.h"

namespace varve::raft {

// A leadership of this node, as it is told to the others.
struct Leadership {
  Term term;
  std::vector<NodeId> followers;  // nodes of the other replicas
  bool vouched = false;           // the node's heartbeats are to stand in for the group's
  bool operator==(const Leadership&) const = default;
};

// The node's side. Thread-safe; nothing blocks, nothing calls back from within.
class GroupPeers {
 public:
  virtual ~GroupPeers() = default;
  // Each may be lost, doubled or late.
  virtual void Send(std::vector<Message> messages) = 0;
  // On the bulk lane, behind messages that wait.
  virtual void SendPiece(PieceMessage piece) = 0;
  // This node leads the group, or (nullopt) does not any more. Where it is to be vouched for,
  // kConfirmed follows anew for each follower.
  virtual void SetLeadership(GroupId group, std::optional<Leadership> leadership) = 0;
  // The group is new here: it is told again who vouches for it, if anybody does.
  virtual void Ask(GroupId group) = 0;
  // Whether heartbeats of the node arrive. Each change to true is followed by kLive.
  [[nodiscard]] virtual bool IsLive(NodeId node) const = 0;
};

// News for a group of this node.
struct PeerNews {
  enum class Kind : uint8_t {
    kVouched,    // `node` leads the group in `term`, and its heartbeats say so from now on
    kUnvouched,  // not any more: time counts again
    kConfirmed,  // to a leader: `node` lives, and knows that the group is vouched for in `term`
    kSilent,     // to a leader: not any more; it does not answer, or was started anew
    kLost,       // the process of `node` is gone
    kLive,       // heartbeats of `node` arrive, for the first time or again
    kTookBytes,  // `node` took bytes of entries that were under way for long
  };
  Kind kind = Kind::kUnvouched;
  GroupId group;
  NodeId node;
  Term term;
  Nanos unheard = 0;  // kUnvouched: for so long already nothing was heard of `node`
};

// The way to the groups of this node. Thread-safe; posts to the shards of the groups.
class GroupRouter {
 public:
  virtual ~GroupRouter() = default;
  // Messages of one packet; those to groups that are not here are dropped.
  virtual void Deliver(std::vector<Message> messages) = 0;
  virtual void DeliverPieces(std::vector<PieceMessage> pieces) = 0;
  virtual void Tell(std::vector<PeerNews> news) = 0;
  // Passes an event about `node`, kLost or kLive, to every group here.
  virtual void TellAll(PeerNews::Kind kind, NodeId node) = 0;
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_GROUP_PEERS_H_
