// Who of a group's members is to read what: pure functions.
#ifndef VARVE_SERVER_GROUPS_ASSIGNOR_H_
#define VARVE_SERVER_GROUPS_ASSIGNOR_H_

#include <map>
#include <set>
#include <string>

#include "common/base/topic_partition.h"
#include "common/base/types.h"

namespace varve::server {

// Values as in varve.state.v1.
enum class Assignor : uint8_t {
  kSticky = 0,   // evenly, and as few partitions as possible move
  kUniform = 1,  // evenly, from members and topics alone
  kRange = 2,    // of each topic neighbours; partition n of topics of one size to one member
};

using Assignment = std::map<std::string, std::set<TopicPartition>>;  // by member

// Gives every partition of each topic to exactly one of its subscribers, if it has any. Members are
// those of `subscriptions`; a topic that is not in `partitions` does not exist. `former` matters to
// kSticky alone, and may name members and topics that are gone. The same arguments give the same
// result, and a result given back as `former` stays as it is.
//
// Evenly: no single partition can go from one of its subscribers to another who then has fewer than
// the first had; where all subscribe to the same, their numbers differ by at most one.
Assignment Assign(Assignor assignor, const std::map<TopicId, uint32_t>& partitions,
                  const std::map<std::string, std::set<TopicId>>& subscriptions,
                  const Assignment& former);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_ASSIGNOR_H_
