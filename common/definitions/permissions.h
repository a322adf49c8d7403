// Shows ACLs as RabbitMQ's permissions. All functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_PERMISSIONS_H_
#define VARVE_COMMON_DEFINITIONS_PERMISSIONS_H_

#include <span>
#include <string>

#include "varve/v1/security.pb.h"

namespace varve::definitions {

// Whether the ACL is about queues or exchanges of that virtual host, or of every one.
bool AppliesIn(const v1::Acl& acl, const std::string& virtual_host);

// In both functions, `acls` are those that apply to the user in the virtual host.
// For display: each expression has the names on which an ACL allows part of that permission.
v1::Permission SummaryOfAcls(v1::Permission whose, std::span<const v1::Acl> acls);
// For RabbitMQ: the widest permission that allows nothing more than the ACLs do.
v1::Permission PermissionWithinAcls(v1::Permission whose, std::span<const v1::Acl> acls);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_PERMISSIONS_H_
