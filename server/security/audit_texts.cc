#include "server/security/audit_texts.h"

#include "absl/strings/str_join.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "server/security/security_data.h"

namespace varve::server {
namespace {

std::string AuditedTags(const google::protobuf::RepeatedPtrField<std::string>& tags) {
  return ", tags " + QuoteText(absl::StrJoin(tags, ","));
}

}  // namespace

// A name that no user can have may be a mistyped "name:password".
std::string AuditedUser(const std::string& name) {
  return CheckUserOrWildcard(name).ok() ? StrCat("user ", QuoteText(name)) : "an invalid user name";
}

std::string AuditedAcl(const Acl& acl) {
  return StrCat(acl.allow ? "allow " : "deny ", AuditedUser(acl.user), " from ",
                EscapeText(acl.host, 64), " to ", NameOf(acl.operation), " ", NameOf(acl.kind),
                acl.pattern == PatternType::kPrefixed ? " prefix " : " ", QuoteText(acl.name),
                IsDefaultVirtualHost(acl.virtual_host)
                    ? ""
                    : " in virtual host " + QuoteText(acl.virtual_host));
}

std::string AuditedAlteration(const v1::AlterUserRequest& request, const ScramChanges& scram) {
  std::string text = AuditedUser(request.user());
  if (request.has_set_password()) text += ", set password";
  if (request.has_add_password()) text += ", add password";
  if (request.has_remove_credential())
    text += StrCat(", remove credential ", request.remove_credential());
  if (request.remove_old_credentials()) text += ", remove old credentials";
  if (request.has_super_user()) text += StrCat(", super_user=", request.super_user());
  if (request.has_set_password_hash()) text += ", set password hash";
  if (request.remove_all_credentials()) text += ", remove all credentials";
  if (request.has_set_tags()) text += AuditedTags(request.set_tags().tags());
  if (!scram.set.empty()) text += ", set SCRAM credential";
  if (!scram.remove.empty()) text += ", remove SCRAM credential";
  return text;
}

std::string AuditedQuota(const v1::AlterQuotaRequest& request) {
  std::string text = request.user().empty() ? "all users" : AuditedUser(request.user());
  if (!request.client_id().empty()) text += StrCat(", client id ", QuoteText(request.client_id()));
  if (request.has_produce_bytes_per_second())
    text += StrCat(", produce_bytes_per_second=", request.produce_bytes_per_second());
  if (request.has_consume_bytes_per_second())
    text += StrCat(", consume_bytes_per_second=", request.consume_bytes_per_second());
  if (request.has_connections()) text += StrCat(", connections=", request.connections());
  return text;
}

std::string AuditedCreation(const v1::CreateUserRequest& request) {
  return StrCat(AuditedUser(request.user()), request.super_user() ? ", super" : "",
                request.tags().empty() ? "" : AuditedTags(request.tags()));
}

std::string AuditedPermission(const Permission& permission, bool remove) {
  std::string text = StrCat(AuditedUser(permission.key.user), " in virtual host ",
                            QuoteText(permission.key.virtual_host));
  if (permission.key.exchange) text += ", topic exchange " + QuoteText(*permission.key.exchange);
  if (remove) return text + ", removed";
  if (!permission.key.exchange) text += ", configure " + QuoteText(permission.configure);
  return StrCat(text, ", write ", QuoteText(permission.write), ", read ",
                QuoteText(permission.read));
}

std::string AuditedLimit(const Limit& limit, bool remove) {
  return StrCat(
      IsOfUser(limit.kind) ? AuditedUser(limit.owner) : "virtual host " + QuoteText(limit.owner),
      ", ", NameOf(limit.kind), remove ? " removed" : StrCat("=", limit.value));
}

}  // namespace varve::server
