// The methods of QueueAdminService that set, list and delete policies.
#ifndef VARVE_SERVER_LISTENERS_GRPC_QUEUES_POLICY_CALLS_H_
#define VARVE_SERVER_LISTENERS_GRPC_QUEUES_POLICY_CALLS_H_

namespace varve::server {

class QueueMethods;

void AddPolicyCalls(QueueMethods& methods);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_QUEUES_POLICY_CALLS_H_
