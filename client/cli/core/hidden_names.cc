#include "client/cli/core/hidden_names.h"

#include <algorithm>
#include <string>
#include <vector>

#include "client/cli/core/anonymous_rights.h"
#include "client/cli/core/terminal.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// The user's groups and address are not known here, so every deny may apply, and no allow that
// depends on them.
bool AclsShowAll(const std::vector<AclEntry>& acls, const std::string& user, AclResource kind,
                 std::string_view virtual_host) {
  using enum AclOperation;
  const auto plain = [](std::string_view host) { return host == "/" ? std::string_view() : host; };
  bool allowed = false;
  for (const AclEntry& acl : acls) {
    if (acl.resource != kind) continue;
    const bool covers = kind == AclResource::kTopic || acl.virtual_host == "*" ||
                        plain(acl.virtual_host) == plain(virtual_host);
    const bool own = acl.user == user || acl.user == "*";
    const AclOperation held = acl.operation;
    const bool describes = held == kAll || held == kDescribe;
    if (acl.deny) {
      const bool of_group = acl.user.starts_with("group:");
      if (describes && (own || of_group) && (covers || virtual_host == "*")) return false;
    } else if (own && covers && acl.name == "*" && !acl.prefixed && acl.host == "*") {
      allowed = allowed || describes || held == kRead || held == kWrite || held == kDelete ||
                held == kAlter;
    }
  }
  return allowed;
}

}  // namespace

bool WarnOfHiddenNames(const Client& client, std::initializer_list<AclResource> kinds,
                       std::string_view virtual_host, std::string_view consequence) {
  SecurityAdmin admin(client);
  const Result<LoginDescription> login = admin.WhoAmI();
  if (!login.ok()) {
    WriteErrLine(StrCat("warning: ", consequence,
                        ", because the user's rights are unknown: ", login.status().message()));
    return true;
  }
  const bool anonymous = login->method == "anonymous";
  if (login->super_user || (anonymous && AskAnonymousAccess(client).rights == "all")) return false;
  const std::string user = anonymous ? kAnonymousAclUser : login->user;
  const Result<std::vector<AclEntry>> acls = admin.ListAcls();
  for (const AclResource kind : kinds) {
    if (acls.ok() && AclsShowAll(*acls, user, kind, virtual_host)) continue;
    const char* const name = kind == AclResource::kTopic   ? "topic"
                             : kind == AclResource::kQueue ? "queue"
                                                           : "exchange";
    WriteErrLine(StrCat("warning: ", consequence, ", because user ", QuoteText(login->user),
                        " may lack the right to describe every ", name));
    return true;
  }
  return false;
}

}  // namespace varve::cli
