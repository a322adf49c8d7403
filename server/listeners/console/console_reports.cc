#include "server/listeners/console/console_reports.h"

#include <nlohmann/json.hpp>

#include <optional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/findings.h"
#include "common/base/health.h"
#include "common/value/value_format.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "server/listeners/console/counter_sample.h"
#include "server/listeners/console/json_mapping.h"
#include "server/listeners/grpc/request_decoder.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/log.pb.h"
#include "varve/v1/queue.pb.h"

namespace varve::server {
namespace {

// As long as 'varve doctor' waits for one broker.
constexpr Nanos kReportTimeout = 3 * kSecond;
constexpr Nanos kSampleTimeout = kSecond;
constexpr size_t kMaxReportedFindings = 1000;
constexpr size_t kMaxRenderedValues = 1000;

std::string Dump(const nlohmann::json& json) {
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

absl::StatusOr<nlohmann::json> MessageJson(const google::protobuf::Message& message) {
  VARVE_ASSIGN_OR_RETURN(const std::string text,
                         WireToJson(*message.GetDescriptor(), message.SerializeAsString()));
  return nlohmann::json::parse(text, nullptr, /*allow_exceptions=*/false);
}

absl::Status ParseAnswer(const ConsoleRouter::Answer& answer, google::protobuf::Message* reply) {
  if (!answer.ok() || reply->ParseFromString(*answer)) return answer.status();
  return MakeError(Reason::INTERNAL, "a broker's reply cannot be parsed");
}

absl::StatusOr<std::vector<NodeId>> ListNodes(ConsoleRouter& router, const RequestContext& caller,
                                              varve::v1::GetClusterReply* cluster) {
  VARVE_RETURN_IF_ERROR(ParseAnswer(
      router.Call(NodeId(), RowOf(Rpc::kGetCluster).method, "", caller, kReportTimeout), cluster));
  std::vector<NodeId> nodes;
  nodes.reserve(static_cast<size_t>(cluster->brokers_size()));
  for (varve::v1::Broker& broker : *cluster->mutable_brokers()) {
    nodes.emplace_back(broker.node());
    if (broker.node() == cluster->answering_node()) broker.set_address(router.own_address());
  }
  return nodes;
}

absl::Status CheckQueueBacklogs(ConsoleRouter& router, const RequestContext& caller,
                                std::vector<HealthFinding>& findings) {
  if (!CanListQueues(findings)) return absl::OkStatus();
  const MonoTime deadline = RealClock().Now() + kReportTimeout;
  varve::v1::ListQueuesRequest request;
  request.set_with_delay_queues(true);
  request.set_all_virtual_hosts(true);
  do {
    varve::v1::ListQueuesReply page;
    const absl::Status listed =
        ParseAnswer(router.Call(NodeId(), RowOf(Rpc::kListQueues).method,
                                request.SerializeAsString(), caller, deadline - RealClock().Now()),
                    &page);
    AddUnlistedQueues(ReasonOf(listed), findings);
    VARVE_RETURN_IF_ERROR(listed);
    for (const varve::v1::Queue& queue : page.queues()) {
      const varve::v1::QueueStatistics& now = queue.statistics();
      for (const varve::v1::QueueProblem& problem : now.problems())
        AddQueueProblem({queue.name(), problem.code(), problem.cause(),
                         static_cast<uint64_t>(problem.age_ms()), queue.virtual_host()},
                        findings);
      CheckBacklog({queue.name(), now.ready(), now.unacknowledged(), now.consumers(),
                    std::chrono::milliseconds(now.stalled_ms()), queue.virtual_host()},
                   kQueueWait, findings);
      CheckDeadLetters({queue.name(), now.refused_dead_letters(),
                        std::chrono::milliseconds(now.refused_dead_letters_ms()),
                        now.dead_letter_refusal(), queue.virtual_host()},
                       kQueueWait, findings);
    }
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  return absl::OkStatus();
}

nlohmann::json FindingsJson(const std::vector<HealthFinding>& findings,
                            const CausePositions& causes) {
  nlohmann::json json = nlohmann::json::array();
  for (const size_t i : DisplayOrder(findings, causes, kMaxReportedFindings)) {
    const HealthFinding& finding = findings[i];
    json.push_back({{"code", finding.code},
                    {"severity", finding.severity},
                    {"ageMs", finding.age_ms},
                    {"cause", finding.cause},
                    {"advice", finding.advice},
                    {"node", finding.node},
                    {"topic", finding.topic},
                    {"partition", finding.partition}});
    if (const auto cause = causes.find(i); cause != causes.end())
      json.back()["causedBy"] = findings[cause->second].code;
  }
  return json;
}

}  // namespace

absl::StatusOr<std::string> ReportHealth(ConsoleRouter& router, const RequestContext& caller) {
  varve::v1::GetClusterReply cluster;
  VARVE_ASSIGN_OR_RETURN(const std::vector<NodeId> nodes, ListNodes(router, caller, &cluster));
  const std::vector<ConsoleRouter::Answer> answers =
      router.CallEach(nodes, RowOf(Rpc::kDescribeBroker).method, "", caller, kReportTimeout);
  nlohmann::json json;
  VARVE_ASSIGN_OR_RETURN(json["cluster"], MessageJson(cluster));
  json["brokers"] = nlohmann::json::object();
  BrokerStatements statements;
  auto answer = answers.begin();
  for (const varve::v1::Broker& asked : cluster.brokers()) {
    varve::v1::DescribeBrokerReply reply;
    if (const absl::Status status = ParseAnswer(*answer++, &reply); !status.ok()) {
      statements[asked.node()] = MissingStatement(asked.address(), std::string(status.message()));
      continue;
    }
    statements[asked.node()] = ReadStatement(reply);
    reply.clear_conditions();
    reply.clear_notes();
    reply.clear_served_groups();
    VARVE_ASSIGN_OR_RETURN(json["brokers"][StrCat(asked.node())], MessageJson(reply));
  }
  HealthVerdict verdict = JudgeHealth(statements);
  const absl::Status queues = CheckQueueBacklogs(router, caller, verdict.conditions);
  if (!queues.ok() && ReasonOf(queues) != Reason::UNSUPPORTED_FEATURE)
    json["note"] = StrCat("Queues were not checked: ", MessageOf(queues));
  json["findings"] = FindingsJson(verdict.conditions, verdict.causes);
  json["findingCount"] = verdict.conditions.size();
  json["notes"] = FindingsJson(verdict.notes, {});
  return Dump(json);
}

absl::StatusOr<std::string> ReportSamples(ConsoleRouter& router, const RequestContext& caller) {
  varve::v1::GetClusterReply cluster;
  VARVE_ASSIGN_OR_RETURN(const std::vector<NodeId> nodes, ListNodes(router, caller, &cluster));
  const std::vector<ConsoleRouter::Answer> answers =
      router.CallEach(nodes, kSampleMethod, "", caller, kSampleTimeout);
  nlohmann::json json = nlohmann::json::object();
  for (size_t i = 0; i < nodes.size(); ++i) {
    if (!answers[i].ok()) continue;
    nlohmann::json sample = nlohmann::json::parse(*answers[i], nullptr, /*allow_exceptions=*/false);
    if (sample.is_object()) json[StrCat(nodes[i])] = std::move(sample);
  }
  return Dump(json);
}

absl::StatusOr<std::string> ReportValues(std::string_view format, const std::string& records) {
  const std::optional<ValueFormat> named = ValueFormatNamed(format);
  if (!named && format != "auto")
    return MakeError(Reason::INVALID_REQUEST, "the format must be auto, json or msgpack");
  VARVE_ASSIGN_OR_RETURN(const std::string wire,
                         JsonToWire(*varve::v1::PlainRecords::descriptor(), records));
  const grpc::Slice bytes(wire);
  varve::v1::PlainRecords parsed;
  VARVE_RETURN_IF_ERROR(
      DecodeRequest(grpc::ByteBuffer(&bytes, 1), {.objects = kMaxRenderedValues}, &parsed));
  nlohmann::json json = nlohmann::json::array();
  for (const varve::v1::PlainRecord& record : parsed.records()) {
    json.push_back(nlohmann::json::object());
    const std::optional<ValueFormat> found = named ? named : GuessValueFormat(record.value());
    if (!found) continue;
    json.back()["format"] = *found == ValueFormat::kJson ? "json" : "msgpack";
    // The browser indents it, which would multiply the size of a deeply nested value here.
    const auto text = RenderValue(*found, record.value(), ValueLayout::kOneLine);
    if (text.ok())
      json.back()["text"] = *text;
    else
      json.back()["error"] = std::string(MessageOf(text.status()));
  }
  return Dump(json);
}

}  // namespace varve::server
