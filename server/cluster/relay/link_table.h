// LinkTable: which links between brokers work, and the route to each broker.
#ifndef VARVE_SERVER_CLUSTER_RELAY_LINK_TABLE_H_
#define VARVE_SERVER_CLUSTER_RELAY_LINK_TABLE_H_

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "common/env/clock.h"
#include "raft/transport.h"
#include "server/cluster/relay/relay_frame.h"

namespace varve::server {

// A link works when each of its brokers is connected to the other and hears it, so a one-way cut
// moves both directions to a relay. Nodes must have been added. Pure; not thread-safe.
class LinkTable {
 public:
  static constexpr Nanos kReviewInterval = 100 * kMillisecond;
  // A large cluster lengthens this and kRerouteAfter, by raft::HeartbeatStretch.
  static constexpr Nanos kSilence = 400 * kMillisecond;
  // Longer than the longest pause between attempts to connect, so that a restart needs no relay.
  static constexpr Nanos kRerouteAfter = 1500 * kMillisecond;
  // Longer than the keepalive timeout: whatever was stuck in the link has arrived or is lost.
  static constexpr Nanos kReturnAfter = 8 * kSecond;

  void Add(NodeId node);
  void Remove(NodeId node);
  void NoteConnection(NodeId node, raft::Lane lane, bool up);
  // Something has arrived on the node's own control connection.
  void NoteHeard(NodeId node, MonoTime now);
  void NoteReport(NodeId node, LinkReport report);
  // The node's host refused a connection. That ends a route whose relay has lost the node too.
  void NoteRefused(NodeId node, MonoTime now);
  // Chooses the routes; call it every kReviewInterval.
  void Review(MonoTime now);

  [[nodiscard]] bool IsConnected(NodeId node, raft::Lane lane) const;
  // Whether this broker has heard the node lately, or another reports a working link to it.
  [[nodiscard]] bool ShowsLife(NodeId node, MonoTime now) const;
  // Whether this broker and its witnesses are a majority. It has heard a witness without a break
  // from `since` until after `silent` had been silent for too long.
  [[nodiscard]] bool HasWitnesses(NodeId silent, MonoTime since, MonoTime now) const;
  [[nodiscard]] LinkReport ReportFor(NodeId node, MonoTime now) const;
  // The relay for `node`, or the node itself.
  [[nodiscard]] NodeId NextHop(NodeId node) const { return links_.at(node).hop; }

 private:
  struct Link {
    std::array<bool, raft::kLanes> up{};
    std::optional<MonoTime> heard;
    MonoTime heard_since;  // the end of its last silence
    LinkReport report;
    NodeId hop;
    NodeId best_hop;
    Nanos best_for = 0;  // counted in reviews, so that a pause of this process changes no route
  };
  [[nodiscard]] bool Hears(NodeId node, MonoTime now) const;
  [[nodiscard]] bool Sees(NodeId node, MonoTime now) const;
  [[nodiscard]] bool Works(NodeId node, MonoTime now) const;
  [[nodiscard]] bool CanRelay(NodeId relay, NodeId to, MonoTime now) const;
  [[nodiscard]] NodeId BestHop(NodeId to, MonoTime now) const;

  std::map<NodeId, Link> links_;
  std::vector<NodeId> working_;  // at the last review
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RELAY_LINK_TABLE_H_
