// DiagnosticsApi: varve.v1.DiagnosticsService. Each method has one file with its rights, its scope
// and its answer, and works on the public messages without conversions.
#ifndef VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_API_H_
#define VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_API_H_

#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/broker_metrics.h"
#include "server/api/request_scope.h"
#include "server/listeners/grpc/services/diagnostics_sources.h"
#include "server/listeners/grpc/unary_service.h"

namespace varve::server {

// Thread-safe after its construction.
class DiagnosticsApi final : public UnaryService {
 public:
  DiagnosticsApi(const DoorParts& parts, DiagnosticsSources sources)
      : UnaryService(parts), sources_(std::move(sources)) {
    BindListEvents();
    BindGetBrokerReport();
  }

  [[nodiscard]] const DiagnosticsSources& sources() const { return sources_; }

 private:
  void BindListEvents();
  void BindGetBrokerReport();

  // Binds a method that changes nothing. The Gate admits it with the result of `scope`, and then
  // `answer` runs on a worker.
  template <class Request, class Answer>
  void BindLookUp(Rpc rpc, absl::StatusOr<RequestScope> (*scope)(const Request&),
                  absl::StatusOr<Answer> (*answer)(const DiagnosticsApi&, const RequestContext&,
                                                   const Request&)) {
    const auto invoke = [=, this](const RequestContext& context,
                                  const google::protobuf::Message& message, UnaryCall& call) {
      const auto& request = static_cast<const Request&>(message);
      const MonoTime began = parts().clock.Now();
      absl::StatusOr<MemoryPermit> permit = Admit(context, rpc, request, scope(request));
      if (!permit.ok()) return Finish<Answer>(call, rpc, began, permit.status());
      parts().workers.Post(context.client, [=, this, &call, held = *std::move(permit)] {
        if (context.cancellation->cancelled())
          return Finish<Answer>(call, rpc, began,
                                MakeError(Reason::CANCELLED, "the caller went away"));
        Finish(call, rpc, began, answer(*this, context, request));
      });
    };
    Bind({rpc, &Request::default_instance(), invoke});
  }

  template <class Request>
  absl::StatusOr<MemoryPermit> Admit(const RequestContext& context, Rpc rpc, const Request& request,
                                     absl::StatusOr<RequestScope> scope) const {
    if (!scope.ok()) return scope.status();
    scope->bytes = request.SpaceUsedLong();
    VARVE_ASSIGN_OR_RETURN(MemoryPermit permit, parts().gate.Admit(context, rpc, *scope));
    const std::vector<std::string> features(request.required_features().begin(),
                                            request.required_features().end());
    VARVE_RETURN_IF_ERROR(CheckFeatures(features));
    return permit;
  }

  template <class Answer>
  void Finish(UnaryCall& call, Rpc rpc, MonoTime began,
              const absl::StatusOr<Answer>& answer) const {
    sources_.metrics.CountRequest(rpc, answer.status(), parts().clock.Now() - began);
    if (answer.ok()) return call.Answer(*answer);
    call.Refuse(answer.status());
  }

  const DiagnosticsSources sources_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_SERVICES_DIAGNOSTICS_API_H_
