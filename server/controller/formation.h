// Formation: how a broker whose directory is new comes into a cluster: founds it, or joins it.
#ifndef VARVE_SERVER_CONTROLLER_FORMATION_H_
#define VARVE_SERVER_CONTROLLER_FORMATION_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/base/error.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/api/peer_service.h"

namespace varve::server {

struct SeedNode {
  NodeId node;
  std::string address;  // of its door for other brokers
  bool operator==(const SeedNode&) const = default;
};

// "1@host:9641, 2@host:9641": INVALID_CONFIG unless each node is named once.
absl::StatusOr<std::vector<SeedNode>> ParseSeeds(std::string_view text);
// The seeds as brokers to connect to, until the metadata names those that there are. Also for a
// directory that is in its cluster: its process may have died before it heard of any of it.
std::vector<BrokerInfo> BrokersOf(const std::vector<SeedNode>& seeds);
// Each node once; what `newer` says of it counts.
std::vector<BrokerInfo> MergedBrokers(std::vector<BrokerInfo> known,
                                      const std::vector<BrokerInfo>& newer);

// Whether a directory of the cluster `ours` may start among these brokers: FOREIGN_CLUSTER when one
// of them belongs to another cluster and none to ours. OK also when nobody answers in time: then
// nothing shows it, and their connections are refused later. `done` runs on `home`, which must not
// be the caller's; the client must outlive that.
void CheckSeeds(const std::vector<SeedNode>& seeds, NodeId self, ClusterId ours, PeerClient& client,
                Executor& home, Nanos timeout, absl::AnyInvocable<void(absl::Status)> done);

struct FormationOptions {
  BrokerInfo self;  // with the id that its directory has or will get
  std::vector<SeedNode> seeds;
  ClusterId cluster;            // empty: any
  bool directory_empty = true;  // told to who asks
  Nanos ask_timeout = 2 * kSecond;
  Nanos join_timeout = 10 * kSecond;
  Nanos retry = 200 * kMillisecond;
  // So long a refusal of this directory is asked for again: its node may have died just now.
  Nanos foreign_patience = 2 * kSecond;
  // Whether a running cluster may know this node's address. The node then waits for a call from
  // that cluster before it creates another one.
  bool awaits_callers = true;
  // The node was told to restore a backup. A first seed that was not refuses to found a cluster.
  bool restores = false;
};

struct Formed {
  bool founds = false;
  ClusterId cluster;  // of a cluster that was joined
  ReplicaEpoch metadata_epoch{1};
  std::vector<BrokerInfo> known;  // those in the cluster, and the seeds
  uint64_t recovery_number = 0;   // of the cluster
  // For a founder: the other seeds that were told to restore a backup.
  std::vector<NodeId> with_restore = {};
  // The first seed is restoring `cluster`, and this broker is to load a share before that runs.
  bool loads_share = false;
};

// Without seeds a node may found a cluster; the process then checks that this is meant. With seeds
// only the first of them founds one, and only after every other has answered that it is empty; when
// one knows a cluster, the node joins that. It asks until one of both holds: nodes start in any
// order.
//
// The seeds may be outdated, so members of a cluster that call this node (AbsentBrokerCaller) are
// asked like seeds. After such a call, the node never creates a cluster.
//
// Confined to `home`, where `done` runs, once, unless it is destroyed before. Answers Hello
// meanwhile, thread-safe.
class Formation final : public PeerService {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<Formed>)>;
  // Called with what it waits for, when that changes.
  using Progress = absl::AnyInvocable<void(const std::string&)>;

  Formation(FormationOptions options, PeerClient& client, Executor& home, const Clock& clock);

  void Run(Progress progress, Done done);
  // Sets HelloReply::restore for all later answers. Thread-safe.
  void AnnounceRestore(std::string note);
  [[nodiscard]] const FormationOptions& options() const { return options_; }
  [[nodiscard]] PeerClient& client() const { return client_; }

  void Hello(HelloRequest request, Reply<HelloReply> reply) override;
  // STARTING: nobody decides here yet. The caller of Join is remembered.
  void Join(JoinRequest request, Reply<JoinReply> reply) override;
  void Report(ReportRequest, Reply<ReportReply> reply) override { Refuse(std::move(reply)); }
  void Transfer(TransferRequest, Reply<TransferReply> reply) override { Refuse(std::move(reply)); }
  void TakeProducerIds(ProducerIdsRequest, Reply<ProducerIdBlock> reply) override {
    Refuse(std::move(reply));
  }
  void LookUp(LookUpRequest, Reply<LookUpReply> reply) override { Refuse(std::move(reply)); }
  void Enlist(EnlistRequest, Reply<EnlistReply> reply) override { Refuse(std::move(reply)); }
  void Mark(MarkRequest, Reply<MarkReply> reply) override { Refuse(std::move(reply)); }
  void CheckLoss(CheckLossRequest, Reply<CheckLossReply> reply) override {
    Refuse(std::move(reply));
  }
  void Forward(ForwardRequest, Reply<ForwardReply> reply) override { Refuse(std::move(reply)); }
  void RunClientCall(ClientCall, Reply<ClientCallReply> reply) override {
    Refuse(std::move(reply));
  }

 private:
  template <class Answer>
  void Refuse(Reply<Answer> reply) {
    home_.Post([reply = std::move(reply)]() mutable {
      reply(MakeError(Reason::STARTING, "this broker is not in a cluster yet"));
    });
  }
  void Ask();
  void OnAnswer(uint64_t round, NodeId node, absl::StatusOr<HelloReply> answer);
  void Judge();
  bool GiveUpIfRefused();
  bool AcceptShare();
  void FoundUnlessCalled();
  void NoteCaller(const BrokerInfo& caller);
  bool RefuseIfForeign(const ClusterId& cluster);
  void JoinThrough(std::string address, int redirects);
  void OnJoined(absl::StatusOr<JoinReply> reply, int redirects);
  void Again(std::string waiting_for);

  const FormationOptions options_;
  PeerClient& client_;
  Executor& home_;
  const Clock& clock_;
  Progress progress_;
  Done done_;
  std::map<NodeId, std::string> callers_;  // with their addresses
  std::vector<SeedNode> asked_;            // in this round
  MonoTime founds_from_;
  uint64_t round_ = 0;
  size_t missing_ = 0;
  std::map<NodeId, absl::StatusOr<HelloReply>> answers_;
  std::string waiting_for_;
  std::string restore_note_;
  std::optional<MonoTime> foreign_since_;  // refused as another directory's node
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_FORMATION_H_
