#include "server/process/process.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cmath>
#include <csignal>
#include <thread>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "common/base/error.h"
#include "common/env/posix_direct_io.h"
#include "common/env/posix_extents.h"
#include "server/api/share_delivery_service.h"
#include "server/api/version.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/event_history.h"
#include "server/net/listening_socket.h"
#include "server/net/tls/relay.h"
#include "server/process/accepted_client_sockets.h"
#include "server/process/backup_setup.h"
#include "server/process/connection_arbiter.h"
#include "server/process/cpu_load.h"
#include "server/process/event_log.h"
#include "server/process/fold_store.h"
#include "server/process/http_access.h"
#include "server/process/logging.h"
#include "server/process/machine_time.h"
#include "server/process/mirror_setup.h"
#include "server/process/new_cluster.h"
#include "server/process/node_reports.h"
#include "server/process/paced_deletion.h"
#include "server/process/private_files.h"
#include "server/process/process_report.h"
#include "server/process/processors.h"
#include "server/process/protocol_port.h"
#include "server/process/queue_logs.h"
#include "server/process/ready_file.h"
#include "server/process/security_setup.h"
#include "server/process/settings_setup.h"
#include "server/process/suspension_watch.h"
#include "server/process/time_slices.h"
#include "server/security/broker_security.h"
#include "storage/directory/set_aside.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr std::string_view kModule = "varved";
// How often a running process looks at its disk's health.
constexpr std::chrono::seconds kHealthInterval{1};
constexpr std::chrono::milliseconds kRedirectTime{200};
constexpr std::chrono::milliseconds kShortageRetry{20};

// The thread's name has at most 15 bytes.
std::string ShardName(size_t i) { return StrCat("shard-", i); }

constexpr size_t kMaxRelayThreads = 8;

uint32_t DescriptorsPerConnection(const Config& config, const MemoryPlan& memory) {
  const bool external_tls =
      config.Listens("external.grpc.address") && !config.Text("external.tls.cert").empty();
  const bool relayed = memory.meters_plain_grpc || external_tls ||
                       !config.Text("tls.cert").empty() ||
                       config.Text("security.authentication") != "off" ||
                       !config.Text("security.admin_password_file").empty();
  return relayed ? kDescriptorsPerRelayedConnection : 1;
}

void LogDamage(const storage::ScrubFinding& finding) {
  Log(LogLevel::kError, "storage",
      "a segment is damaged: reads of the damaged entries are refused, and everything else "
      "continues. See 'varved inspect', and docs/operations/alerts.md",
      {{"path", finding.path},
       {"group", finding.group.value()},
       {"first_index", finding.range.first.value()},
       {"last_index", finding.range.last.value()}});
}

constexpr EventKind kBrokerStalled{"broker_stalled", EventLevel::kWarn, "the broker stalled"};

// A broker that wakes finds all others silent, so without this event they would take the blame.
void ReportStall(Broker& broker, MonoTime* last_check) {
  constexpr Nanos kShortestStall = 2 * kSecond;
  const MonoTime now = RealClock().Now();
  const Nanos late = now - std::exchange(*last_check, now) - kHealthInterval.count() * kSecond;
  if (late < kShortestStall) return;
  broker.events().Emit(Event(kBrokerStalled, "its process was paused, or its machine is overloaded")
                           .Broker(broker.directory().identity().node)
                           .Detail("stalled_ms", late / kMillisecond));
}

void ReportClockSteps(Broker& broker, int64_t* held_ms) {
  const int64_t now_ms = broker.partitions().clock_watch().Report().held_ms;
  const int64_t before_ms = std::exchange(*held_ms, now_ms);
  if (now_ms > before_ms)
    Log(LogLevel::kInfo, "clock",
        StrCat("the wall clock stepped ahead by ", (now_ms - before_ms) / 60'000,
               " min, or the machine was off for that time; that ages no data until the broker has "
               "run for an hour, or another broker confirms it"));
  if (now_ms == 0 && before_ms > 0)
    Log(LogLevel::kInfo, "clock",
        "the step of the wall clock was undone, or counts as age now, except for data that a slow "
        "clock may have dated");
}

