// Broker: one node at work, without any front door: storage, partitions, controller, service.
#ifndef VARVE_SERVER_BROKER_BROKER_H_
#define VARVE_SERVER_BROKER_BROKER_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/group_service.h"
#include "server/api/pending_forwards.h"
#include "server/api/security_service.h"
#include "server/api/services.h"
#include "server/api/slow_requests.h"
#include "server/api/topology.h"
#include "server/api/transaction_service.h"
#include "server/api/work_pool.h"
#include "server/broker/broker_peers.h"
#include "server/cluster/broker_watch.h"
#include "server/cluster/cluster_settings.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/controller.h"
#include "server/controller/controller_client.h"
#include "server/controller/producer_ids.h"
#include "server/controller/replica_reporter.h"
#include "server/coordinator/transaction_links.h"
#include "server/groups/group_limits.h"
#include "server/object_storage/archive/archive_parts.h"
#include "server/object_storage/backup/backup_options.h"
#include "server/partition/index/index_store.h"
#include "server/partition/partition_host.h"
#include "server/partition/producers/client_limits.h"
#include "server/partition/room_watch.h"
#include "server/queues/service/queue_host.h"
#include "server/security/security_settings.h"
#include "server/service/group_survey.h"
#include "storage/data_directory.h"
#include "storage/state_store/state_store.h"

