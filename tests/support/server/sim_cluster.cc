#include "tests/support/server/sim_cluster.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/restore/cluster_restore.h"
#include "storage/directory/set_aside.h"

namespace varve::server {

std::string SimNode::PeerAddress(NodeId id) { return StrCat("node", id, ":9641"); }
std::string SimNode::ClientAddress(NodeId id) { return StrCat("node", id, ":9640"); }
std::string SimNode::KafkaAddress(NodeId id) { return StrCat("node", id, ":9092"); }

SimNode::SimNode(SimScheduler& scheduler, sim::SimNetwork& network, SimPeerCalls& calls, NodeId id,
                 SimNodeOptions options)
    : scheduler_(scheduler),
      network_(network),
      calls_(calls),
      id_(id),
      options_(std::move(options)),
      random_(SeededRandom(scheduler.random().Next())),
      clock_(scheduler.clock()),
      max_feature_level_(options_.max_feature_level) {
  Wipe();
}

SimNode::~SimNode() { Crash(); }

void SimNode::Wipe() {
  disk_ = std::make_unique<SimFileSystem>(
      &scheduler_, SimFileSystem::Options{.seed = random_->Next(), .trace_id = id_.value()});
  state_disk_ = storage::NewMemoryStateDisk();
}

SimVolume SimNode::SwapVolume(SimVolume other) {
  SimVolume former{std::exchange(disk_, std::move(other.files)),
                   std::exchange(state_disk_, std::move(other.state))};
  if (disk_ == nullptr) Wipe();
  return former;
}

DiskImage SimNode::TakeImage() {
  DiskImage image;
  varve::TakeImage(*disk_, "data", &image);
  return image;
}

void SimNode::RestoreImage(const DiskImage& image) {
  varve::RestoreImage(*disk_, image);
  state_disk_ = storage::NewMemoryStateDisk();
}

Executor* SimNode::Make(const std::string& name) {
  executors_.push_back(scheduler_.NewExecutor(StrCat(name, "-", id_)));
  return executors_.back().get();
}

void SimNode::Start() {
  running_ = true;
  ready_ = false;
  failure_ = exit_cause_ = absl::OkStatus();
  waits_for_.clear();
  home_ = Make("home");
  client_ = calls_.NewClient(id_);
  queue_link_ = calls_.NewQueueLink(id_, network_);
  const auto glance = storage::GlanceAtDirectory(*disk_, "data");
  ASSERT_TRUE(glance.ok()) << glance.status();
  self_ = {id_, {}, ClientAddress(id_), PeerAddress(id_), KafkaAddress(id_), max_feature_level_};
  if (const std::string& letters = options_.rack_letters; !letters.empty())
    self_.rack = letters.substr((id_.value() - 1) % letters.size(), 1);
  if (options_.racks > 0) self_.rack = StrCat("r", (id_.value() - 1) % options_.racks);
  if (moved_to_rack_) self_.rack = *moved_to_rack_;
  for (uint8_t& byte : self_.directory.bytes) byte = static_cast<uint8_t>(random_->Next());
  // One that holds files and has no identity is damaged: opening it says so.
  if (!glance->empty) return OpenBroker(nullptr);
  Form({}, [this](const Formed& formed) { OpenBroker(&formed); });
}

void SimNode::Form(ClusterId wanted, std::function<void(const Formed&)> then) {
  formation_ =
      std::make_unique<Formation>(FormationOptions{.self = self_,
                                                   .seeds = options_.seeds,
                                                   .cluster = wanted,
                                                   .awaits_callers = ran_before_,
                                                   .restores = options_.restore != nullptr},
                                  *client_, *home_, clock_);
  calls_.Serve(PeerAddress(id_), formation_.get());
  home_->Post([this, then = std::move(then)]() mutable {
    formation_->Run([this](const std::string& what) { waits_for_ = what; },
                    [this, then = std::move(then)](absl::StatusOr<Formed> formed) {
                      if (!formed.ok()) {
                        failure_ = formed.status();
                        return;
                      }
                      then(*formed);
                    });
  });
}

BrokerExecutors SimNode::MakeExecutors() {
  BrokerExecutors executors;
  for (uint32_t i = 0; i < options_.shards; ++i) executors.shards.push_back(Make("shard"));
  executors.storage.journal = journal_ = Make("journal");
  executors.storage.segments = Make("segments");
  executors.storage.sync = Make("sync");
  executors.storage.reader = Make("reader");
  executors.storage.cold_readers = {Make("cold-reader0"), Make("cold-reader1")};
  executors.storage.syncers = {Make("syncer0"), Make("syncer1")};
  executors.storage.watch = Make("watch");
  executors.background = Make("background");
  executors.metadata = Make("metadata");
  executors.requests = Make("requests");
  executors.peers = Make("peers");
  executors.queues = Make("queues");
  return executors;
}

void SimNode::RecordExits(BrokerOptions* options) {
  options->report_image = [this](NodeId node, const std::string& why) {
    if (node == id_) exit_cause_.Update(MakeError(Reason::REPLICA_SUSPECT, why));
  };
  options->report_retired = [this](const absl::Status& why) { exit_cause_.Update(why); };
  options->report_left = [this] {
    if (!ready_) exit_cause_.Update(MakeError(Reason::BROKER_LEFT, "node ", id_, " was removed"));
  };
}

void SimNode::OpenBroker(const Formed* formed) {
  BrokerExecutors executors = MakeExecutors();
  BrokerOptions options;
  if (options_.settings) options.settings = options_.settings(id_);
  if (options_.connect_store) {
    executors.backup = Make("backup");
    executors.archive = Make("archive");
    store_ = options_.connect_store(*Make("store"));
    options.backup = options_.backup.Options(store_.get());
    options.settings.merge(options_.backup.Texts());
  }
  options.directory = options_.directory;
  options.directory.path = "data";
  options.directory.node = id_;
  if (options_.cores_are_full)
    options.directory.journal.batch_interval =
        std::make_shared<BatchInterval>(options_.cores_are_full);
  options.directory.scrub_period = options_.scrub_period;
  options.recovery_rate = options_.recovery_rate;
  options.last_transaction_epoch = options_.last_transaction_epoch;
  options.advertised_address = ClientAddress(id_);
  options.peer_address = PeerAddress(id_);
  options.kafka_address = KafkaAddress(id_);
  options.max_feature_level = max_feature_level_;
  options.hold_upgrade = options_.hold_upgrade;
  options.client_limits = options_.client_limits;
  options.security = options_.security;
  options.rack = self_.rack;
  options.event_log = options_.event_log;
  options.boot_id = StrCat("boot ", boots_);
  options.settings.merge(options_.rebalance.Texts());
  options.seeds = BrokersOf(options_.seeds);
  options.make_transport = [this](const storage::DataDirectory&) {
    return network_.NewTransport(id_);
  };
  options.peer_client = client_.get();
  options.call_codec = &calls_.codec();
  options.queue_link = queue_link_.get();
  RecordExits(&options);
  options.entry.known = BrokersOf(options_.seeds);
  storage::RecoveryTrace trace;
  options.directory.recovery_trace = &trace;
  if (options_.replace_damaged) options.directory.vital = kMetadataGroup;
  if (formed != nullptr) {
    options.directory.new_directory = self_.directory;
    options.directory.expected_cluster = formed->cluster;
    options.directory.new_recovery_number = formed->recovery_number;
    options.entry = {formed->founds, formed->metadata_epoch, formed->known};
  }
  auto opened = Broker::Open(
      *disk_, clock_, *random_, [this] { return storage::OpenMemoryStateStore(state_disk_); },
      std::move(options), std::move(executors));
  if (!opened.ok()) {
    failure_ = opened.status();
    if (options_.replace_damaged && storage::IsDamage(failure_, trace)) GiveUpDirectory();
    return;
  }
  broker_ = std::move(*opened);
  if (formed != nullptr || broker_->in_cluster()) return RestoreAndStart(formed);
  // The process before died between making its directory and entering the cluster.
  const storage::DirectoryIdentity& made = broker_->directory().identity();
  self_.directory = made.directory;
  Form(made.cluster, [this](const Formed& entry) {
    broker_->SetEntry({entry.founds, entry.metadata_epoch, entry.known});
    RestoreAndStart(&entry);
  });
}

void SimNode::GiveUpDirectory() {
  damaged_ = std::make_unique<DamagedDirectory>(
      DamagedDirectoryOptions{
          .node = id_, .path = "data", .seeds = options_.seeds, .patience = 20 * kSecond},
      *disk_, *client_, *home_, clock_);
  const auto then = [this](const absl::StatusOr<std::string>& aside) {
    if (!aside.ok()) {
      failure_ =
          MakeError(ReasonOf(failure_), MessageOf(failure_), "; ", MessageOf(aside.status()));
      return;
    }
    failure_ = absl::OkStatus();
    LoseFolds();
    Form({}, [this](const Formed& formed) { OpenBroker(&formed); });
  };
  home_->Post([this, then] {
    damaged_->Run([this](const std::string& what) { waits_for_ = what; }, then);
  });
}

void SimNode::RestoreAndStart(const Formed* formed) {
  if (options_.restore == nullptr) return StartBroker();
  waits_for_ = "the restore";
  RestoreOptions options = *options_.restore;
  options.store = store_.get();
  options.brokers = options_.seeds.size();
  options.own_store = store_.get();
  restore_ = std::make_unique<ClusterRestore>(
      RestoreParts{*disk_, "data", broker_->directory(), broker_->partitions().clock_watch(),
                   clock_, *home_, formed != nullptr ? formation_.get() : nullptr},
      std::move(options));
  home_->Post([this, entry = formed != nullptr ? std::optional(*formed) : std::nullopt] {
    restore_->Run(entry ? &*entry : nullptr, [this](const absl::Status& status) {
      failure_ = status;
      if (status.ok()) StartBroker();
    });
  });
}

void SimNode::StartBroker() {
  waits_for_ = "the broker's start";
  calls_.Serve(PeerAddress(id_), broker_->peers());
  broker_->Start([this](absl::Status status) {
    failure_ = status;
    ready_ = status.ok();
  });
}

void SimNode::Crash(bool power_loss) {
  if (!running_) return;
  for (const auto& task : std::exchange(at_exit_, {})) task();
  calls_.Leave(PeerAddress(id_));
  restore_.reset();
  broker_.reset();
  store_.reset();
  formation_.reset();
  damaged_.reset();
  client_.reset();
  executors_.clear();
  if (power_loss) {
    disk_->PowerLoss(*random_);
  } else {
    disk_->ProcessCrash();
  }
  running_ = ready_ = frozen_ = false;
  ran_before_ = true;
}

void SimNode::Freeze() {
  frozen_ = true;
  for (const auto& executor : executors_) SimScheduler::Freeze(*executor);
}

void SimNode::Thaw() {
  frozen_ = false;
  for (const auto& executor : executors_) SimScheduler::Thaw(*executor);
}

void SimNode::Stop() {
  const absl::Status stopped = TryStop();
  EXPECT_TRUE(stopped.ok()) << "node " << id_ << ": " << stopped;
}

absl::Status SimNode::TryStop() {
  std::optional<absl::Status> stopped;
  broker_->Stop([&](absl::Status status) { stopped = std::move(status); });
  scheduler_.RunUntil([&] { return stopped.has_value(); }, 60 * kSecond);
  Crash();
  return stopped.value_or(MakeError(Reason::DEADLINE_EXCEEDED, "node ", id_, " does not stop"));
}

SimCluster::SimCluster(uint64_t seed, size_t nodes, SimNodeOptions options,
                       const sim::SimNetworkOptions& links)
    : own_scheduler_(std::make_unique<SimScheduler>(seed)),
      scheduler(*own_scheduler_),
      network(scheduler, links),
      calls_(scheduler),
      options_(std::move(options)) {
  AddSeeds(nodes);
}

SimCluster::SimCluster(SimScheduler& shared, size_t nodes, SimNodeOptions options)
    : scheduler(shared),
      network(scheduler, sim::SimNetworkOptions{}),
      calls_(scheduler),
      options_(std::move(options)) {
  AddSeeds(nodes);
}

void SimCluster::AddSeeds(size_t nodes) {
  for (uint32_t i = 1; i <= nodes; ++i)
    options_.seeds.push_back({NodeId(i), SimNode::PeerAddress(NodeId(i))});
  while (nodes_.size() < nodes) AddNode();
}

size_t SimCluster::AddNode() {
  const NodeId id(static_cast<uint32_t>(nodes_.size() + 1));
  nodes_.push_back(std::make_unique<SimNode>(scheduler, network, calls_, id, options_));
  nodes_.back()->Start();
  return nodes_.size() - 1;
}

void SimCluster::SetSeeds(const std::vector<size_t>& positions) {
  options_.seeds.clear();
  for (const size_t i : positions)
    options_.seeds.push_back({nodes_[i]->id(), SimNode::PeerAddress(nodes_[i]->id())});
  for (const auto& node : nodes_) node->SetSeeds(options_.seeds);
}

bool SimCluster::AwaitReady(Nanos limit) {
  const MonoTime end = scheduler.Now() + limit;
  while (scheduler.Now() < end) {
    const bool all = std::all_of(nodes_.begin(), nodes_.end(), [](const auto& node) {
      return !node->running() || node->ready();
    });
    if (all) return true;
    scheduler.RunFor(5 * kMillisecond);
  }
  for (const auto& node : nodes_)
    if (node->running() && !node->ready())
      ADD_FAILURE() << "node " << node->id() << " is not ready: " << node->failure();
  return false;
}

RequestContext SimCluster::Context(Nanos timeout) {
  RequestContext context;
  context.listener = "sim";
  context.deadline = scheduler.Now() + timeout;
  context.cancellation = std::make_shared<Cancellation>();
  return context;
}

std::optional<size_t> SimCluster::Controller() {
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (!nodes_[i]->ready()) continue;
    const auto leader = nodes_[i]->broker().cluster_view().LeaderOf(kMetadataGroup);
    if (leader && leader->node == nodes_[i]->id()) return i;
  }
  return std::nullopt;
}