// Only a read error that lasts may cost the directory.
absl::Status RetryFailedReads(absl::FunctionRef<absl::Status()> open_directory) {
  absl::Status opened = open_directory();
  for (int seconds = 1; seconds <= 16 && storage::IsReadFailure(opened); seconds *= 2) {
    Log(LogLevel::kWarn, "storage", "the disk failed a read that the start needs; trying again",
        {{"because", MessageOf(opened)}});
    std::this_thread::sleep_for(std::chrono::seconds(seconds));
    opened = open_directory();
  }
  return opened;
}

}  // namespace

BrokerProcess::BrokerProcess(Config config, std::string ready_file, std::function<void()> on_ready,
                             AnswerFaults* faults)
    : config_(std::move(config)),
      ready_file_(std::move(ready_file)),
      on_ready_(std::move(on_ready)),
      faults_(faults),
      begun_(RealClock().Now()),
      random_(SystemRandom()),
      memory_(PlanProcessMemory(config_)),
      descriptors_(PlanDescriptors(
          RaiseOpenFiles(), static_cast<uint32_t>(config_.Number("storage.max_open_files")),
          static_cast<uint32_t>(memory_.connections), DescriptorsPerConnection(config_, memory_),
          !config_.Text("object_store.url").empty())),
      shortage_([] { std::this_thread::sleep_for(kShortageRetry); }),
      paced_files_(PacingDeletions(RealFileSystem(), ThreadExecutor("deletion"), RealClock(),
                                   {.max_waiting_files = descriptors_.deleted_files})),
      files_(WaitingOutShortages(*paced_files_, shortage_)),
      event_log_(MakeEventLog(config_.Text("log.level"))),
      view_{.files = RealFileSystem(),
            .data_dir = config_.Text("data_dir"),
            .started = RealClock().Wall(),
            .dirty_budget_bytes = memory_.dirty,
            .connections = ConnectionBudgets(descriptors_),
            .shortage = &shortage_} {}

BrokerProcess::~BrokerProcess() {
  {
    const std::lock_guard lock(mutex_);
    stop_ = true;  // The journal may be waiting for space.
  }
  if (mirrors_ != nullptr) mirrors_->Stop();
  // Pages may be looking at the broker.
  if (console_ != nullptr) console_->Stop();
  calls_->Stop();
  http_.reset();
  kafka_.listener.reset();
  amqp_.reset();
  external_grpc_.reset();
  grpc_.reset();
  if (peer_guard_ != nullptr) peer_guard_->Stop();
  if (peer_door_ != nullptr) peer_door_->SetService(nullptr);
  broker_.reset();
  formation_.reset();
  peer_client_.reset();
  queue_link_.reset();
  peer_door_.reset();
}

bool BrokerProcess::RequestStop(bool abruptly) {
  std::lock_guard lock(mutex_);
  if (!serving_) return false;
  if (!std::exchange(stop_, true)) abruptly_ = abruptly;
  changed_.notify_all();
  return true;
}

void BrokerProcess::FlushEvents() { event_log_->Flush(); }

void BrokerProcess::MakeExecutors() {
  size_t shards = static_cast<size_t>(config_.Number("shards"));
  if (shards == 0) shards = static_cast<size_t>(std::ceil(std::min(UsableProcessors(), 256.0)));
  for (size_t i = 0; i < shards; ++i)
    executors_.shards.push_back(threads_.Add(ShardName(i), /*borrowable=*/true));
  executors_.metadata = threads_.Add("metadata");
  executors_.requests = threads_.Add("requests");
  for (size_t i = 0; i < std::max<size_t>(shards, 2); ++i)
    executors_.workers.push_back(threads_.Add(StrCat("worker-", i)));
  executors_.storage.journal = threads_.Add("journal");
  executors_.storage.segments = threads_.Add("segments");
  executors_.storage.sync = threads_.Add("segment-sync");
  executors_.storage.reader = threads_.Add("compact-scrub");
  for (size_t i = 0; i < memory_.disk_threads; ++i) {
    executors_.storage.cold_readers.push_back(threads_.Add(StrCat("cold-reader-", i)));
    executors_.storage.syncers.push_back(threads_.Add(StrCat("syncer-", i)));
  }
  {
    const BackgroundThreads background;
    executors_.background = threads_.Add("background");
    if (object_store_ != nullptr) {
      executors_.backup = threads_.Add("backup");
      executors_.archive = threads_.Add("archive");
    }
  }
  executors_.index = threads_.Add("index");
  executors_.queues = threads_.Add("queues");
  timers_ = threads_.Add("timers");
  executors_.storage.watch = timers_;
  LogMemoryPlan(memory_);
  posix::DirectIo::CacheAllReads(memory_.caches_large_appends);
  if (memory_.limit != 0) ReturnFreedPages(*threads_.Add("memory"), memory_.limit);
}

