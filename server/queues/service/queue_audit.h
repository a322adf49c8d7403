// How the audit log describes queues, exchanges and bindings. ClientConnection::Audit adds their
// virtual host.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_AUDIT_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_AUDIT_H_

#include <string>
#include <string_view>

#include "varve/state/v1/route.pb.h"

namespace varve::server::queueing {

std::string AuditedQueue(std::string_view stored);
std::string AuditedDefinition(const state::v1::QueueDefinition& definition);

struct AuditedChange {
  std::string_view action;
  std::string what;
};
// For the requests that a client can cause.
AuditedChange AuditedRouteRequest(const state::v1::RouteRequest& request);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_AUDIT_H_