absl::StatusOr<TopicEntry> SimCluster::CreateTopic(const std::string& name, uint32_t partitions,
                                                   uint32_t replicas) {
  absl::Status last = absl::UnavailableError("no controller");
  for (int attempt = 0; attempt < 100; ++attempt) {
    if (const auto controller = Controller()) {
      auto request = CreationOf(name, partitions, replicas);
      const auto created = Ask(*controller, &BrokerService::CallController, CallWith(request));
      if (created.ok()) return **created;
      if (!InfoOf(ReasonOf(created.status())).retryable) return created.status();
      last = created.status();
    }
    scheduler.RunFor(50 * kMillisecond);
  }
  return last;
}

void SimCluster::MakeSegments(const std::string& name, int batches) {
  auto request = CreationOf(name, 1, static_cast<uint32_t>(nodes_.size()));
  request.mutable_config()->set_segment_bytes(64 << 10);
  ASSERT_TRUE(Ask(*Controller(), kCreateTopicCall, request).ok());
  for (int i = 0; i < batches; ++i)
    ASSERT_TRUE(Append(name, 0, StrCat(i, ":", std::string(10'000, 'x'))).ok());
  scheduler.RunFor(12 * kSecond);
}

void SimCluster::OnReplica(size_t i, GroupId group, std::function<void(Partition*)> use) {
  bool done = false;
  nodes_[i]->broker().partitions().With(group, [&](Partition* partition) {
    use(partition);
    done = true;
  });
  EXPECT_TRUE(scheduler.RunUntil([&] { return done; }, kSecond));
}

std::optional<size_t> SimCluster::LeaderOf(const std::string& topic, uint32_t partition) {
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (!nodes_[i]->ready() || nodes_[i]->frozen()) continue;
    const auto group = nodes_[i]->broker().catalogue().FindGroup(topic, PartitionId(partition));
    if (!group.ok()) continue;
    std::optional<bool> serving;
    nodes_[i]->broker().partitions().With(
        *group, [&](Partition* found) { serving = found != nullptr && found->serving(); });
    scheduler.RunUntil([&] { return serving.has_value(); }, kSecond);
    if (serving.value_or(false)) return i;
  }
  return std::nullopt;
}

absl::StatusOr<ProduceResult> SimCluster::Append(const std::string& topic, uint32_t partition,
                                                 const std::string& value, Nanos patience) {
  const MonoTime end = scheduler.Now() + patience;
  absl::Status last = absl::UnavailableError("no leader");
  while (scheduler.Now() < end) {
    if (const auto leader = LeaderOf(topic, partition)) {
      ProduceRequest request;
      request.topic = topic;
      PlainRecord record;
      record.value = value;
      request.items.push_back({PartitionId(partition), std::vector<PlainRecord>{record}});
      const auto reply = Ask(*leader, &BrokerService::Produce, std::move(request));
      if (reply.ok() && reply->results[0].status.ok()) return reply->results[0];
      last = reply.ok() ? reply->results[0].status : reply.status();
    }
    scheduler.RunFor(10 * kMillisecond);
  }
  return last;
}

absl::StatusOr<std::vector<std::string>> SimCluster::ReadAll(const std::string& topic,
                                                             uint32_t partition) {
  std::vector<std::string> out;
  Offset from{0};
  for (int attempt = 0; attempt < 500; ++attempt) {
    const auto leader = LeaderOf(topic, partition);
    if (!leader) {
      scheduler.RunFor(20 * kMillisecond);
      continue;
    }
    FetchRequest request;
    request.plain_records = true;
    request.partitions.push_back({topic, PartitionId(partition), from, 0});
    auto reply = Ask(*leader, &BrokerService::Fetch, std::move(request));
    if (!reply.ok()) return reply.status();
    const FetchResult& result = reply->results[0];
    if (!result.status.ok()) {
      if (!InfoOf(ReasonOf(result.status)).retryable) return result.status;
      scheduler.RunFor(20 * kMillisecond);
      continue;
    }
    if (result.records.empty()) return out;
    for (const PlainRecord& record : result.records) out.push_back(record.value.value_or(""));
    from = result.next_offset;
  }
  return absl::UnavailableError("no leader");
}

std::vector<NodeId> SimCluster::Ids() const {
  std::vector<NodeId> out;
  out.reserve(nodes_.size());
  for (const auto& node : nodes_) out.push_back(node->id());
  return out;
}

}  // namespace varve::server