size_t BrokerProcess::RelayThreads() const {
  return std::min(executors_.shards.size(), kMaxRelayThreads);
}

BrokerOptions BrokerProcess::MakeOptions() const {
  BrokerOptions options;
  options.complete_sight = [this](BrokerSight& sight) {
    tls_.Describe(sight);
    admin_password_.Describe(sight);
    mirrors_->Describe(sight);
    DescribeProcess(view_, &sight);
  };
  options.boot_id = ReadBootId();
  options.suspended_time = ReadSuspendedTime;
  options.event_log = event_log_.get();
  options.report_drop = LogQueueDrop;
  options.report_share_drop = LogShareDrop;
  options.advertised_address = config_.Text("advertise");
  options.recovery_rate = static_cast<uint64_t>(config_.Number("recovery_rate"));
  options.settings = ClusterSettingsIn(config_);
  options.rack = config_.Text("rack");
  options.machine = MachineName();
  options.backup = BackupOptionsOf(object_store_.get(), memory_);
  options.backup.open_source = open_source_;
  options.hold_upgrade = config_.Flag("upgrade.hold");
  options.slow_request = config_.Number("log.slow_request");
  options.client_limits = {memory_.producers, [](GroupId partition, const std::string& cause) {
                             Log(LogLevel::kWarn, "limits", "refused a request: " + cause,
                                 {{"group", partition.value()}});
                           }};
  options.client_limits.max_recent_keys = memory_.recent_keys / kRecentKeyBytes;
  storage::DataDirectoryOptions& directory = options.directory;
  directory.path = config_.Text("data_dir");
  directory.node = node_;
  directory.journal.file_bytes = static_cast<uint64_t>(config_.Number("journal.file_bytes"));
  directory.journal.max_live_files =
      static_cast<uint32_t>(config_.Number("journal.max_live_files"));
  directory.journal.batch_interval = std::make_shared<BatchInterval>(
      std::bind_front(&CpuLoad::CoresAreFull, CpuLoad(UsableProcessors())));
  directory.dirty_budget_bytes = view_.dirty_budget_bytes;
  directory.reserve_bytes = static_cast<uint64_t>(config_.Number("storage.reserve_bytes"));
  directory.reallocate_reserve = posix::FreesOnlyWholeExtents(directory.path);
  directory.cache_bytes = memory_.cache;
  directory.index_cache_bytes = memory_.indexes;
  directory.compaction_bytes = memory_.compaction;
  directory.max_open_files = descriptors_.open_segments;
  directory.max_unsynced_files = descriptors_.unsynced_segments;
  directory.sync_interval = config_.Number("storage.sync_interval");
  directory.tail_delay = 6 * directory.sync_interval;
  directory.trash_delay = 5 * kSecond;
  directory.reference_bytes = static_cast<size_t>(config_.Number("storage.reference_bytes"));
  directory.cache_references = memory_.caches_large_appends;
  directory.device_reads = posix::BlocksReadByThisThread;
  directory.stall_after = config_.Number("storage.stall_after");
  directory.scrub_period = config_.Number("storage.scrub_period");
  return options;
}

