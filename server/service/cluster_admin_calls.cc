// LocalService: the brokers' dynamic settings, and the description of the metadata quorum.
#include <utility>
#include "common/base/error.h"
#include "server/api/request_scope.h"
#include "server/cluster/broker_settings.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/service/local_service.h"
#include "server/service/visibility.h"
#include "varve/state/v1/quorum.pb.h"

namespace varve::server {

static RequestScope ScopeOf(const DescribeQuorumRequest& /*request*/) {
  static constexpr Rights kRights = {.cluster = Operation::kDescribe};
  RequestScope scope;
  scope.rights = &kRights;
  return scope;
}

static RequestScope ScopeOf(const AlterBrokerSettingsRequest& /*request*/) {
  static constexpr Rights kRights = {.cluster = Operation::kAlterConfigs};
  RequestScope scope;
  scope.rights = &kRights;
  return scope;
}

static RequestScope ScopeOf(const GetTopicDefaultsRequest& /*request*/) { return {}; }
static RequestScope ScopeOf(const AlterTopicDefaultsRequest& /*request*/) { return {}; }

// The request for the controller. INVALID_CONFIG for an unknown name or a bad value.
static absl::StatusOr<AlterBrokerSettingsRequest> UnderBrokerNames(
    const AlterTopicDefaultsRequest& request) {
  AlterTopicRequest change;
  change.set = request.set;
  change.unset = request.unset;
  TopicConfig unused;
  VARVE_RETURN_IF_ERROR(ApplySettings(change, &unused));
  AlterBrokerSettingsRequest out;
  out.validate_only = request.validate_only;
  for (const TopicSetting& setting : request.set)
    out.set.push_back({BrokerNameOf(*FindTopicSetting(setting.name)), setting.value});
  for (const std::string& name : request.unset)
    out.unset.push_back(BrokerNameOf(*FindTopicSetting(name)));
  return out;
}

// What the change would do to the topics of this broker's catalogue.
static absl::StatusOr<TopicDefaultsReply> PreviewTopicDefaults(const Catalogue& catalogue,
                                                               const AlterTopicRequest& change,
                                                               const Visibility& visible) {
  constexpr size_t kMostListed = 1000;
  TopicConfig defaults = catalogue.topic_defaults();
  VARVE_RETURN_IF_ERROR(ApplySettings(change, &defaults));
  TopicDefaultsReply reply{DescribeTopicDefaults(defaults)};
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX)) {
    if (IsInternalTopic(topic->name)) continue;
    std::string effect = DescribeShortening(topic->config, WithDefaults(topic->config, defaults));
    if (effect.empty()) continue;
    ++reply.shortened_total;
    if (reply.shortened.size() < kMostListed && visible.Topic(topic->name))
      reply.shortened.push_back({topic->name, std::move(effect)});
  }
  return reply;
}

static absl::StatusOr<DescribeQuorumReply> ReadQuorumResult(
    const absl::StatusOr<std::string>& encoded, const ClusterView& view) {
  VARVE_RETURN_IF_ERROR(encoded.status());
  varve::state::v1::QuorumResult in;
  if (!in.ParseFromString(*encoded))
    return MakeError(Reason::INTERNAL, "the controller's description of the quorum does not parse");
  DescribeQuorumReply out{NodeId(in.leader()), Term(in.term()), Index(in.commit_index())};
  for (const auto& replica : in.replicas()) {
    const NodeId node(replica.node());
    const BrokerInfo broker = view.FindBroker(node).value_or(BrokerInfo{});
    out.replicas.push_back({node, broker.directory, broker.peer_address, replica.votes(),
                            Index(replica.match_index()), WallTime(replica.last_heard_ms()),
                            WallTime(replica.last_caught_up_ms())});
  }
  return out;
}

void LocalService::DescribeQuorum(RequestContext context, DescribeQuorumRequest request,
                                  Reply<DescribeQuorumReply> reply) {
  auto pending = Admit(context, Rpc::kDescribePartitions, request, std::move(reply));
  if (!pending) return;
  parts_.host.ShardOf(kMetadataGroup).Post([this, pending, context] {
    parts_.controller_client.SubmitForResult(
        DescribeQuorumRequest{}, context.deadline,
        [this, pending](const absl::StatusOr<std::string>& result) {
          pending->Answer(ReadQuorumResult(result, parts_.view));
        },
        context.cancellation);
  });
}

// The gate, the metrics and the audit log count this call as an AlterTopic of the cluster.
void LocalService::AlterBrokerSettings(RequestContext context, AlterBrokerSettingsRequest request,
                                       Reply<AlterBrokerSettingsReply> reply) {
  auto pending = Admit(context, Rpc::kAlterTopic, request, std::move(reply));
  if (!pending) return;
  const absl::Status valid = CheckBrokerSettings(request);
  if (!valid.ok()) return pending->AnswerLater(valid);
  context.forward = true;
  request.author = AuthorOf(context);
  AskController(context, std::move(request), AnswerDone(pending));
}

void LocalService::GetTopicDefaults(RequestContext context, GetTopicDefaultsRequest request,
                                    Reply<TopicDefaultsReply> reply) {
  auto pending = Admit(context, Rpc::kGetTopicDefaults, request, std::move(reply));
  if (!pending) return;
  parts_.host.requests().Post([pending, &catalogue = parts_.catalogue] {
    pending->Answer(TopicDefaultsReply{DescribeTopicDefaults(catalogue.topic_defaults())});
  });
}

void LocalService::AlterTopicDefaults(RequestContext context, AlterTopicDefaultsRequest request,
                                      Reply<TopicDefaultsReply> reply) {
  auto pending = Admit(context, Rpc::kAlterTopicDefaults, request, std::move(reply));
  if (!pending) return;
  absl::StatusOr<AlterBrokerSettingsRequest> change = UnderBrokerNames(request);
  if (!change.ok()) return pending->AnswerLater(change.status());
  context.forward = true;
  change->author = AuthorOf(context);
  // When the controller has answered, this broker's catalogue has caught up with it.
  AskController(
      context, *change,
      [pending, change = *change, &catalogue = parts_.catalogue,
       visible = Visibility(parts_.gate, context)](const absl::StatusOr<TopicRef>& done) {
        if (!done.ok()) return pending->Answer(done.status());
        if (change.validate_only)
          return pending->Answer(PreviewTopicDefaults(
              catalogue, TopicDefaultsIn(change).value_or(AlterTopicRequest{}), visible));
        pending->Answer(TopicDefaultsReply{DescribeTopicDefaults(catalogue.topic_defaults())});
      });
}

std::optional<std::string> LocalService::FindBrokerSetting(NodeId node,
                                                           std::string_view name) const {
  return parts_.host.throttle().settings().Find(node, name);
}

}  // namespace varve::server
