#include "server/service/change_audit.h"

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "common/base/text.h"
#include "server/api/request_scope.h"
#include "server/api/security.h"

namespace varve::server {
namespace {

void AuditOutcome(const Gate& gate, AuditKind kind, const RequestContext& context,
                  std::string_view action, const std::string& what, const absl::Status& outcome) {
  const ErrorInfo& error = InfoOf(ReasonOf(outcome));
  const bool denied = ReasonOf(outcome) == Reason::PERMISSION_DENIED;
  // Any user can cause refusals cheaply, and changes have no rate limit.
  if (!outcome.ok() && !denied && OutcomeOf(outcome) == Outcome::NOT_APPLIED) return;
  gate.security()->Audit(denied ? AuditKind::kDenied : kind, context, action,
                         StrCat(outcome.ok() ? std::string_view("OK") : error.name, ": ", what));
}

}  // namespace

bool AuditsChanges(const Gate& gate) {
  return gate.security() != nullptr && gate.security()->checks_rights();
}

std::string DescribeScope(const RequestScope& scope) {
  std::string text;
  for (const Resource& resource : scope.resources)
    text += StrCat(text.empty() ? "" : ", ", NameOf(resource.kind), " ", QuoteText(resource.name));
  return text.empty() ? "the cluster" : text;
}

void AuditChange(const Gate& gate, const RequestContext& context, Rpc rpc, const std::string& what,
                 const absl::Status& outcome) {
  const RpcRow& row = RowOf(rpc);
  AuditOutcome(gate, row.kind == RpcKind::kChange ? AuditKind::kChange : AuditKind::kRoutineChange,
               context, row.method.substr(row.method.find('/') + 1), what, outcome);
}

void AuditChange(const Gate& gate, const RequestContext& context, std::string_view action,
                 const std::string& what, const absl::Status& outcome) {
  AuditOutcome(gate, AuditKind::kChange, context, action, what, outcome);
}

}  // namespace varve::server