absl::Status BrokerProcess::AsOperatorsError(const absl::Status& status) {
  if (ReasonOf(status) != Reason::INTERNAL) return status;
  if (status.code() == absl::StatusCode::kPermissionDenied)
    return MakeErrorText(Reason::PERMISSION_DENIED, MessageOf(status));
  if (status.code() == absl::StatusCode::kNotFound ||
      status.code() == absl::StatusCode::kAlreadyExists)
    return MakeErrorText(Reason::CONFIG_FILE_INVALID, MessageOf(status));
  return status;
}

absl::Status BrokerProcess::OpenHttp() {
  // A broker inside another program must also survive a write to a closed socket.
  std::signal(SIGPIPE, SIG_IGN);
  const HostPort address = config_.Address("http.address");
  console_ = MakeConsole(config_, view_, *calls_);
  AddNodeReports(*calls_, view_);
  HttpApplication* console = config_.Flag("http.console") ? console_.get() : nullptr;
  const auto idle_timeout = std::chrono::ceil<std::chrono::seconds>(
      std::chrono::nanoseconds(config_.Number("http.idle_timeout")));
  VARVE_ASSIGN_OR_RETURN(http_,
                         HttpServer::Start({.host = address.host,
                                            .port = address.port,
                                            .idle_timeout = idle_timeout,
                                            .budget = view_.connections.http,
                                            .tls = tls_.get(),
                                            .check_access = MakeHttpAccessCheck(config_, view_),
                                            .application = console,
                                            .probes = {"/healthz", "/readyz"},
                                            .memory_bytes = memory_.http,
                                            .memory_used = view_.http_memory},
                                           AdminPages(view_)));
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<GrpcServer>> BrokerProcess::StartGrpc(
    const std::string& address, const ExternalRewriter* external) {
  const storage::DataDirectory& directory = broker_->directory();
  const DiagnosticsSources diagnostics{.cluster = directory.identity().cluster,
                                       .node = directory.identity().node,
                                       .process_epoch = directory.process_epoch(),
                                       .started = view_.started,
                                       .metrics = broker_->metrics(),
                                       .events = broker_->events(),
                                       .process = MakeProcessReport(config_, view_)};
  return GrpcServer::Start({.address = address,
                            .faults = faults_,
                            .budget = view_.connections.clients,
                            .tls = external != nullptr ? tls_.external() : tls_.get(),
                            .relay_threads = RelayThreads(),
                            .security = broker_->services().security_service,
                            .queues = broker_->services().queues,
                            .mirrors = &mirrors_->service(),
                            .diagnostics = diagnostics,
                            .external = external,
                            .forwarder = calls_.get()},
                           broker_->service(), broker_->groups(), broker_->transactions(),
                           broker_->gate(), broker_->workers(), RealClock(), *timers_);
}

absl::Status BrokerProcess::OpenExternalGrpc() {
  external_grpc_ = std::make_unique<ExternalGrpcPort>(broker_->cluster_view());
  return external_grpc_->Open(config_, kafka_.external_advertised,
                              std::bind_front(&BrokerProcess::StartGrpc, this));
}

void BrokerProcess::SetServing(bool serving) {
  grpc_->SetServing(serving);
  external_grpc_->SetServing(serving);
}

absl::Status BrokerProcess::OpenKafka() {
  VARVE_ASSIGN_OR_RETURN(kafka_,
                         OpenKafkaPort(config_, broker_->services(), executors_.shards.size(),
                                       view_.connections.clients, tls_.get(), tls_.external()));
  if (kafka_.listener) view_.kafka.store(&kafka_.listener->metrics(), std::memory_order_release);
  return absl::OkStatus();
}

absl::Status BrokerProcess::OpenAmqp() {
  const bool in_cluster = !config_.Text("peer.address").empty();
  VARVE_ASSIGN_OR_RETURN(ProtocolPort port,
                         BindProtocolPort(config_, {"amqp", "AMQP", in_cluster},
                                          executors_.shards.size(), view_.connections.clients));
  if (port.acceptor == nullptr) return absl::OkStatus();
  amqp_address_ = port.address;
  port.server.tls = tls_.get();
  amqp_ = amqp::Listener::Start(std::move(port.acceptor), broker_->services(),
                                std::move(port.server), MakeChannelErrorLog(),
                                static_cast<size_t>(config_.Number("amqp.max_message_bytes")));
  view_.amqp.store(&amqp_->metrics(), std::memory_order_release);
  return absl::OkStatus();
}

absl::Status BrokerProcess::OpenDirectory(bool* formed, storage::RecoveryTrace* trace) {
  BrokerOptions options = MakeOptions();
  VARVE_ASSIGN_OR_RETURN(options.security, ReadSecuritySettings(config_, RealFileSystem()));
  options.open_index = [this](bool create) {
    return OpenIndexStore(*files_, view_.data_dir, memory_.key_index, create, &shortage_);
  };
  options.directory.recovery_trace = trace;
  options.directory.pause_for_space = [this] {
    std::unique_lock lock(mutex_);
    return !changed_.wait_for(lock, kShortageRetry, [this] { return stop_; });
  };
  // Config::Check has refused a malformed id; an empty one expects no cluster.
  (void)ClusterId::Parse(config_.Text("cluster_id"), &options.directory.expected_cluster);
  if (peer_door_ != nullptr) {
    options.directory.vital = kMetadataGroup;
    VARVE_ASSIGN_OR_RETURN(*formed, EnterCluster(&options));
  } else if (const auto glance = storage::GlanceAtDirectory(*files_, view_.data_dir);
             glance.ok() && glance->empty) {
    VARVE_RETURN_IF_ERROR(CheckFounding());
    *formed = true;
  }
  absl::StatusOr<std::unique_ptr<Broker>> opened = Broker::Open(
      *files_, RealClock(), *random_,
      Broker::StoreOpener([this] { return OpenFoldStore(*files_, view_.data_dir, &shortage_); }),
      std::move(options), executors_);
  if (!opened.ok()) return AsOperatorsError(opened.status());
  broker_ = *std::move(opened);
  broker_->gate().SetMemoryPlan(memory_);
  return absl::OkStatus();
}

absl::Status BrokerProcess::OpenBroker() {
  bool formed = false;
  storage::RecoveryTrace trace;
  absl::Status opened = RetryFailedReads([&] { return OpenDirectory(&formed, &trace); });
  if (peer_door_ != nullptr && storage::IsDamage(opened, trace)) {
    VARVE_RETURN_IF_ERROR(GiveUpDirectory(opened));
    opened = OpenDirectory(&formed, nullptr);
  }
  VARVE_RETURN_IF_ERROR(opened);
  MakeDataDirectoryPrivate(view_.data_dir);
  // A thread of its own, because a network file system may hang.
  if (const auto root = StoreDirectoryOf(config_))
    threads_.Add("store-access")->Post([root] { MakeStorePrivate(*root); });
  RecordStart();
  if (!formed) VARVE_RETURN_IF_ERROR(GoOnEntering());
  VARVE_RETURN_IF_ERROR(RestoreIfAsked(config_, *broker_, object_store_.get(), *files_, formed_,
                                       formation_.get(), *executors_.background));
  broker_->gate().security()->connections().Attach(
      broker_->directory().identity().node,
      std::make_unique<AcceptedClientSockets>(view_.connections), *timers_);
  ShareConnectionsFairly(*view_.connections.clients, broker_->gate().security()->connections());
  mirrors_ = std::make_unique<ProcessMirrors>(config_, *broker_);
  view_.mirrors = &mirrors_->service();
  view_.broker.store(broker_.get(), std::memory_order_release);
  LogRecovery();
  broker_->directory().AddDiskListener(
      [this](const storage::DiskEvent& event) { stall_log_.OnDisk(event); });
  broker_->directory().AddScrubListener(LogDamage);
  return absl::OkStatus();
}

void BrokerProcess::RecordStart() {
  const storage::DataDirectory& directory = broker_->directory();
  const RunStart start{view_.data_dir, directory.identity().node,
                       directory.recovered_mark().process_epoch, directory.process_epoch(),
                       ReadBootId()};
  if (const absl::Status status = run_record_.Begin(*files_, start, broker_->events());
      !status.ok())
    Log(LogLevel::kWarn, kModule,
        "the next start will not be able to report a crash of this process",
        {{"because", MessageOf(status)}});
  view_.unclean_stops = run_record_.unclean_stops();
}

void BrokerProcess::LogRecovery() const {
  const storage::DirectoryIdentity& identity = broker_->directory().identity();
  const storage::RecoveryReport& report = broker_->directory().recovery();
  Log(LogLevel::kInfo, "storage",
      report.created ? "data directory created" : "data directory recovered",
      {{"cluster", identity.cluster.ToString()},
       {"node", identity.node},
       {"process_epoch", broker_->directory().process_epoch()},
       {"replicas", report.replicas},
       {"frames_replayed", report.frames_replayed},
       {"bytes_replayed", report.bytes_replayed},
       {"files_trashed", report.files_trashed},
       {"damaged_segments", report.damaged},
       {"suspect_replicas", report.suspect}});
  const bool damage = report.damaged > 0 || report.suspect > 0;
  for (const std::string& note : report.notes)
    Log(damage ? LogLevel::kWarn : LogLevel::kInfo, "storage", note);
  if (report.suspect > 0)
    Log(LogLevel::kError, "storage", InfoOf(Reason::REPLICA_SUSPECT).advice,
        {{"suspect_replicas", report.suspect}});
  const std::string aside = JoinPath(view_.data_dir, storage::kAsideName);
  if (RealFileSystem().Stat(aside).ok())
    Log(LogLevel::kWarn, "storage",
        "a quarantined data directory uses disk space: delete it once 'varve doctor' finds no "
        "problem",
        {{"path", aside}});
}

absl::Status BrokerProcess::StartBroker() {
  const auto finish = [this](absl::Status status) {
    std::lock_guard lock(mutex_);
    if (!started_) started_ = std::move(status);
    changed_.notify_all();
  };
  broker_->Start([this, finish](absl::Status status) {
    if (!status.ok()) return finish(std::move(status));
    broker_->AwaitBeingHeard([finish] { finish(absl::OkStatus()); });
  });
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return started_.has_value(); });
  serving_ = started_->ok();
  return *started_;
}