namespace varve::server {

class BrokerMetrics;
class BrokerReadiness;
class Catalogue;
class ClockFile;
class ConditionEvents;
class EventHistory;
class LoadReporter;
class LocalTransactionService;
class PeerCallCodec;
class RelayCalls;
class SettingsReporter;
class TopicTables;

class BrokerArchive;
class BrokerBackup;
class BrokerSecurity;
class FirstAdmin;

// Where the broker runs. In the simulator all of them are turns of one thread.
struct BrokerExecutors {
  std::vector<Executor*> shards;  // at least one
  storage::StorageExecutors storage;
  Executor* background = nullptr;  // blocking chores: flushing the fold
  Executor* peers = nullptr;       // links to other brokers; with a transport
  // For the WorkPool. None: that work runs on the thread that asks for it.
  std::vector<Executor*> workers = {};
  Executor* backup = nullptr;   // packs and manifests; required with a store
  Executor* archive = nullptr;  // segments of tiered topics; likewise
  // The shard of the metadata partition and the controller. Its tasks may be long, so it must not
  // be borrowable. Null: the first shard runs them.
  Executor* metadata = nullptr;
  Executor* requests = nullptr;  // see PartitionHost::requests; likewise
  // Keeps the lease on the routes of queues. None: the shard of @routes does.
  Executor* queues = nullptr;
  Executor* index = nullptr;  // Writes the indexes of keys, and may block. Null: `background` does.
};

// How this broker comes into its cluster; found out before its directory is opened
// (server/controller/formation.h). Only the first start of a directory looks at the first two.
struct ClusterEntry {
  bool founds = true;  // a new directory begins a cluster with this broker alone
  ReplicaEpoch metadata_epoch{1};
  std::vector<BrokerInfo> known;  // other brokers, until the metadata names them
};

class LocalShareDelivery;
class ShareDeliveryService;
struct ShareDrop;

struct BrokerOptions {
  storage::DataDirectoryOptions directory;
  std::string advertised_address;  // of the gRPC door; empty: the one the caller dialled
  std::string peer_address;        // of the door for other brokers, as they reach it
  std::string kafka_address;       // of the Kafka listener, as clients reach it; empty: none
  std::string rack;                // empty: none
  std::string machine;             // empty: unknown
  ExternalAddresses external;
  // What this broker's configuration gives for the settings that hold for the cluster.
  SettingTexts settings;
  BackupOptions backup;
  // The highest feature level that this broker reports and accepts.
  uint32_t max_feature_level = kMaxFeatureLevel;
  bool hold_upgrade = false;  // the setting upgrade.hold
  // The nodes and peer addresses of bootstrap.nodes.
  std::vector<BrokerInfo> seeds;
  // After it a transactional producer gets another producer id; tests lower it.
  int16_t last_transaction_epoch = kLastTransactionEpoch;
  // Bytes a second that are copied at most for replicas that are being filled; 0: no limit.
  uint64_t recovery_rate = 0;
  Nanos slow_request = SlowRequests::kDefaultThreshold;
  ClientLimitOptions client_limits;
  SecuritySettings security;
  ClusterEntry entry;
  // The ways to other brokers; all three or none. Without, this broker stays alone. The transport
  // is made once the directory is open, and owned by the broker.
  std::function<std::unique_ptr<raft::Transport>(const storage::DataDirectory&)> make_transport;
  PeerClient* peer_client = nullptr;
  PeerCallCodec* call_codec = nullptr;
  QueueLink* queue_link = nullptr;  // null: clients reach only the queues that this broker leads
  // Gets every event, also while the directory opens. Never null; must outlive the broker.
  EventSink* event_log = &NoEvents();
  // Opens the store of the indexes of keys when a topic first needs it. Empty: they stay in memory.
  IndexStore::Opener open_index;
  // For the log: a directory, this one or another node's, is found to be a restored image.
  std::function<void(NodeId node, const std::string& why)> report_image;
  // For the log: a shard, or the executor `peers`, stood still, and runs again.
  std::function<void(const raft::ExecutorStall& stall)> report_stall;
  // For the log: this broker was taken out of the cluster; it serves nobody from now on.
  std::function<void()> report_left;
  // This data directory is retired, or a recovery has excluded it. Called once; the process must
  // end.
  std::function<void(const absl::Status& why)> report_retired;
  // For the log, at a limited rate: queue messages were dropped. Called on `queues`.
  std::function<void(const queues::Drop&)> report_drop;
  // For the log: records of a share group reached the delivery limit. Called on a shard.
  std::function<void(const ShareDrop&)> report_share_drop;
  // Adds what only the process knows, such as the state of its certificates. Called on a shard.
  std::function<void(BrokerSight&)> complete_sight;
  // Changes whenever the monotonic clock starts anew. If empty, no restart can measure its
  // downtime.
  std::string boot_id;
  // The total time that the monotonic clock has missed while the machine slept; null: none.
  std::function<Nanos()> suspended_time;
};

// The composition root: owns everything below the doors, in the order in which it is built, and
// takes it down in reverse. Open and the destructor block; Start and Stop answer through callbacks.
class Broker {
 public:
  // Opens the store of the folds; called once the data directory is open and locked, so that
  // nothing is touched in a directory that is in use or not ours.
  using StoreOpener = absl::AnyInvocable<absl::StatusOr<std::unique_ptr<storage::StateStore>>()>;
  // The store may be empty or stale: it is a cache. All references must outlive the broker.
  static absl::StatusOr<std::unique_ptr<Broker>> Open(FileSystem& files, const Clock& clock,
                                                      Random& random, StoreOpener open_store,
                                                      BrokerOptions options,
                                                      BrokerExecutors executors);
  ~Broker();

  // How it comes into its cluster; before Start, when the options could not know it yet.
  void SetEntry(ClusterEntry entry);
  // Addresses of its doors as others reach them; before Start, when the options could not know them
  // yet.
  void SetAddresses(std::string client_address, std::string peer_address);
  // The same for the Kafka and the external listeners, also on a broker without peers.
  void SetListenerAddresses(std::string kafka, ExternalAddresses external);
  // Whether this directory has a replica of the metadata log, so that it is in its cluster.
  [[nodiscard]] bool in_cluster() const;
  // Opens the metadata partition, catches up, opens every replica; `ready` runs on a shard.
  void Start(absl::AnyInvocable<void(absl::Status)> ready);
  // Call after Start has succeeded. `done` runs when the other brokers count this one as live, so
  // that a new topic gets replicas here, or after a few seconds. Stop drops it.
  void AwaitBeingHeard(Task done);
  // First finishes the dead letters and due messages that it is forwarding, and takes no more.
  // Hands over what it leads, to brokers that are there, within a few seconds, and leads nothing
  // from then on. Requests are still taken, and told who leads now: before Stop, while the doors
  // are open, this is what makes the gap of a restart short. `done` runs on one of the executors.
  void HandOver(Task done);
  // Hands over what it still leads; refuses new requests, answers those under way, makes everything
  // durable and seals the journal. `done` runs on one of the executors; then the broker may be
  // destroyed. Without Stop, destruction is a crash: nothing acknowledged is lost.
  void Stop(absl::AnyInvocable<void(absl::Status)> done);
  // The same without a hand over: others have to notice that this broker is gone.
  void CloseDown(absl::AnyInvocable<void(absl::Status)> done);

