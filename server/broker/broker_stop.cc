// How a Broker hands over what it leads, and stops its parts in order.
#include <cstddef>
#include <cstdint>
#include <utility>

#include "server/broker/broker.h"
#include "server/broker/broker_readiness.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/clock_file.h"
#include "server/cluster/relay/relay_calls.h"
#include "server/controller/settings_reporter.h"
#include "server/object_storage/archive/broker_archive.h"
#include "server/object_storage/backup/engine/broker_backup.h"
#include "server/service/first_admin.h"
#include "server/service/share/local_share_delivery.h"

namespace varve::server {
namespace {

// A broker that stops hands over what it leads within so long, or stops all the same.
constexpr Nanos kDrainInterval = 20 * kMillisecond;
constexpr size_t kDrainSteps = 250;
// It begins all hand-overs in the first so many, one in each where that is enough: elections that
// come all at once, and the clients that follow them, hold up each other.
constexpr size_t kPacedDrainSteps = 50;

}  // namespace

void Broker::HandOver(Task done) {
  if (ready() && !forwards_.Drain(clock_.Now())) {
    Task again = [this, done = std::move(done)]() mutable { HandOver(std::move(done)); };
    host_->ShardOf(kMetadataGroup).RunAt(clock_.Now() + kDrainInterval, std::move(again));
    return;
  }
  if (peers_ == nullptr || !ready()) return done();
  peers_->AnnouncePhase(ProcessPhase::kStopping);
  Drain(/*step=*/0, /*led=*/0, std::move(done));
}

void Broker::Stop(absl::AnyInvocable<void(absl::Status)> done) {
  HandOver([this, done = std::move(done)]() mutable { CloseDown(std::move(done)); });
}

// Clients go to the next leaders meanwhile, each told by the answer that it gets here.
void Broker::Drain(size_t step, size_t led, Task done) {
  const size_t share = step < kPacedDrainSteps ? 1 + led / (kPacedDrainSteps - step) : SIZE_MAX;
  host_->Drain(share, [this, step, done = std::move(done)](size_t left) mutable {
    if (left == 0 || step == kDrainSteps) return done();
    host_->ShardOf(kMetadataGroup)
        .RunAt(clock_.Now() + kDrainInterval, [this, step, left, done = std::move(done)]() mutable {
          Drain(step + 1, left, std::move(done));
        });
  });
}

void Broker::CloseDown(absl::AnyInvocable<void(absl::Status)> done) {
  ready_.store(false, std::memory_order_release);
  gate_.Close();
  share_delivery_->Stop();
  clock_file_->SaveIfDue(catalogue_->feature_level(), /*closing=*/true);
  // Queued work sees the closed gate and ends at once.
  queues_->Stop([this, done = std::move(done)]() mutable {
    workers_.WhenIdle([this, done = std::move(done)]() mutable {
      backup_->Stop([this, done = std::move(done)]() mutable {
        if (archive_ == nullptr) return StopParts(std::move(done));
        archive_->Stop([this, done = std::move(done)]() mutable { StopParts(std::move(done)); });
      });
    });
  });
}

void Broker::StopParts(absl::AnyInvocable<void(absl::Status)> done) {
  host_->ShardOf(kMetadataGroup).Post([this, done = std::move(done)]() mutable {
    load_reporter_.reset();
    settings_reporter_.reset();
    reporter_->Stop();
    room_watch_.reset();
    producer_ids_->Stop();
    if (readiness_) readiness_->Stop();
    if (peers_) peers_->StopLagSurvey();
    if (first_admin_) first_admin_->Stop();
    controller_client_->Stop();
    if (relay_calls_) relay_calls_->Stop();
    if (controller_) controller_->Stop();
    // Tasks of requests may post to the shards, so those that are queued go first.
    host_->requests().Post(
        [this, done = std::move(done)]() mutable { StopPartitions(std::move(done)); });
  });
}

void Broker::StopPartitions(absl::AnyInvocable<void(absl::Status)> done) {
  // The partitions have posted flushes of the state store and, while they stopped, answers. Neither
  // must outlive the broker.
  auto close_directory = [this, done = std::move(done)]() mutable {
    executors_.background->Post([this, done = std::move(done)]() mutable {
      host_->requests().Post(
          [this, done = std::move(done)]() mutable { directory_->Close(std::move(done)); });
    });
  };
  auto close = [this, next = std::move(close_directory)]() mutable {
    index_store_->Close(std::move(next));
  };
  host_->StopAll([this, close = std::move(close)]() mutable {
    if (peers_ == nullptr) return close();
    // Peers post tasks to the shards until they stop. The second pass waits for those tasks,
    // which would otherwise outlive the host.
    peers_->Stop([this, close = std::move(close)]() mutable { host_->StopAll(std::move(close)); });
  });
}

}  // namespace varve::server
