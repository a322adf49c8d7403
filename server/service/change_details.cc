#include "server/service/change_details.h"

#include <string_view>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/cluster_admin_messages.h"
#include "server/api/group_service.h"
#include "server/api/messages.h"
#include "server/api/transaction_service.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

std::string AuditedSettings(std::string_view verb, const std::vector<TopicSetting>& settings) {
  std::string text;
  for (const TopicSetting& setting : settings)
    if (!setting.is_default)
      text += StrCat(", ", verb, " ", QuoteText(StrCat(setting.name, "=", setting.value)));
  return text;
}

std::string AuditedUnsets(const std::vector<std::string>& names) {
  std::string text;
  for (const std::string& name : names) text += StrCat(", unset ", QuoteText(name));
  return text;
}

// 0 stands for a number that the request leaves out.
std::string AuditedNumber(std::string_view name, uint64_t number) {
  return number == 0 ? "" : StrCat(", ", name, " ", number);
}

template <class Id>
std::string AuditedIds(std::string_view name, const std::vector<Id>& ids) {
  std::string text = ids.empty() ? "" : StrCat(", ", name);
  for (const Id& id : ids) text += StrCat(" ", id);
  return text;
}

template <class Result>
std::string AuditedResult(const Result& result, std::string_view success) {
  return StrCat(", ", QuoteText(result.topic), " partition ", result.partition, " ",
                result.status.ok() ? success : InfoOf(ReasonOf(result.status)).name);
}

}  // namespace

std::string ChangeDetails(const CreateTopicRequest& request) {
  // The request has not been checked yet, and only valid settings have a text.
  const bool valid = CheckTopicConfig(request.config).ok();
  return StrCat(
      AuditedNumber("partitions",
                    request.assignments.empty() ? request.partitions : request.assignments.size()),
      AuditedNumber("replicas", request.replication_factor),
      valid ? AuditedSettings("set", DescribeTopicConfig(request.config)) : "",
      AuditedSettings("set", request.settings));
}

std::string ChangeDetails(const AlterTopicRequest& request) {
  return StrCat(AuditedNumber("replicas", request.replication_factor),
                request.replace_settings ? ", unset all" : "", AuditedSettings("set", request.set),
                AuditedSettings("append", request.append),
                AuditedSettings("subtract", request.subtract), AuditedUnsets(request.unset));
}

std::string ChangeDetails(const AlterTopicDefaultsRequest& request) {
  return AuditedSettings("set", request.set) + AuditedUnsets(request.unset);
}

std::string ChangeDetails(const AlterBrokerSettingsRequest& request) {
  return StrCat(AuditedNumber("broker", request.node.value()), AuditedSettings("set", request.set),
                AuditedSettings("append", request.append),
                AuditedSettings("subtract", request.subtract), AuditedUnsets(request.unset));
}

std::string ChangeDetails(const AddPartitionsRequest& request) {
  return AuditedNumber("partitions", request.partitions);
}

std::string ChangeDetails(const MovePartitionRequest& request) {
  return StrCat(", partition ", request.partition, AuditedIds("to brokers", request.nodes),
                request.cancel ? ", cancel" : "", request.accept_loss ? ", accept loss" : "");
}

std::string ChangeDetails(const TransferLeaderRequest& request) {
  return StrCat(", partition ", request.partition, AuditedNumber("to broker", request.to.value()));
}

std::string ChangeDetails(const SetBrokerDutyRequest& request) {
  if (request.finalize_upgrade) return ", finalize the upgrade";
  if (request.maintenance)
    return StrCat(", broker ", request.node, ", maintenance ", *request.maintenance ? "on" : "off");
  return StrCat(", broker ", request.node, request.leave ? " leaves" : " stays",
                AuditedNumber("replaced by broker", request.replacement.value()));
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
