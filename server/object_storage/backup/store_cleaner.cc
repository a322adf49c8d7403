#include "server/object_storage/backup/store_cleaner.h"

#include <algorithm>
#include <utility>

#include "server/cluster/catalogue.h"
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
  Reschedule();
}

void StoreCleaner::Reschedule() {
  next_collection_ = {};
  archive_timer_.Arm(std::min(parts_.collection_interval(), kFirstArchiveCollection),
                     [this] { CollectArchives(); });
}

// A clock that has jumped must not make restore points expire.
bool StoreCleaner::IsDue(bool urgent) const {
  return !point_pass_.running() && (urgent || parts_.clock.Now() >= next_collection_) &&
         parts_.host.clock_watch().Check().empty();
}

void StoreCleaner::CollectPoints(Collector::Plan plan) {
  next_collection_ = parts_.clock.Now() + parts_.retention() / kCollectionsPerRetention;
  point_pass_ = RunCollector(std::move(plan));
}

// The pass begins in a task of its own, because its end changes the inventory of the caller.
Async<void> StoreCleaner::RunCollector(Collector::Plan plan) {
  Collector collector(parts_.store(), parts_.catalogue.generation(), std::move(plan));
  co_await Yield(parts_.home);
  const absl::Status status = co_await collector.Run();
  point_failure_ =
      status.ok() ? "" : StrCat("expired objects are not deleted: ", MessageOf(status));
  if (!status.ok()) next_collection_ = parts_.clock.Now();
  hooks_.changed(collector.expired());
}

void StoreCleaner::CollectArchives() {
  archive_timer_.Arm(parts_.collection_interval(), [this] { CollectArchives(); });
  if (archive_pass_.running() || !parts_.host.clock_watch().Check().empty()) return;
  std::optional<ArchiveCollector::Options> options = hooks_.archive_options();
  if (options) archive_pass_ = RunArchiveCollector(*std::move(options));
}

Async<void> StoreCleaner::RunArchiveCollector(ArchiveCollector::Options options) {
  ArchiveCollector collector(parts_, call_, guard_, std::move(options));
  const absl::Status status = co_await collector.Run();
  archive_failure_ =
      status.ok() ? "" : StrCat("unneeded segments are not deleted: ", MessageOf(status));
  hooks_.changed({});
}

}  // namespace varve::server
