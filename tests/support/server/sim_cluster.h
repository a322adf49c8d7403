// SimCluster: brokers on one scheduler, with simulated disks, network and calls between them.
#ifndef VARVE_TESTS_SUPPORT_SERVER_SIM_CLUSTER_H_
#define VARVE_TESTS_SUPPORT_SERVER_SIM_CLUSTER_H_

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/env/random.h"
#include "common/object_store/object_store.h"
#include "server/api/queue_link.h"
#include "server/broker/broker.h"
#include "server/controller/damaged_directory.h"
#include "server/controller/formation.h"
#include "storage/state_store/state_store.h"
#include "tests/support/disk_image.h"
#include "tests/support/server/admin_calls.h"
#include "tests/support/server/sim_settings.h"
#include "tests/support/sim/sim_file_system.h"
#include "tests/support/sim/sim_scheduler.h"
#include "tests/support/sim_network.h"

namespace varve::server {

// Unary calls between brokers: a delay each way, and nobody at home when the process is gone.
class SimPeerCalls {
 public:
  explicit SimPeerCalls(SimScheduler& scheduler)
      : scheduler_(scheduler), executor_(scheduler.NewExecutor("calls")) {}
  void Serve(const std::string& address, PeerService* service) { services_[address] = service; }
  // The calls that the process has taken end when their keepalive would notice that it is gone.
  void Leave(const std::string& address);
  // From now on one in so many enlistments and markers arrives once more, seconds later; 0: none.
  void DeliverAgain(uint32_t one_in) { again_one_in_ = one_in; }
  [[nodiscard]] uint64_t delivered_again() const { return delivered_again_; }
  // From now on a call is lost if either direction between the two brokers is cut.
  void ObeyCuts(const sim::SimNetwork& network) { network_ = &network; }
  // From now on each call about the backup arrives as much later as `delay` says.
  void DelayBackupCalls(std::function<Nanos(const BackupPeerRequest&)> delay) {
    backup_delay_ = std::move(delay);
  }
  std::unique_ptr<PeerClient> NewClient(NodeId node);
  PeerCallCodec& codec();
  // Its packets share the delays, cuts and breaks of the network's bulk lane.
  std::unique_ptr<QueueLink> NewQueueLink(NodeId node, sim::SimNetwork& network);

 private:
  class Client;
  class Link;
  std::map<NodeId, QueueLink::Receiver> queue_receivers_;
  SimScheduler& scheduler_;
  std::unique_ptr<Executor> executor_;
  std::map<std::string, PeerService*> services_;
  // By address. Each returns whether its call still waits, and ends it first if `reset` is true.
  std::map<std::string, std::vector<std::function<bool(bool reset)>>> long_calls_;
  uint32_t again_one_in_ = 0;
  uint64_t delivered_again_ = 0;
  const sim::SimNetwork* network_ = nullptr;
  std::shared_ptr<PeerCallCodec> codec_;
  std::function<Nanos(const BackupPeerRequest&)> backup_delay_;
};

// A machine's clock: the wall may be wrong on one node alone.
class SkewedClock final : public Clock {
 public:
  explicit SkewedClock(const Clock& real) : real_(real) {}
  [[nodiscard]] MonoTime Now() const override { return real_.Now(); }
  [[nodiscard]] WallTime Wall() const override { return real_.Wall() + ahead_ms_; }
  void Step(int64_t ms) { ahead_ms_ += ms; }