  [[nodiscard]] BrokerService& service() { return *service_; }
  [[nodiscard]] Services services();
  [[nodiscard]] BrokerBackup& backup() { return *backup_; }
  [[nodiscard]] const ArchiveMetrics& archive_metrics() const { return archive_metrics_; }
  [[nodiscard]] ShareDeliveryService& share_delivery();
  [[nodiscard]] ShareGroupService& share_groups() { return groups_->share(); }
  [[nodiscard]] GroupService& groups() { return *groups_; }
  [[nodiscard]] KafkaGroupService& kafka_groups() { return groups_->kafka(); }
  [[nodiscard]] const GroupSurvey& group_survey() const { return *group_survey_; }
  [[nodiscard]] TransactionService& transactions();
  [[nodiscard]] BrokerMetrics& metrics() { return gate_.metrics(); }
  [[nodiscard]] EventHistory& events() { return *events_; }
  [[nodiscard]] BrokerSecurity& security() { return *security_; }
  [[nodiscard]] Gate& gate() { return gate_; }
  [[nodiscard]] WorkPool& workers() { return workers_; }
  [[nodiscard]] storage::DataDirectory& directory() { return *directory_; }
  [[nodiscard]] storage::StateStore& state_store() { return *store_; }
  [[nodiscard]] const Catalogue& catalogue() const { return *catalogue_; }
  [[nodiscard]] PartitionHost& partitions() { return *host_; }
  [[nodiscard]] const ClusterView& cluster_view() const { return view_; }
  // What other brokers may ask, and how packets reach them; null when this broker stays alone.
  [[nodiscard]] BrokerPeers* peers() { return peers_.get(); }
  [[nodiscard]] RelayTransport* transport() { return transport_.get(); }
  [[nodiscard]] PeerClient* peer_client() { return options_.peer_client; }
  // Only on the metadata partition's shard; null before Start.
  [[nodiscard]] Controller* controller() { return controller_.get(); }
  // Whether Start has succeeded and Stop was not called.
  [[nodiscard]] bool ready() const { return ready_.load(std::memory_order_acquire); }
  // Whether it is ready and not suspended; Gate::CheckCurrent gives the reason for the latter.
  [[nodiscard]] bool serving() const { return ready() && gate_.CheckCurrent().ok(); }
  // OK, or why this broker cannot do its work.
  [[nodiscard]] absl::Status health() const { return directory_->health(); }
  // Looks at what is wrong about this broker, so that its age is known when somebody asks, and
  // saves the state of its clock. Once a second is enough. Calls must not overlap each other or a
  // stop.
  void NoteConditions();
  // How many conditions of each code it reported a few seconds ago.
  [[nodiscard]] std::map<ConditionCode, uint64_t> CountConditions() { return watch_->counts(); }

 private:
  Broker(const Clock& clock, Random& random, BrokerOptions options, BrokerExecutors executors);
  // Calls `apply` now, and whenever the cluster's settings change.
  void FollowSettings(const std::function<void(const ClusterSettings&)>& apply);
  void MakeIndexStore();
  void ResumeClock();
  void MakeClientLimits();
  void MakeControllerClients();
  void WatchDisk();
  void MakeRelay();
  void MakePeers();
  void MakeShareDelivery();
  void MakeQueues();
  void MakeBackup();
  void MakeArchive();
  void MakeServices();
  absl::Status MakeSecurityServices();
  std::unique_ptr<Coordinator> MakeCoordinator(Partition& partition);
  std::unique_ptr<Coordinator> MakeTransactionCoordinator(Partition& partition);
  void OnLeft();
  void BeginServing(absl::AnyInvocable<void(absl::Status)> ready);
  std::function<void(TransferRequest, Reply<TransferReply>)> AskToLead();
  [[nodiscard]] BrokerInfo Self() const;
  [[nodiscard]] StorageSummary DescribeStorage() const;
  // `use` runs on the metadata partition's shard.
  void Look(absl::AnyInvocable<void(BrokerSight)> use);
  // `led`: what the step before left.
  void Drain(size_t step, size_t led, Task done);
  void StopParts(absl::AnyInvocable<void(absl::Status)> done);
  void StopPartitions(absl::AnyInvocable<void(absl::Status)> done);
  void StartController(absl::AnyInvocable<void(absl::Status)> ready);

