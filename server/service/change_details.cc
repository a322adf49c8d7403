#include "server/service/change_details.h"

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/group_service.h"
#include "server/api/message_fields.h"
#include "server/api/transaction_service.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/log.pb.h"

namespace varve::server {
namespace {

std::string AuditedResult(std::string_view topic, uint32_t partition, const absl::Status& status,
                          std::string_view success) {
  return StrCat(", ", QuoteText(topic), " partition ", partition, " ",
                status.ok() ? success : InfoOf(ReasonOf(status)).name);
}

}  // namespace

std::string AuditedNumber(std::string_view name, uint64_t number) {
  return number == 0 ? "" : StrCat(", ", name, " ", number);
}

std::string ChangeDetails(const AbortInPartitionRequest& request) {
  return StrCat(", ", QuoteText(request.topic), " partition ", request.partition, ", producer ",
                request.pair.producer);
}

std::string ChangeDetails(const v1::DeleteRecordsReply& reply) {
  std::string text;
  for (const auto& result : reply.results())
    text += AuditedResult(result.topic(), result.partition(), DecodeStatus(result.error()),
                          StrCat("starts at ", result.log_start()));
  return text;
}

std::string ChangeDetails(const v1::ResetOffsetsReply& reply) {
  std::string text;
  for (const auto& result : reply.results())
    text += AuditedResult(result.topic(), result.partition(), DecodeStatus(result.error()),
                          StrCat("from ", result.former_offset(), " to ", result.offset()));
  return text;
}

std::string ChangeDetails(const CommitOffsetsReply& reply) {
  std::string text;
  for (const auto& result : reply.results)
    text += AuditedResult(result.topic, result.partition.value(), result.status, "OK");
  return text;
}

bool IsRoutineChange(const CommitOffsetsRequest& request) {
  return request.member.empty() && !request.transaction;
}
bool IsRoutineChange(const LeaveGroupRequest& /*request*/) { return true; }

}  // namespace varve::server
