// BrokerProcess: other brokers: the door for them, and the way into a cluster.
#include <functional>
#include <future>
#include <utility>

#include "common/base/error.h"
#include "server/controller/damaged_directory.h"
#include "server/listeners/peer/peer_client.h"
#include "server/listeners/peer/peer_transport.h"
#include "server/listeners/peer/relayed_call_codec.h"
#include "server/object_storage/backup/restore_marker.h"
#include "server/process/backup_setup.h"
#include "server/process/logging.h"
#include "server/process/machine_time.h"
#include "server/process/new_cluster.h"
#include "server/process/process.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

// A start waits no longer for brokers that do not answer.
constexpr Nanos kSeedPatience = kSecond;

// Whether a clean stop of this broker or of the peer explains a lost connection.
bool IsPlannedDisconnect(const AdminView& view, NodeId peer) {
  if (view.draining.load()) return true;
  Broker* broker = view.broker.load(std::memory_order_acquire);
  return broker != nullptr &&
         broker->cluster_view().RestartStageOf(peer, RealClock().Now()) == RestartStage::kAway;
}

void LogPeer(const AdminView& view, NodeId to, raft::Lane lane, const absl::Status& status) {
  const LogField node{"node", to.value()};
  const LogField which{"lane", lane == raft::Lane::kControl ? "control" : "bulk"};
  if (status.ok()) return Log(LogLevel::kInfo, "peers", "connected", {node, which});
  Log(IsPlannedDisconnect(view, to) ? LogLevel::kInfo : LogLevel::kWarn, "peers", MessageOf(status),
      {node, which});
}

}  // namespace

absl::Status BrokerProcess::OpenPeerDoor() {
  if (config_.Text("peer.address").empty()) return absl::OkStatus();
  peer_loop_ = threads_.Add("peer-loop");
  VARVE_ASSIGN_OR_RETURN(peer_guard_, PeerGuard::Open(config_, *files_));
  PeerSecrets& secrets = peer_guard_->secrets();
  queue_link_ = NewPeerQueueLink(tls_.get(), &secrets);
  VARVE_ASSIGN_OR_RETURN(peer_door_, PeerDoor::Start({.address = config_.Text("peer.address"),
                                                      .budget = view_.connections.peers,
                                                      .tls = tls_.get(),
                                                      .relay_threads = RelayThreads(),
                                                      .queue_inbox = queue_link_->inbox(),
                                                      .secrets = &secrets}));
  VARVE_ASSIGN_OR_RETURN(const auto seeds, ParseSeeds(config_.Text("bootstrap.nodes")));
  std::map<std::string, NodeId> seeds_by_address;
  for (const SeedNode& seed : seeds) seeds_by_address[seed.address] = seed.node;
  secrets.SetIdentity(node_, PeerAddress(), std::move(seeds_by_address));
  executors_.peers = threads_.Add("peers");
  peer_client_ = NewPeerClient(*peer_loop_, tls_.get(), peer_door_->threads(), &secrets);
  return absl::OkStatus();
}

void BrokerProcess::ServePeers() {
  const bool founds = formed_ && formed_->founds;
  // A restored cluster may have a feature level at which brokers prove nothing.
  if (founds && config_.Text("restore.url").empty()) peer_guard_->CloseNewCluster();
  peer_guard_->Start(*broker_, founds);
  broker_->SetAddresses(ClientAddress(), PeerAddress());
  peer_door_->SetService(broker_->peers());
}

std::string BrokerProcess::PeerAddress() const {
  if (const std::string& given = config_.Text("peer.advertise"); !given.empty()) return given;
  return FormatHostPort(config_.Address("peer.address").host, peer_door_->port());
}

std::string BrokerProcess::ClientAddress() const {
  if (const std::string& given = config_.Text("advertise"); !given.empty()) return given;
  return FormatHostPort(config_.Address("grpc.address").host, grpc_->port());
}

std::unique_ptr<raft::Transport> BrokerProcess::MakeTransport(
    const storage::DataDirectory& directory) {
  const storage::DirectoryIdentity& self = directory.identity();
  const IsRetiredDirectory is_retired = std::bind_front(&BrokerProcess::IsRetiredPeer, this);
  PeerTransportOptions options;
  options.cluster = self.cluster;
  options.node = self.node;
  options.process_epoch = directory.process_epoch();
  options.tls = tls_.get();
  options.threads = peer_door_->threads();
  options.report = std::bind_front(LogPeer, std::cref(view_));
  options.directory = self.directory;
  options.is_retired = is_retired;
  options.secrets = &peer_guard_->secrets();
  auto transport = std::make_unique<PeerTransport>(std::move(options), RealClock(), *peer_loop_);
  peer_client_->SetCluster(self.cluster);
  queue_link_->Start(
      {self.cluster, self.node, NodeId(), directory.process_epoch(), {}, self.directory},
      is_retired, peer_door_->threads());
  peer_door_->SetInbound(transport->inbound());
  return transport;
}

