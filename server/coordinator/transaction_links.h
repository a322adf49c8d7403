// TransactionLinks: how partitions and the coordinators of transactions reach each other.
#ifndef VARVE_SERVER_COORDINATOR_TRANSACTION_LINKS_H_
#define VARVE_SERVER_COORDINATOR_TRANSACTION_LINKS_H_

#include <string>

#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/partition_host.h"
#include "server/partition/producers/transaction_gate.h"

namespace varve::server {

class Catalogue;

struct TransactionLinksParts {
  PartitionHost& host;
  const Catalogue& catalogue;
  const ClusterView& view;
  NodeId self;
  PeerClient* client = nullptr;  // null: this broker is alone
};

// Thread-safe; answers come on any thread. Asks once: who asks tries again, for leaders move. All
// references outlive it.
class TransactionLinks final : public Enlister {
 public:
  explicit TransactionLinks(const TransactionLinksParts& parts) : parts_(parts) {}

  void Enlist(const std::string& id, const ProducerPair& pair, GroupId partition, bool verify_only,
              Done done) override;
  using MarkDone = absl::AnyInvocable<void(absl::Status)>;
  // Appends the marker to the partition, wherever it is led. OK when it is durable.
  void Mark(GroupId partition, const TransactionMarker& marker, MarkDone done);

  // The same for this broker's coordinators and partitions.
  void EnlistHere(EnlistRequest request, Reply<EnlistReply> reply);
  void MarkHere(const MarkRequest& request, Reply<MarkReply> reply);

 private:
  // Peer address of another broker that leads the group; empty: ask here.
  [[nodiscard]] std::string Elsewhere(GroupId group) const;

  const TransactionLinksParts parts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_TRANSACTION_LINKS_H_