  const Clock& clock_;
  Random& random_;
  FileSystem* files_ = nullptr;
  BrokerOptions options_;
  const BrokerExecutors executors_;
  const std::unique_ptr<Catalogue> catalogue_;
  Gate gate_;  // partitions count in its metrics until they are gone
  const std::unique_ptr<EventHistory> events_;
  ClusterView view_;
  std::unique_ptr<BrokerSecurity> security_;
  std::unique_ptr<storage::StateStore> store_;
  std::unique_ptr<storage::DataDirectory> directory_;
  std::unique_ptr<RelayTransport> transport_;
  std::unique_ptr<RelayCalls> relay_calls_;
  std::unique_ptr<QueueLink> relay_queue_link_;
  std::unique_ptr<ReplicaReporter> reporter_;  // partitions tell it until they are gone
  std::unique_ptr<BrokerPeers> peers_;         // partitions, which go first, tell it what they led
  const std::unique_ptr<TopicTables> topic_tables_;
  std::unique_ptr<TransactionLinks> transaction_links_;  // partitions ask it until they are gone
  ArchiveMetrics archive_metrics_;
  std::unique_ptr<ObjectStore>
      inheriting_store_;  // wraps the object store for the next one and the backup
  std::unique_ptr<BrokerArchive> archive_;  // likewise; null without an object store
  std::shared_ptr<IndexStore> index_store_;
  std::unique_ptr<PartitionHost> host_;
  std::unique_ptr<BrokerWatch> watch_;
  std::unique_ptr<ConditionEvents> condition_events_;
  std::unique_ptr<ClockFile> clock_file_;
  bool deletion_was_paused_ = false;  // at the previous NoteConditions
  WallTime clock_origin_;             // likewise: the wall clock less the monotonic clock
  int64_t held_step_ms_ = 0;          // likewise
  MonoTime next_condition_count_;
  MonoTime next_commit_record_;
  // Touched on the metadata partition's shard only, except for ProducerIds::Take.
  std::unique_ptr<Controller> controller_;
  std::unique_ptr<ProducerIds> producer_ids_;
  std::unique_ptr<ControllerClient> controller_client_;
  std::unique_ptr<SettingsReporter> settings_reporter_;
  std::vector<ClusterSettings::Subscription> setting_subscriptions_;
  std::unique_ptr<RoomWatch> room_watch_;
  std::shared_ptr<LoadReporter> load_reporter_;
  PendingForwards forwards_;
  std::unique_ptr<BrokerReadiness> readiness_;  // null without peers
  std::unique_ptr<LocalTransactionService> transactions_;
  std::unique_ptr<BrokerService> service_;
  std::unique_ptr<SecurityService> security_service_;
  std::unique_ptr<FirstAdmin> first_admin_;  // null without an admin password
  std::unique_ptr<Topology> topology_;
  std::unique_ptr<GroupService> groups_;
  std::unique_ptr<GroupSurvey> group_survey_;
  std::unique_ptr<LocalShareDelivery> share_delivery_;
  std::unique_ptr<QueueHost> queues_;
  std::unique_ptr<BrokerBackup> backup_;
  std::atomic<bool> ready_{false};
  WorkPool workers_{executors_.workers};  // last: its tasks use the services
};

}  // namespace varve::server

#endif  // VARVE_SERVER_BROKER_BROKER_H_
