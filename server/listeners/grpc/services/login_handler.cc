#include "server/listeners/grpc/services/login_handler.h"

#include <memory>
#include <utility>

#include "server/listeners/grpc/convert/status_codec.h"
#include "server/listeners/grpc/services/standard_services.h"

namespace varve::server {
namespace {

using grpc::internal::MethodHandler;
using HandlerParameter = MethodHandler::HandlerParameter;

// gRPC reads the whole message of a unary call before it runs the handler, unless the method is
// registered as a stream. This reads the message later, and then runs the unary handler.
class LateUnaryRead {
 public:
  static void Begin(MethodHandler& handler, const HandlerParameter& call) {
    auto* read = new LateUnaryRead(handler, call);
    read->tag_.Set(
        call.call->call(), [read](bool) { std::unique_ptr<LateUnaryRead>(read)->Run(); },
        &read->operations_, /*can_inline=*/false);
    read->operations_.RecvMessage(&read->message_);
    read->operations_.set_core_cq_tag(&read->tag_);
    read->operations_.FillOps(call.call);
  }

 private:
  LateUnaryRead(MethodHandler& handler, const HandlerParameter& call)
      : handler_(handler), call_(call) {}

  // If no message came, the method gets an invalid buffer, as it would from gRPC.
  void Run() {
    grpc::Status status;
    void* handler_data = nullptr;
    void* request = handler_.Deserialize(call_.call->call(), nullptr, &status, &handler_data);
    static_cast<grpc::ByteBuffer*>(request)->Swap(&message_);
    handler_.RunHandler(
        {call_.call, call_.server_context, request, status, handler_data, call_.call_requester});
  }

  MethodHandler& handler_;
  const HandlerParameter call_;
  grpc::ByteBuffer message_;
  grpc::internal::CallOpSet<grpc::internal::CallOpRecvMessage<grpc::ByteBuffer>> operations_;
  grpc::internal::CallbackWithSuccessTag tag_;
};

void RefuseCall(const HandlerParameter& call, const absl::Status& why) {
  grpc::internal::CallbackBidiHandler<grpc::ByteBuffer, grpc::ByteBuffer>([&why](auto*) {
    return new RefusedStream(ToGrpcStatus(why));
  }).RunHandler(call);
}

// A call lives until its `call_requester` has run, so its handler may run later and elsewhere.
class LoginHandler final : public MethodHandler {
 public:
  LoginHandler(CallLogins& logins, const Gate& gate, RawService::Method method)
      : logins_(logins),
        gate_(gate),
        method_(std::move(method)),
        rule_(LoginRuleOf(method_.path)) {}

  void RunHandler(const HandlerParameter& begun) override {
    grpc::ServerContextBase& context = *begun.server_context;
    const HandlerParameter call(begun.call, &context, nullptr, begun.status, nullptr,
                                [&logins = logins_, &context, release = begun.call_requester] {
                                  logins.End(context);
                                  release();
                                });
    logins_.Begin(context, rule_, [this, call](const absl::Status& login) {
      if (!login.ok()) return RefuseCall(call, gate_.DoubtLogin(login));
      if (method_.unary) return LateUnaryRead::Begin(*method_.handler, call);
      method_.handler->RunHandler(call);
    });
  }

 private:
  CallLogins& logins_;
  const Gate& gate_;
  const RawService::Method method_;
  const LoginRule rule_;
};

}  // namespace

void RequireLogins(RawService& service, CallLogins& logins, const Gate& gate) {
  service.Intercept([&logins, &gate](RawService::Method method) {
    return new LoginHandler(logins, gate, std::move(method));
  });
}

}  // namespace varve::server
