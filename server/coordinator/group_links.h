// GroupLinks: how any broker reaches the coordinator of a group.
#ifndef VARVE_SERVER_COORDINATOR_GROUP_LINKS_H_
#define VARVE_SERVER_COORDINATOR_GROUP_LINKS_H_

#include <functional>

#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/partition_host.h"

namespace varve::state::v1 {
class GroupAnswer;
class GroupCall;
}  // namespace varve::state::v1

namespace varve::server {

using GroupCallHandler =
    std::function<void(varve::state::v1::GroupCall, Reply<varve::state::v1::GroupAnswer>)>;

// Thread-safe. All references outlive it.
class GroupLinks {
 public:
  // `client` is null when this broker is alone.
  GroupLinks(PartitionHost& host, const ClusterView& view, NodeId self, PeerClient* client)
      : host_(host), view_(view), self_(self), client_(client) {}

  // Asks the coordinator that the call names, once. The answer comes on any thread, never from
  // within this function, and only when its effects are durable.
  void Call(varve::state::v1::GroupCall call, Reply<varve::state::v1::GroupAnswer> reply) const;
  // The same for the leader of any log. `here` gets the call unless another broker leads the log.
  void CallLeader(GroupId log, varve::state::v1::GroupCall call, Nanos timeout,
                  const GroupCallHandler& here, Reply<varve::state::v1::GroupAnswer> reply) const;
  // The epoch of the log's leader as this broker knows it, which may be an earlier one. 0: unknown.
  [[nodiscard]] Term LeaderEpochOf(GroupId log) const {
    return view_.LeaderOf(log).value_or(ClusterView::Leader{}).term;
  }

 private:
  PartitionHost& host_;
  const ClusterView& view_;
  const NodeId self_;
  PeerClient* const client_;
};

// Answers another broker's call. `dead_letters` takes those that append dead letters.
void ServeGroupCall(PartitionHost& host, const GroupCallHandler& dead_letters,
                    const GroupPeerRequest& request, Reply<ForwardReply> reply);

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_GROUP_LINKS_H_
