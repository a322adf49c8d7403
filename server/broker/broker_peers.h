// BrokerPeers: this broker among the others: links, who lives and leads, and its own registration.
#ifndef VARVE_SERVER_BROKER_BROKER_PEERS_H_
#define VARVE_SERVER_BROKER_BROKER_PEERS_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "raft/shell/peer_hub.h"
#include "raft/transport.h"
#include "server/api/peer_service.h"
#include "server/api/slow_requests.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/disk_comparison.h"
#include "server/cluster/peer_address_book.h"
#include "server/cluster/peer_fence.h"
#include "server/controller/absent_broker_caller.h"
#include "server/controller/controller.h"
#include "server/coordinator/group_links.h"
#include "server/coordinator/transaction_links.h"
#include "server/partition/lag_survey.h"
#include "server/partition/partition_host.h"
#include "server/service/offset_lookup.h"
#include "storage/data_directory.h"

namespace varve::server {

class BrokerReadiness;
class BrokerRegistration;
class RelayTransport;

struct BrokerPeersParts {
  storage::DataDirectory& directory;
  PartitionHost& host;
  ClusterView& view;
  const Catalogue& catalogue;
  RelayTransport& transport;
  PeerClient& client;
  TransactionLinks& transactions;
  BrokerReadiness& readiness;
  SlowRequests& slow_requests;
  Executor& home;  // of the hub
  const Clock& clock;
  std::shared_ptr<BatchInterval>
      batch_interval;  // The journal's, which the hub proposes. May be null.
  // The controller, on the metadata partition's shard; null before the broker is ready.
  std::function<Controller*()> controller;
  BrokerInfo self;
  bool holds_upgrade = false;
  // Brokers to begin with, until the metadata names them.
  std::vector<BrokerInfo> known;
  std::vector<BrokerInfo> seeds;
  // For the log: why this directory, or another node's, is found to be a restored image.
  std::function<void(NodeId node, const std::string& why)> report_image;
  // For the log: a shard, or `home`, stood still, and runs again.
  std::function<void(const raft::ExecutorStall& stall)> report_stall;
  // This broker was taken out of the cluster. Called again and again.
  std::function<void()> on_left;
  // The cluster refuses this data directory for good, and the broker has stopped talking to it.
  std::function<void(const absl::Status& why)> on_retired;
};

// Thread-safe. Answers other brokers' questions, tells the hub who the others are, and asks the
// controller for this broker's place until the metadata has it.
class BrokerPeers final : public PeerService, private raft::PeerHubListener {
 public:
  explicit BrokerPeers(BrokerPeersParts parts);
  ~BrokerPeers() override;

  // Before Start.
  void SetSelf(BrokerInfo self) { parts_.self = std::move(self); }
  // Brokers to begin with; before Start.
  void SetKnown(std::vector<BrokerInfo> known) { parts_.known = std::move(known); }
  // Who takes the calls about the backup; before Start.
  using BackupHandler = std::function<void(BackupPeerRequest, Reply<ForwardReply>)>;
  void SetBackupHandler(BackupHandler handler) { backup_ = std::move(handler); }
  // The same for mirrors. Without a handler, their calls get UNAVAILABLE.
  using MirrorHandler = std::function<void(MirrorPeerRequest, Reply<ForwardReply>)>;
  void SetMirrorHandler(MirrorHandler handler) { mirror_ = std::move(handler); }
  // The same for the dead letters of share groups.
  void SetDeadLetterHandler(GroupCallHandler handler) { dead_letters_ = std::move(handler); }
  // The same for the calls of other brokers' clients. Without a handler, they get STARTING.
  using ClientCallHandler = std::function<void(ClientCall, Reply<ClientCallReply>)>;
  void SetClientCallHandler(ClientCallHandler handler) { client_calls_ = std::move(handler); }
  void Start();
  // Tells the other brokers that this one is ready, or has begun a clean stop.
  void AnnouncePhase(ProcessPhase phase);
  // Once. No traffic and no callbacks when `done` runs, on `home`.
  void Stop(Task done);
  [[nodiscard]] raft::PeerHub& hub() { return hub_; }
  [[nodiscard]] const PeerFence& fence() const { return fence_; }
  // The metadata names other brokers than before.
  void UpdatePeers();
  [[nodiscard]] const ReplicaLag& replica_lag() const { return replica_lag_; }
  // On the metadata partition's shard, before the partitions stop.
  void StopLagSurvey() { lag_survey_.reset(); }

