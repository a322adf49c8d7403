// Admission: how every request begins: through the gate, with a deadline, and cancelled when its
// caller goes.
#ifndef VARVE_SERVER_SERVICE_ADMISSION_H_
#define VARVE_SERVER_SERVICE_ADMISSION_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/api/gate.h"
#include "server/api/request_context.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/service/change_audit.h"
#include "server/service/pending_reply.h"

namespace varve::server {

// What admission control and the audit log need of a public message.
struct AdminRequest {
  AdminRequest() = default;
  template <class Message>
  AdminRequest(const Message& message, RequestScope resources, std::string change = "")
      : scope(std::move(resources)), details(std::move(change)) {
    if constexpr (requires { message.required_features(); })
      required_features.assign(message.required_features().begin(),
                               message.required_features().end());
    if constexpr (requires { message.validate_only(); }) dry_run = message.validate_only();
    if constexpr (requires { message.dry_run(); }) dry_run = message.dry_run();
  }

  RequestScope scope;
  std::string details;  // as ChangeDetails
  std::vector<std::string> required_features;
  bool dry_run = false;
};
inline RequestScope ScopeOf(const AdminRequest& request) { return request.scope; }
inline std::string ChangeDetails(const AdminRequest& request) { return request.details; }

struct Admission {
  Gate& gate;
  BrokerMetrics& metrics;
  const Clock& clock;
  Executor& home;      // runs deadlines and refusals: PartitionHost::requests
  bool audits = true;  // false: the caller audits a change itself

  // Null when the request was refused (and answered, posted).
  template <class T, class Request>
  PendingRef<T> Admit(const RequestContext& context, Rpc rpc, const Request& request,
                      Reply<T> reply) const {
    const RequestScope scope = ScopeOf(request);
    auto permit = gate.Admit(context, rpc, scope);
    bool changes = audits && (RowOf(rpc).kind == RpcKind::kChange || IsRoutineChange(request));
    if constexpr (requires { request.validate_only; }) changes = changes && !request.validate_only;
    if constexpr (requires { request.dry_run; }) changes = changes && !request.dry_run;
    if (permit.ok() && changes && AuditsChanges(gate))
      reply = Audited(gate, context, rpc, DescribeScope(scope) + ChangeDetails(request),
                      std::move(reply));
    absl::Status status = permit.ok() ? CheckFeatures(request.required_features) : permit.status();
    auto pending =
        std::make_shared<PendingReply<T>>(gate, context.client, metrics, clock, home, rpc,
                                          permit.ok() ? std::move(*permit) : MemoryPermit(),
                                          std::move(reply), MetricsApiOf(context.listener));
    if (!status.ok()) {
      pending->AnswerLater(std::move(status));
      return nullptr;
    }
    if (const RpcPolicy& policy = RowOf(rpc).policy; policy.IsTimedAsCommit())
      pending->ReportIfSlow(context, policy.report_name);
    pending->ArmDeadline(context.deadline);
    pending->WatchCaller(*context.cancellation);
    return pending;
  }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_ADMISSION_H_
