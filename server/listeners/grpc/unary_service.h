// UnaryService: a RawService whose unary methods call an in-process service.
#ifndef VARVE_SERVER_LISTENERS_GRPC_UNARY_SERVICE_H_
#define VARVE_SERVER_LISTENERS_GRPC_UNARY_SERVICE_H_

#include <deque>
#include <utility>

#include "server/api/rpc_table.h"
#include "server/listeners/grpc/raw_service.h"
#include "server/listeners/grpc/unary_call.h"

namespace varve::server {

// `parts` and the services must outlive it. Add all methods before it is registered.
class UnaryService : public RawService {
 public:
  explicit UnaryService(const DoorParts& parts) : parts_(parts) {}

  // Binds `rpc` to `method`. `decode` turns a ProtoRequest into a Request or an absl::StatusOr of
  // one, and `encode(answer, &reply)` fills the ProtoReply.
  template <class ProtoRequest, class ProtoReply, class Service, class Request, class Answer,
            class Decode, class Encode>
  void Bind(Rpc rpc, Service& service,
            void (Service::*method)(RequestContext, Request, Reply<Answer>), Decode decode,
            Encode encode) {
    const auto invoke = [&service, method, decode, encode](RequestContext context,
                                                           const google::protobuf::Message& message,
                                                           UnaryCall& call) {
      absl::StatusOr<Request> request = decode(static_cast<const ProtoRequest&>(message));
      if (!request.ok()) return call.Refuse(request.status());
      (service.*method)(std::move(context), *std::move(request),
                        [&call, encode](const absl::StatusOr<Answer>& answer) {
                          if (!answer.ok()) return call.Refuse(answer.status());
                          ProtoReply reply;
                          encode(*answer, &reply);
                          call.Answer(reply);
                        });
    };
    Bind({rpc, &ProtoRequest::default_instance(), invoke});
  }

  void Bind(UnaryMethod added) {
    const UnaryMethod& method = methods_.emplace_back(std::move(added));
    parts_.local_calls->Add(parts_, method);
    AddUnary(RowOf(method.rpc).method,
             [this, &method](grpc::CallbackServerContext* call, const grpc::ByteBuffer* request,
                             grpc::ByteBuffer* reply) {
               return UnaryCall::Begin(parts_, method, call, request, reply);
             });
  }

  [[nodiscard]] const DoorParts& parts() const { return parts_; }

 private:
  const DoorParts& parts_;
  std::deque<UnaryMethod> methods_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_UNARY_SERVICE_H_
