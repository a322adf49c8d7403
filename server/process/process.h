// BrokerProcess: one varved from start to end: threads, storage, broker, doors, and the way down.
#ifndef VARVE_SERVER_PROCESS_PROCESS_H_
#define VARVE_SERVER_PROCESS_PROCESS_H_

#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/env/executor.h"
#include "common/env/random.h"
#include "common/env/shortage.h"
#include "common/env/thread_group.h"
#include "common/object_store/object_store.h"
#include "server/broker/broker.h"
#include "server/config/config.h"
#include "server/controller/formation.h"
#include "server/listeners/amqp/net/listener.h"
#include "server/listeners/console/console.h"
#include "server/listeners/forward/broker_calls.h"
#include "server/listeners/grpc/services/grpc_server.h"
#include "server/listeners/http/http_server.h"
#include "server/listeners/peer/peer_client.h"
#include "server/listeners/peer/peer_door.h"
#include "server/listeners/peer/peer_queue_link.h"
#include "server/process/admin_pages.h"
#include "server/process/admin_password_monitor.h"
#include "server/process/broker_tls.h"
#include "server/process/descriptor_budget.h"
#include "server/process/external_grpc_port.h"
#include "server/process/kafka_port.h"
#include "server/process/memory_setup.h"
#include "server/process/peer_guard.h"
#include "server/process/run_record.h"
#include "server/process/stall_log.h"

namespace varve::server {

class EventLog;
class ProcessMirrors;

// Run blocks; RequestStop is thread-safe and may come at any time. One Run per object. After a Run
// that failed the object must not be destroyed while the process goes on: end the process.
//
// Order: the HTTP door first (so that a long recovery can be watched), then the door for other
// brokers (so that they learn that the process lives), the data directory, which a new broker makes
// only when it knows its cluster, the gRPC door, the broker. Down: ready is withdrawn, the gRPC
// door drains, the broker makes everything durable, the HTTP door closes last.
class BrokerProcess {
 public:
  // `on_ready` is called once, on Run's thread, when clients are served. `faults` are a test's, and
  // outlive this object.
  BrokerProcess(Config config, std::string ready_file, std::function<void()> on_ready = {},
                AnswerFaults* faults = nullptr);
  ~BrokerProcess();

  // Call it before Run. Only programs link BuildCommit, so that a commit relinks no library.
  void SetCommit(const char* commit, WallTime time) {
    view_.commit = commit;
    commit_time_ = time;
  }
  // OK after a requested stop; else why the broker could not start or ended.
  absl::Status Run();
  // False, and nothing happens, before Run is ready: then there is nothing to drain. `abruptly`: to
  // clients and other brokers it is as if the process were killed.
  bool RequestStop(bool abruptly = false);
  // Call it before ending a process that is not ready, or that counts as a crash. Thread-safe.
  void AbandonStart() { run_record_.AbandonStart(); }
  // Has the TLS files read again in the background. Thread-safe.
  void RequestReload() { tls_.RequestReload(config_); }
  // Logs the events that wait to be merged. Thread-safe.
  void FlushEvents();
  // For tests, once `on_ready` has been called.
  [[nodiscard]] Broker& broker() { return *broker_; }
  // What the operating system says about the path of the data directory, as the operator's to
  // correct.
  static absl::Status AsOperatorsError(const absl::Status& status);

