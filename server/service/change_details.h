// What the audit log says of a change, besides the names of its resources.
#ifndef VARVE_SERVER_SERVICE_CHANGE_DETAILS_H_
#define VARVE_SERVER_SERVICE_CHANGE_DETAILS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::v1 {
class DeleteRecordsReply;
class ResetOffsetsReply;
}  // namespace varve::v1

namespace varve::server {

// Each returns items that begin with ", ": the arguments of a request, or the outcome for each
// partition of a reply.
template <class Message>
std::string ChangeDetails(const Message& /*message*/) {
  return "";
}
std::string ChangeDetails(const struct AbortInPartitionRequest& request);
std::string ChangeDetails(const v1::DeleteRecordsReply& reply);
std::string ChangeDetails(const v1::ResetOffsetsReply& reply);
std::string ChangeDetails(const struct CommitOffsetsReply& reply);

// These return such items for an AdminRequest. 0 stands for a number that the request leaves out.
std::string AuditedNumber(std::string_view name, uint64_t number);
template <class Settings>
std::string AuditedSettings(std::string_view verb, const Settings& settings) {
  std::string text;
  for (const auto& setting : settings)
    text += StrCat(", ", verb, " ", QuoteText(StrCat(setting.name(), "=", setting.value())));
  return text;
}
template <class Names>
std::string AuditedUnsets(const Names& names) {
  std::string text;
  for (const std::string& name : names) text += StrCat(", unset ", QuoteText(name));
  return text;
}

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
