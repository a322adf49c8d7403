// What an import takes away: the messages that its policies drop, and rights of existing users.
#ifndef VARVE_COMMON_DEFINITIONS_IMPORT_LOSSES_H_
#define VARVE_COMMON_DEFINITIONS_IMPORT_LOSSES_H_

#include <vector>

#include "common/definitions/import_plan.h"

namespace varve::definitions {

// The plan's lost rights, and what the cluster's preview of its policies says. It changes nothing.
absl::StatusOr<std::vector<Omission>> LossesOfImport(ClusterCalls& calls, const ImportPlan& plan);

// These add to the plan's lost rights. `former` is what the user has.
void NoteLostTags(const v1::User& former, const v1::AlterUserRequest& change, ImportPlan& plan);
void NoteNarrowerPatterns(const v1::Permission& former, const v1::Permission& wanted,
                          ImportPlan& plan);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_IMPORT_LOSSES_H_
