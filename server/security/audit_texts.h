// How the audit log describes changes of users, rights and limits. No text has a secret.
#ifndef VARVE_SERVER_SECURITY_AUDIT_TEXTS_H_
#define VARVE_SERVER_SECURITY_AUDIT_TEXTS_H_

#include <string>

#include "server/api/security_service.h"

namespace varve::server {

std::string AuditedUser(const std::string& name);
std::string AuditedCreation(const CreateUserRequest& request);
std::string AuditedAlteration(const AlterUserRequest& request);
std::string AuditedAcl(const Acl& acl);
std::string AuditedQuota(const AlterQuotaRequest& request);
std::string AuditedPermission(const AlterPermissionRequest& request);
std::string AuditedLimit(const AlterLimitRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_AUDIT_TEXTS_H_
