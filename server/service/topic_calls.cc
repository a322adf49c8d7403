// LocalService: topics, features, cluster. Decisions are the controller's; look-ups are the
// catalogue's.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "server/api/version.h"
#include "server/service/gathering.h"
#include "server/service/local_service.h"
#include "server/service/visibility.h"

namespace varve::server {
namespace {

constexpr uint32_t kMaxPage = 1000;
// The description of a partition, and the task that fetches it from its shard.
constexpr size_t kDescribedPartitionBytes = 256;

TopicInfo Summarise(const TopicEntry& topic) {
  TopicInfo info;
  info.name = topic.name;
  info.id = topic.id;
  info.partition_count = static_cast<uint32_t>(topic.partitions.size());
  info.replication_factor = topic.replication_factor;
  info.config = topic.config;
  info.created = topic.created;
  return info;
}

std::vector<TopicRef> ListPage(const Catalogue& catalogue, const ListTopicsRequest& request,
                               const Visibility& visible, size_t limit) {
  std::vector<TopicRef> out;
  for (std::string after = request.page_token; out.size() < limit;) {
    const auto more = catalogue.List(after, kMaxPage);
    if (more.empty()) break;
    after = more.back()->name;
    for (const TopicRef& topic : more)
      if (out.size() < limit &&
          (request.with_internal ||
           !(IsInternalTopic(topic->name) || IsRedriveTopic(topic->name))) &&
          visible.Topic(topic->name))
        out.push_back(topic);
  }
  return out;
}

// What a replica here knows; of other partitions, who leads them.
PartitionInfo DescribePartition(const TopicEntry& topic, uint32_t number,
                                const Partition* partition, const ClusterView& view) {
  PartitionInfo out;
  out.partition = PartitionId(number);
  out.group = topic.partitions[number].group;
  out.replicas = topic.partitions[number].goal();
  if (partition != nullptr && !partition->out_of_service()) {
    out.leader = partition->leader();
    out.leader_epoch = partition->leader_epoch();
    out.bounds = partition->bounds();
    out.size_bytes = partition->size_bytes();
  } else if (const auto leader = view.LeaderOf(out.group)) {
    out.leader = leader->node;
    out.leader_epoch = leader->term;
  }
  return out;
}

}  // namespace

// A topic's series follow the catalogue, so they go on every broker, however the topic was deleted.
LocalService::LocalService(LocalServiceParts parts) : parts_(std::move(parts)) {
  AddRebalanceMethods();
  for (const MetricsApi api : {MetricsApi::kVarve, MetricsApi::kKafka})
    parts_.metrics.TopicsOf(api).KeepOnly([&catalogue = parts_.catalogue](const std::string& name) {
      return catalogue.Find(name) != nullptr;
    });
}

void LocalService::DescribeTopic(TopicRef topic, absl::AnyInvocable<void(TopicInfo)> done) {
  auto gathering = std::make_shared<Gathering<PartitionInfo>>(
      topic->partitions.size(), [info = Summarise(*topic), done = std::move(done)](
                                    std::vector<PartitionInfo> partitions) mutable {
        info.ready = std::ranges::count(partitions, NodeId{}, &PartitionInfo::leader) == 0;
        info.partitions = std::move(partitions);
        done(std::move(info));
      });
  for (uint32_t i = 0; i < topic->partitions.size(); ++i)
    parts_.host.With(topic->partitions[i].group, [this, gathering, topic, i](Partition* partition) {
      gathering->Set(i, DescribePartition(*topic, i, partition, parts_.view));
    });
}

absl::AnyInvocable<void(absl::StatusOr<TopicRef>)> LocalService::AnswerTopic(
    PendingRef<TopicInfo> pending, bool validate_only) {
  return
      [this, pending = std::move(pending), validate_only](const absl::StatusOr<TopicRef>& topic) {
        if (!topic.ok()) return pending->Answer(topic.status());
        if (validate_only) return pending->Answer(Summarise(**topic));
        DescribeTopic(*topic, AnswerWith(pending));
      };
}

void LocalService::AskController(const RequestContext& context, ForwardRequest request,
                                 Controller::TopicDone done) {
  parts_.host.ShardOf(kMetadataGroup)
      .Post([this, forward = context.forward, deadline = context.deadline,
             cancellation = context.cancellation, request = std::move(request),
             done = std::move(done)]() mutable {
        if (forward)
          return parts_.controller_client.Submit(std::move(request), deadline, std::move(done),
                                                 cancellation);
        Controller* controller = parts_.controller();
        if (controller == nullptr)
          return done(MakeError(Reason::STARTING, "the broker is starting"));
        controller->Execute(std::move(request), std::move(done));
      });
}

void LocalService::CreateTopic(RequestContext context, CreateTopicRequest request,
                               Reply<TopicInfo> reply) {
  auto pending = Admit(context, Rpc::kCreateTopic, request, std::move(reply));
  if (!pending) return;
  const bool validate_only = request.validate_only;
  AskController(context, std::move(request), AnswerTopic(std::move(pending), validate_only));
}

void LocalService::AlterTopic(RequestContext context, AlterTopicRequest request,
                              Reply<TopicInfo> reply) {
  auto pending = Admit(context, Rpc::kAlterTopic, request, std::move(reply));
  if (!pending) return;
  request.author = AuthorOf(context);
  const bool validate_only = request.validate_only;
  AskController(context, std::move(request), AnswerTopic(std::move(pending), validate_only));
}

void LocalService::AddPartitions(RequestContext context, AddPartitionsRequest request,
                                 Reply<TopicInfo> reply) {
  auto pending = Admit(context, Rpc::kAddPartitions, request, std::move(reply));
  if (!pending) return;
  const bool validate_only = request.validate_only;
  AskController(context, std::move(request), AnswerTopic(std::move(pending), validate_only));
}

void LocalService::DeleteTopic(RequestContext context, DeleteTopicRequest request,
                               Reply<DeleteTopicReply> reply) {
  auto pending = Admit(context, Rpc::kDeleteTopic, request, std::move(reply));
  if (!pending) return;
  AskController(context, std::move(request), AnswerDone(pending));
}

void LocalService::EnsureTopic(RequestContext context, EnsureTopicRequest request,
                               Reply<EnsureTopicReply> reply) {
  CreateTopicRequest admitted_as;
  admitted_as.name = request.name;
  // An internal topic is created for whichever client first needs it.
  const bool internal = IsInternalTopic(request.name);
  if (internal && parts_.gate.Allows(context, Operation::kNone, kClusterResource))
    context.identity.method = LoginMethod::kInternal;
  const Admission admission{parts_.gate, parts_.metrics, parts_.clock, parts_.host.requests(),
                            !internal};
  auto pending = admission.Admit(context, Rpc::kCreateTopic, admitted_as, std::move(reply));
  if (!pending) return;
  context.forward = true;
  AskController(context, std::move(request), AnswerDone(pending));
}

void LocalService::GetTopic(RequestContext context, GetTopicRequest request,
                            Reply<TopicInfo> reply) {
  auto pending = Admit(context, Rpc::kGetTopic, request, std::move(reply));
  if (!pending) return;
  const TopicRef topic = parts_.catalogue.Find(request.name);
  const absl::Status status =
      topic ? pending->ReserveReply(topic->partitions.size() * kDescribedPartitionBytes)
            : UnknownTopic(request.name);
  if (!status.ok()) return pending->AnswerLater(status);
  DescribeTopic(topic, AnswerWith(pending));
}

void LocalService::ListTopics(RequestContext context, ListTopicsRequest request,
                              Reply<ListTopicsReply> reply) {
  auto pending = Admit(context, Rpc::kListTopics, request, std::move(reply));
  if (!pending) return;
  const uint32_t page = request.page_size == 0 ? kMaxPage : std::min(request.page_size, kMaxPage);
  auto topics = ListPage(parts_.catalogue, request, Visibility(parts_.gate, context), page + 1);
  ListTopicsReply out;
  if (topics.size() > page) {
    topics.pop_back();
    out.next_page_token = topics.back()->name;
  }
  if (!request.with_partitions || topics.empty()) {
    for (const TopicRef& topic : topics) out.topics.push_back(Summarise(*topic));
    return pending->AnswerLater(std::move(out));
  }
  size_t bytes = 0;
  for (const TopicRef& topic : topics) bytes += topic->partitions.size() * kDescribedPartitionBytes;
  if (const absl::Status status = pending->ReserveReply(bytes); !status.ok())
    return pending->AnswerLater(status);
  auto gathering = std::make_shared<Gathering<TopicInfo>>(
      topics.size(), [pending, out](std::vector<TopicInfo> described) mutable {
        out.topics = std::move(described);
        pending->Answer(std::move(out));
      });
  for (size_t i = 0; i < topics.size(); ++i)
    DescribeTopic(topics[i],
                  [gathering, i](TopicInfo info) { gathering->Set(i, std::move(info)); });
}

void LocalService::GetFeatures(RequestContext context, GetFeaturesRequest request,
                               Reply<GetFeaturesReply> reply) {
  auto pending = Admit(context, Rpc::kGetFeatures, request, std::move(reply));
  if (!pending) return;
  GetFeaturesReply out;
  out.version = kVersion;
  for (const std::string_view feature : SupportedFeatures()) out.features.emplace_back(feature);
  pending->AnswerLater(std::move(out));
}

void LocalService::GetCluster(RequestContext context, GetClusterRequest request,
                              Reply<GetClusterReply> reply) {
  auto pending = Admit(context, Rpc::kGetCluster, request, std::move(reply));
  if (!pending) return;
  if (!request.from_controller) return pending->AnswerLater(DescribeMembers());
  WithController(std::move(pending), [this](Controller& controller, const auto& answer) {
    GetClusterReply out = DescribeMembers();
    std::map<NodeId, uint64_t> orders = controller.MaintenanceOrders();
    for (ClusterBroker& broker : out.brokers) broker.maintenance_order = orders[broker.node];
    // A deposed controller could lack a change that its successor has acknowledged.
    controller.ConfirmRevision(
        [answer, out = std::move(out)](const absl::StatusOr<Index>& confirmed) mutable {
          if (!confirmed.ok()) return answer->Answer(confirmed.status());
          answer->Answer(std::move(out));
        });
  });
}

GetClusterReply LocalService::DescribeMembers() const {
  GetClusterReply out{parts_.cluster, NodeId{}, parts_.self, {}};
  if (const auto controller = parts_.view.LeaderOf(kMetadataGroup))
    out.controller = controller->node;
  const auto add = [&](const BrokerInfo& info) {
    const NodeId node = info.node;
    ClusterBroker& broker = out.brokers.emplace_back();
    broker.node = node;
    broker.address = info.client_address;
    broker.kafka_address = info.kafka_address;
    // The broker's heartbeats come first, because it may not have registered its new version yet.
    const uint32_t running = parts_.view.RunningLevel(node);
    broker.max_feature_level = running != 0 ? running : info.max_feature_level;
    broker.rack = info.rack;
    broker.maintenance = parts_.view.InMaintenance(node);
    const auto leaving = parts_.view.LeavingFor(node);
    broker.leaving = leaving.has_value();
    broker.replacement = leaving.value_or(NodeId{});
    if (leaving) broker.replicas = parts_.catalogue.CountReplicas(node);
  };
  out.feature_level = parts_.catalogue.feature_level();
  BrokerInfo self = parts_.describe_self();
  self.client_address = parts_.advertised_address;
  add(self);
  for (const BrokerInfo& broker : parts_.view.brokers())
    if (broker.node != parts_.self) add(broker);
  std::sort(out.brokers.begin(), out.brokers.end(),
            [](const auto& a, const auto& b) { return a.node < b.node; });
  return out;
}

void LocalService::ConfirmClock(RequestContext context, ConfirmClockRequest request,
                                Reply<ConfirmClockReply> reply) {
  auto pending = Admit(context, Rpc::kConfirmClock, request, std::move(reply));
  if (!pending) return;
  ClockWatch& watch = parts_.host.clock_watch();
  ConfirmClockReply out{watch.Check()};
  // The operator's word does not outweigh the median.
  const bool refused = !watch.AdmitData().ok();
  if (!refused) watch.Confirm(request.count_as_age);
  parts_.host.ReviewRetention();
  parts_.host.requests().Post([pending, refused, out = std::move(out)]() mutable {
    if (!refused) return pending->Answer(std::move(out));
    pending->Answer(MakeError(Reason::INVALID_REQUEST, "the clock cannot be confirmed, because ",
                              out.paused_because, "; correct it with NTP"));
  });
}

}  // namespace varve::server
