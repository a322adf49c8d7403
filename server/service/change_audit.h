// Audits administrative changes when their outcome is known.
#ifndef VARVE_SERVER_SERVICE_CHANGE_AUDIT_H_
#define VARVE_SERVER_SERVICE_CHANGE_AUDIT_H_

#include <string>
#include <string_view>
#include <utility>

#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "server/service/change_details.h"

namespace varve::server {

// Whether the changes of topics, groups and brokers are audited: when clients can log in.
bool AuditsChanges(const Gate& gate);
// The resources of a request: topic "a", group "b".
std::string DescribeScope(const RequestScope& scope);
// Leaves out a request that is known to have changed nothing, unless it was denied.
void AuditChange(const Gate& gate, const RequestContext& context, Rpc rpc, const std::string& what,
                 const absl::Status& outcome);
// The same for an operation that has no Rpc.
void AuditChange(const Gate& gate, const RequestContext& context, std::string_view action,
                 const std::string& what, const absl::Status& outcome);

template <class T>
Reply<T> Audited(const Gate& gate, const RequestContext& context, Rpc rpc, std::string what,
                 Reply<T> reply) {
  RequestContext caller;
  caller.identity = context.identity;
  caller.origin = context.origin;
  caller.listener = context.listener;
  return [&gate, caller = std::move(caller), rpc, what = std::move(what),
          reply = std::move(reply)](absl::StatusOr<T> answer) mutable {
    if (answer.ok() && RowOf(rpc).kind == RpcKind::kChange) what += ChangeDetails(*answer);
    AuditChange(gate, caller, rpc, what, answer.status());
    reply(std::move(answer));
  };
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_CHANGE_AUDIT_H_