 private:
  const Clock& real_;
  int64_t ahead_ms_ = 0;
};

class ClusterRestore;
struct RestoreOptions;

struct SimNodeOptions {
  uint32_t shards = 2;
  Nanos scrub_period = 0;
  uint64_t recovery_rate = 0;
  int16_t last_transaction_epoch = kLastTransactionEpoch;
  // As varved does: a directory too damaged to open is put aside when others can replace it.
  bool replace_damaged = false;
  std::vector<SeedNode> seeds;
  // But for path, node and scrub period.
  storage::DataDirectoryOptions directory = {};
  uint32_t max_feature_level = kMaxFeatureLevel;
  bool hold_upgrade = false;
  // Asked whenever a broker under load would batch its appends. Null means no.
  std::function<bool(MonoTime)> cores_are_full = nullptr;
  SecuritySettings security = {};
  // Off, unlike in varved: most tests choose their victims by where the replicas were placed.
  RebalanceSettings rebalance = {.automatic = false};
  uint32_t racks = 0;  // node n is in rack "r" + (n - 1) % racks; 0: no racks
  std::string rack_letters =
      {};  // in place of `racks`: "aab" puts nodes 1, 2, 4, 5, ... in rack "a"
  // Each process connects to the object store anew. Without it there is no backup and no restore.
  std::function<std::unique_ptr<ObjectStore>(Executor&)> connect_store = {};
  BackupSettings backup = {};
  std::shared_ptr<RestoreOptions> restore =
      {};                              // but for the store; null: the cluster begins empty
  EventSink* event_log = &NoEvents();  // must outlive the cluster
  ClientLimitOptions client_limits = {};
  // Further values of the cluster's settings in a node's file. It is asked at each start.
  std::function<SettingTexts(NodeId)> settings = nullptr;
};

// A disk that is in no machine. A default one is empty.
struct SimVolume {
  std::unique_ptr<SimFileSystem> files;
  std::shared_ptr<storage::MemoryStateDisk> state;
};

// One node: its disk outlives its processes.
class SimNode {
 public:
  SimNode(SimScheduler& scheduler, sim::SimNetwork& network, SimPeerCalls& calls, NodeId id,
          SimNodeOptions options);
  ~SimNode();
  // Begins a process; `ready()` tells when it serves.
  void Start();
  void Crash(bool power_loss = false);
  // Cleanly: the journal then holds nothing that segments do not.
  void Stop();
  // The same, and how it ended; the process is gone in any case. DEADLINE_EXCEEDED when it does not
  // end.
  absl::Status TryStop();
  // Runs once when the process ends, while its broker still exists.
  void AtExit(std::function<void()> task) { at_exit_.push_back(std::move(task)); }
  // Another, empty disk.
  void Wipe();
  // While no process runs: puts `other` in, and returns the disk that the node had.
  SimVolume SwapVolume(SimVolume other = {});
  // Changes bootstrap.nodes; takes effect at the next start.
  void SetSeeds(std::vector<SeedNode> seeds) { options_.seeds = std::move(seeds); }
  // While no process runs: its folds, a cache, are deleted.
  void LoseFolds() { state_disk_ = storage::NewMemoryStateDisk(); }
  // While no process runs: what the disk holds, and back to it.
  DiskImage TakeImage();
  void RestoreImage(const DiskImage& image);
  // The process runs nothing, as after SIGSTOP; what is sent to it waits.
  void Freeze();
  void Thaw();
  // While a broker runs: the executor that writes and syncs its journal.
  Executor& journal() { return *journal_; }
  // Its wall clock, also while it is down.
  void StepWall(int64_t ms) { clock_.Step(ms); }
  // From the next start on, the node cannot tell how long it was down.
  void Reboot() { ++boots_; }
  // Upgrades or downgrades the node's program; takes effect at the next start.
  void SetMaxFeatureLevel(uint32_t level) { max_feature_level_ = level; }
  // The settings upgrade.hold and rack; they take effect at the next start.
  void SetHoldUpgrade(bool hold) { options_.hold_upgrade = hold; }
  void MoveToRack(std::string rack) { moved_to_rack_ = std::move(rack); }
  [[nodiscard]] bool running() const { return running_; }
  [[nodiscard]] bool ready() const { return ready_; }
  [[nodiscard]] bool frozen() const { return frozen_; }
  [[nodiscard]] const absl::Status& failure() const { return failure_; }
  // Why varved would have exited by now although it had started, or OK. The simulated process runs
  // on until the test ends it.
  [[nodiscard]] const absl::Status& exit_cause() const { return exit_cause_; }
  // What it waits for until it is ready.
  [[nodiscard]] const std::string& waits_for() const { return waits_for_; }
  [[nodiscard]] NodeId id() const { return id_; }
  [[nodiscard]] bool has_broker() const { return broker_ != nullptr; }
  Broker& broker() { return *broker_; }
  SimFileSystem& disk() { return *disk_; }
  [[nodiscard]] static std::string PeerAddress(NodeId id);
  [[nodiscard]] static std::string ClientAddress(NodeId id);
  [[nodiscard]] static std::string KafkaAddress(NodeId id);

 private:
  // Asks the others for the way into the cluster.
  void Form(ClusterId wanted, std::function<void(const Formed&)> then);
  BrokerExecutors MakeExecutors();
  void RecordExits(BrokerOptions* options);
  void OpenBroker(const Formed* formed);
  void GiveUpDirectory();
  // `formed` is null unless this process has looked for a cluster.
  void RestoreAndStart(const Formed* formed);
  void StartBroker();
  Executor* Make(const std::string& name);

