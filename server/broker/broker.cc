#include "server/broker/broker.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/broker_metrics.h"
#include "server/broker/broker_readiness.h"
#include "server/broker/broker_sight.h"
#include "server/broker/drop_events.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/clock_file.h"
#include "server/cluster/condition_events.h"
#include "server/cluster/event_history.h"
#include "server/cluster/relay/relay_calls.h"
#include "server/cluster/relay/relay_queue_link.h"
#include "server/cluster/relay/relay_transport.h"
#include "server/controller/load_reporter.h"
#include "server/controller/settings_reporter.h"
#include "server/coordinator/group_coordinator.h"
#include "server/coordinator/topic_tables.h"
#include "server/coordinator/transaction_coordinator.h"
#include "server/groups/group_call.h"
#include "server/object_storage/archive/broker_archive.h"
#include "server/object_storage/backup/engine/broker_backup.h"
#include "server/object_storage/backup/restore/inheriting_store.h"
#include "server/object_storage/backup/restore/share_plan.h"
#include "server/security/broker_security.h"
#include "server/service/first_admin.h"
#include "server/service/local_group_service.h"
#include "server/service/local_security_service.h"
#include "server/service/local_service.h"
#include "server/service/local_topology.h"
#include "server/service/local_transaction_service.h"
#include "server/service/share/dead_letter_writer.h"
#include "server/service/topic_previews.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server {
namespace {

// Counting visits every replica.
constexpr Nanos kConditionCountInterval = 5 * kSecond;
constexpr Nanos kCursorLookUpTimeout = 2 * kSecond;

}  // namespace

Broker::Broker(const Clock& clock, Random& random, BrokerOptions options, BrokerExecutors executors)
    : clock_(clock),
      random_(random),
      options_(std::move(options)),
      executors_(std::move(executors)),
      catalogue_(std::make_unique<Catalogue>()),
      gate_(clock),
      events_(std::make_unique<EventHistory>(clock, *catalogue_, *options_.event_log)),
      view_(*events_),
      topic_tables_(std::make_unique<TopicTables>(*catalogue_, view_)) {
  catalogue_->settings().SetFile(options_.directory.node, options_.settings);
  options_.directory.events = events_.get();
  gate_.SetEvents(*events_);
  condition_events_ = std::make_unique<ConditionEvents>(view_, clock);
  security_ = std::make_unique<BrokerSecurity>(options_.security, clock, workers_);
  gate_.SetSecurity(security_.get());
  topic_tables_->SetSecurity(security_.get());
}

Broker::~Broker() {
  if (transport_ != nullptr) transport_->SetListener(nullptr);
}

absl::StatusOr<std::unique_ptr<Broker>> Broker::Open(FileSystem& files, const Clock& clock,
                                                     Random& random, StoreOpener open_store,
                                                     BrokerOptions options,
                                                     BrokerExecutors executors) {
  VARVE_CHECK(!executors.shards.empty() && executors.background != nullptr);
  std::unique_ptr<Broker> broker(
      new Broker(clock, random, std::move(options), std::move(executors)));
  broker->files_ = &files;
  // A broker that refuses to start must leave the directory fit for the previous version.
  const auto upgraded = [&catalogue = *broker->catalogue_] { return catalogue.has_least_level(); };
  broker->options_.directory.references_allowed = upgraded;
  broker->options_.directory.journal.segment_times_allowed = upgraded;
  VARVE_ASSIGN_OR_RETURN(broker->directory_, storage::DataDirectory::Open(
                                                 files, clock, random, broker->options_.directory,
                                                 broker->executors_.storage));
  // Opening the store creates files, and a broker must start on a full disk.
  VARVE_RETURN_IF_ERROR(broker->directory_->WriteWithReserve([&]() -> absl::Status {
    VARVE_ASSIGN_OR_RETURN(broker->store_, open_store());
    return absl::OkStatus();
  }));
  broker->catalogue_->settings().SetStored(PeekClusterSettings(*broker->store_));
  broker->host_ = std::make_unique<PartitionHost>(
      *broker->directory_, broker->executors_.shards, clock, broker->view_, *broker->catalogue_,
      random.Next(), broker->executors_.metadata, broker->executors_.requests);
  broker->MakeIndexStore();
  broker->ResumeClock();
  if (broker->options_.make_transport) broker->MakeRelay();
  broker->transaction_links_ = std::make_unique<TransactionLinks>(
      TransactionLinksParts{*broker->host_, *broker->catalogue_, broker->view_,
                            broker->directory_->identity().node, broker->options_.peer_client});
  broker->host_->SetEnlister(broker->transaction_links_.get());
  broker->MakeClientLimits();
  broker->MakeControllerClients();
  broker->WatchDisk();
  broker->host_->recovery_pace().SetLimit(broker->options_.recovery_rate);
  if (broker->options_.make_transport) broker->MakePeers();
  broker->MakeServices();
  broker->MakeShareDelivery();
  broker->MakeArchive();
  broker->MakeBackup();
  VARVE_RETURN_IF_ERROR(broker->MakeSecurityServices());
  return broker;
}