bool BrokerProcess::IsRetiredPeer(NodeId node, const DirectoryId& directory) const {
  Broker* broker = view_.broker.load(std::memory_order_acquire);
  return broker != nullptr && broker->peers()->fence().IsRetired(node, directory);
}

// Before the directory is opened: in another cluster nothing of it is to be served.
absl::Status BrokerProcess::CheckCluster(const std::vector<SeedNode>& seeds, ClusterId ours) {
  std::promise<absl::Status> promise;
  CheckSeeds(seeds, node_, ours, *peer_client_, *executors_.peers, kSeedPatience,
             [&promise](absl::Status status) { promise.set_value(std::move(status)); });
  return promise.get_future().get();
}

void BrokerProcess::GiveUp(absl::Status why) {
  std::lock_guard lock(mutex_);
  if (!started_ || started_->ok()) started_ = std::move(why);
  stop_ = true;
  changed_.notify_all();
}

absl::StatusOr<bool> BrokerProcess::EnterCluster(BrokerOptions* options) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<SeedNode> seeds,
                         ParseSeeds(config_.Text("bootstrap.nodes")));
  options->seeds = BrokersOf(seeds);
  options->peer_client = peer_client_.get();
  options->call_codec = &ProtoPeerCallCodec();
  options->queue_link = queue_link_.get();
  options->make_transport = [this](const storage::DataDirectory& directory) {
    return MakeTransport(directory);
  };
  options->report_image = [this](NodeId node, const std::string& why) {
    Log(LogLevel::kError, "storage",
        "a data directory is older than other brokers remember: its replicas neither vote nor "
        "acknowledge",
        {{"node", node.value()}, {"because", why}});
    if (node_ == node) GiveUp(MakeErrorText(Reason::REPLICA_SUSPECT, why));
  };
  options->report_stall = [this](const raft::ExecutorStall& stall) { stall_log_.OnThread(stall); };
  options->report_retired = [this](const absl::Status& why) { GiveUp(why); };
  options->report_left = [this] {
    Log(LogLevel::kError, "cluster",
        "this broker was removed from the cluster: stop it, or start it with an empty directory",
        {});
    // A broker that was serving stays up, to send its clients to the others.
    std::lock_guard lock(mutex_);
    if (!started_) started_ = MakeError(Reason::BROKER_LEFT, "this node was decommissioned");
    changed_.notify_all();
  };
  absl::StatusOr<storage::DirectoryGlance> glance =
      storage::GlanceAtDirectory(*files_, view_.data_dir);
  if (!glance.ok()) return AsOperatorsError(glance.status());
  // A directory without identity that is not empty is damaged: opening it says so.
  if (glance->identity) {
    options->entry.known = BrokersOf(seeds);
    VARVE_RETURN_IF_ERROR(CheckCluster(seeds, glance->identity->cluster));
    return false;
  }
  if (!glance->empty) return false;
  storage::DataDirectoryOptions& directory = options->directory;
  for (uint8_t& byte : directory.new_directory.bytes) byte = static_cast<uint8_t>(random_->Next());
  VARVE_ASSIGN_OR_RETURN(Formed entry,
                         FormCluster(*glance, directory.new_directory, directory.expected_cluster));
  if (!entry.founds) directory.expected_cluster = entry.cluster;
  directory.new_recovery_number = entry.recovery_number;
  options->entry = {entry.founds, entry.metadata_epoch, std::move(entry.known)};
  return true;
}