absl::Status BrokerProcess::Announce() {
  const std::string grpc = FormatHostPort(config_.Address("grpc.address").host, grpc_->port());
  const std::string http = FormatHostPort(config_.Address("http.address").host, http_->port());
  const auto field = [](std::string_view name, const std::string& address) {
    return address.empty() ? "" : StrCat(" ", name, "=", address);
  };
  if (const ExternalAddresses external = external_grpc_->advertised();
      external != ExternalAddresses{})
    Log(LogLevel::kInfo, kModule, "advertising to clients outside",
        {{"grpc", external.grpc.empty() ? "off" : external.grpc},
         {"kafka", external.kafka.empty() ? "off" : external.kafka}});
  Log(LogLevel::kInfo, kModule, "ready",
      {{"grpc", grpc},
       {"http", http},
       {"kafka", kafka_.address.empty() ? "off" : kafka_.address},
       {"amqp", amqp_ ? amqp_address_ : "off"},
       {"topics", broker_->catalogue().size()},
       {"after_ms", (RealClock().Now() - begun_) / kMillisecond}});
  if (ready_file_.empty()) return absl::OkStatus();
  const std::string text = StrCat(
      "grpc=", grpc, " http=", http, peer_door_ == nullptr ? "" : StrCat(" peer=", PeerAddress()),
      field("kafka", kafka_.address), field("amqp", amqp_address_),
      field("external_grpc", external_grpc_->address()),
      field("external_kafka", kafka_.external_address), " pid=", ::getpid(), "\n");
  return broker_->directory().WriteWithReserve(
      [&] { return WriteReadyFile(*files_, ready_file_, text); });
}

