// BrokerReadiness: suspends a broker whose metadata may be out of date, and resumes it.
#ifndef VARVE_SERVER_BROKER_BROKER_READINESS_H_
#define VARVE_SERVER_BROKER_BROKER_READINESS_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "server/api/gate.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/mark_note.h"
#include "server/cluster/readiness.h"
#include "server/cluster/relay/relay_transport.h"
#include "server/partition/partition_host.h"

namespace varve::server {

struct BrokerReadinessParts {
  NodeId self;
  Gate& gate;
  PartitionHost& host;
  const ClusterView& view;
  const RelayTransport& transport;
  Executor& home;  // runs the heartbeats
  const Clock& clock;
  std::function<Index()> applied;          // of the metadata; called on its shard
  std::function<bool()> has_access_rules;  // whether the cluster has users or ACLs; thread-safe
};

// Feeds Readiness with what the heartbeats and the metadata replica show, and applies the decision
// to the Gate. It is confined to `home`, so it also notices a metadata shard that hangs. The parts
// must outlive it, and it stores nothing.
class BrokerReadiness {
 public:
  explicit BrokerReadiness(BrokerReadinessParts parts) : parts_(std::move(parts)) {}
  ~BrokerReadiness() { Stop(); }

  // Call both on the metadata partition's shard. After Stop, `home` must run one more task before
  // the parts are destroyed.
  void Start() { Arm(); }
  void Stop() { running_->store(false); }

  // What the next heartbeat to `node` says, and what one from it has said.
  [[nodiscard]] ReadinessReport ReportFor(NodeId node) const;
  void NoteReport(NodeId node, const ReadinessReport& report);

  // Thread-safe. Runs `done` once the controller and all other live brokers say that they receive
  // this broker's heartbeats, or after a few seconds. Only one caller may wait.
  void AwaitBeingHeard(Task done);

 private:
  struct MetadataReplica {
    Configuration members;
    NodeId leader;
    NodeId self;
    Index committed;
    Index applied;
  };

  void Arm();
  void ReadReplica();
  [[nodiscard]] PeerContact ContactWith(NodeId node, const Configuration& members) const;
  void Decide(const MetadataReplica& replica);
  [[nodiscard]] bool IsHeard() const;
  void FinishWaitIfHeard();

  const BrokerReadinessParts parts_;
  // Tasks hold it, and do nothing once it is false.
  const std::shared_ptr<std::atomic<bool>> running_ = std::make_shared<std::atomic<bool>>(true);
  Readiness readiness_;
  std::map<NodeId, ReadinessReport> reports_;
  std::optional<MetadataReplica> replica_;  // as its shard last described it
  Readiness::State reported_ = Readiness::State::kCurrent;
  bool reading_ = false;
  bool avoids_leading_ = false;
  Task when_heard_;
  MonoTime heard_deadline_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_BROKER_BROKER_READINESS_H_
