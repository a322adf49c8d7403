// LocalSecurityService: the administration of users, rights, quotas and virtual hosts on this
// broker.
#ifndef VARVE_SERVER_SERVICE_LOCAL_SECURITY_SERVICE_H_
#define VARVE_SERVER_SERVICE_LOCAL_SECURITY_SERVICE_H_

#include <string>

#include "server/service/security_requests.h"

namespace varve::server {

class LocalSecurityService final : public SecurityService {
 public:
  explicit LocalSecurityService(LocalSecurityServiceParts parts);

  // Adds the operations that keep their public messages.
  void AddMethods(AdminMethods& methods);

  void AlterScram(RequestContext context, const std::string& user, ScramChanges changes,
                  Done<v1::AlterUserReply> reply) override;
  void ListUsers(RequestContext context, v1::ListUsersRequest request,
                 Done<ListUsersReply> reply) override;
  void CreateAcls(RequestContext context, CreateAclsRequest request,
                  Done<CreateAclsReply> reply) override;
  void DeleteAcls(RequestContext context, DeleteAclsRequest request,
                  Done<DeleteAclsReply> reply) override;
  void ListAcls(RequestContext context, ListAclsRequest request,
                Done<ListAclsReply> reply) override;

 private:
  // As StoreAuthenticator::HashConverter.
  void ConvertHash(const PasswordLogin& login, const UserValue& user, Task failed);

  const LocalSecurityServiceParts parts_;
  SecurityRequests requests_{parts_};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LOCAL_SECURITY_SERVICE_H_
