// The operations on the cluster and its brokers.
#include <algorithm>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/rpc_table.h"
#include "server/api/version.h"
#include "server/cluster/catalogue.h"
#include "server/service/admin_handlers.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server {
namespace {

void GetFeatures(const LocalServiceParts& /*parts*/, const RequestContext& /*context*/,
                 const v1::GetFeaturesRequest& /*request*/,
                 const PendingRef<v1::GetFeaturesReply>& pending) {
  v1::GetFeaturesReply out;
  out.set_version(std::string(kVersion));
  for (const std::string_view feature : SupportedFeatures()) out.add_features(std::string(feature));
  out.set_max_request_bytes(limits::kMaxGrpcRequestBytes);
  out.set_max_batch_bytes(limits::kMaxBatchBytes);
  pending->AnswerLater(std::move(out));
}

void DescribeMember(const LocalServiceParts& parts, const BrokerInfo& info, v1::Broker* out) {
  out->set_node(info.node.value());
  out->set_address(info.client_address);
  out->set_kafka_address(info.kafka_address);
  // The heartbeats show a broker's new version before the metadata does.
  const uint32_t running = parts.view.RunningLevel(info.node);
  out->set_max_feature_level(running != 0 ? running : info.max_feature_level);
  out->set_rack(info.rack);
  out->set_maintenance(parts.view.InMaintenance(info.node));
  const std::optional<NodeId> replacement = parts.view.LeavingFor(info.node);
  if (!replacement) return;
  out->set_leaving(true);
  out->set_replacement_node(replacement->value());
  out->set_replicas(parts.catalogue.CountReplicas(info.node));
}

v1::GetClusterReply DescribeMembers(const LocalServiceParts& parts) {
  v1::GetClusterReply out;
  out.set_cluster_id(std::string(parts.cluster.view()));
  out.set_answering_node(parts.self.value());
  if (const auto controller = parts.view.LeaderOf(kMetadataGroup))
    out.set_controller_node(controller->node.value());
  out.set_feature_level(parts.catalogue.feature_level());
  std::vector<BrokerInfo> brokers = parts.view.brokers();
  std::erase_if(brokers, [&](const BrokerInfo& broker) { return broker.node == parts.self; });
  brokers.emplace_back(parts.describe_self()).client_address = parts.advertised_address;
  std::ranges::sort(brokers, {}, &BrokerInfo::node);
  for (const BrokerInfo& broker : brokers) DescribeMember(parts, broker, out.add_brokers());
  return out;
}

void GetCluster(const LocalServiceParts& parts, const RequestContext& /*context*/,
                const v1::GetClusterRequest& request,
                const PendingRef<v1::GetClusterReply>& pending) {
  if (!request.from_controller()) return pending->AnswerLater(DescribeMembers(parts));
  WithController(parts, pending, [&parts](Controller& controller, const auto& answer) {
    v1::GetClusterReply out = DescribeMembers(parts);
    std::map<NodeId, uint64_t> orders = controller.MaintenanceOrders();
    for (v1::Broker& broker : *out.mutable_brokers())
      broker.set_maintenance_order(orders[NodeId(broker.node())]);
    // A deposed controller could lack a change that its successor has acknowledged.
    controller.ConfirmRevision(
        [answer, out = std::move(out)](const absl::StatusOr<Index>& confirmed) mutable {
          if (!confirmed.ok()) return answer->Answer(confirmed.status());
          answer->Answer(std::move(out));
        });
  });
}

// Why deletion by age pauses for single topics, or empty.
std::string PauseOfRestoredTopics(const Catalogue& catalogue, ClockWatch& watch) {
  std::vector<TopicRef> topics = catalogue.List("", std::numeric_limits<size_t>::max());
  std::erase_if(topics,
                [&](const TopicRef& topic) { return !watch.PausesForRestore(topic->restored); });
  if (topics.empty()) return "";
  const std::string first = StrCat("topic \"", topics.front()->name, "\"");
  if (topics.size() == 1) return StrCat(first, " was restored");
  return StrCat(first, " and ", topics.size() - 1, " more were restored");
}

void ConfirmClock(const LocalServiceParts& parts, const RequestContext& /*context*/,
                  const v1::ConfirmClockRequest& request,
                  const PendingRef<v1::ConfirmClockReply>& pending) {
  ClockWatch& watch = parts.host.clock_watch();
  v1::ConfirmClockReply out;
  out.set_paused_because(watch.Check());
  // The operator's word does not outweigh the median.
  const bool refused = !watch.AdmitData().ok();
  if (!refused) {
    const std::string restored = PauseOfRestoredTopics(parts.catalogue, watch);
    if (!restored.empty())
      out.set_paused_because(out.paused_because().empty()
                                 ? restored
                                 : StrCat(restored, ", and ", out.paused_because()));
    watch.Confirm(request.count_as_age());
  }
  parts.host.ReviewRetention();
  if (!refused) return pending->AnswerLater(std::move(out));
  pending->AnswerLater(MakeError(Reason::INVALID_REQUEST, "the clock cannot be confirmed, because ",
                                 out.paused_because(), "; correct it with NTP"));
}

AdminRequest DescribeDuty(const v1::SetBrokerDutyRequest& request) {
  if (request.finalize_upgrade()) return {request, {}, ", finalize the upgrade"};
  const std::string change =
      request.has_maintenance()
          ? StrCat(", maintenance ", request.maintenance() ? "on" : "off")
          : StrCat(request.leave() ? " leaves" : " stays",
                   AuditedNumber("replaced by broker", request.replacement_node()));
  return {request, {}, StrCat(", broker ", request.node(), change)};
}

}  // namespace

void AddClusterCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kGetFeatures, GetFeatures, kOfCluster);
  handlers.Add(Rpc::kGetCluster, GetCluster, kOfCluster);
  handlers.Add(Rpc::kConfirmClock, ConfirmClock, kOfCluster);
  handlers.Add(Rpc::kSetBrokerDuty, &Controller::SetBrokerDuty, DescribeDuty);
}

}  // namespace varve::server
