// PeerAddressBook: chooses the address at which each other broker is dialled.
#ifndef VARVE_SERVER_CLUSTER_PEER_ADDRESS_BOOK_H_
#define VARVE_SERVER_CLUSTER_PEER_ADDRESS_BOOK_H_

#include <map>
#include <string>
#include <vector>

#include "common/base/types.h"
#include "server/api/peer_service.h"

namespace varve::server {

// A broker is identified by its node id, and its address may have changed since any source named
// it. The book keeps one address per source and node, prefers the newest word, and tries the others
// in turn while the connection is down. The handshake rejects a different broker at an address.
//
// Pure, not thread-safe, and nothing is durable.
class PeerAddressBook {
 public:
  // Each call replaces what that source said before.
  // bootstrap.nodes. A seed is not a peer unless another source names it too.
  void SetSeeds(const std::vector<BrokerInfo>& seeds);
  // The brokers to begin with, or those in the controller's answer to a join.
  void SetIntroduced(const std::vector<BrokerInfo>& brokers);
  void SetMetadata(const std::vector<BrokerInfo>& brokers);
  // The address that the node's running process announces in its heartbeats.
  void NoteAnnounced(NodeId node, const std::string& address);
  // Call periodically with the nodes that have no outgoing connection. A node moves on to its next
  // address unless its address was chosen since the previous call.
  void RetryUnreachable(const std::vector<NodeId>& nodes);

  // The address to dial for each peer.
  [[nodiscard]] std::map<NodeId, std::string> Addresses() const;

 private:
  struct Peer {
    std::string announced, metadata, introduced, seed;  // in order of preference; empty: none
    std::string chosen;                                 // empty: the preferred one
    bool fresh = true;
    // Distinct, in order of preference.
    [[nodiscard]] std::vector<std::string> Candidates() const;
    [[nodiscard]] std::string Current() const;
  };
  void Replace(std::string Peer::*source, const std::vector<BrokerInfo>& brokers);

  std::map<NodeId, Peer> peers_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_PEER_ADDRESS_BOOK_H_
