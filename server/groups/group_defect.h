// Defects of consumer groups that tests plant (common/base/planted_defect.h).
#ifndef VARVE_SERVER_GROUPS_GROUP_DEFECT_H_
#define VARVE_SERVER_GROUPS_GROUP_DEFECT_H_

#include <cstdint>

#include "common/base/planted_defect.h"

namespace varve::server {

enum class GroupDefect : uint8_t {
  kNone,
  kGivenTwice,           // a partition goes to its target while another member has it
  kRevocationUnheard,    // a heartbeat from before a revocation carries it out
  kCommitUnchecked,      // whoever is a member commits any partition
  kOvertakenCommit,      // a commit that was sent earlier undoes a later one
  kFormerSessionLives,   // a session goes on that another one replaced
  kTargetsForgotten,     // what a member leaves behind is nobody's
  kOlderTopicsBelieved,  // a coordinator takes away what its broker has not heard of yet
  kHoldingUnwritten,     // what a member has given up is not written down
  kPendingOverruled,     // an offset is committed though a transaction has yet to decide about it
  kAbortedOffsetCounts,  // offsets of an aborted transaction are committed
  kJoinBarrierSkipped,   // a classic generation begins before all members have joined
  kAssignmentUnwritten,  // the assignment of a classic member is not written down
  kGenerationUnchecked,  // a classic member of a former generation may sync and commit
};

inline GroupDefect& planted_group_defect = DefectSwitch<GroupDefect>::planted;

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_DEFECT_H_
