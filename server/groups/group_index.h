// The index from group names to ids, through which a coordinator finds the groups that it has
// unloaded. docs/internals/formats.md has the format.
#ifndef VARVE_SERVER_GROUPS_GROUP_INDEX_H_
#define VARVE_SERVER_GROUPS_GROUP_INDEX_H_

#include <optional>
#include <string>

#include "absl/functional/function_ref.h"
#include "server/groups/group_state.h"
#include "storage/state_store/applied_state.h"

namespace varve::server {

std::string GroupIndexKey(const std::string& name);
std::string GroupIndexValue(ConsumerGroupId id);

std::optional<ConsumerGroupId> FindIndexedGroup(storage::AppliedState& stored,
                                                const std::string& name);
// Visits the names after `after` in order, until `visit` returns false. `visit` may read `stored`.
void ForEachIndexedGroup(storage::AppliedState& stored, const std::string& after,
                         absl::FunctionRef<bool(const std::string&, ConsumerGroupId)> visit);
// Reads the group's own record, without offsets. Absent if that fails.
std::optional<Group> ReadStoredGroup(storage::AppliedState& stored, ConsumerGroupId id,
                                     std::string* name);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_INDEX_H_
