// LocalShareDelivery: serves share groups from the partitions that this broker leads.
#ifndef VARVE_SERVER_SERVICE_SHARE_LOCAL_SHARE_DELIVERY_H_
#define VARVE_SERVER_SERVICE_SHARE_LOCAL_SHARE_DELIVERY_H_

#include <functional>
#include <memory>

#include "server/api/pending_forwards.h"
#include "server/api/share_delivery_service.h"
#include "server/coordinator/group_links.h"

namespace varve::server {

class BrokerMetrics;
class Catalogue;
class PartitionHost;
class ShareGroupService;
class SharePartitions;
class WorkPool;

// The references must stay valid until the host has stopped.
struct ShareDeliveryParts {
  const Clock& clock;
  Gate& gate;
  BrokerMetrics& metrics;
  const Catalogue& catalogue;
  PartitionHost& host;
  ShareGroupService& coordinator;
  std::function<void(const ShareDrop&)> report_drop;  // may be null; called on a shard
  WorkPool& workers;
  GroupLinks links;
  GroupCallHandler append_dead_letters;  // to the partitions that this broker leads
  PendingForwards& forwards;
};

class LocalShareDelivery final : public ShareDeliveryService {
 public:
  explicit LocalShareDelivery(ShareDeliveryParts parts);

  void Fetch(RequestContext context, ShareFetchRequest request,
             Reply<ShareFetchReply> reply) override;
  void Acknowledge(RequestContext context, ShareAcknowledgeRequest request,
                   Reply<ShareAcknowledgeReply> reply) override;
  void BeginStop() override;
  // Call it before PartitionHost::StopAll.
  void Stop();

 private:
  const std::shared_ptr<SharePartitions> partitions_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_LOCAL_SHARE_DELIVERY_H_
