#include "tests/sim/scale/lone_controller.h"

#include <time.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"

// Null in a program without jemalloc.
extern "C" [[gnu::weak]] int mallctl(const char* name, void* value, size_t* size, void* next,
                                     size_t next_size);

namespace varve::scalesim {
namespace {

double ThreadSeconds() {
  timespec now{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) / 1e9;
}

uint64_t AllocatorCounter(const char* name) {
  uint64_t value = 0;
  size_t size = sizeof value;
  return mallctl != nullptr && mallctl(name, &value, &size, nullptr, 0) == 0 ? value : 0;
}

size_t HeapBytes() {
  return AllocatorCounter("thread.allocated") - AllocatorCounter("thread.deallocated");
}

}  // namespace

LoneController::LoneController(const server::BrokerInfo& self, server::RebalanceSettings settings,
                               server::LeaderBalancer::Transfer transfer)
    : store_(storage::OpenMemoryStateStore(storage::NewMemoryStateDisk())) {
  shard_ = NewExecutor("shard");
  OpenMetadataLog(self.node);
  options_.self = {self.node, ReplicaEpoch(1)};
  options_.cluster = directory_->identity().cluster;
  options_.directory = directory_->identity().directory;
  options_.addresses = self;
  options_.transfer = std::move(transfer);
  catalogue_->settings().SetFile(self.node, settings.Texts());
  options_.metrics = &metrics_;
  // The in-memory state store copies all its data at each flush, which a broker's store does not.
  options_.flush_interval = 30 * 24 * 3600 * kSecond;
  view_->SetLive(self.node, true);
  flusher_ = NewExecutor("background");
  const absl::Status started = Start();
  VARVE_CHECK(started.ok(), "the controller does not start: ", MessageOf(started));
}

absl::Status LoneController::Start() {
  std::optional<absl::Status> ready;
  metadata_host_->With(kMetadataGroup, [&](server::Partition* metadata) {
    if (controller_) controller_->Stop();
    controller_.reset();
    controller_ = std::make_unique<server::Controller>(options_, *replica_host_, *metadata, *store_,
                                                       *catalogue_, *view_, security_, *random_,
                                                       scheduler_.clock(), *flusher_);
    controller_->Start([&](absl::Status status) { ready = std::move(status); });
  });
  scheduler_.RunUntil([&] { return ready.has_value(); }, 60 * kSecond);
  VARVE_CHECK(ready.has_value(), "the controller does not answer");
  return *ready;
}

// The start reports that the stopped host refuses this broker's replicas.
void LoneController::Replace() { Start().IgnoreError(); }

LoneController::~LoneController() {
  Destroy();
  directory_.reset();
  executors_.clear();
}

Executor* LoneController::NewExecutor(const char* name) {
  executors_.push_back(scheduler_.NewExecutor(name));
  return executors_.back().get();
}

void LoneController::OpenMetadataLog(NodeId self) {
  storage::StorageExecutors executors;
  executors.journal = NewExecutor("journal");
  executors.segments = NewExecutor("segments");
  executors.sync = NewExecutor("sync");
  executors.reader = NewExecutor("reader");
  storage::DataDirectoryOptions options;
  options.path = "data";
  options.node = self;
  options.journal.file_bytes = 4 << 20;
  options.scrub_period = 0;
  auto opened =
      storage::DataDirectory::Open(disk_, scheduler_.clock(), *random_, options, executors);
  VARVE_CHECK(opened.ok(), MessageOf(opened.status()));
  directory_ = std::move(*opened);
  for (auto* host : {&metadata_host_, &replica_host_})
    *host = std::make_unique<server::PartitionHost>(*directory_, std::vector{shard_},
                                                    scheduler_.clock(), *view_, *catalogue_, 1);
  replica_host_->StopAll([] {});
  server::Placement metadata;
  metadata.options.group = kMetadataGroup;
  metadata.options.self = {self, ReplicaEpoch(1)};
  metadata.options.policy = server::MetadataLogPolicy();
  metadata.bootstrap.emplace();
  metadata.bootstrap->configuration.voters = {metadata.options.self};
  metadata.bootstrap->append_time = scheduler_.clock().Wall();
  std::optional<absl::Status> placed;
  metadata_host_->Place(std::move(metadata), [&](absl::Status done) { placed = std::move(done); });
  scheduler_.RunUntil([&] { return placed.has_value(); }, 60 * kSecond);
  VARVE_CHECK(placed && placed->ok(), "the metadata log does not open");
}

void LoneController::Post(std::function<void(server::Controller&)> use) {
  shard_->Post([this, use = std::move(use)] { use(*controller_); });
}

void LoneController::RunFor(Nanos span) {
  bool over = false;
  shard_->RunAt(Now() + span, [&over] { over = true; });
  for (double before = ThreadSeconds(); !over && scheduler_.RunOne();) {
    const double after = ThreadSeconds();
    cpu_seconds += after - before;
    longest_task_seconds = std::max(longest_task_seconds, after - before);
    before = after;
  }
}

size_t LoneController::Destroy() {
  const size_t before = HeapBytes();
  controller_.reset();
  const size_t of_controller = before - HeapBytes();
  replica_host_.reset();
  metadata_host_.reset();
  const size_t with_view = HeapBytes();
  catalogue_.reset();
  view_.reset();
  return of_controller + with_view - HeapBytes();
}

}  // namespace varve::scalesim
