#include "server/api/access.h"

#include <array>

#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::server {

std::string DescribeResource(const Resource& resource) {
  if (resource.kind == Resource::Kind::kCluster) return "the cluster";
  std::string text = StrCat(NameOf(resource.kind), " ", QuoteText(resource.name));
  if (IsDefaultVirtualHost(resource.virtual_host)) return text;
  return StrCat(text, " in virtual host ", QuoteText(resource.virtual_host));
}

std::string_view NameOf(Operation operation) {
  static constexpr auto kNames = std::to_array<std::string_view>(
      {"none", "unknown", "all", "read", "write", "create", "delete", "alter", "describe",
       "cluster_action", "describe_configs", "alter_configs", "idempotent_write"});
  const auto index = static_cast<size_t>(AclOperationOf(operation));
  return index < kNames.size() ? kNames[index] : "unknown";
}

std::string_view NameOf(Resource::Kind kind) {
  static constexpr std::array<std::string_view, kResourceKindCount> kNames = {
      "topic", "group", "transactional_id", "cluster", "queue", "exchange"};
  const auto index = static_cast<size_t>(kind);
  return index < kNames.size() ? kNames[index] : "unknown";
}

std::string_view NameOf(AuthenticationMode mode) {
  if (mode == AuthenticationMode::kOff) return "off";
  return mode == AuthenticationMode::kOptional ? "optional" : "required";
}

std::string_view NameOf(AnonymousRights rights) {
  if (rights == AnonymousRights::kAll) return "all";
  return rights == AnonymousRights::kAcls ? "acls" : "none";
}

std::string_view NameOf(LoginMethod method) {
  static constexpr auto kNames =
      std::to_array<std::string_view>({"anonymous", "password", "scram-sha-256", "scram-sha-512",
                                       "certificate", "internal", "token"});
  return kNames[static_cast<size_t>(method)];
}

}  // namespace varve::server
