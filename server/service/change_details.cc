#include "server/service/change_details.h"

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/group_service.h"
#include "server/api/messages.h"
#include "server/api/transaction_service.h"

namespace varve::server {
namespace {

template <class Result>
std::string AuditedResult(const Result& result, std::string_view success) {
  return StrCat(", ", QuoteText(result.topic), " partition ", result.partition, " ",
                result.status.ok() ? success : InfoOf(ReasonOf(result.status)).name);
}

}  // namespace

std::string AuditedNumber(std::string_view name, uint64_t number) {
  return number == 0 ? "" : StrCat(", ", name, " ", number);
}

std::string ChangeDetails(const AbortInPartitionRequest& request) {
  return StrCat(", ", QuoteText(request.topic), " partition ", request.partition, ", producer ",
                request.pair.producer);
}

std::string ChangeDetails(const DeleteRecordsReply& reply) {
  std::string text;
  for (const auto& result : reply.results)
    text += AuditedResult(result, StrCat("starts at ", result.log_start));
  return text;
}

std::string ChangeDetails(const ResetOffsetsReply& reply) {
  std::string text;
  for (const auto& result : reply.results)
    text += AuditedResult(result, StrCat("from ", result.former, " to ", result.offset));
  return text;
}

std::string ChangeDetails(const CommitOffsetsReply& reply) {
  std::string text;
  for (const auto& result : reply.results) text += AuditedResult(result, "OK");
  return text;
}

bool IsRoutineChange(const CommitOffsetsRequest& request) {
  return request.member.empty() && !request.transaction;
}
bool IsRoutineChange(const LeaveGroupRequest& /*request*/) { return true; }

}  // namespace varve::server