  void Hello(HelloRequest request, Reply<HelloReply> reply) override;
  void Join(JoinRequest request, Reply<JoinReply> reply) override;
  void Report(ReportRequest request, Reply<ReportReply> reply) override;
  void Transfer(TransferRequest request, Reply<TransferReply> reply) override;
  void TakeProducerIds(ProducerIdsRequest request, Reply<ProducerIdBlock> reply) override;
  void LookUp(LookUpRequest request, Reply<LookUpReply> reply) override {
    LookUpHere(parts_.host, std::move(request), std::move(reply));
  }
  void Enlist(EnlistRequest request, Reply<EnlistReply> reply) override {
    parts_.transactions.EnlistHere(std::move(request), std::move(reply));
  }
  void CheckLoss(CheckLossRequest request, Reply<CheckLossReply> reply) override;
  void Mark(MarkRequest request, Reply<MarkReply> reply) override {
    parts_.transactions.MarkHere(request, std::move(reply));
  }
  void Forward(ForwardRequest request, Reply<ForwardReply> reply) override;
  void RunClientCall(ClientCall call, Reply<ClientCallReply> reply) override;
  // Passes the request to the broker that is to lead.
  void AskToLead(TransferRequest request, Reply<TransferReply> reply);

 private:
  bool Admits(NodeId from, const raft::NodeHeartbeat* heartbeat) override;
  [[nodiscard]] uint64_t RecoveryNumber() const override { return fence_.recovery_number(); }
  void OnHeartbeat(NodeId from, const raft::NodeHeartbeat& heartbeat) override;
  void OnLed(NodeId node, const raft::LedView::Changes& changes) override;
  void OnLiveness(NodeId node, bool live) override;
  std::string NoteFor(NodeId node) override;
  void OnStall(const raft::ExecutorStall& stall) override {
    if (parts_.report_stall) parts_.report_stall(stall);
  }
  void JudgeClock();
  void CompareDisks();
  void StopForGood(const std::string& why, const storage::PeerMark& evidence);
  void JudgeSelf(NodeId from, const storage::PeerMark& remembered);

  // Runs `use(controller, reply)` on the metadata partition's shard.
  template <class T, class Use>
  void WithController(Reply<T> reply, Use use);
  // On the group's shard.
  void TakeLead(Partition& partition, const TransferRequest& request, Reply<TransferReply> reply);
  void StartRegistration();
  [[nodiscard]] bool IsFormerDirectory(const JoinRequest& request) const;
  void ArmAddressReview();
  void NoteAddress(NodeId node, const std::string& address);
  // On any thread.
  void NoteLevel(NodeId node, uint32_t level, bool holds_upgrade);
  template <class T>
  bool RefusesBeforeUpgrade(Reply<T>& reply);
  // Runs `use` on the metadata partition's shard, unless this has stopped by then.
  void OnMetadataShard(absl::AnyInvocable<void(BrokerPeers&)> use);

  BrokerPeersParts parts_;
  PeerFence fence_;
  raft::PeerHub hub_;
  BackupHandler backup_;
  MirrorHandler mirror_;
  GroupCallHandler dead_letters_;
  ClientCallHandler client_calls_;
  std::map<NodeId, DirectoryId> directories_;  // as the nodes name them; on `home`
  std::map<NodeId, std::string> announced_;    // addresses of the live nodes; on `home`
  std::set<NodeId> accused_;                   // said less than is remembered of them; on `home`
  MonoTime next_hand_over_;                    // while the clock is off; on `home`
  DiskComparison disks_;                       // on `home`
  std::atomic<ProcessPhase> phase_{ProcessPhase::kStarting};
  bool suspect_ = false;
  PeerAddressBook addresses_;  // on the metadata partition's shard
  bool retired_ = false;       // likewise
  Lifetime lifetime_;  // guards the tasks of the metadata partition's shard, and ends at Stop
  ReplicaLag replica_lag_;
  std::unique_ptr<LagSurvey> lag_survey_;
  std::unique_ptr<AbsentBrokerCaller> caller_;        // on that shard, from Start to Stop
  std::unique_ptr<BrokerRegistration> registration_;  // likewise
};

}  // namespace varve::server

#endif  // VARVE_SERVER_BROKER_BROKER_PEERS_H_
