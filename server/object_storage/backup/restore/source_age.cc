#include "server/object_storage/backup/restore/source_age.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "server/controller/entity_key.h"

namespace varve::server {
namespace {

// Tells a joining broker how old the restored data may be. The store may hold the new cluster's own
// backup by now, so unlike PointFinder it accepts several generations, and takes the oldest answer.
// It skips what it cannot read. Its pending call owns it.
class SourceAge : public std::enable_shared_from_this<SourceAge> {
 public:
  using Done = absl::AnyInvocable<void(WallTime)>;
  SourceAge(StoreCalls& calls, PointChoice choice, ClusterId cluster, WallTime now, Done done)
      : calls_(calls),
        choice_(choice),
        cluster_(cluster),
        now_(now),
        oldest_(now),
        done_(std::move(done)) {}

  void Run() {
    calls_.ListGenerations(
        [self = shared_from_this()](absl::StatusOr<std::vector<DirectoryId>> generations) {
          if (generations.ok()) self->unlisted_ = *std::move(generations);
          self->ListNext();
        });
  }

 private:
  using Points = std::vector<PointName>;

  void ListNext() {
    if (unlisted_.empty()) return done_(oldest_);
    calls_.ListPoints(unlisted_.back(), [self = shared_from_this()](absl::StatusOr<Points> points) {
      self->unlisted_.pop_back();
      points.ok() && !points->empty() ? self->ReadOwner(*std::move(points)) : self->ListNext();
    });
  }

  void ReadOwner(Points points) {
    const PointName newest = points.back();
    calls_.ReadManifest(newest, [self = shared_from_this(), points = std::move(points)](
                                    const absl::StatusOr<Manifest>& manifest) {
      self->Note(points, manifest.ok() && manifest->cluster_id() == StoredId(self->cluster_));
    });
  }

  void Note(const Points& points, bool own) {
    // The cluster has run for so long that the pause of its first brokers is over.
    if (own && now_ - points.front().time > kRestorePauseMs) return done_(now_);
    const bool chosen =
        choice_.generation.empty() || choice_.generation == points.front().generation;
    if (const auto point = FindPoint(points, choice_.time); !own && chosen && point.ok())
      oldest_ = std::min(oldest_, point->time);
    ListNext();
  }

  StoreCalls& calls_;
  const PointChoice choice_;
  const ClusterId cluster_;
  const WallTime now_;
  WallTime oldest_;
  Done done_;
  std::vector<DirectoryId> unlisted_;
};

}  // namespace

void FindSourceAge(StoreCalls& calls, const PointChoice& choice, ClusterId cluster, WallTime now,
                   absl::AnyInvocable<void(WallTime)> done) {
  std::make_shared<SourceAge>(calls, choice, cluster, now, std::move(done))->Run();
}

}  // namespace varve::server
