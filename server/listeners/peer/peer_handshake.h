// The first words of a connection between brokers.
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_HANDSHAKE_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_HANDSHAKE_H_

#include <grpcpp/grpcpp.h>

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "raft/transport.h"

namespace varve::server {

// docs/internals/peer_protocol.md, "Connections". Another one is refused.
inline constexpr uint32_t kPeerProtocolVersion = 1;
absl::Status CheckProtocolVersion(uint32_t version);

// What the side that connects says. `to` is the node that it means to reach: an address may have
// gone to another one.
struct PeerHandshake {
  ClusterId cluster;
  NodeId from;
  NodeId to;
  uint64_t process_epoch = 0;  // of `from`
  raft::Lane lane = raft::Lane::kControl;
  DirectoryId directory = {};  // of `from`
};

// Whether the cluster has replaced that directory of the node. Thread-safe.
using IsRetiredDirectory = std::function<bool(NodeId, const DirectoryId&)>;
// PEER_REFUSED if the connection comes from a retired directory. `is_retired` may be empty.
absl::Status CheckCallerDirectory(const PeerHandshake& handshake,
                                  const IsRetiredDirectory& is_retired);

// A unary call names the caller's cluster, once it has one: an address may have passed to a broker
// of another cluster, whose partitions and producer ids have the same numbers.
void WriteCallerCluster(ClusterId cluster, grpc::ClientContext* context);
// FOREIGN_CLUSTER if both sides name a cluster and they differ.
absl::Status CheckCallerCluster(const std::multimap<grpc::string_ref, grpc::string_ref>& metadata,
                                ClusterId ours);
absl::Status CheckCallerCluster(ClusterId theirs, ClusterId ours);

// A call without TLS carries a pass (CallPasses) where the other broker requires proofs.
void WriteCallPass(const std::string& pass, grpc::ClientContext* context);
// Empty if the call has none.
std::string_view ReadCallPass(const std::multimap<grpc::string_ref, grpc::string_ref>& metadata);
// The answer to a call without a valid pass. It is STARTING, which callers try again.
absl::Status PassDemand();
bool IsPassDemand(const absl::Status& status);

std::string_view NameOf(raft::Lane lane);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_HANDSHAKE_H_
