#include "client/cli/security/first_super_user.h"

#include <algorithm>
#include <set>
#include <vector>

#include "client/cli/core/anonymous_rights.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "common/base/anonymous_grant.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// Such as `3 connections have no login: "billing" at 10.0.0.7 (kafka), ...`, or nothing.
std::string DescribeAnonymousClients(SecurityAdmin& admin) {
  constexpr size_t kMostNamed = 5;
  constexpr uint64_t kOwnConnectionAgeMs = 3'000;
  const Result<ConnectionSurvey> survey = admin.ListConnections();
  if (!survey.ok()) return "";
  size_t count = 0;
  std::set<std::string> clients;
  for (const ConnectionDescription& one : survey->connections) {
    if (one.user != "anonymous" || (one.client_name == "varve" && one.age_ms < kOwnConnectionAgeMs))
      continue;
    ++count;
    if (clients.size() < kMostNamed)
      clients.insert(StrCat(QuoteText(one.client_name), " at ",
                            one.address.substr(0, one.address.rfind(':')), " (", one.listener,
                            ")"));
  }
  if (count == 0) return "";
  std::string text = StrCat("\n  This affects ", CountText(count, "open connection"), ", of");
  for (const std::string& client : clients)
    text += StrCat(client == *clients.begin() ? " " : ", ", client);
  return text + (clients.size() == kMostNamed ? "; 'varve client list' shows all." : ".");
}

}  // namespace

Result<std::string> ConfirmFirstSuperUser(SecurityAdmin& admin, const GlobalOptions& global,
                                          bool yes) {
  if (AskAnonymousAccess(Connect(global)).rights != "all") return std::string();
  const Result<std::vector<UserDescription>> users = admin.ListUsers();
  if (users.ok() && std::ranges::any_of(*users, &UserDescription::super_user)) return std::string();
  const Result<std::vector<AclEntry>> acls = admin.ListAcls({.user = kAnonymousAclUser});
  const bool granted = acls.ok() && !acls->empty();
  const std::string text = StrCat(
      "with the first super user, clients without a login, including AMQP's guest and this "
      "command line, ",
      granted ? "have only the rights in 'varve acl list ANONYMOUS'." : "lose all their rights.",
      DescribeAnonymousClients(admin),
      granted ? "" : StrCat("\n  This lets them read, write and create: ", kGrantToAnonymous));
  bool shown = false;
  const Status agreed =
      ConfirmNamedLoss(yes, "Make the first super user?", [&]() -> Result<std::string> {
        shown = true;
        return text + "\n";
      });
  if (!agreed.ok()) return agreed;
  return shown ? std::string() : "warning: " + text;
}

}  // namespace varve::cli
