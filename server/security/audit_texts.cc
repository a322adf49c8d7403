#include "server/security/audit_texts.h"

#include "absl/strings/str_join.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "server/security/security_data.h"

namespace varve::server {
namespace {

std::string AuditedTags(const std::vector<std::string>& tags) {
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

std::string AuditedAlteration(const AlterUserRequest& request) {
  std::string text = AuditedUser(request.name);
  if (request.set_password) text += ", set password";
  if (request.add_password) text += ", add password";
  if (request.remove_credential) text += StrCat(", remove credential ", *request.remove_credential);
  if (request.remove_old_credentials) text += ", remove old credentials";
  if (request.super_user) text += StrCat(", super_user=", *request.super_user);
  if (request.set_password_hash) text += ", set password hash";
  if (request.remove_all_credentials) text += ", remove all credentials";
  if (request.set_tags) text += AuditedTags(*request.set_tags);
  if (!request.set_scram.empty()) text += ", set SCRAM credential";
  if (!request.remove_scram.empty()) text += ", remove SCRAM credential";
  return text;
}

std::string AuditedQuota(const AlterQuotaRequest& request) {
  std::string text = request.user.empty() ? "all users" : AuditedUser(request.user);
  if (!request.client_id.empty()) text += StrCat(", client id ", QuoteText(request.client_id));
  if (request.produce_bytes_per_second)
    text += StrCat(", produce_bytes_per_second=", *request.produce_bytes_per_second);
  if (request.consume_bytes_per_second)
    text += StrCat(", consume_bytes_per_second=", *request.consume_bytes_per_second);
  if (request.connections) text += StrCat(", connections=", *request.connections);
  return text;
}

std::string AuditedCreation(const CreateUserRequest& request) {
  return StrCat(AuditedUser(request.name), request.super_user ? ", super" : "",
                request.tags.empty() ? "" : AuditedTags(request.tags));
}

std::string AuditedPermission(const AlterPermissionRequest& request) {
  const Permission& permission = request.permission;
  std::string text = StrCat(AuditedUser(permission.key.user), " in virtual host ",
                            QuoteText(permission.key.virtual_host));
  if (permission.key.exchange) text += ", topic exchange " + QuoteText(*permission.key.exchange);
  if (request.remove) return text + ", removed";
  if (!permission.key.exchange) text += ", configure " + QuoteText(permission.configure);
  return StrCat(text, ", write ", QuoteText(permission.write), ", read ",
                QuoteText(permission.read));
}

std::string AuditedLimit(const AlterLimitRequest& request) {
  const Limit& limit = request.limit;
  return StrCat(
      IsOfUser(limit.kind) ? AuditedUser(limit.owner) : "virtual host " + QuoteText(limit.owner),
      ", ", NameOf(limit.kind), request.remove ? " removed" : StrCat("=", limit.value));
}

}  // namespace varve::server