absl::Status BrokerProcess::StartDoorsAndBroker() {
  Log(LogLevel::kInfo, kModule, "starting",
      {{"version", kVersion},
       {"data_dir", view_.data_dir},
       {"pid", ::getpid()},
       {"max_connections", descriptors_.clients}});
  if (descriptors_.limit < kMinOpenFiles)
    return MakeError(Reason::CONFIG_FILE_INVALID, "the limit of open files is ", descriptors_.limit,
                     ", and a broker needs at least ", kMinOpenFiles, " (ulimit -n, LimitNOFILE)");
  const HostPort address = config_.Address("grpc.address");
  // The door opens after recovery; whether it can is worth knowing before.
  VARVE_RETURN_IF_ERROR(ProbeAddress(address.host, address.port));
  for (const char* setting :
       {"kafka.address", "amqp.address", "external.grpc.address", "external.kafka.address"}) {
    if (config_.IsDefault(setting) || !config_.Listens(setting)) continue;
    const HostPort given = config_.Address(setting);
    VARVE_RETURN_IF_ERROR(AddContext(ProbeAddress(given.host, given.port), setting));
  }
  VARVE_RETURN_IF_ERROR(CheckBackupSettings(config_));
  VARVE_ASSIGN_OR_RETURN(object_store_, OpenBackupStore(config_));
  open_source_ = MakeSourceOpener(config_);
  VARVE_RETURN_IF_ERROR(tls_.Open(config_));
  view_.tls = tls_.get();
  if (tls_.external() != tls_.get()) view_.external_tls = tls_.external();
  VARVE_RETURN_IF_ERROR(OpenHttp());
  MakeExecutors();
  VARVE_RETURN_IF_ERROR(OpenPeerDoor());
  VARVE_RETURN_IF_ERROR(OpenBroker());
  VARVE_ASSIGN_OR_RETURN(grpc_, StartGrpc(FormatHostPort(address.host, address.port), nullptr));
  console_->SetOwnAddress(ClientAddress());
  calls_->Attach(*broker_, grpc_->local_calls(), *timers_);
  VARVE_RETURN_IF_ERROR(OpenKafka());
  VARVE_RETURN_IF_ERROR(OpenExternalGrpc());
  VARVE_RETURN_IF_ERROR(OpenAmqp());
  view_.ports.Set(amqp_address_, http_->port(), grpc_->port(), kafka_.address);
  broker_->SetListenerAddresses(kafka_.advertised, external_grpc_->advertised());
  if (peer_door_ != nullptr) ServePeers();
  return StartBroker();
}

