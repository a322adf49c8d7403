#include "server/listeners/grpc/services/login_handler.h"

#include <atomic>
#include <string_view>
#include <utility>

#include "server/listeners/grpc/convert/status_codec.h"
#include "server/listeners/grpc/services/standard_services.h"
#include "server/listeners/grpc/unary_call.h"

namespace varve::server {
namespace {

using grpc::internal::MethodHandler;
using HandlerParameter = MethodHandler::HandlerParameter;

// Logs in, reads the request, and then runs a UnaryCall. It deletes itself.
class UnaryAfterLogin final : public grpc::ServerGenericBidiReactor {
 public:
  UnaryAfterLogin(const DoorParts& parts, const UnaryMethod& method,
                  grpc::CallbackServerContext& context)
      : parts_(parts), method_(method), context_(context) {
    parts_.logins->Begin(context_, LoginRule::kRequired, [this](const absl::Status& login) {
      if (!login.ok()) return Finish(ToGrpcStatus(parts_.gate.DoubtLogin(login)));
      StartRead(&request_);
    });
  }

  // If no message came, the method gets an invalid buffer, as it would from gRPC.
  void OnReadDone(bool /*ok*/) override {
    if (const grpc::Status allowed = RawService::CheckNotFromPage(context_); !allowed.ok())
      return Finish(allowed);
    call_ = UnaryCall::BeginOnStream(parts_, method_, &context_, *this, &request_, &reply_);
    if (begun_or_cancelled_.exchange(true)) call_->OnCancel();
  }
  void OnCancel() override {
    if (begun_or_cancelled_.exchange(true)) call_->OnCancel();
  }
  void OnDone() override {
    if (call_ != nullptr) call_->OnDone();
    parts_.logins->End(context_);
    delete this;
  }

 private:
  const DoorParts& parts_;
  const UnaryMethod& method_;
  grpc::CallbackServerContext& context_;
  grpc::ByteBuffer request_, reply_;
  UnaryCall* call_ = nullptr;
  // OnReadDone and OnCancel may run at the same time. The later one cancels the call.
  std::atomic<bool> begun_or_cancelled_{false};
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
  service.UnregisterUnaryMethods();
  service.InterceptStreams([&logins, &gate](RawService::Method method) {
    return new LoginHandler(logins, gate, std::move(method));
  });
}

grpc::ServerGenericBidiReactor* BeginUnaryAfterLogin(const DoorParts& parts,
                                                     grpc::GenericCallbackServerContext& call) {
  const std::string_view path = call.method();
  if (!path.starts_with('/')) return nullptr;
  const UnaryMethod* method = parts.local_calls->Find(path.substr(1));
  return method != nullptr ? new UnaryAfterLogin(parts, *method, call) : nullptr;
}

}  // namespace varve::server
