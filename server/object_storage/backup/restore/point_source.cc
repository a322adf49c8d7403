#include "server/object_storage/backup/restore/point_source.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

constexpr Nanos kRequestStorePatience = 60 * kSecond;

std::string_view WithoutEndSlashes(std::string_view url) {
  while (url.ends_with('/')) url.remove_suffix(1);
  return url;
}

}  // namespace

// The URL that is opened is the setting's, and never the request's.
absl::Status PointSource::Open() {
  ObjectStore* store = parts_.options.store;
  const std::string_view url = WithoutEndSlashes(source_.store_url);
  if (!source_.store_url.empty() && url != WithoutEndSlashes(store->url())) {
    const std::vector<std::string> allowed =
        parts_.catalogue.settings().List(ClusterSetting::kRestoreSources);
    const auto listed = std::ranges::find(allowed, url, WithoutEndSlashes);
    if (listed == allowed.end())
      return WithAdvice(
          MakeError(Reason::INVALID_CONFIG, "the setting restore.sources does not list the store ",
                    QuoteText(source_.store_url)),
          "Add it with 'varve cluster settings --set restore.sources=URL,URL'.");
    VARVE_ASSIGN_OR_RETURN(store, OpenSource(parts_.options, *listed));
  }
  if (store == parts_.options.store) caller_.own = OwnGeneration(parts_.catalogue);
  if (!source_.generation.empty() && !DirectoryId::Parse(source_.generation, &choice_.generation))
    return MakeError(Reason::INVALID_REQUEST,
                     "the generation must be an id as 'varve backup list' shows it");
  choice_.branch = absl::AsciiStrToLower(source_.branch);
  store_.emplace(*store, parts_.home, parts_.clock, kRequestStorePatience);
  return absl::OkStatus();
}

bool PointSource::IsForeign(const Manifest& point) const {
  const Generation own = OwnGeneration(parts_.catalogue);
  return NameOf(point).generation != own.id && !own.DescendsFrom(NameOf(point).generation);
}

void PointSource::WarnIfForeign(const Manifest& point,
                                const std::function<void(std::string)>& warn) const {
  const DirectoryId generation = NameOf(point).generation;
  if (generation != parts_.catalogue.generation() && source_ == RestoreSource())
    warn(StrCat("the point belongs to generation ", generation.ToString(),
                IsForeign(point) ? ", which is not known to be an ancestor of this cluster"
                                 : ", from which this cluster was restored"));
}

AsyncOr<Manifest> PointSource::Find(WallTime time, std::string topic) {
  const AsyncStore store(*store_, parts_.home);
  choice_.time = time;
  const PointFinder finder(store, choice_, caller_);
  VARVE_CO_ASSIGN_OR_RETURN(const PointName name, co_await finder.Run());
  choice_.generation = name.generation;
  store_->Watch(name);
  VARVE_CO_ASSIGN_OR_RETURN(Manifest point, co_await ReadManifest(store, name));
  WallTime last;
  if (time == WallTime{} &&
      std::ranges::count(point.topics(), topic, &stored::ManifestTopic::name) == 0)
    for (const stored::DeletedTopic& deleted : point.deleted())
      if (deleted.name() == topic) last = WallTime(deleted.last_point_ms());
  if (last == WallTime{}) co_return point;
  co_return co_await Find(last, topic);
}

// The usual advice for DATA_LOSS is about a data directory.
absl::Status PointSource::Explain(const absl::Status& status) {
  if (ReasonOf(status) == Reason::DATA_LOSS && ErrorDetail("advice", status).empty())
    return WithAdvice(status, kPutObjectBack);
  if (StoreFaultOf(status) == StoreFault::kNone || IsUnreadable(status)) return status;
  return FinalStoreError(status, "the restore has failed");
}

}  // namespace varve::server