void Broker::FollowSettings(const std::function<void(const ClusterSettings&)>& apply) {
  const ClusterSettings& settings = catalogue_->settings();
  setting_subscriptions_.push_back(settings.Subscribe([&settings, apply] { apply(settings); }));
  apply(settings);
}

void Broker::MakeClientLimits() {
  const auto limits = std::make_shared<ClientLimits>(options_.client_limits);
  FollowSettings([limits](const ClusterSettings& settings) {
    limits->producer_expiration = settings.Duration(ClusterSetting::kProducerIdExpiration);
  });
  host_->SetClientLimits(limits);
}

void Broker::MakeIndexStore() {
  index_store_ = std::make_shared<IndexStore>(
      executors_.index != nullptr ? *executors_.index : *executors_.background,
      options_.open_index);
  host_->SetIndexStore(index_store_);
}

void Broker::ResumeClock() {
  ClockWatch& watch = host_->clock_watch();
  // A downtime that has counted as age cannot be taken back, and the cluster may yet take the
  // file's limit. So the lower limit holds until the broker serves.
  const ClusterSettingRow& row = RowOf(ClusterSetting::kMaxClockStep);
  std::string limit = catalogue_->settings().Text(row.id);
  if (const auto given = options_.settings.find(row.name); given != options_.settings.end())
    limit = SaferValue(row, limit, given->second);
  watch.SetMaxStep(NumberIn(row, limit));
  if (options_.suspended_time) watch.CountSuspension(options_.suspended_time);
  clock_file_ =
      std::make_unique<ClockFile>(*files_, options_.directory.path, *executors_.background, watch,
                                  options_.boot_id, directory_->newest_append_time());
}

// What this broker tells the controller and gets from it, wherever that is.
void Broker::MakeControllerClients() {
  const NodeId self = directory_->identity().node;
  const auto controller = [this] { return controller_.get(); };
  reporter_ = std::make_unique<ReplicaReporter>(ReplicaReporterParts{
      .view = view_,
      .clock = clock_,
      .self = self,
      .client = options_.peer_client,
      .controller = controller,
  });
  host_->SetReports(reporter_.get());
  producer_ids_ = std::make_unique<ProducerIds>(
      ProducerIdsParts{
          .view = view_, .self = self, .client = options_.peer_client, .controller = controller},
      host_->ShardOf(kMetadataGroup), host_->requests());
  controller_client_ = std::make_unique<ControllerClient>(
      ControllerClientParts{*catalogue_, view_, clock_, host_->ShardOf(kMetadataGroup), self,
                            options_.peer_client, controller});
}

// What is damaged is fetched from others. Events end with the directory's last I/O, before the host
// goes.
void Broker::WatchDisk() {
  directory_->AddScrubListener([host = host_.get()](const storage::ScrubFinding& finding) {
    host->With(finding.group, [](Partition* partition) {
      if (partition != nullptr) partition->RepairDamage();
    });
  });
}

