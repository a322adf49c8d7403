// The condition external_listener_missing.
#ifndef VARVE_SERVER_SERVICE_LISTENER_CONDITIONS_H_
#define VARVE_SERVER_SERVICE_LISTENER_CONDITIONS_H_

#include <vector>

#include "server/api/peer_service.h"
#include "server/api/status_messages.h"

namespace varve::server {

// Appends one condition for each broker that lacks an external listener which another broker has.
void AddMissingExternalListeners(const std::vector<BrokerInfo>& brokers,
                                 std::vector<Condition>* out);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LISTENER_CONDITIONS_H_
