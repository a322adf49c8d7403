#include "client/cli/security/security_output.h"

#include <algorithm>
#include <iterator>

#include "client/cli/core/quantity.h"
#include "client/cli/core/status_json.h"
#include "common/base/table.h"

namespace varve::cli {
namespace {

Json UserJson(const UserDescription& user) {
  Json json;
  json["name"] = user.name;
  json["super_user"] = user.super_user;
  json["created"] = FormatTime(user.created_ms);
  json["passwords"] = Json::array();
  for (const UserDescription::Credential& credential : user.credentials) {
    Json password;
    password["id"] = credential.id;
    password["created"] = FormatTime(credential.created_ms);
    password["mechanisms"] = credential.mechanisms;
    json["passwords"].push_back(std::move(password));
  }
  return json;
}

void AddGrants(const UserGrants& grants, Json& user) {
  user["tags"] = grants.tags;
  user["permissions"] = Json::array();
  for (const UserGrants::Permission& permission : grants.permissions) {
    Json json;
    json["virtual_host"] = permission.virtual_host;
    if (permission.exchange) json["exchange"] = *permission.exchange;
    if (!permission.exchange) json["configure"] = permission.configure;
    json["write"] = permission.write;
    json["read"] = permission.read;
    user["permissions"].push_back(std::move(json));
  }
}

// Empty if nobody has a tag or a permission.
std::string RenderGrants(const GrantsByUser& grants, bool bold) {
  Table tags({{"USER"}, {"TAG"}});
  Table permissions({{"USER"}, {"VHOST"}, {"EXCHANGE"}, {"CONFIGURE"}, {"WRITE"}, {"READ"}});
  const auto shown = [](const std::string& pattern) { return pattern.empty() ? "^$" : pattern; };
  bool has_tags = false, has_permissions = false;
  for (const auto& [user, granted] : grants) {
    has_tags = has_tags || !granted.tags.empty();
    has_permissions = has_permissions || !granted.permissions.empty();
    for (const std::string& tag : granted.tags) tags.AddRow({user, tag});
    for (const UserGrants::Permission& one : granted.permissions)
      permissions.AddRow({user, one.virtual_host, one.exchange.value_or("-"),
                          one.exchange ? "-" : shown(one.configure), shown(one.write),
                          shown(one.read)});
  }
  return (has_tags ? "\n" + tags.Render(bold) : "") +
         (has_permissions ? "\n" + permissions.Render(bold) : "");
}

Json AclJson(const AclEntry& acl) {
  Json json;
  json["user"] = acl.user;
  json["permission"] = acl.deny ? "deny" : "allow";
  json["operation"] = AclOperationName(acl.operation);
  json["resource"] = AclResourceName(acl.resource);
  json["name"] = acl.name;
  json["pattern"] = acl.prefixed ? "prefixed" : "literal";
  json["host"] = acl.host;
  if (!acl.virtual_host.empty()) json["virtual_host"] = acl.virtual_host;
  return json;
}

std::string VirtualHostText(const AclEntry& acl) {
  if (acl.resource != AclResource::kQueue && acl.resource != AclResource::kExchange) return "-";
  return acl.virtual_host.empty() ? "/" : acl.virtual_host;
}

Json UnlessZero(uint64_t value) { return value == 0 ? Json(nullptr) : Json(value); }

Json QuotaJson(const UserQuota& quota) {
  Json json;
  json["user"] = quota.user.empty() ? Json() : Json(quota.user);
  if (!quota.client_id.empty()) json["client_id"] = quota.client_id;
  json["produce_bytes_per_second"] = UnlessZero(quota.produce_bytes_per_second);
  json["consume_bytes_per_second"] = UnlessZero(quota.consume_bytes_per_second);
  json["connections"] = UnlessZero(quota.connections);
  return json;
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
  if (format != OutputFormat::kTable) {
    std::vector<Json> objects;
    for (const UserDescription& user : users) {
      objects.push_back(UserJson(user));
      if (const auto found = grants.find(user.name); found != grants.end())
        AddGrants(found->second, objects.back());
    }
    return DumpJson(objects, format);
  }
  Table table({{"USER"}, {"SUPER USER"}, {"PASSWORDS"}});
  for (const UserDescription& user : users) {
    std::string passwords;
    for (const UserDescription::Credential& credential : user.credentials) {
      passwords += (passwords.empty() ? "id " : ", id ") + std::to_string(credential.id) +
                   " since " + FormatTime(credential.created_ms);
    }
    table.AddRow({user.name, user.super_user ? "yes" : "no", passwords.empty() ? "-" : passwords});
  }
  return table.Render(bold) + RenderGrants(grants, bold);
}

std::string RenderAcls(const std::vector<AclEntry>& acls, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(acls, AclJson), format);
  const bool with_hosts =
      std::ranges::any_of(acls, [](const AclEntry& acl) { return !acl.virtual_host.empty(); });
  std::vector<Table::Column> columns = {{"USER"}, {"PERMISSION"}, {"OPERATION"}, {"RESOURCE"},
                                        {"NAME"}, {"PATTERN"},    {"HOST"}};
  if (with_hosts) columns.push_back({"VHOST"});
  Table table(std::move(columns));
  for (const AclEntry& acl : acls) {
    std::vector<std::string> row = {acl.user,
                                    acl.deny ? "deny" : "allow",
                                    AclOperationName(acl.operation),
                                    AclResourceName(acl.resource),
                                    acl.resource == AclResource::kCluster ? "-" : acl.name,
                                    acl.prefixed ? "prefixed" : "literal",
                                    acl.host};
    if (with_hosts) row.push_back(VirtualHostText(acl));
    table.AddRow(std::move(row));
  }
  return table.Render(bold);
}

std::string RenderQuotas(const std::vector<UserQuota>& quotas, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable) return DumpJson(EachAsJson(quotas, QuotaJson), format);
  const auto rate = [](uint64_t bytes) { return bytes == 0 ? "-" : HumanSize(bytes) + "/s"; };
  const auto name = [](const std::string& text) { return text.empty() ? "-" : text; };
  const bool has_ids =
      std::ranges::any_of(quotas, [](const UserQuota& quota) { return !quota.client_id.empty(); });
  std::vector<Table::Column> columns = {{"USER"},
                                        {"PRODUCE", Align::kRight},
                                        {"CONSUME", Align::kRight},
                                        {"CONNECTIONS", Align::kRight}};
  if (has_ids) columns.insert(columns.begin() + 1, Table::Column{"CLIENT ID"});
  Table table(std::move(columns));
  for (const UserQuota& quota : quotas) {
    std::vector<std::string> cells = {
        name(quota.user), rate(quota.produce_bytes_per_second),
        rate(quota.consume_bytes_per_second),
        quota.connections == 0 ? "-" : std::to_string(quota.connections)};
    if (has_ids) cells.insert(cells.begin() + 1, name(quota.client_id));
    table.AddRow(std::move(cells));
  }
  return table.Render(bold);
}

std::string RenderLogin(const LoginDescription& login, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable) {
    Json json;
    json["user"] = login.user;
    json["method"] = login.method;
    json["password_id"] = UnlessZero(login.credential_id);
    json["super_user"] = login.super_user;
    json["authentication"] = login.authentication;
    return DumpObject(json, format);
  }
  Table table({{"USER"}, {"LOGIN"}, {"SUPER USER"}, {"AUTHENTICATION"}});
  const std::string id =
      login.credential_id == 0 ? "" : " id " + std::to_string(login.credential_id);
  table.AddRow(
      {login.user, login.method + id, login.super_user ? "yes" : "no", login.authentication});
  return table.Render(bold);
}

}  // namespace varve::cli
