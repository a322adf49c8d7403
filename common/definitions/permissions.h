// Translates between RabbitMQ's permissions and ACLs, never to more than the original allows
// (docs/guides/management-api.md#permissions). All functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_PERMISSIONS_H_
#define VARVE_COMMON_DEFINITIONS_PERMISSIONS_H_

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/definitions/cluster_calls.h"
#include "common/definitions/fields.h"
#include "varve/v1/security.pb.h"

namespace varve::definitions {

// The three regular expressions of a user in a virtual host.
struct Permission {
  std::string user;
  std::string virtual_host;
  std::string configure = {};
  std::string write = {};
  std::string read = {};
};
Permission ReadPermission(std::string user, std::string virtual_host, Fields& fields);
Json ToJson(const Permission& permission);

// Limits the routing keys with which a user may publish to an exchange, or bind to it.
struct TopicPermission {
  std::string exchange;
  std::string write;
  std::string read;
};

struct PermissionAcls {
  std::vector<v1::Acl> acls;  // The denies come first.
  // Sentences about the expressions that match more names than the ACLs cover.
  std::vector<std::string> inexact;
  // Sentences about what else the user could do in RabbitMQ and cannot do with these ACLs.
  std::vector<std::string> narrower;
};
PermissionAcls ToAcls(const Permission& permission, std::span<const TopicPermission> topics = {});

// Whether a user can have this name. Other names have special meanings in an ACL.
bool IsUserName(std::string_view name);
// Whether the ACL is about queues or exchanges of that virtual host, or of every one.
bool AppliesIn(const v1::Acl& acl, const std::string& virtual_host);
// Equal ACLs have equal keys, however they spell their defaults.
std::string KeyOf(const v1::Acl& acl);
// Create or delete any number of ACLs, in their order.
absl::Status CreateAcls(ClusterCalls& calls, std::span<const v1::Acl> acls);
absl::Status DeleteAcls(ClusterCalls& calls, std::span<const v1::Acl> acls);

// In both functions, `acls` are those that apply to the user in the virtual host.
// For display: each expression has the names on which an ACL allows part of that permission.
Permission SummaryOfAcls(Permission whose, std::span<const v1::Acl> acls);
// For RabbitMQ: the widest permission that allows nothing more than the ACLs do.
Permission PermissionWithinAcls(Permission whose, std::span<const v1::Acl> acls);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_PERMISSIONS_H_