  SimScheduler& scheduler_;
  sim::SimNetwork& network_;
  SimPeerCalls& calls_;
  const NodeId id_;
  SimNodeOptions options_;
  std::unique_ptr<Random> random_;
  SkewedClock clock_;
  uint32_t max_feature_level_;
  std::optional<std::string> moved_to_rack_;
  std::unique_ptr<SimFileSystem> disk_;
  std::shared_ptr<storage::MemoryStateDisk> state_disk_;
  std::vector<std::unique_ptr<Executor>> executors_;
  Executor* home_ = nullptr;
  Executor* journal_ = nullptr;
  std::unique_ptr<PeerClient> client_;
  std::unique_ptr<QueueLink> queue_link_;
  std::vector<std::function<void()>> at_exit_;
  std::unique_ptr<Formation> formation_;
  std::unique_ptr<DamagedDirectory> damaged_;
  std::unique_ptr<Broker> broker_;
  std::unique_ptr<ObjectStore> store_;
  std::unique_ptr<ClusterRestore> restore_;
  BrokerInfo self_;
  bool running_ = false;
  bool ready_ = false;
  bool frozen_ = false;
  bool ran_before_ = false;
  int boots_ = 0;
  absl::Status failure_;
  absl::Status exit_cause_;
  std::string waits_for_;
};

class SimCluster {
 public:
  SimCluster(uint64_t seed, size_t nodes, SimNodeOptions options = {},
             const sim::SimNetworkOptions& links = {});
  // A second cluster in the time of another one, which must outlive it.
  SimCluster(SimScheduler& shared, size_t nodes, SimNodeOptions options = {});
  SimNode& node(size_t i) { return *nodes_[i]; }
  // One more node, which joins through the first ones; its position.
  size_t AddNode();
  // Changes bootstrap.nodes to the nodes at these positions, for all nodes, also for later ones.
  void SetSeeds(const std::vector<size_t>& positions);
  [[nodiscard]] size_t size() const { return nodes_.size(); }
  // All running nodes are ready.
  bool AwaitReady(Nanos limit = 30 * kSecond);
  RequestContext Context(Nanos timeout = 10 * kSecond);
  template <class Answer, class Request>
  absl::StatusOr<Answer> Ask(size_t i,
                             void (BrokerService::*method)(RequestContext, Request, Reply<Answer>),
                             Request request) {
    std::optional<absl::StatusOr<Answer>> answer;
    (nodes_[i]->broker().service().*method)(
        Context(), std::move(request),
        [&](absl::StatusOr<Answer> got) { answer = std::move(got); });
    EXPECT_TRUE(scheduler.RunUntil([&] { return answer.has_value(); }, 60 * kSecond));
    return *std::move(answer);
  }
  // Asks nodes until one is the controller, as a client that follows hints does.
  absl::StatusOr<TopicEntry> CreateTopic(const std::string& name, uint32_t partitions,
                                         uint32_t replicas);
  // One partition on all brokers in segments of 64 KiB, several of them closed and synced.
  void MakeSegments(const std::string& name, int batches);
  // The replica on a node, on its shard.
  void OnReplica(size_t i, GroupId group, std::function<void(Partition*)> use);
  // Appends one record through whoever leads; the status of the last attempt.
  absl::StatusOr<ProduceResult> Append(const std::string& topic, uint32_t partition,
                                       const std::string& value, Nanos patience = 10 * kSecond);
  // Values of all records of a partition, from its leader.
  absl::StatusOr<std::vector<std::string>> ReadAll(const std::string& topic, uint32_t partition);
  std::optional<size_t> LeaderOf(const std::string& topic, uint32_t partition);
  std::optional<size_t> Controller();
  std::vector<NodeId> Ids() const;
  SimPeerCalls& calls() { return calls_; }
  [[nodiscard]] const SimPeerCalls& calls() const { return calls_; }
  void Isolate(size_t i) { network.Isolate(nodes_[i]->id(), Ids()); }

 private:
  const std::unique_ptr<SimScheduler> own_scheduler_;

 public:
  SimScheduler& scheduler;
  sim::SimNetwork network;

 private:
  void AddSeeds(size_t nodes);

  SimPeerCalls calls_;
  SimNodeOptions options_;
  std::vector<std::unique_ptr<SimNode>> nodes_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_SIM_CLUSTER_H_
