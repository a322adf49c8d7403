#include "server/object_storage/backup/collector.h"

#include <algorithm>
#include <utility>

#include "server/api/defect.h"

namespace varve::server {

void Collector::Run(WallTime horizon, ObjectStore::Done done) {
  done_ = std::move(done);
  calls_.ListPoints(generation_,
                    [this, horizon](const absl::StatusOr<std::vector<PointName>>& points) {
                      if (!points.ok() || points->empty() || points->front().time > horizon)
                        return Finish(points.status());
                      Choose(*points, horizon);
                    });
}

// Manifests go first, so that no listed point lacks a pack.
void Collector::Choose(const std::vector<PointName>& points, WallTime horizon) {
  size_t oldest = 0;
  while (oldest + 1 < points.size() && points[oldest + 1].time <= horizon) ++oldest;
  oldest_ = points[oldest].round;
  const auto complete = std::find_if(points.rbegin(), points.rend(),
                                     [](const PointName& point) { return point.complete; });
  std::vector<std::string> keys;
  for (size_t i = 0; i < points.size(); ++i) {
    const PointName& point = points[i];
    const bool spared = i < oldest && complete != points.rend() && point == *complete;
    const bool begins_term = i > oldest && point.round.term != points[i - 1].round.term;
    if (i == oldest || spared || begins_term) {
      consulted_.push_back(point);
    } else if (i < oldest) {
      expired_.insert(point.round);
      keys.push_back(PointKey(point));
    }
  }
  calls_.DeleteKeys(std::move(keys), [this](const absl::Status& status) {
    status.ok() ? ReadNextManifest() : Finish(status);
  });
}

void Collector::ReadNextManifest() {
  if (consulted_.empty()) return DeletePacks();
  calls_.ReadManifest(consulted_.back(), [this](const absl::StatusOr<Manifest>& manifest) {
    if (!manifest.ok()) return Finish(manifest.status());
    consulted_.pop_back();
    Note(*manifest);
    ReadNextManifest();
  });
}

void Collector::Note(const Manifest& manifest) {
  for (const stored::LogImage& image : manifest.logs()) {
    if (Planted(Defect::kCollectsNamedPacks)) continue;
    if (image.has_state()) named_packs_.insert(PackKey(generation_, image.state()));
    for (const stored::LogExtent& extent : image.extents())
      named_packs_.insert(PackKey(generation_, extent.slice()));
  }
}

void Collector::DeletePacks() {
  const std::string newer = PackKey(generation_, {oldest_.term, oldest_.number + 1}, 0, 0);
  calls_.ListKeys(
      PacksPrefix(generation_), newer, [this](absl::StatusOr<std::vector<std::string>> keys) {
        if (!keys.ok()) return Finish(keys.status());
        std::erase_if(*keys, [this](const std::string& key) {
          return !RoundOfPack(key) || named_packs_.contains(key);
        });
        calls_.DeleteKeys(*std::move(keys), [this](const absl::Status& status) { Finish(status); });
      });
}

void Collector::Finish(const absl::Status& status) { std::exchange(done_, nullptr)(status); }

}  // namespace varve::server
