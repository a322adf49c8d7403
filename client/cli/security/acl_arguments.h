// Turns the arguments of varve acl into ACLs and selectors. Pure.
#ifndef VARVE_CLIENT_CLI_SECURITY_ACL_ARGUMENTS_H_
#define VARVE_CLIENT_CLI_SECURITY_ACL_ARGUMENTS_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "varve/security_admin.h"

namespace varve::cli {

struct AclArguments {
  struct Target {
    AclResource resource = AclResource::kTopic;
    std::string name;  // empty for the cluster
    bool prefixed = false;
  };
  std::string user;  // may have Kafka's prefix "User:"
  std::vector<Target> targets;
  std::set<AclOperation> operations;
  std::string host;
  std::optional<bool> deny;
  std::string virtual_host = {};  // of the queues and exchanges; empty if it was not given
};

// "--transactional-id", "--describe-configs".
std::string FlagOf(AclResource resource);
std::string FlagOf(AclOperation operation);

// A usage error if a virtual host is given with targets of which none has one.
Status CheckVirtualHostUse(const AclArguments& arguments);
// One ACL for each target and each operation that exists on its kind of resource. A target or an
// operation that ends up in no ACL is a usage error.
Result<std::vector<AclEntry>> AclsOf(const AclArguments& arguments);
// Selects the ACLs with one of the targets and one of the operations. What is not given matches
// all.
std::vector<AclSelector> SelectorsOf(const AclArguments& arguments);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_ACL_ARGUMENTS_H_