absl::Status BrokerProcess::Run() {
  absl::Cleanup failed_start = [this] { AbandonStart(); };
  VARVE_RETURN_IF_ERROR(StartDoorsAndBroker());
  VARVE_RETURN_IF_ERROR(WithdrawNewCluster(*files_, view_.data_dir));
  const bool serving = broker_->serving();
  SetServing(serving);
  broker_->NoteConditions();
  VARVE_RETURN_IF_ERROR(Announce());
  std::move(failed_start).Cancel();
  if (on_ready_) on_ready_();
  WatchUntilStop(serving);
  RemoveReadyFile(RealFileSystem(), ready_file_);
  std::unique_lock lock(mutex_);
  absl::Status status = *started_;
  lock.unlock();
  if (status.ok()) status = Drain();
  if (!abruptly_) run_record_.End(/*clean=*/status.ok());
  return status;
}

void BrokerProcess::WatchUntilStop(bool was_ready) {
  SuspensionWatch suspension(broker_->gate(), *view_.connections.clients);
  broker_->partitions().clock_watch().NotePast(commit_time_);
  bool sound = true;
  bool full = false;
  std::string paused;
  int64_t held_ms = 0;
  bool off = false;
  std::string shortage;
  MonoTime last_check = RealClock().Now();
  std::unique_lock lock(mutex_);
  while (!changed_.wait_for(lock, kHealthInterval, [&] { return stop_; })) {
    ReportStall(*broker_, &last_check);
    if (std::string why = broker_->partitions().clock_watch().WhyPaused(); why != paused) {
      paused = std::move(why);
      Log(paused.empty() ? LogLevel::kInfo : LogLevel::kWarn, "retention",
          paused.empty() ? "deletion by age resumes"
                         : StrCat("deletion by age is paused: ", paused,
                                  "; when the clock is right: varve broker confirm-clock"));
    }
    admin_password_.Check(config_, RealFileSystem(), broker_->security().store());
    ReportClockSteps(*broker_, &held_ms);
    broker_->NoteConditions();
    const std::string why_off = broker_->partitions().clock_watch().Off();
    if (std::exchange(off, !why_off.empty()) != off)
      Log(off ? LogLevel::kError : LogLevel::kInfo, "clock",
          off ? StrCat(
                    why_off,
                    ": the broker refuses records and gives up its leaderships; correct the clock")
              : "the wall clock agrees with the other brokers again: records are accepted");
    const absl::Status space = broker_->directory().AdmitData();
    if (std::exchange(full, !space.ok()) != full)
      Log(full ? LogLevel::kWarn : LogLevel::kInfo, "storage",
          full ? StrCat(MessageOf(space), "; delete topics or grow the file system")
               : "the disk has space again: records are accepted");
    WatchShortage(&shortage);
    const absl::Status health = broker_->health();
    // It stays up: what is stored can still be read, and an operator decides about the disk.
    if (!health.ok() && std::exchange(sound, false))
      Log(LogLevel::kError, "storage", MessageOf(health));
    const bool ready = sound && shortage.empty() && broker_->serving();
    if (std::exchange(was_ready, ready) != ready) SetServing(ready);
    suspension.Check();
  }
}