 private:
  absl::Status StartDoorsAndBroker();
  absl::Status OpenHttp();
  absl::Status OpenBroker();
  absl::StatusOr<std::unique_ptr<GrpcServer>> StartGrpc(const std::string& address,
                                                        const ExternalRewriter* external);
  absl::Status OpenKafka();
  absl::Status OpenExternalGrpc();
  void SetServing(bool serving);
  absl::Status OpenAmqp();
  // Finds or makes the directory and opens it; `formed`: it is new. `trace`: of the recovery.
  absl::Status OpenDirectory(bool* formed, storage::RecoveryTrace* trace);
  absl::Status OpenPeerDoor();
  void ServePeers();
  void LogRecovery() const;
  void RecordStart();
  // process_cluster.cc. Prepares the ways to other brokers; for a new directory finds out its
  // cluster, blocking until that is known (true).
  absl::Status CheckCluster(const std::vector<SeedNode>& seeds, ClusterId ours);
  // Makes Run return `why`, while the broker starts or serves. Thread-safe.
  void GiveUp(absl::Status why);
  // Whether a peer's connection comes from a data directory that the cluster has replaced.
  [[nodiscard]] bool IsRetiredPeer(NodeId node, const DirectoryId& directory) const;
  absl::StatusOr<bool> EnterCluster(BrokerOptions* options);
  // Puts the directory aside if others hold everything in it; else `damage` with the reason why it
  // stays.
  absl::Status GiveUpDirectory(const absl::Status& damage);
  // Whether this broker may create a cluster. It blocks while the store does not answer.
  absl::Status CheckFounding();
  // A start that ended between the directory and its place in the cluster is gone on with.
  absl::Status GoOnEntering();
  absl::StatusOr<Formed> FormCluster(const storage::DirectoryGlance& glance, DirectoryId directory,
                                     ClusterId wanted);
  [[nodiscard]] std::unique_ptr<raft::Transport> MakeTransport(
      const storage::DataDirectory& directory);
  [[nodiscard]] std::string PeerAddress() const;
  [[nodiscard]] std::string ClientAddress() const;
  absl::Status StartBroker();
  absl::Status Announce();
  // `was_ready`: what the gRPC health service reports at first.
  void WatchUntilStop(bool was_ready);
  // Logs a change since `last`, which it updates.
  void WatchShortage(std::string* last) const;
  absl::Status Drain();
  void HandOver();
  void MakeExecutors();
  [[nodiscard]] size_t RelayThreads() const;
  [[nodiscard]] BrokerOptions MakeOptions() const;
  [[nodiscard]] std::string MachineName() const;

  const Config config_;
  const NodeId node_ = NodeId(static_cast<uint32_t>(config_.Number("node_id")));
  const std::string ready_file_;
  const std::function<void()> on_ready_;
  AnswerFaults* const faults_;
  const MonoTime begun_;
  WallTime commit_time_;
  std::unique_ptr<Random> random_;
  const MemoryPlan memory_;
  const DescriptorPlan descriptors_;
  ShortageWaiter shortage_;
  const std::unique_ptr<FileSystem> paced_files_;
  const std::unique_ptr<FileSystem> files_;  // waits out shortages
  AdminPasswordMonitor admin_password_;

  std::mutex mutex_;
  std::condition_variable changed_;
  bool serving_ = false;
  bool stop_ = false;
  bool abruptly_ = false;  // set with stop_
  std::optional<absl::Status> started_;
  std::optional<absl::Status> stopped_;

  RunRecord run_record_;
  BrokerTls tls_;
  StallLog stall_log_;                         // threads write to it until they end
  const std::unique_ptr<EventLog> event_log_;  // likewise
  // Destroyed in reverse: doors, broker, threads.
  ThreadGroup threads_;
  BrokerExecutors executors_;
  Executor* timers_ = nullptr;
  std::unique_ptr<ObjectStore> object_store_;         // null: no backup
  decltype(BackupOptions::open_source) open_source_;  // owns the other stores
  std::optional<Formed> formed_;  // if this start has found a cluster to join, or founds one
  AdminView view_;
  const std::unique_ptr<BrokerCalls> calls_ = BrokerCalls::Create();
  std::unique_ptr<Console> console_;  // answers other brokers also if http.console is false
  Executor* peer_loop_ = nullptr;
  std::unique_ptr<PeerGuard> peer_guard_;
  std::unique_ptr<PeerDoor> peer_door_;
  std::unique_ptr<RemotePeerClient> peer_client_;
  std::unique_ptr<PeerQueueLink> queue_link_;
  std::unique_ptr<Formation> formation_;
  std::unique_ptr<ProcessMirrors> mirrors_;
  std::unique_ptr<Broker> broker_;
  std::unique_ptr<GrpcServer> grpc_;
  std::unique_ptr<ExternalGrpcPort> external_grpc_;
  KafkaPort kafka_;
  std::unique_ptr<amqp::Listener> amqp_;  // null if the broker does not serve AMQP
  std::string amqp_address_;              // with the actual port
  std::unique_ptr<HttpServer> http_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PROCESS_H_
