// Services: everything that a listener may call.
#ifndef VARVE_SERVER_API_SERVICES_H_
#define VARVE_SERVER_API_SERVICES_H_

namespace varve::server {

class BrokerService;
class Gate;
class GroupService;
class Topology;
class TransactionService;

// The broker owns the services and must outlive every listener.
struct Services {
  BrokerService& broker;
  GroupService& groups;
  TransactionService& transactions;
  Topology& topology;
  Gate& gate;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SERVICES_H_
