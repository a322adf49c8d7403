// Services: everything that a listener may call.
#ifndef VARVE_SERVER_API_SERVICES_H_
#define VARVE_SERVER_API_SERVICES_H_

namespace varve::server {

class BrokerService;
class ClusterSettings;
class Gate;
class GroupService;
class QueueService;
class Security;
class SecurityService;
class ShareDeliveryService;
class Topology;
class TransactionService;

// The broker owns the services and must outlive every listener.
struct Services {
  BrokerService& broker;
  GroupService& groups;
  TransactionService& transactions;
  Topology& topology;
  Gate& gate;
  // A Broker sets all of these.
  Security* security = nullptr;
  SecurityService* security_service = nullptr;
  QueueService* queues = nullptr;
  ShareDeliveryService* share_delivery = nullptr;
  const ClusterSettings* settings = nullptr;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SERVICES_H_
