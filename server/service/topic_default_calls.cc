// The operations on the cluster's defaults for topic settings.
#include <utility>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_defaults.h"
#include "server/cluster/topic_settings.h"
#include "server/service/admin_handlers.h"
#include "server/service/topic_descriptions.h"
#include "server/service/visibility.h"

namespace varve::server {
namespace {

template <class Answer>
Answer ReplyWithDefaults(const TopicConfig& defaults) {
  Answer reply;
  WriteSettings(DescribeTopicDefaults(defaults), reply.mutable_settings());
  return reply;
}

void GetTopicDefaults(const LocalServiceParts& parts, const RequestContext& /*context*/,
                      const v1::GetTopicDefaultsRequest& /*request*/,
                      const PendingRef<v1::GetTopicDefaultsReply>& pending) {
  pending->AnswerLater(
      ReplyWithDefaults<v1::GetTopicDefaultsReply>(parts.catalogue.topic_defaults()));
}

// Returns the call for the controller. INVALID_CONFIG for an unknown name or a bad value.
absl::StatusOr<ControllerCall> UnderBrokerNames(const v1::AlterTopicDefaultsRequest& request) {
  VARVE_RETURN_IF_ERROR(ChangedDefaults({}, request).status());
  ControllerCall call;
  auto& out = *call.mutable_alter_broker_settings();
  out.set_validate_only(request.validate_only());
  for (const v1::TopicSetting& setting : request.set())
    AddSetting(BrokerNameOf(*FindTopicSetting(setting.name())), setting.value(), out.mutable_set());
  for (const std::string& name : request.unset())
    out.add_unset(BrokerNameOf(*FindTopicSetting(name)));
  return call;
}

// Says what the change would do to the topics of this broker's catalogue.
absl::StatusOr<v1::AlterTopicDefaultsReply> PreviewTopicDefaults(
    const Catalogue& catalogue, const v1::AlterTopicDefaultsRequest& request,
    const Visibility& visible) {
  constexpr int kMostListed = 1000;
  VARVE_ASSIGN_OR_RETURN(const TopicConfig defaults,
                         ChangedDefaults(catalogue.topic_defaults(), request));
  auto reply = ReplyWithDefaults<v1::AlterTopicDefaultsReply>(defaults);
  for (const TopicRef& topic : catalogue.List("", SIZE_MAX)) {
    if (IsInternalTopic(topic->name)) continue;
    std::string effect = DescribeShortening(topic->config, WithDefaults(topic->config, defaults));
    if (effect.empty()) continue;
    reply.set_shortened_total(reply.shortened_total() + 1);
    if (reply.shortened_size() == kMostListed || !visible.Topic(topic->name)) continue;
    v1::ShortenedTopic* shortened = reply.add_shortened();
    shortened->set_topic(topic->name);
    shortened->set_effect(std::move(effect));
  }
  return reply;
}

void AlterTopicDefaults(const LocalServiceParts& parts, const RequestContext& context,
                        const v1::AlterTopicDefaultsRequest& request,
                        const PendingRef<v1::AlterTopicDefaultsReply>& pending) {
  absl::StatusOr<ControllerCall> call = UnderBrokerNames(request);
  if (!call.ok()) return pending->AnswerLater(call.status());
  RequestContext forwarding = context;
  forwarding.forward = true;
  // When the controller has answered, this broker's catalogue has caught up with it.
  auto answer = [pending, request, &catalogue = parts.catalogue,
                 visible = Visibility(parts.gate, context)](const absl::StatusOr<TopicRef>& done) {
    if (!done.ok()) return pending->Answer(done.status());
    if (request.validate_only())
      return pending->Answer(PreviewTopicDefaults(catalogue, request, visible));
    pending->Answer(ReplyWithDefaults<v1::AlterTopicDefaultsReply>(catalogue.topic_defaults()));
  };
  AskController(parts, forwarding, *std::move(call), std::move(answer));
}

AdminRequest DescribeDefaultsChange(const v1::AlterTopicDefaultsRequest& request) {
  return {request, {}, AuditedSettings("set", request.set()) + AuditedUnsets(request.unset())};
}

}  // namespace

absl::StatusOr<TopicConfig> ChangedDefaults(TopicConfig defaults,
                                            const v1::AlterTopicDefaultsRequest& request) {
  ControllerCall change;
  *change.mutable_alter_topic()->mutable_set() = request.set();
  *change.mutable_alter_topic()->mutable_unset() = request.unset();
  VARVE_RETURN_IF_ERROR(ApplySettings(change, &defaults));
  return defaults;
}

void AddTopicDefaultCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kGetTopicDefaults, GetTopicDefaults, kOfCluster);
  handlers.Add(Rpc::kAlterTopicDefaults, AlterTopicDefaults, DescribeDefaultsChange);
}

}  // namespace varve::server
