// ConnectionArbiter: decides who gives way when all client connections are in use.
#ifndef VARVE_SERVER_PROCESS_CONNECTION_ARBITER_H_
#define VARVE_SERVER_PROCESS_CONNECTION_ARBITER_H_

#include "server/api/connection_registry.h"
#include "server/net/connection_budget.h"

namespace varve::server {

// Connections that have not logged in or made a request give way first, if they take more than a
// sixteenth of the budget. Next comes the tenant with the most connections, if it has more than an
// eighth. A tenant is a user, or the address of anonymous clients. The budget may outlive the
// registry.
void ShareConnectionsFairly(ConnectionBudget& budget, ConnectionRegistry& registry);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_CONNECTION_ARBITER_H_