void Broker::MakeShareDelivery() {
  const GroupCallHandler append =
      std::bind_front(AppendDeadLetters, std::ref(*service_), std::cref(clock_));
  if (peers_ != nullptr) peers_->SetDeadLetterHandler(append);
  share_delivery_ = std::make_unique<LocalShareDelivery>(ShareDeliveryParts{
      clock_, gate_, metrics(), *catalogue_, *host_, groups_->share(),
      WithDropEvents(view_.events(), options_.report_share_drop), workers_,
      GroupLinks(*host_, view_, directory_->identity().node, options_.peer_client), append,
      forwards_});
}

void Broker::MakeQueues() {
  const storage::DirectoryIdentity& identity = directory_->identity();
  // A directory's id is random. The time tells a restored image from the original.
  const uint64_t seed = LoadLittle<uint64_t>(reinterpret_cast<const char*>(&identity.directory)) ^
                        directory_->process_epoch() << 44 ^
                        static_cast<uint64_t>(clock_.Wall().value());
  queues_ =
      QueueHost::Make({.clock = clock_,
                       .gate = gate_,
                       .catalogue = *catalogue_,
                       .view = view_,
                       .partitions = *host_,
                       .broker = *service_,
                       .workers = workers_,
                       .forwards = forwards_,
                       .store = *store_,
                       .thread = executors_.queues != nullptr ? *executors_.queues
                                                              : host_->ShardOf(kRoutesPartition),
                       .flusher = *executors_.background,
                       .reader = *executors_.storage.reader,
                       .files = *files_,
                       .data_directory = options_.directory.path,
                       .self = identity.node,
                       .seed = seed,
                       .link = options_.queue_link,
                       .peer_client = options_.peer_client,
                       .report_drop = WithDropEvents(view_.events(), options_.report_drop),
                       .has_stopped = [this](NodeId node) {
                         return transport_ && !view_.IsLive(node) && transport_->HasStopped(node);
                       }});
}

void Broker::MakeBackup() {
  VARVE_CHECK(options_.backup.store == nullptr || executors_.backup != nullptr);
  BackupOptions options = options_.backup;
  options.store = inheriting_store_.get();
  backup_ = std::make_unique<BrokerBackup>(
      BackupParts{.options = std::move(options),
                  .home = executors_.backup != nullptr ? *executors_.backup
                                                       : host_->ShardOf(kMetadataGroup),
                  .clock = host_->clock_watch().best_clock(),
                  .directory = *directory_,
                  .host = *host_,
                  .catalogue = *catalogue_,
                  .view = view_,
                  .archive = archive_.get(),
                  .client = options_.peer_client,
                  .controller = [this] { return controller_.get(); },
                  .own_store = options_.backup.store,
                  .free_bytes = [this] { return FreeBytesAt(*files_, options_.directory.path); },
                  .queues = &queues_->service(),
                  .refill_queue = std::bind_front(&QueueHost::Refill, queues_.get())},
      gate_, metrics());
  backup_->AddMethods(service_->admin());
  if (peers_ != nullptr)
    peers_->SetBackupHandler(std::bind_front(&BrokerBackup::Serve, backup_.get()));
}

void Broker::MakeArchive() {
  const BackupOptions& options = options_.backup;
  if (options.store == nullptr) return;
  VARVE_CHECK(executors_.archive != nullptr);
  inheriting_store_ = InheritingStore(options, *catalogue_);
  archive_ = std::make_unique<BrokerArchive>(
      ArchiveParts{*inheriting_store_, *executors_.archive, clock_, *host_, *catalogue_,
                   archive_metrics_, options.cache_bytes, options.part_bytes,
                   options.report_archive},
      [this] { return files_->Space(options_.directory.path); });
  host_->SetArchive(archive_.get());
}

Services Broker::services() {
  return {*service_,
          *groups_,
          *transactions_,
          *topology_,
          gate_,
          gate_.security(),
          security_service_.get(),
          &queues_->service(),
          share_delivery_.get(),
          &catalogue_->settings()};
}