absl::Status BrokerProcess::GiveUpDirectory(const absl::Status& damage) {
  if (!config_.Flag("storage.replace_damaged")) return damage;
  Log(LogLevel::kWarn, "storage",
      "the data directory cannot be opened: asking the other brokers whether they hold everything "
      "in it",
      {{"because", MessageOf(damage)}});
  DamagedDirectoryOptions options;
  options.node = node_;
  options.path = view_.data_dir;
  VARVE_ASSIGN_OR_RETURN(options.seeds, ParseSeeds(config_.Text("bootstrap.nodes")));
  // Storage that all brokers share may have failed. They must not wait for each other when it is
  // back.
  if (storage::IsReadFailure(damage)) {
    options.patience = 10 * kSecond;
    options.awaits_silent = false;
  }
  DamagedDirectory directory(std::move(options), *files_, *peer_client_, *executors_.peers,
                             RealClock());
  std::promise<absl::StatusOr<std::string>> promise;
  executors_.peers->Post([&] {
    directory.Run(
        [](const std::string& waiting_for) {
          Log(LogLevel::kInfo, "storage", "waiting for the other brokers to replace the directory",
              {{"because", waiting_for}});
        },
        [&](absl::StatusOr<std::string> aside) { promise.set_value(std::move(aside)); });
  });
  const absl::StatusOr<std::string> aside = promise.get_future().get();
  if (!aside.ok())
    return MakeError(ReasonOf(damage), MessageOf(damage),
                     "; it is not replaced by itself: ", MessageOf(aside.status()));
  Log(LogLevel::kWarn, "storage",
      "the other brokers hold everything in the data directory: its contents were quarantined, and "
      "this broker starts empty",
      {{"path", *aside}});
  return absl::OkStatus();
}

absl::Status BrokerProcess::CheckFounding() {
  if (broker_ != nullptr) {
    // A restore that has begun has passed the checks, and has its own rules.
    VARVE_ASSIGN_OR_RETURN(const auto restore, ReadRestoreMarker(*files_, view_.data_dir));
    if (restore || !broker_->directory().groups().empty()) return absl::OkStatus();
  }
  VARVE_RETURN_IF_ERROR(CheckNewClusterIsMeant(config_, *files_));
  return CheckStoreOfNewCluster(config_, object_store_.get(), *executors_.background);
}

absl::Status BrokerProcess::GoOnEntering() {
  if (broker_->in_cluster()) return absl::OkStatus();
  if (peer_door_ == nullptr) return CheckFounding();
  const storage::DirectoryIdentity& made = broker_->directory().identity();
  VARVE_ASSIGN_OR_RETURN(Formed entry, FormCluster({true, made}, made.directory, made.cluster));
  broker_->SetEntry({entry.founds, entry.metadata_epoch, std::move(entry.known)});
  return absl::OkStatus();
}

// Containers have host names of their own, and cloned hosts may share /etc/machine-id. The boot id
// belongs to the running kernel.
std::string BrokerProcess::MachineName() const {
  if (!config_.Text("machine").empty()) return config_.Text("machine");
  // The controller tells a boot id from a given name by its form, which must be that of a UUID.
  std::string id = ReadBootId();
  if (id.size() == 32)
    for (const size_t at : {20u, 16u, 12u, 8u}) id.insert(at, "-");
  return id;
}

// Others may start later, and ask this broker the same meanwhile.
absl::StatusOr<Formed> BrokerProcess::FormCluster(const storage::DirectoryGlance& glance,
                                                  DirectoryId directory, ClusterId wanted) {
  FormationOptions options;
  VARVE_ASSIGN_OR_RETURN(options.seeds, ParseSeeds(config_.Text("bootstrap.nodes")));
  options.self.node = node_;
  options.self.directory = directory;
  options.self.client_address = config_.Text("advertise");
  options.self.peer_address = PeerAddress();
  options.self.rack = config_.Text("rack");
  options.self.machine = MachineName();
  options.directory_empty = glance.empty;
  options.cluster = wanted;
  options.restores = !config_.Text("restore.url").empty();
  // No cluster knows a port that the system has just chosen.
  options.awaits_callers = config_.Address("peer.address").port != 0;
  formation_ = std::make_unique<Formation>(std::move(options), *peer_client_, *executors_.peers,
                                           RealClock());
  peer_door_->SetService(formation_.get());
  std::promise<absl::StatusOr<Formed>> promise;
  executors_.peers->Post([&] {
    formation_->Run(
        [](const std::string& waiting_for) {
          Log(LogLevel::kInfo, "cluster", "waiting to join or create the cluster",
              {{"because", waiting_for}});
        },
        [&](absl::StatusOr<Formed> formed) { promise.set_value(std::move(formed)); });
  });
  absl::StatusOr<Formed> formed = promise.get_future().get();
  if (!formed.ok()) return formed;
  if (formed->founds) VARVE_RETURN_IF_ERROR(CheckFounding());
  formed_ = *formed;
  Log(LogLevel::kInfo, "cluster",
      formed->founds        ? "this broker creates the cluster"
      : formed->loads_share ? "taking part in a restore"
                            : "joined",
      {{"cluster", formed->founds ? "" : formed->cluster.ToString()},
       {"metadata_epoch", formed->metadata_epoch.value()}});
  return formed;
}

}  // namespace varve::server
