#include "server/service/change_audit.h"

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/security.h"

namespace varve::server {

bool AuditsChanges(const Gate& gate) {
  return gate.security() != nullptr && gate.security()->mode() != AuthenticationMode::kOff;
}

std::string DescribeScope(const RequestScope& scope) {
  constexpr size_t kMostNamed = 3;
  std::string text;
  for (size_t i = 0; i < scope.resources.size() && i < kMostNamed; ++i)
    text += StrCat(i == 0 ? "" : ", ", NameOf(scope.resources[i].kind), " ",
                   QuoteText(scope.resources[i].name));
  if (scope.resources.size() > kMostNamed)
    text += StrCat(" and ", scope.resources.size() - kMostNamed, " more");
  return text.empty() ? "the cluster" : text;
}

void AuditChange(const Gate& gate, const RequestContext& context, Rpc rpc, const std::string& what,
                 const absl::Status& outcome) {
  const ErrorInfo& error = InfoOf(ReasonOf(outcome));
  const bool denied = ReasonOf(outcome) == Reason::PERMISSION_DENIED;
  // Any user can cause refusals cheaply, and could use up the rate limit of changes with them.
  if (!outcome.ok() && !denied && error.outcome == Outcome::NOT_APPLIED) return;
  const std::string_view method = RowOf(rpc).method;
  gate.security()->Audit(denied ? AuditKind::kDenied : AuditKind::kChange, context,
                         method.substr(method.find('/') + 1),
                         StrCat(outcome.ok() ? std::string_view("OK") : error.name, ": ", what));
}

}  // namespace varve::server