ShareDeliveryService& Broker::share_delivery() { return *share_delivery_; }

TransactionService& Broker::transactions() { return *transactions_; }

void Broker::MakeServices() {
  gate_.slow_requests().Configure(options_.slow_request, directory_->identity().node, [this] {
    return directory_->disk_watch_stats().latency_ms * kMillisecond;
  });
  const auto controller = [this] { return controller_.get(); };
  watch_ = std::make_unique<BrokerWatch>(directory_->identity().node, clock_);
  transactions_ = std::make_unique<LocalTransactionService>(LocalTransactionServiceParts{
      .clock = clock_,
      .gate = gate_,
      .metrics = metrics(),
      .catalogue = *catalogue_,
      .host = *host_,
      .controller = controller,
  });
  service_ = std::make_unique<LocalService>(LocalServiceParts{
      .clock = clock_,
      .gate = gate_,
      .workers = workers_,
      .metrics = metrics(),
      .catalogue = *catalogue_,
      .view = view_,
      .host = *host_,
      .controller = controller,
      .directory = *directory_,
      .watch = *watch_,
      .look = [this](auto use) { Look(std::move(use)); },
      .cluster = directory_->identity().cluster,
      .self = directory_->identity().node,
      .advertised_address = options_.advertised_address,
      .ask_to_lead = AskToLead(),
      .producer_ids = *producer_ids_,
      .transactions = *transactions_,
      .controller_client = *controller_client_,
      .describe_self = [this] { return Self(); },
  });
  topology_ = std::make_unique<LocalTopology>(LocalTopologyParts{
      .gate = gate_,
      .catalogue = *catalogue_,
      .view = view_,
      .clock = clock_,
      .cluster = directory_->identity().cluster,
      .self = directory_->identity().node,
      .storage = [this] { return DescribeStorage(); },
      .lag = peers_ == nullptr ? nullptr : &peers_->replica_lag(),
  });
  const OffsetLookup lookup(*host_, view_, directory_->identity().node, options_.peer_client);
  AddTopicPreviews({clock_, gate_, metrics(), *catalogue_, *host_, lookup, *service_});
  group_survey_ =
      std::make_unique<GroupSurvey>(host_->clock_watch().best_clock(), *catalogue_, *host_, lookup);
  groups_ = std::make_unique<LocalGroupService>(LocalGroupServiceParts{
      .clock = clock_,
      .gate = gate_,
      .metrics = metrics(),
      .catalogue = *catalogue_,
      .host = *host_,
      .lookup = lookup,
      .links = GroupLinks(*host_, view_, directory_->identity().node, options_.peer_client),
      .broker = *service_,
      .controller = controller,
  });
  MakeQueues();
  host_->SetCoordinators([this](Partition& partition) { return MakeCoordinator(partition); });
}

absl::Status Broker::MakeSecurityServices() {
  Executor& home = host_->ShardOf(kMetadataGroup);
  auto service = std::make_unique<LocalSecurityService>(LocalSecurityServiceParts{
      clock_, gate_, workers_, metrics(), *security_, *catalogue_, home, host_->requests(),
      *controller_client_, [this](queues::VirtualHost host, QueueHost::Removed done) {
        queues_->RemoveVirtualHost(std::move(host), std::move(done));
      }});
  service->AddMethods(service_->admin());
  security_service_ = std::move(service);
  const std::string password = std::exchange(options_.security.admin_password, {});
  if (password.empty()) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(first_admin_,
                         FirstAdmin::Make(password, clock_, home, *security_, *controller_client_));
  return absl::OkStatus();
}

