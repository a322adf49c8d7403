// What the audit log says of a change, besides the names of its resources.
#ifndef VARVE_SERVER_SERVICE_CHANGE_DETAILS_H_
#define VARVE_SERVER_SERVICE_CHANGE_DETAILS_H_

#include <string>

namespace varve::server {

// Each returns items that begin with ", ": the arguments of a request, or the outcome for each
// partition of a reply.
template <class Message>
std::string ChangeDetails(const Message& /*message*/) {
  return "";
}
std::string ChangeDetails(const struct CreateTopicRequest& request);
std::string ChangeDetails(const struct AlterTopicRequest& request);
std::string ChangeDetails(const struct AlterTopicDefaultsRequest& request);
std::string ChangeDetails(const struct AlterBrokerSettingsRequest& request);
std::string ChangeDetails(const struct AddPartitionsRequest& request);
std::string ChangeDetails(const struct MovePartitionRequest& request);
std::string ChangeDetails(const struct TransferLeaderRequest& request);
std::string ChangeDetails(const struct SetBrokerDutyRequest& request);
std::string ChangeDetails(const struct AbortInPartitionRequest& request);
std::string ChangeDetails(const struct DeleteRecordsReply& reply);
std::string ChangeDetails(const struct ResetOffsetsReply& reply);
std::string ChangeDetails(const struct CommitOffsetsReply& reply);

// Whether a request that is not an administrative change by its kind is audited as
// AuditKind::kRoutineChange. Tools reset offsets by committing from outside the group, and remove
// members by leaving in their name.
template <class Request>
bool IsRoutineChange(const Request& /*request*/) {
  return false;
}
bool IsRoutineChange(const struct CommitOffsetsRequest& request);
bool IsRoutineChange(const struct LeaveGroupRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_CHANGE_DETAILS_H_
