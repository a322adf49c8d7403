// BrokerRegistration: keeps this broker registered with the controller, or finds out that it has no
// place in the cluster any more.
#ifndef VARVE_SERVER_CONTROLLER_BROKER_REGISTRATION_H_
#define VARVE_SERVER_CONTROLLER_BROKER_REGISTRATION_H_

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/peer_address_book.h"
#include "server/cluster/peer_fence.h"
#include "server/partition/partition_host.h"

namespace varve::server {

struct BrokerRegistrationParts {
  const BrokerInfo& self;
  storage::DataDirectory& directory;
  PartitionHost& host;
  const ClusterView& view;
  const PeerAddressBook& addresses;
  PeerFence& fence;
  PeerClient& client;
  const Clock& clock;
  // The controller has confirmed this broker, and names the others.
  std::function<void(const std::vector<BrokerInfo>&)> on_confirmed;
  // This broker was decommissioned. Called repeatedly.
  std::function<void()> on_left;
  // The cluster refuses this data directory for good. Called once.
  std::function<void(const absl::Status&)> on_retired;
  // The node runs a release below kLeastFeatureLevel.
  std::function<void(NodeId)> on_outdated;
  // False while the broker is about to refuse its start.
  std::function<bool()> may_register;
};

// Asks at the start, when the broker's addresses differ from the metadata, after a loss of contact,
// and after a recovery that it has missed. Confined to the metadata partition's shard, where the
// callbacks run. The references must outlive it.
class BrokerRegistration {
 public:
  explicit BrokerRegistration(BrokerRegistrationParts parts);

  // Asks again at the next review, although nothing else suggests it.
  void Doubt() { in_doubt_ = true; }

 private:
  void ReviewAfter(Nanos wait);
  void Review();
  [[nodiscard]] bool HasLostContact() const;
  [[nodiscard]] std::string RegistrarAddress(bool lost);
  void OnHello(const std::string& address, const absl::StatusOr<HelloReply>& hello);
  [[nodiscard]] JoinRequest Request() const;
  void OnJoined(NodeId controller, const absl::StatusOr<JoinReply>& reply);
  void EnterRecovery(NodeId controller, const JoinReply& reply);
  void FinishRecoveryIfCaughtUp();
  void ReportLeft();
  void Retire(absl::Status why);

  const BrokerRegistrationParts parts_;
  Executor& home_;
  bool in_doubt_ = false;  // from a loss of contact until the controller has answered
  size_t asked_ = 0;
  std::string redirect_;
  std::optional<Index> awaited_commit_;  // of the recovered metadata log
  Lifetime lifetime_;
};

// FOREIGN_DIRECTORY for a directory that another one has replaced.
absl::Status RetiredDirectoryError(NodeId node);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_BROKER_REGISTRATION_H_
