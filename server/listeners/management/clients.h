// The AMQP connections and channels of all brokers, as items of the management API.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_CLIENTS_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_CLIENTS_H_

#include <string>

#include "server/listeners/management/listing.h"

namespace varve::server::management {

// An empty `virtual_host` stands for all. Both leave out the clients of a broker that is down.
absl::StatusOr<ItemSource> ConnectionItems(Backend& cluster, const std::string& virtual_host);
// Only the channels that have a consumer or hold messages are known.
ItemSource ChannelItems(const std::string& virtual_host);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_CLIENTS_H_
