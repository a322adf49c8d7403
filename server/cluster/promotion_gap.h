// The offset gap that a restored mirror leaves at its promotion (docs/internals/backup.md).
#ifndef VARVE_SERVER_CLUSTER_PROMOTION_GAP_H_
#define VARVE_SERVER_CLUSTER_PROMOTION_GAP_H_

#include <cstddef>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "server/api/peer_service.h"
#include "server/cluster/catalogue.h"

namespace varve::server {

// Moves the end of the partition's gap up, so that the whole gap follows the offset `copied`.
void PlaceGapAfter(Offset copied, size_t partition, varve::state::v1::TopicMirror* mirror);

// The end of the partition's gap; 0 if there is none, or if the topic is still mirrored.
Offset FirstClientOffset(const TopicEntry& topic, size_t partition);

// Wraps the callback of a lookup, so that its results count these gaps as unused offsets.
using LookUpDone = absl::AnyInvocable<void(std::vector<LookUpResult>)>;
LookUpDone CountingPromotionGaps(const Catalogue& catalogue, const std::vector<LookUpItem>& items,
                                 LookUpDone done);

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_PROMOTION_GAP_H_
