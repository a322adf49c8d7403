// What varve user, acl and quota print. Pure: descriptions in, text out.
#ifndef VARVE_CLIENT_CLI_SECURITY_SECURITY_OUTPUT_H_
#define VARVE_CLIENT_CLI_SECURITY_SECURITY_OUTPUT_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/security_admin.h"

namespace varve::cli {

// "transactional_id", "describe_configs"; "unknown" for a value of a newer broker.
std::string AclResourceName(AclResource resource);
std::string AclOperationName(AclOperation operation);

// A user's tags and permissions in RabbitMQ's sense.
struct UserGrants {
  struct Permission {
    std::string virtual_host;
    std::optional<std::string> exchange;  // of a topic permission, which has no `configure`
    std::string configure, write, read;
  };
  std::vector<std::string> tags;
  std::vector<Permission> permissions;
};
using GrantsByUser = std::map<std::string, UserGrants>;

std::string RenderUsers(const std::vector<UserDescription>& users, OutputFormat format, bool bold,
                        const GrantsByUser& grants = {});
std::string RenderAcls(const std::vector<AclEntry>& acls, OutputFormat format, bool bold);
std::string RenderQuotas(const std::vector<UserQuota>& quotas, OutputFormat format, bool bold);
std::string RenderLogin(const LoginDescription& login, OutputFormat format, bool bold);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_SECURITY_SECURITY_OUTPUT_H_