std::unique_ptr<Coordinator> Broker::MakeCoordinator(Partition& partition) {
  const auto is_of = [group = partition.group()](std::string_view name) {
    const InternalTopic& topic = InternalTopicNamed(name);
    return group >= topic.first && group < topic.first + topic.partitions;
  };
  if (is_of(kTransactionsTopic)) return MakeTransactionCoordinator(partition);
  if (!is_of(kGroupsTopic)) return queues_->MakeCoordinator(partition);
  const uint64_t number = partition.group() - kFirstGroupsPartition;
  const OffsetLookup lookup(*host_, view_, directory_->identity().node, options_.peer_client);
  // A broker that stops must post nothing more to its shards.
  LeaderLookUp look_up = [this, lookup](const std::vector<LookUpItem>& items,
                                        OffsetLookup::Done done) {
    if (!gate_.closed()) lookup.Find(items, kCursorLookUpTimeout, std::move(done));
  };
  auto coordinator = std::make_unique<GroupCoordinator>(
      static_cast<uint32_t>(number), partition,
      GroupCoordinatorParts{*store_, host_->clock_watch().best_clock(), *executors_.background,
                            *topic_tables_, metrics().groups, *catalogue_, view_.events(),
                            std::move(look_up), transaction_links_.get(), &host_->clock_watch(),
                            &gate_.memory()});
  coordinator->Start();
  return coordinator;
}

std::unique_ptr<Coordinator> Broker::MakeTransactionCoordinator(Partition& partition) {
  auto coordinator = std::make_unique<TransactionCoordinator>(
      partition, TransactionCoordinatorParts{
                     *store_, host_->clock_watch().best_clock(), *executors_.background,
                     *catalogue_, *transaction_links_, metrics().transactions,
                     std::bind_front(&ProducerIds::Take, producer_ids_.get()),
                     options_.last_transaction_epoch, &host_->clock_watch()});
  coordinator->Start();
  return coordinator;
}

StorageSummary Broker::DescribeStorage() const {
  StorageSummary storage{options_.directory.path, !health().ok()};
  if (const auto space = files_->Space(storage.path); space.ok()) {
    storage.total_bytes = static_cast<int64_t>(std::min<uint64_t>(space->total_bytes, INT64_MAX));
    storage.usable_bytes = static_cast<int64_t>(std::min<uint64_t>(space->free_bytes, INT64_MAX));
  }
  return storage;
}

BrokerInfo Broker::Self() const {
  const storage::DirectoryIdentity& identity = directory_->identity();
  return {identity.node,         identity.directory,     options_.advertised_address,
          options_.peer_address, options_.kafka_address, options_.max_feature_level,
          options_.rack,         options_.external,      options_.machine};
}

std::function<void(TransferRequest, Reply<TransferReply>)> Broker::AskToLead() {
  if (peers_ == nullptr) return {};
  return std::bind_front(&BrokerPeers::AskToLead, peers_.get());
}

// What it knows of the cluster grows old, so it sends clients away.
void Broker::OnLeft() {
  if (ready_.exchange(false)) gate_.Leave();
  // A broker whose own metadata records the removal never becomes ready, and must say why too.
  if (const auto report = std::exchange(options_.report_left, nullptr)) report();
}

// All parts that are made later reach other brokers through these wrappers.
void Broker::MakeRelay() {
  VARVE_CHECK(options_.peer_client != nullptr && options_.call_codec != nullptr &&
              executors_.peers != nullptr);
  transport_ = std::make_unique<RelayTransport>(
      directory_->identity().node, options_.make_transport(*directory_), *executors_.peers, clock_);
  relay_calls_ = RelayCalls::Make({*options_.peer_client, *transport_, *options_.call_codec, view_,
                                   *executors_.peers, workers_, clock_, random_.Next()});
  options_.peer_client = relay_calls_.get();
  if (options_.queue_link == nullptr) return;
  relay_queue_link_ = std::make_unique<RelayQueueLink>(*options_.queue_link, *transport_);
  options_.queue_link = relay_queue_link_.get();
}

