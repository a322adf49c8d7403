// The operations that travel in a ControllerCall, from whichever listener they come.
#include <memory>
#include <type_traits>
#include <utility>

#include "absl/strings/str_join.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/controller_call.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/topic_settings.h"
#include "server/service/admin_handlers.h"
#include "server/service/topic_descriptions.h"

namespace varve::server {
namespace {

RequestScope CallScope(const ControllerCall& call, std::string_view topic) {
  return RequestScope{.bytes = call.SpaceUsedLong()}.AddTopic(topic);
}

// For a request with the name of a topic and, optionally, its id.
template <class Request>
absl::StatusOr<AdminRequest> DescribeTopicChange(const ControllerCall& call, const Request& request,
                                                 std::string details) {
  std::optional<TopicId> unused;
  VARVE_RETURN_IF_ERROR(ReadTopicId(request.id(), &unused));
  return AdminRequest(request, CallScope(call, request.name()), std::move(details));
}

template <class Request>
std::string AuditedEdits(const Request& request, const KafkaOptions& kafka) {
  return StrCat(AuditedSettings("set", request.set()), AuditedSettings("append", kafka.append()),
                AuditedSettings("subtract", kafka.subtract()), AuditedUnsets(request.unset()));
}

AdminRequest DescribeCreation(const ControllerCall& call) {
  const v1::CreateTopicRequest& request = call.create_topic();
  // The request has not been checked yet, and only valid settings have a text.
  SettingMessages of_config;
  if (const TopicConfig config = InitialConfigOf(call); CheckTopicConfig(config).ok())
    for (const TopicSetting& setting : DescribeTopicConfig(config))
      if (!setting.is_default) AddSetting(setting.name, setting.value, &of_config);
  const auto assigned = static_cast<uint32_t>(call.kafka().assignments_size());
  return {request, CallScope(call, request.name()),
          StrCat(AuditedNumber("partitions", assigned == 0 ? request.partitions() : assigned),
                 AuditedNumber("replicas", request.replication_factor()),
                 AuditedSettings("set", of_config), AuditedSettings("set", request.settings()))};
}

absl::StatusOr<AdminRequest> DescribeAlteration(const ControllerCall& call) {
  const v1::AlterTopicRequest& request = call.alter_topic();
  return DescribeTopicChange(call, request,
                             StrCat(AuditedNumber("replicas", request.replication_factor()),
                                    call.kafka().replace_settings() ? ", unset all" : "",
                                    AuditedEdits(request, call.kafka())));
}

absl::StatusOr<AdminRequest> DescribeMove(const ControllerCall& call) {
  const v1::MovePartitionRequest& request = call.move_partition();
  if (request.replica_nodes_size() > static_cast<int>(limits::kMaxRequestItems))
    return MakeError(Reason::REQUEST_TOO_LARGE, "replica_nodes has ", request.replica_nodes_size(),
                     " items, more than ", limits::kMaxRequestItems);
  return AdminRequest(
      request, CallScope(call, request.topic()),
      StrCat(", partition ", request.partition(),
             request.replica_nodes().empty() ? "" : ", to brokers ",
             absl::StrJoin(request.replica_nodes(), " "), call.kafka().cancel() ? ", cancel" : "",
             request.accept_loss() ? ", accept loss" : ""));
}

AdminRequest DescribeBrokerSettings(const ControllerCall& call) {
  static constexpr Rights kRights = {.cluster = Operation::kAlterConfigs};
  const auto& request = call.alter_broker_settings();
  return {request,
          {.bytes = call.SpaceUsedLong(), .rights = &kRights},
          StrCat(AuditedNumber("broker", request.node()), AuditedEdits(request, call.kafka()),
                 AuditedSettings("set", request.set_for_cluster()),
                 AuditedUnsets(request.unset_for_cluster()))};
}

struct DescribedCall {
  Rpc rpc;  // The gate, the metrics and the audit log count the call as this one.
  absl::StatusOr<AdminRequest> request;
};

DescribedCall DescribeCall(const ControllerCall& call) {
  switch (call.request_case()) {
    case ControllerCall::kCreateTopic:
      return {Rpc::kCreateTopic, DescribeCreation(call)};
    case ControllerCall::kAlterTopic:
      return {Rpc::kAlterTopic, DescribeAlteration(call)};
    case ControllerCall::kAddPartitions:
      return {Rpc::kAddPartitions,
              DescribeTopicChange(call, call.add_partitions(),
                                  AuditedNumber("partitions", call.add_partitions().partitions()))};
    case ControllerCall::kDeleteTopic:
      return {Rpc::kDeleteTopic, DescribeTopicChange(call, call.delete_topic(), "")};
    case ControllerCall::kMovePartition:
      return {Rpc::kMovePartition, DescribeMove(call)};
    case ControllerCall::kEnsureTopic:
      return {Rpc::kCreateTopic, kOfNamedTopic(call.ensure_topic())};
    case ControllerCall::kAlterBrokerSettings:
      return {Rpc::kAlterTopic, DescribeBrokerSettings(call)};
    case ControllerCall::kDescribeQuorum:
    case ControllerCall::kReportSettings:
    case ControllerCall::REQUEST_NOT_SET:
      break;
  }
  return {Rpc::kAlterTopic, MakeError(Reason::INVALID_REQUEST, "the call names no change")};
}

// A public reply with a field `topic` shows the result there.
template <class Answer>
void AnswerControllerCall(const LocalServiceParts& parts, const PendingRef<Answer>& pending,
                          const TopicRef& topic, bool dry_run) {
  if constexpr (std::is_same_v<Answer, TopicRef>) {
    pending->Answer(topic);
  } else if constexpr (requires(Answer out) { out.topic(); }) {
    if (dry_run) {
      v1::Topic planned = SummarizeTopic(*topic);
      WriteSettings(DescribeTopicConfig(topic->config), planned.mutable_settings());
      return AnswerWithTopic(pending)(std::move(planned));
    }
    DescribeTopic(parts, topic, AnswerWithTopic(pending));
  } else {
    pending->Answer(Answer());
  }
}

// Admits the call and has the controller carry it out.
template <class T>
void ServeControllerCall(const LocalServiceParts& parts, RequestContext context,
                         ControllerCall call, Reply<T> reply) {
  // An internal topic is created for whichever client first needs it.
  const bool internal = IsInternalTopic(call.ensure_topic().name());
  if (internal && parts.gate.Allows(context, Operation::kNone, kClusterResource))
    context.identity.method = LoginMethod::kInternal;
  const DescribedCall described = DescribeCall(call);
  const PendingRef<T> pending = AdmitDescribed(parts, context, described.rpc, described.request,
                                               std::move(reply), /*audits=*/!internal);
  if (!pending) return;
  if (call.has_alter_broker_settings())
    if (const absl::Status valid = CheckBrokerSettings(call); !valid.ok())
      return pending->AnswerLater(valid);
  context.forward |= call.has_ensure_topic() || call.has_alter_broker_settings();
  const bool dry_run = OnlyValidates(call);
  AskController(parts, context, std::move(call),
                [&parts, pending, dry_run](const absl::StatusOr<TopicRef>& topic) {
                  if (!topic.ok()) return pending->Answer(topic.status());
                  AnswerControllerCall(parts, pending, *topic, dry_run);
                });
}

template <class Request, class Answer>
void AddControllerCall(AdminHandlers& handlers, Rpc rpc) {
  const auto serve = [&parts = handlers.parts()](RequestContext context, const Request& request,
                                                 Reply<Answer> reply) {
    ServeControllerCall(parts, std::move(context), CallWith(request), std::move(reply));
  };
  handlers.methods().Add<Request, Answer>(rpc, serve);
}

absl::StatusOr<internal::v1::QuorumResult> ReadQuorumResult(
    const absl::StatusOr<std::string>& encoded, const ClusterView& view) {
  VARVE_RETURN_IF_ERROR(encoded.status());
  internal::v1::QuorumResult quorum;
  if (!quorum.ParseFromString(*encoded))
    return MakeError(Reason::INTERNAL, "the controller's description of the quorum does not parse");
  for (auto& replica : *quorum.mutable_replicas()) {
    const BrokerInfo broker = view.FindBroker(NodeId(replica.node())).value_or(BrokerInfo{});
    replica.set_directory_id(std::string(broker.directory.view()));
    replica.set_peer_address(broker.peer_address);
  }
  return quorum;
}

}  // namespace

void AskController(const LocalServiceParts& parts, const RequestContext& context,
                   ControllerCall call, Controller::TopicDone done) {
  SetAuthor(AuthorOf(context), &call);
  parts.host.ShardOf(kMetadataGroup)
      .Post([&parts, forward = context.forward, deadline = context.deadline,
             cancellation = context.cancellation, call = std::move(call),
             done = std::move(done)]() mutable {
        if (forward)
          return parts.controller_client.Submit(std::move(call), deadline, std::move(done),
                                                cancellation);
        Controller* controller = parts.controller();
        if (controller == nullptr)
          return done(MakeError(Reason::STARTING, "the broker is starting"));
        controller->Execute(std::make_shared<ControllerCall>(std::move(call)), std::move(done));
      });
}

void LocalService::CallController(RequestContext context, ControllerCall call,
                                  Reply<TopicRef> reply) {
  ServeControllerCall(parts_, std::move(context), std::move(call), std::move(reply));
}

void LocalService::DescribeQuorum(RequestContext context, Reply<internal::v1::QuorumResult> reply) {
  static constexpr Rights kRights = {.cluster = Operation::kDescribe};
  auto call = std::make_shared<ControllerCall>();
  const AdminRequest described(*call->mutable_describe_quorum(), {.rights = &kRights});
  auto pending = Admit(context, Rpc::kDescribePartitions, described, std::move(reply));
  if (!pending) return;
  parts_.host.ShardOf(kMetadataGroup).Post([this, call, pending, context] {
    parts_.controller_client.SubmitForResult(
        ControllerRequest{call}, context.deadline,
        [this, pending](const absl::StatusOr<std::string>& result) {
          pending->Answer(ReadQuorumResult(result, parts_.view));
        },
        context.cancellation);
  });
}

void AddControllerCalls(AdminHandlers& handlers) {
  AddControllerCall<v1::CreateTopicRequest, v1::CreateTopicReply>(handlers, Rpc::kCreateTopic);
  AddControllerCall<v1::AlterTopicRequest, v1::AlterTopicReply>(handlers, Rpc::kAlterTopic);
  AddControllerCall<v1::AddPartitionsRequest, v1::AddPartitionsReply>(handlers,
                                                                      Rpc::kAddPartitions);
  AddControllerCall<v1::DeleteTopicRequest, v1::DeleteTopicReply>(handlers, Rpc::kDeleteTopic);
  AddControllerCall<v1::MovePartitionRequest, v1::MovePartitionReply>(handlers,
                                                                      Rpc::kMovePartition);
}

}  // namespace varve::server
