// One fetch of a share group's member, over all its partitions on this broker.
#ifndef VARVE_SERVER_SERVICE_SHARE_SHARE_FETCH_CALL_H_
#define VARVE_SERVER_SERVICE_SHARE_SHARE_FETCH_CALL_H_

#include <memory>

#include "server/service/share/share_partitions.h"

namespace varve::server {

// As ShareDeliveryService::Fetch.
void StartShareFetch(std::shared_ptr<SharePartitions> partitions, RequestContext context,
                     ShareFetchRequest request, Reply<ShareFetchReply> reply);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_SHARE_FETCH_CALL_H_
