#include "server/object_storage/backup/store_cleaner.h"

#include <algorithm>
#include <utility>

#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

// Expired objects stay for at most this part of the retention.
constexpr int kCollectionsPerRetention = 100;
// Controllers may change more often than the collector's interval.
constexpr Nanos kFirstArchiveCollection = 60 * kSecond;

}  // namespace

StoreCleaner::StoreCleaner(const BackupParts& parts, CallBroker call, Term term, Hooks hooks)
    : parts_(parts),
      call_(std::move(call)),
      hooks_(std::move(hooks)),
      guard_(parts, term, [this] { hooks_.changed({}); }),
      archive_timer_(parts.home, parts.clock) {
  archive_timer_.Arm(std::min(parts.options.collection_interval, kFirstArchiveCollection),
                     [this] { CollectArchives(); });
}

// A clock that has jumped must not make restore points expire.
bool StoreCleaner::IsDue(bool urgent) const {
  return collector_ == nullptr && (urgent || parts_.clock.Now() >= next_collection_) &&
         parts_.host.clock_watch().Check().empty();
}

void StoreCleaner::CollectPoints(Collector::Plan plan) {
  next_collection_ = parts_.clock.Now() + parts_.options.retention / kCollectionsPerRetention;
  collector_ = std::make_unique<Collector>(*parts_.options.store, parts_.home,
                                           parts_.catalogue.generation());
  collector_->Run(std::move(plan), [this](const absl::Status& status) {
    point_failure_ =
        status.ok() ? "" : StrCat("expired objects are not deleted: ", MessageOf(status));
    if (!status.ok()) next_collection_ = parts_.clock.Now();
    hooks_.changed(std::exchange(collector_, nullptr)->expired());
  });
}

void StoreCleaner::DropBranch(Collector::Plan plan, const std::string& branch,
                              ObjectStore::Done done) {
  dropper_ = std::make_unique<Collector>(*parts_.options.store, parts_.home,
                                         parts_.catalogue.generation());
  dropper_->Drop(std::move(plan), branch,
                 [this, done = std::move(done)](const absl::Status& status) mutable {
                   dropper_.reset();
                   done(status);
                 });
}

void StoreCleaner::CollectArchives() {
  archive_timer_.Arm(parts_.options.collection_interval, [this] { CollectArchives(); });
  if (archive_collector_ != nullptr || parts_.catalogue.feature_level() < kFeatureLevel8 ||
      !parts_.host.clock_watch().Check().empty())
    return;
  std::optional<ArchiveCollector::Options> options = hooks_.archive_options();
  if (!options) return;
  archive_collector_ =
      std::make_unique<ArchiveCollector>(parts_, call_, guard_, *std::move(options));
  archive_collector_->Run([this](const absl::Status& status) {
    archive_failure_ =
        status.ok() ? "" : StrCat("unneeded segments are not deleted: ", MessageOf(status));
    hooks_.changed({});
    archive_collector_.reset();
  });
}

}  // namespace varve::server