void Broker::MakePeers() {
  readiness_ = std::make_unique<BrokerReadiness>(BrokerReadinessParts{
      directory_->identity().node, gate_, *host_, view_, *transport_, *executors_.peers, clock_,
      [this] { return controller_->fold_position().applied; },
      [this] {
        return security_->store().Read(
            [](const SecurityData& data) { return !data.users.empty() || data.acls.size() > 0; });
      }});
  peers_ = std::make_unique<BrokerPeers>(BrokerPeersParts{
      .directory = *directory_,
      .host = *host_,
      .view = view_,
      .catalogue = *catalogue_,
      .transport = *transport_,
      .client = *options_.peer_client,
      .transactions = *transaction_links_,
      .readiness = *readiness_,
      .slow_requests = gate_.slow_requests(),
      .home = *executors_.peers,
      .clock = clock_,
      .batch_interval = options_.directory.journal.batch_interval,
      .controller = [this] { return controller_.get(); },
      .self = Self(),
      .holds_upgrade = options_.hold_upgrade,
      .known = options_.entry.known,
      .seeds = options_.seeds,
      .report_image = options_.report_image,
      .report_stall = options_.report_stall,
      .on_left = [this] { OnLeft(); },
      .on_retired =
          [this](const absl::Status& why) {
            if (ready_.exchange(false)) gate_.Leave();
            if (options_.report_retired) options_.report_retired(why);
          },
  });
  host_->SetPeers(&peers_->hub());
  relay_calls_->Serve(*peers_);
}

void Broker::SetEntry(ClusterEntry entry) {
  if (peers_ != nullptr) peers_->SetKnown(entry.known);
  options_.entry = std::move(entry);
}

void Broker::SetAddresses(std::string client_address, std::string peer_address) {
  options_.advertised_address = std::move(client_address);
  options_.peer_address = std::move(peer_address);
  if (peers_ != nullptr) peers_->SetSelf(Self());
}

void Broker::SetListenerAddresses(std::string kafka, ExternalAddresses external) {
  options_.kafka_address = std::move(kafka);
  options_.external = std::move(external);
  if (peers_ != nullptr) peers_->SetSelf(Self());
}

bool Broker::in_cluster() const {
  const std::vector<GroupId> groups = directory_->groups();
  return std::find(groups.begin(), groups.end(), kMetadataGroup) != groups.end();
}

void Broker::Start(absl::AnyInvocable<void(absl::Status)> ready) {
  Placement metadata;
  metadata.options.group = kMetadataGroup;
  metadata.options.self = {directory_->identity().node, options_.entry.metadata_epoch};
  metadata.options.policy = MetadataLogPolicy();
  if (options_.entry.founds) {
    metadata.bootstrap.emplace();
    metadata.bootstrap->configuration.voters = {metadata.options.self};
    metadata.bootstrap->append_time = host_->clock_watch().BestWall();
  }
  host_->Place(std::move(metadata), [this, ready = std::move(ready)](absl::Status status) mutable {
    if (!status.ok()) return ready(AddContext(status, "opening the metadata partition"));
    StartController(std::move(ready));
  });
}

