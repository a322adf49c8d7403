// The AMQP connections and channels of all brokers, as items of the management API.
#ifndef VARVE_SERVER_LISTENERS_MANAGEMENT_CLIENTS_H_
#define VARVE_SERVER_LISTENERS_MANAGEMENT_CLIENTS_H_

#include <string>

#include "server/listeners/management/listing.h"

namespace varve::server::management {

// An empty `virtual_host` stands for all. Both note the brokers that do not answer.
ItemSource ConnectionItems(const std::string& virtual_host);
ItemSource ChannelItems(const std::string& virtual_host);

// Reads one page of consumers, and advances `request`. Returns whether there are more.
absl::StatusOr<bool> VisitConsumerPage(Backend& cluster, v1::ListConsumersRequest& request,
                                       absl::FunctionRef<void(const v1::QueueConsumer&)> visit);
// The value of a queue's "consumer_details".
absl::StatusOr<Json> ConsumerDetails(Backend& cluster, v1::ListConsumersRequest request);

}  // namespace varve::server::management

#endif  // VARVE_SERVER_LISTENERS_MANAGEMENT_CLIENTS_H_
