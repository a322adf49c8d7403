// How the audit log describes changes of users, rights and limits. No text has a secret.
#ifndef VARVE_SERVER_SECURITY_AUDIT_TEXTS_H_
#define VARVE_SERVER_SECURITY_AUDIT_TEXTS_H_

#include <string>

#include "server/api/security_service.h"
#include "varve/v1/security.pb.h"

namespace varve::server {

std::string AuditedUser(const std::string& name);
std::string AuditedCreation(const v1::CreateUserRequest& request);
std::string AuditedAlteration(const v1::AlterUserRequest& request, const ScramChanges& scram);
std::string AuditedAcl(const Acl& acl);
std::string AuditedQuota(const v1::AlterQuotaRequest& request);
std::string AuditedPermission(const Permission& permission, bool remove);
std::string AuditedLimit(const Limit& limit, bool remove);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_AUDIT_TEXTS_H_
