// The checks of a source that only precede a mirror, because a running one meets their causes.
#ifndef VARVE_SERVER_MIRROR_INSPECTION_H_
#define VARVE_SERVER_MIRROR_INSPECTION_H_

#include <set>
#include <string>
#include <vector>

#include "server/api/security_service.h"
#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// Fetches the oldest batch of each partition, which shows whether the user may read it, and whether
// its format can be copied. Returns the number of offsets that the partitions hold, or -1.
Async<int64_t> CheckReadable(MirrorScope& scope, const std::vector<SourceRoute>& routes,
                             Problems* problems);

// Warns of the topics that neither the `copied` ACLs nor those here will let anybody use.
Job NoteTopicsWithoutAcls(LocalCluster& local, const std::set<std::string>& topics,
                          std::vector<Acl> copied, Problems* problems);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_INSPECTION_H_
