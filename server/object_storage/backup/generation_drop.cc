#include "server/object_storage/backup/generation_drop.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/generations.h"

namespace varve::server {
namespace {

absl::Status RefuseDrop(const DirectoryId& id, std::string_view why, std::string_view advice) {
  return WithAdvice(MakeError(Reason::INVALID_REQUEST, "generation ", id.ToString(), " ", why),
                    advice);
}

// The other cluster may have a longer interval than this one.
bool SeemsToBeWritten(const Generation& generation, const BackupParts& parts) {
  const std::vector<PointName>& points = generation.points;
  const int64_t pause = points.size() < 2 ? 0 : points.back().time - points.rbegin()[1].time;
  const int64_t quiet = std::max(parts.options.late_after() / kMillisecond, 2 * pause);
  return parts.clock.Wall() - generation.newest() < quiet;
}

// The refusals that --force overrides.
absl::Status CheckUnused(const Generation& dropped, const std::vector<Generation>& all,
                         const BackupParts& parts) {
  if (SeemsToBeWritten(dropped, parts))
    return RefuseDrop(dropped.id,
                      StrCat("may belong to a cluster that still runs, because its newest point is "
                             "from ",
                             FormatPointTime(dropped.newest())),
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

}  // namespace

void DropGeneration(const BackupParts& parts, StoreCalls& calls, const stored::BackupCall& call,
                    bool has_complete_point, ObjectStore::Done done) {
  DirectoryId id;
  if (!DirectoryId::Parse(call.generation(), &id))
    return done(WithAdvice(
        MakeError(Reason::INVALID_REQUEST, QuoteText(call.generation()), " is not a generation"),
        kSeeBackupList));
  if (id == parts.catalogue.generation())
    return done(RefuseDrop(id, "is this cluster's own", kSeeBackupList));
  const auto inherited = parts.catalogue.inherited_history();
  if (inherited != nullptr && GenerationOfKey(inherited->point_key) == id)
    return done(RefuseDrop(id, "has remote segments that this cluster is still copying",
                           "Wait until 'varve backup now' makes a complete point."));
  ReadGenerations(
      calls, /*origins=*/true,
      [&parts, &calls, id, force = call.force(), has_complete_point,
       done = std::move(done)](const absl::StatusOr<std::vector<Generation>>& all) mutable {
        if (!all.ok()) return done(all.status());
        const auto dropped = std::ranges::find(*all, id, &Generation::id);
        if (dropped == all->end())
          return done(RefuseDrop(id, "is not in the store", kSeeBackupList));
        if (!force && !has_complete_point)
          return done(RefuseDrop(id,
                                 "may be the only backup, as this cluster has no complete point",
                                 "Run 'varve backup now' first, or add --force."));
        if (const absl::Status unused = CheckUnused(*dropped, *all, parts); !force && !unused.ok())
          return done(unused);
        calls.DeleteFolders({{PointsPrefix(id)},
                             {ArchivePrefix(id)},
                             {PacksPrefix(id)},
                             {QueueRestoresPrefix(id)},
                             {GenerationPrefix(id)}},
                            std::move(done));
      });
}

}  // namespace varve::server
