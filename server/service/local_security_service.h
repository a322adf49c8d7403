// LocalSecurityService: SecurityService on this broker.
#ifndef VARVE_SERVER_SERVICE_LOCAL_SECURITY_SERVICE_H_
#define VARVE_SERVER_SERVICE_LOCAL_SECURITY_SERVICE_H_

#include <functional>

#include "server/api/security_service.h"
#include "server/api/work_pool.h"
#include "server/controller/controller_client.h"
#include "server/security/broker_security.h"
#include "server/security/security_changes.h"
#include "server/service/admission.h"

namespace varve::server {

// All references outlive the service.
struct LocalSecurityServiceParts {
  const Clock& clock;
  Gate& gate;
  WorkPool& workers;
  BrokerMetrics& metrics;
  BrokerSecurity& security;
  const Catalogue& catalogue;
  Executor& home;      // the metadata partition's shard
  Executor& requests;  // PartitionHost::requests
  ControllerClient& controller_client;
  // Removes the queues and routes of a deleted virtual host. Thread-safe.
  std::function<void(queues::VirtualHost, SecurityService::Done<DeleteVirtualHostReply>)>
      remove_contents;
};

// Key derivation and listings run on a worker, and changes then go to the controller.
class LocalSecurityService final : public SecurityService {
 public:
  explicit LocalSecurityService(LocalSecurityServiceParts parts);

  void CreateUser(RequestContext context, CreateUserRequest request, Done<UserInfo> reply) override;
  void AlterUser(RequestContext context, AlterUserRequest request, Done<UserInfo> reply) override;
  void DeleteUser(RequestContext context, DeleteUserRequest request,
                  Done<DeleteUserReply> reply) override;
  void ListUsers(RequestContext context, ListUsersRequest request,
                 Done<ListUsersReply> reply) override;
  void CreateAcls(RequestContext context, CreateAclsRequest request,
                  Done<CreateAclsReply> reply) override;
  void DeleteAcls(RequestContext context, DeleteAclsRequest request,
                  Done<DeleteAclsReply> reply) override;
  void ListAcls(RequestContext context, ListAclsRequest request,
                Done<ListAclsReply> reply) override;
  void AlterQuota(RequestContext context, AlterQuotaRequest request, Done<Quota> reply) override;
  void ListQuotas(RequestContext context, ListQuotasRequest request,
                  Done<ListQuotasReply> reply) override;
  void AlterPermission(RequestContext context, AlterPermissionRequest request,
                       Done<AlterPermissionReply> reply) override;
  void ListPermissions(RequestContext context, ListPermissionsRequest request,
                       Done<ListPermissionsReply> reply) override;
  void AlterLimit(RequestContext context, AlterLimitRequest request,
                  Done<AlterLimitReply> reply) override;
  void ListLimits(RequestContext context, ListLimitsRequest request,
                  Done<ListLimitsReply> reply) override;
  void WhoAmI(RequestContext context, WhoAmIRequest request, Done<WhoAmIReply> reply) override;
  void ListConnections(RequestContext context, ListConnectionsRequest request,
                       Done<ListConnectionsReply> reply) override;
  void CloseConnection(RequestContext context, CloseConnectionRequest request,
                       Done<CloseConnectionReply> reply) override;
  void CreateVirtualHost(RequestContext context, CreateVirtualHostRequest request,
                         Done<CreateVirtualHostReply> reply) override;
  void ListVirtualHosts(RequestContext context, ListVirtualHostsRequest request,
                        Done<ListVirtualHostsReply> reply) override;
  void DeleteVirtualHost(RequestContext context, DeleteVirtualHostRequest request,
                         Done<DeleteVirtualHostReply> reply) override;

 private:
  struct Call;

  // Null if the request was refused.
  template <class T>
  PendingRef<T> Admit(const RequestContext& context, const Call& call, Done<T> reply);
  // Runs `work` on a worker, unless the request has been answered by then.
  template <class T>
  void OnWorker(const RequestContext& context, const PendingRef<T>& pending, Task work);
  // Sends `prepare()` to the controller, and answers with `convert(result)`. A `convert` that also
  // takes the Pending answers it itself.
  template <class T, class Prepare, class Convert>
  void Change(const RequestContext& context, const Call& call, Done<T> reply, Prepare prepare,
              Convert convert);
  // Answers with `read(data)`.
  template <class T, class Read>
  void List(const RequestContext& context, const Call& call, Done<T> reply, Read read);

  // As StoreAuthenticator::HashConverter.
  void ConvertHash(const PasswordLogin& login, const UserValue& user, Task failed);

  const LocalSecurityServiceParts parts_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LOCAL_SECURITY_SERVICE_H_
