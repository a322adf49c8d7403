// The calls with which any broker reaches a group coordinator, as messages. All functions are pure.
#ifndef VARVE_SERVER_GROUPS_GROUP_CALL_H_
#define VARVE_SERVER_GROUPS_GROUP_CALL_H_

#include <string>

#include "absl/status/statusor.h"
#include "server/groups/group_core.h"
#include "server/groups/share_messages.h"
#include "varve/state/v1/share_group.pb.h"

namespace varve::server {

using GroupCall = varve::state::v1::GroupCall;
using GroupAnswer = varve::state::v1::GroupAnswer;

GroupCall GroupCallOf(const ReadShareStateRequest& request);
GroupCall GroupCallOf(const WriteShareStateRequest& request);
// The names and values of `change` must be UTF-8.
GroupCall GroupCallOf(const std::string& group, const GroupSettingsChange& change,
                      bool validate_only);

// Executes a call, which is untrusted. INVALID_REQUEST, and the errors of the operation.
absl::StatusOr<GroupAnswer> AnswerGroupCall(GroupCore& core, const GroupTimes& times,
                                            const GroupCall& call);

// INTERNAL unless the answer has a valid result for each of the call's `windows`.
absl::StatusOr<ReadShareStateReply> ReadReplyOf(const GroupAnswer& answer, size_t windows);
absl::StatusOr<WriteShareStateReply> WriteReplyOf(const GroupAnswer& answer, size_t windows);
GroupOverrides OverridesOf(const GroupAnswer& answer);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_GROUP_CALL_H_
