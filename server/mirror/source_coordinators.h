// The group coordinators of a source. A broker lists only the groups that it coordinates, so a
// listing silently lacks those whose coordinator is missing or moves meanwhile.
#ifndef VARVE_SERVER_MIRROR_SOURCE_COORDINATORS_H_
#define VARVE_SERVER_MIRROR_SOURCE_COORDINATORS_H_

#include <map>
#include <string>

#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// The broker for each of a set of group names that covers the partitions of the source's offsets.
using SourceCoordinators = std::map<std::string, std::string>;

// Fails unless each coordinator is one of the brokers in `metadata`. A source that has never had a
// group creates its topic of offsets for this.
AsyncOr<SourceCoordinators> FindSourceCoordinators(MirrorScope& scope,
                                                   const SourceMetadata& metadata);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_COORDINATORS_H_
