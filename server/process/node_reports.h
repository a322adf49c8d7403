// What RabbitMQ's management API shows of one broker's process.
#ifndef VARVE_SERVER_PROCESS_NODE_REPORTS_H_
#define VARVE_SERVER_PROCESS_NODE_REPORTS_H_

#include "server/process/admin_pages.h"

namespace varve::server {

class BrokerCalls;

// Adds the reports of management::Backend::AskBrokers. `view` must outlive `calls`' methods.
void AddNodeReports(BrokerCalls& calls, const AdminView& view);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_NODE_REPORTS_H_
