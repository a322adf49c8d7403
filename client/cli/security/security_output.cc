#include "client/cli/security/security_output.h"

#include <iterator>

#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"

namespace varve::cli {
namespace {

Json PasswordJson(const UserDescription::Credential& credential) {
  return {{"id", credential.id},
          {"created", FormatTime(credential.created_ms)},
          {"mechanisms", credential.mechanisms}};
}

Row UserRow(const UserDescription& user) {
  std::string passwords;
  for (const UserDescription::Credential& credential : user.credentials) {
    passwords += (passwords.empty() ? "id " : ", id ") + std::to_string(credential.id) + " since " +
                 FormatTime(credential.created_ms);
  }
  return {{"name", "USER", user.name},
          {"super_user", "SUPER USER", user.super_user},
          {"created", FormatTime(user.created_ms)},
          {"passwords",
           "PASSWORDS",
           {EachAsJson(user.credentials, PasswordJson), passwords.empty() ? "-" : passwords}}};
}

Row PermissionRow(const std::string& user, const UserGrants::Permission& one) {
  const auto pattern = [](const std::string& text) {
    return DashUnless(!text.empty(), text, "^$");
  };
  return {{kNoKey, "USER", user},
          {"virtual_host", "VHOST", one.virtual_host},
          {one.exchange ? "exchange" : kNoKey, "EXCHANGE", one.exchange.value_or("-")},
          {one.exchange ? kNoKey : "configure", "CONFIGURE",
           DashUnless(!one.exchange, pattern(one.configure))},
          {"write", "WRITE", pattern(one.write)},
          {"read", "READ", pattern(one.read)}};
}

// Empty if nobody has a tag or a permission.
std::string RenderGrants(const GrantsByUser& grants, bool bold) {
  RowTable tags, permissions;
  for (const auto& [user, granted] : grants) {
    for (const std::string& tag : granted.tags)
      tags.Add({{kNoKey, "USER", user}, {kNoKey, "TAG", tag}});
    for (const UserGrants::Permission& one : granted.permissions)
      permissions.Add(PermissionRow(user, one));
  }
  return (tags.empty() ? "" : "\n" + tags.Render(bold)) +
         (permissions.empty() ? "" : "\n" + permissions.Render(bold));
}

Row AclRow(const AclEntry& acl) {
  const bool has_host = !acl.virtual_host.empty();
  const bool in_host =
      acl.resource == AclResource::kQueue || acl.resource == AclResource::kExchange;
  return {{"user", "USER", acl.user},
          {"permission", "PERMISSION", acl.deny ? "deny" : "allow"},
          {"operation", "OPERATION", AclOperationName(acl.operation)},
          {"resource", "RESOURCE", AclResourceName(acl.resource)},
          {"name", "NAME", DashUnless(acl.resource != AclResource::kCluster, acl.name)},
          {"pattern", "PATTERN", acl.prefixed ? "prefixed" : "literal"},
          {"host", "HOST", acl.host},
          {has_host ? "virtual_host" : kNoKey, "VHOST",
           DashUnless(in_host, has_host ? acl.virtual_host : "/"), NeededIf{has_host}}};
}

Row QuotaRow(const UserQuota& quota) {
  const auto rate = [](uint64_t bytes) { return NullUnless(bytes != 0, ByteRateCell(bytes)); };
  const bool has_id = !quota.client_id.empty();
  return {
      {"user", "USER", NullIfEmpty(quota.user)},
      {has_id ? "client_id" : kNoKey, "CLIENT ID", DashIfEmpty(quota.client_id), NeededIf{has_id}},
      {"produce_bytes_per_second", "PRODUCE", rate(quota.produce_bytes_per_second)},
      {"consume_bytes_per_second", "CONSUME", rate(quota.consume_bytes_per_second)},
      {"connections", "CONNECTIONS", NullUnless(quota.connections != 0, quota.connections)}};
}

}  // namespace

std::string AclResourceName(AclResource resource) {
  constexpr const char* kNames[] = {"topic",   "group", "transactional_id",
                                    "cluster", "queue", "exchange"};
  const size_t index = static_cast<size_t>(resource) - static_cast<size_t>(AclResource::kTopic);
  return index < std::size(kNames) ? kNames[index] : "unknown";
}

std::string AclOperationName(AclOperation operation) {
  constexpr const char* kNames[] = {"all",
                                    "read",
                                    "write",
                                    "create",
                                    "delete",
                                    "alter",
                                    "describe",
                                    "cluster_action",
                                    "describe_configs",
                                    "alter_configs",
                                    "idempotent_write"};
  const size_t index = static_cast<size_t>(operation) - static_cast<size_t>(AclOperation::kAll);
  return index < std::size(kNames) ? kNames[index] : "unknown";
}

std::string RenderUsers(const std::vector<UserDescription>& users, OutputFormat format, bool bold,
                        const GrantsByUser& grants) {
  const auto row_of = [&grants](const UserDescription& user) {
    Row row = UserRow(user);
    if (const auto found = grants.find(user.name); found != grants.end()) {
      const auto permission_row = [&user](const auto& one) {
        return PermissionRow(user.name, one);
      };
      row.emplace_back("tags", found->second.tags);
      row.emplace_back("permissions", RowsJson(found->second.permissions, permission_row));
    }
    return row;
  };
  return RenderRows(users, row_of, format, bold) +
         (format == OutputFormat::kTable ? RenderGrants(grants, bold) : "");
}

std::string RenderAcls(const std::vector<AclEntry>& acls, OutputFormat format, bool bold) {
  return RenderRows(acls, AclRow, format, bold);
}

std::string RenderQuotas(const std::vector<UserQuota>& quotas, OutputFormat format, bool bold) {
  return RenderRows(quotas, QuotaRow, format, bold);
}

std::string RenderLogin(const LoginDescription& login, OutputFormat format, bool bold) {
  const uint64_t id = login.credential_id;
  return RenderRow(
      {{"user", "USER", login.user},
       {"method", "LOGIN",
        ShownAs(login.method, login.method + (id == 0 ? "" : " id " + std::to_string(id)))},
       {"password_id", kNoHeading, NullUnless(id != 0, id)},
       {"super_user", "SUPER USER", login.super_user},
       {"authentication", "AUTHENTICATION", login.authentication}},
      format, bold);
}

}  // namespace varve::cli
