#include "server/kafka_protocol/acls.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/token_login.h"

namespace varve::server::kafka {
namespace {

constexpr std::string_view kUserPrincipal = "User:";
constexpr std::string_view kGroupPrincipal = "Group:";

}  // namespace

std::optional<std::string> AclUserOf(std::string_view principal) {
  if (principal.starts_with(kGroupPrincipal))
    return StrCat(kTokenGroupPrefix, principal.substr(kGroupPrincipal.size()));
  if (!principal.starts_with(kUserPrincipal)) return std::nullopt;
  return std::string(principal.substr(kUserPrincipal.size()));
}

std::string AclPrincipalOf(std::string_view user) {
  if (!user.starts_with(kTokenGroupPrefix)) return StrCat(kUserPrincipal, user);
  return StrCat(kGroupPrincipal, user.substr(kTokenGroupPrefix.size()));
}

std::optional<int8_t> AclResourceTypeOf(Resource::Kind kind) {
  for (const auto& [type, known] : kAclResourceTypes)
    if (known == kind) return type;
  return std::nullopt;
}

bool IsAclPattern(int8_t type) {
  return type == static_cast<int8_t>(PatternType::kLiteral) ||
         type == static_cast<int8_t>(PatternType::kPrefixed);
}

bool IsAclOperation(int8_t operation) {
  return operation >= static_cast<int8_t>(Operation::kAll) &&
         operation <= static_cast<int8_t>(Operation::kIdempotentWrite);
}

absl::StatusOr<Acl> ReadAclCreation(const wire::CreateAclsRequest::AclCreation& creation) {
  const auto type =
      std::find_if(kAclResourceTypes.begin(), kAclResourceTypes.end(),
                   [&](const auto& one) { return one.first == creation.resource_type; });
  if (type == kAclResourceTypes.end())
    return MakeError(Reason::INVALID_REQUEST,
                     "an ACL must be on a topic, a group, a transactional id or the cluster");
  if (!IsAclPattern(creation.resource_pattern_type))
    return MakeError(Reason::INVALID_REQUEST, "an ACL's pattern must be literal or prefixed");
  if (!IsAclOperation(creation.operation))
    return MakeError(Reason::INVALID_REQUEST, "an ACL cannot have operation ", +creation.operation);
  if (creation.permission_type != kAclAllow && creation.permission_type != kAclDeny)
    return MakeError(Reason::INVALID_REQUEST, "an ACL must either allow or deny");
  const std::optional<std::string> user = AclUserOf(creation.principal);
  if (!user)
    return MakeError(Reason::INVALID_REQUEST, "the principal ", QuoteText(creation.principal),
                     " does not have the form User:NAME or Group:NAME");
  Acl acl{type->second,
          static_cast<PatternType>(creation.resource_pattern_type),
          creation.resource_name,
          *user,
          creation.host,
          static_cast<Operation>(creation.operation),
          creation.permission_type == kAclAllow};
  VARVE_RETURN_IF_ERROR(CheckAcl(acl));
  return acl;
}

}  // namespace varve::server::kafka
