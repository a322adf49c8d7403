#include "server/object_storage/backup/generation_drop.h"

#include <algorithm>
#include <cstdlib>
#include <string>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/archive/object_scan.h"
#include "server/object_storage/backup/generations.h"

namespace varve::server {
namespace {

absl::Status RefuseDrop(const DirectoryId& id, std::string_view why, std::string_view advice) {
  return WithAdvice(MakeError(Reason::INVALID_REQUEST, "generation ", id.ToString(), " ", why),
                    advice);
}

// The times between the last ten points.
std::vector<int64_t> RecentPauses(const std::vector<PointName>& points) {
  std::vector<int64_t> pauses;
  for (size_t i = std::max<size_t>(points.size(), 10) - 9; i < points.size(); ++i)
    pauses.push_back(points[i].time - points[i - 1].time);
  return pauses;
}

// Returns why the generation's cluster may still run, or nothing. Its silence shows that it has
// stopped only if it made points by a schedule, which may be slower than this cluster's.
std::string SignOfLife(const Generation& generation, WallTime newest_upload,
                       const BackupParts& parts) {
  const std::vector<int64_t> pauses = RecentPauses(generation.points);
  int64_t quiet = parts.late_after() / kMillisecond;
  for (const int64_t pause : pauses) quiet = std::max(quiet, 2 * pause);
  const WallTime last = std::max(generation.newest(), newest_upload);
  const Generation own = OwnGeneration(parts.catalogue);
  if (parts.clock.Wall() - last < quiet) return StrCat("it last wrote at ", FormatPointTime(last));
  if (own.DescendsFrom(generation.id) && last - WallTime(own.origin.restored_ms()) > quiet)
    return StrCat("it wrote until ", FormatPointTime(last),
                  ", long after this cluster was restored from it");
  const auto even = [](int64_t a, int64_t b) { return a >= 1000 && std::abs(a - b) <= a / 10; };
  if (newest_upload != WallTime{} && std::ranges::adjacent_find(pauses, even) == pauses.end())
    return "it has remote segments, and no regular points whose end would show that it has stopped";
  return "";
}

// The refusals that --force overrides.
absl::Status CheckUnused(const Generation& dropped, WallTime newest_upload,
                         const std::vector<Generation>& all, const BackupParts& parts) {
  if (const std::string sign = SignOfLife(dropped, newest_upload, parts); !sign.empty())
    return RefuseDrop(dropped.id, StrCat("may belong to a cluster that still runs, because ", sign),
                      "If that cluster has stopped for good, add --force.");
  for (const Generation& other : all)
    if (other.DescendsFrom(dropped.id) && !other.points.back().complete &&
        other.id != parts.catalogue.generation())
      return RefuseDrop(dropped.id,
                        StrCat("may still be needed by generation ", other.id.ToString(),
                               ", which was restored from it and whose newest point is partial"),
                        "Wait until that cluster has a complete point, or add --force.");
  return absl::OkStatus();
}

// Returns 0 if the generation has no remote segment.
AsyncOr<WallTime> FindNewestUpload(AsyncStore store, DirectoryId id) {
  WallTime newest;
  const auto visit = [&](const ObjectInfo& object) {
    if (const auto upload = UploadOfKey(id, object.key))
      newest = std::max(newest, upload->second.created);
  };
  const ObjectScan scan{ArchivePrefix(id), {ArchivePrefix(id)}, visit};
  VARVE_CO_RETURN_IF_ERROR((co_await ScanObjects(store, scan)).status());
  co_return newest;
}

}  // namespace

AsyncStatus DropGeneration(const BackupParts& parts, const stored::BackupCall& call,
                           bool has_complete_point) {
  DirectoryId id;
  if (!DirectoryId::Parse(call.generation(), &id))
    co_return WithAdvice(
        MakeError(Reason::INVALID_REQUEST, QuoteText(call.generation()), " is not a generation"),
        kSeeBackupList);
  if (id == parts.catalogue.generation())
    co_return RefuseDrop(id, "is this cluster's own", kSeeBackupList);
  const auto inherited = parts.catalogue.inherited_history();
  if (inherited != nullptr && GenerationOfKey(inherited->point_key) == id)
    co_return RefuseDrop(id, "has remote segments that this cluster is still copying",
                         "Wait until 'varve backup now' makes a complete point.");
  const AsyncStore store = parts.store();
  VARVE_CO_ASSIGN_OR_RETURN(const auto all, co_await ReadGenerations(store, /*origins=*/true));
  const auto dropped = std::ranges::find(all, id, &Generation::id);
  if (dropped == all.end()) co_return RefuseDrop(id, "is not in the store", kSeeBackupList);
  if (!call.force()) {
    if (!has_complete_point)
      co_return RefuseDrop(id, "may be the only backup, as this cluster has no complete point",
                           "Run 'varve backup now' first, or add --force.");
    VARVE_CO_ASSIGN_OR_RETURN(const WallTime upload, co_await FindNewestUpload(store, id));
    VARVE_CO_RETURN_IF_ERROR(CheckUnused(*dropped, upload, all, parts));
  }
  const std::vector<std::string> folders = {PointsPrefix(id), ArchivePrefix(id), PacksPrefix(id),
                                            QueueRestoresPrefix(id), GenerationPrefix(id)};
  for (const std::string& folder : folders)
    VARVE_CO_RETURN_IF_ERROR(co_await DeleteFolder(store, folder));
  co_return absl::OkStatus();
}

}  // namespace varve::server
