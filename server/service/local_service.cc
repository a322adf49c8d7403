#include "server/service/local_service.h"

#include <utility>

#include "server/cluster/catalogue.h"
#include "server/service/admin_handlers.h"

namespace varve::server {

LocalService::LocalService(LocalServiceParts parts) : parts_(std::move(parts)) {
  AdminHandlers handlers(parts_, admin_);
  AddClusterCalls(handlers);
  AddControllerCalls(handlers);
  AddDeleteRecordsCall(handlers);
  AddKeyReadCalls(handlers);
  AddPlacementCalls(handlers);
  AddProduceOnceCall(handlers);
  AddProducerCalls(handlers);
  AddStatusCalls(handlers);
  AddTopicCalls(handlers);
  AddClusterSettingCalls(handlers);
  AddTopicDefaultCalls(handlers);
  // A topic's series follow the catalogue, so they go on every broker, however it was deleted.
  for (const MetricsApi api : {MetricsApi::kVarve, MetricsApi::kKafka})
    parts_.metrics.TopicsOf(api).KeepOnly([&catalogue = parts_.catalogue](const std::string& name) {
      return catalogue.Find(name) != nullptr;
    });
}

std::optional<std::string> LocalService::FindBrokerSetting(NodeId node,
                                                           std::string_view name) const {
  return parts_.host.throttle().settings().Find(node, name);
}

}  // namespace varve::server