// On the metadata partition's shard.
void Broker::StartController(absl::AnyInvocable<void(absl::Status)> ready) {
  Partition* metadata = host_->Find(kMetadataGroup);
  VARVE_CHECK(metadata != nullptr);
  if (absl::Status suspect = metadata->suspicion(); !suspect.ok())
    return ready(AddContext(suspect, "the metadata partition"));
  const storage::DirectoryIdentity identity = directory_->identity();
  ControllerOptions options;
  options.self = metadata->self();
  options.cluster = identity.cluster;
  options.directory = identity.directory;
  options.addresses = Self();
  for (const BrokerInfo& seed : options_.seeds) options.seeds.push_back(seed.node);
  options.reports = reporter_.get();
  options.hold_upgrade = options_.hold_upgrade;
  options.metrics = &metrics().rebalance;
  if (peers_ != nullptr)
    options.transfer = [this](GroupId group, NodeId to) {
      peers_->AskToLead({group, to, TransferRequest::Requester::kController},
                        [](const absl::StatusOr<TransferReply>&) {});
    };
  view_.SetLive(identity.node, true);
  controller_ = std::make_unique<Controller>(
      std::move(options), *host_, *metadata, *store_, *catalogue_, view_, security_->store(),
      random_, host_->clock_watch().best_clock(), *executors_.background);
  reporter_->Start(host_->ShardOf(kMetadataGroup));
  settings_reporter_ = std::make_unique<SettingsReporter>(
      SettingsReporterParts{identity.node, identity.directory, catalogue_->settings(),
                            *controller_client_, *events_, clock_, metadata->shard()});
  load_reporter_ = LoadReporter::Start(*reporter_, *host_, *directory_, clock_,
                                       [this] { return files_->Space(options_.directory.path); });
  room_watch_ = std::make_unique<RoomWatch>(*host_, *directory_, metadata->shard(), clock_);
  if (peers_ != nullptr) {
    controller_->SetBrokersListener([this] { peers_->UpdatePeers(); });
    peers_->Start();
    readiness_->Start();
  }
  controller_->Start([this, ready = std::move(ready)](absl::Status status) mutable {
    if (!status.ok()) return ready(std::move(status));
    if (first_admin_ == nullptr) return BeginServing(std::move(ready));
    status = first_admin_->CheckLocksNobodyOut(/*cluster_in_use=*/catalogue_->size() > 0);
    if (!status.ok()) return ready(std::move(status));
    // The administrator can log in as soon as the broker is ready.
    first_admin_->Start(
        [this, then = std::move(ready)]() mutable { BeginServing(std::move(then)); });
  });
}

void Broker::AwaitBeingHeard(Task done) {
  if (readiness_ == nullptr) return done();
  readiness_->AwaitBeingHeard(std::move(done));
}

void Broker::BeginServing(absl::AnyInvocable<void(absl::Status)> ready) {
  if (gate_.closed()) return ready(BrokerStopping());
  FollowSettings([&watch = host_->clock_watch()](const ClusterSettings& settings) {
    watch.SetMaxStep(settings.Duration(ClusterSetting::kMaxClockStep));
  });
  security_->store().Open();
  gate_.Open();
  backup_->Start();
  if (archive_ != nullptr) archive_->Start();
  if (peers_ != nullptr) peers_->AnnouncePhase(ProcessPhase::kRunning);
  ready_.store(true, std::memory_order_release);
  ready(absl::OkStatus());
}

// --- What is wrong
// --------------------------------------------------------------------------------

void Broker::Look(absl::AnyInvocable<void(BrokerSight)> use) {
  GatherSight(*this, [this, use = std::move(use)](BrokerSight sight) mutable {
    if (options_.complete_sight) options_.complete_sight(sight);
    use(std::move(sight));
  });
}

void Broker::NoteConditions() {
  if (catalogue_->has_least_level()) clock_file_->SaveIfDue(catalogue_->feature_level());
  const bool paused = !host_->clock_watch().Check().empty();
  // The timers of retention run on the monotonic clock, which misses steps and suspension.
  const WallTime origin = clock_.Wall() - clock_.Now().value() / kMillisecond;
  const bool stepped = origin - std::exchange(clock_origin_, origin) > ClockWatch::kMostOffMs;
  const int64_t held_ms = host_->clock_watch().Report().held_ms;
  const bool counted = std::exchange(held_step_ms_, held_ms) > held_ms;
  if ((std::exchange(deletion_was_paused_, paused) && !paused) || stepped || counted)
    host_->ReviewRetention();
  if (clock_.Now() >= next_commit_record_) {
    constexpr Nanos kCommitRecordInterval = 300 * kSecond;
    // The first call has nothing to record yet.
    if (std::exchange(next_commit_record_, clock_.Now() + kCommitRecordInterval) != MonoTime{})
      host_->ForEach([](Partition& partition) { partition.RecordCommitIndex(); });
  }
  if (clock_.Now() < next_condition_count_)
    return Look([this](const BrokerSight& sight) { watch_->Look(sight); });
  next_condition_count_ = clock_.Now() + kConditionCountInterval;
  static_cast<LocalService&>(*service_).FindConditions([this](const std::vector<Condition>& found) {
    watch_->Count(found);
    condition_events_->Update(found);
  });
}

}  // namespace varve::server