void BrokerProcess::WatchShortage(std::string* last) const {
  const std::string now = DescribeShortage(view_);
  if (std::exchange(*last, now) == now) return;
  Log(now.empty() ? LogLevel::kInfo : LogLevel::kWarn, kModule,
      now.empty() ? "the shortage has passed" : now,
      {{"open_files_limit", descriptors_.limit}, {"max_connections", descriptors_.clients}});
}

absl::Status BrokerProcess::Drain() {
  const Nanos grace = abruptly_ ? 0 : config_.Number("drain_timeout");
  Log(LogLevel::kInfo, kModule, "draining", {{"grace_ms", grace / kMillisecond}});
  view_.draining.store(true, std::memory_order_release);
  SetServing(false);
  broker_->share_delivery().BeginStop();
  if (!abruptly_) HandOver();
  mirrors_->Stop();
  const MonoTime deadline = RealClock().Now() + grace;
  if (kafka_.listener && !abruptly_) kafka_.listener->Drain();
  if (amqp_ && !abruptly_) amqp_->Drain();
  const std::future<void> external_down = external_grpc_->BeginShutdown(grace);
  grpc_->Drain(grace);
  external_down.wait();  // The external listener forwards through the main one's local calls.
  grpc_->Shutdown(deadline - RealClock().Now());
  if (kafka_.listener) kafka_.listener->Shutdown(deadline - RealClock().Now());
  if (amqp_) amqp_->Shutdown(deadline - RealClock().Now());
  if (peer_guard_ != nullptr) peer_guard_->Stop();
  if (peer_door_ != nullptr) peer_door_->SetService(nullptr);
  const auto stopped = [this](absl::Status status) {
    std::lock_guard lock(mutex_);
    stopped_ = std::move(status);
    changed_.notify_all();
  };
  if (abruptly_)
    broker_->CloseDown(stopped);
  else
    broker_->Stop(stopped);
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return stopped_.has_value(); });
  FlushEvents();
  if (stopped_->ok()) Log(LogLevel::kInfo, kModule, "stopped");
  return *stopped_;
}

// While the door is open: closing it takes as long as the slowest client, and what is led here
// would take no writes meanwhile.
void BrokerProcess::HandOver() {
  bool handed_over = false;
  broker_->HandOver([&] {
    std::lock_guard lock(mutex_);
    handed_over = true;
    changed_.notify_all();
  });
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return handed_over; });
  // Clients at work are told who leads now; at a closed door they would have to ask around.
  if (peer_door_ != nullptr) changed_.wait_for(lock, kRedirectTime, [] { return false; });
}

}  // namespace varve::server
