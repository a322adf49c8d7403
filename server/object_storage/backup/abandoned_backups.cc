#include "server/object_storage/backup/abandoned_backups.h"

#include <algorithm>

#include "absl/strings/str_join.h"

namespace varve::server {
namespace {

// `generations` have points, and the one with the newest comes first.
absl::Status RefuseToAbandon(const std::string& url, const std::vector<Generation>& generations,
                             const std::optional<PointName>& restored) {
  const std::string ids = absl::StrJoin(
      generations, ",", [](std::string* out, const Generation& one) { *out += one.id.ToString(); });
  const Generation& newest = generations.front();
  const std::string what =
      restored ? StrCat("a history that the restore point ", FormatPointTime(restored->time),
                        " lacks; the restore settings may be left over from an earlier restore")
               : "a backup";
  return WithAdvice(
      MakeError(Reason::CONFIG_FILE_INVALID, "the data directory is empty, but ", url, " has ",
                what, " (generation ", newest.id.ToString(), ", up to ",
                FormatPointTime(newest.newest()), ")"),
      StrCat("If the data is on a volume, mount it. If it is lost, restore it with restore.url=",
             url, " and restore.generation=", newest.id.ToString(),
             restored ? ", and without restore.point" : "",
             ". To go on without that backup, choose another object_store.url, or set "
             "bootstrap.abandon=",
             ids, "."));
}

// A restore continues its own generation and supersedes those that ended before its point. A store
// that lacks that generation belongs to another history, whatever the times are.
void DropContinued(const PointName& point, bool accepts_later, std::vector<Generation>* all) {
  if (std::ranges::count(*all, point.generation, &Generation::id) == 0) return;
  std::erase_if(*all, [&](const Generation& one) {
    return one.newest() <= point.time || (one.id == point.generation && accepts_later);
  });
}

}  // namespace

AsyncStatus CheckNoBackupIsAbandoned(AsyncStore own, ClusterOrigin origin) {
  VARVE_CO_ASSIGN_OR_RETURN(auto generations, co_await ReadGenerations(own, /*origins=*/false));
  std::erase_if(generations, [](const Generation& one) { return one.points.empty(); });
  std::optional<PointName> point;
  if (!generations.empty() && origin.source != nullptr) {
    const PointFinder finder(AsyncStore(*origin.source, own.home()), origin.choice);
    VARVE_CO_ASSIGN_OR_RETURN(point, co_await finder.Run());
    // Later points of the same generation count only if the operator asked for the newest point,
    // and the source is a copy of the store that lags behind.
    const bool chose = origin.choice.time != WallTime{} || !origin.choice.branch.empty();
    DropContinued(*point, chose || origin.source->url() == own.objects().url(), &generations);
  }
  const auto is_abandoned = [&origin](const Generation& one) {
    return std::ranges::count(origin.abandoned, one.id) > 0;
  };
  if (std::ranges::all_of(generations, is_abandoned)) co_return absl::OkStatus();
  co_return RefuseToAbandon(own.objects().url(), generations, point);
}

}  // namespace varve::server
