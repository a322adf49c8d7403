#include "server/listeners/grpc/services/standard_services.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/listeners/grpc/incoming.h"
#include "server/listeners/grpc/outgoing.h"
#include "varve/internal/v1/health.pb.h"

namespace varve::server {

using varve::internal::health::HealthCheckRequest;
using varve::internal::health::HealthCheckResponse;

// The requests of both services hold a name or two.
constexpr DecodeLimits kStandardRequestLimits{.bytes = 16 * limits::kKiB};

// The table of rights for these services. They name no resource, so a login is all they can need.
struct StandardMethodRow {
  enum class Kind : uint8_t { kCheck, kWatch, kReflection };
  std::string_view method;
  Kind kind;
  LoginRule login;
};
constexpr StandardMethodRow kStandardMethods[] = {
    {"grpc.health.v1.Health/Check", StandardMethodRow::Kind::kCheck, LoginRule::kNone},
    {"grpc.health.v1.Health/Watch", StandardMethodRow::Kind::kWatch, LoginRule::kOptional},
    {"grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
     StandardMethodRow::Kind::kReflection, LoginRule::kRequired},
    {"grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
     StandardMethodRow::Kind::kReflection, LoginRule::kRequired},
};

// What the calls of both services share. A call deletes itself when it is done.
template <class Request>
class StandardCall : public RawService::Stream<grpc::ByteBuffer>, public MovableStream {
 public:
  StandardCall(const DoorParts& parts, const ClientRef& client)
      : streams_(parts.streams),
        incoming_(
            parts, client,
            [this](const absl::Status& decoded, const Request& request) {
              if (!decoded.ok()) return outgoing_.End(ToGrpcStatus(decoded));
              Handle(request);
            },
            kStandardRequestLimits),
        outgoing_(*this, parts.gate, client, incoming_.buffer()) {}

  StandardCall* Start(const grpc::CallbackServerContext& call) {
    streams_.Insert(this, call);
    outgoing_.ReadNext();
    return this;
  }
  void OnReadDone(bool ok) final {
    if (!ok) return outgoing_.End(grpc::Status::OK);
    incoming_.Decode();
  }
  void OnWriteDone(bool ok) final { outgoing_.Written(ok); }
  void OnCancel() final { outgoing_.Abort(grpc::Status::CANCELLED); }
  void OnDone() final {
    incoming_.Close();
    streams_.Erase(this);
    delete this;
  }
  void Move() final {
    outgoing_.End(ToGrpcStatus(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping")));
  }

 protected:
  virtual void Handle(const Request& request) = 0;
  Outgoing<StandardCall, grpc::ByteBuffer>& outgoing() { return outgoing_; }

 private:
  OpenStreams& streams_;
  Incoming<Request> incoming_;
  Outgoing<StandardCall, grpc::ByteBuffer> outgoing_;
};

class ReflectionCall final : public StandardCall<internal::reflection::ServerReflectionRequest> {
 public:
  ReflectionCall(const DoorParts& parts, const ClientRef& client, ServiceReflection& reflection)
      : StandardCall(parts, client), reflection_(reflection) {}

 private:
  void Handle(const internal::reflection::ServerReflectionRequest& request) override {
    outgoing().Send(EncodeReply(reflection_.Answer(request)));
    outgoing().ReadNext();
  }

  ServiceReflection& reflection_;
};

// Check answers once. Watch answers at once and then at every change.
class StandardServices::HealthCall final : public StandardCall<HealthCheckRequest> {
 public:
  HealthCall(StandardServices& owner, const ClientRef& client, bool watch)
      : StandardCall(owner.parts_, client), owner_(owner), watch_(watch) {}
  ~HealthCall() override {
    const std::lock_guard lock(owner_.mutex_);
    owner_.watchers_.erase(this);
  }

  void ReportServing(bool serving) {
    Report(serving ? HealthCheckResponse::SERVING : HealthCheckResponse::NOT_SERVING);
  }

 private:
  void Report(HealthCheckResponse::ServingStatus status) {
    HealthCheckResponse response;
    response.set_status(status);
    outgoing().Send(EncodeReply(response));
  }
  void Handle(const HealthCheckRequest& request) override {
    const std::lock_guard lock(owner_.mutex_);
    if (request.service() == "ready" || request.service() == "varve.v1.LogService") {
      ReportServing(owner_.serving_);
      if (watch_) owner_.watchers_.insert(this);
    } else if (request.service().empty()) {
      ReportServing(true);
    } else if (watch_) {
      Report(HealthCheckResponse::SERVICE_UNKNOWN);
    } else {
      outgoing().End({grpc::StatusCode::NOT_FOUND, "the broker has no service of that name"});
    }
    if (!watch_) outgoing().End(grpc::Status::OK);
  }

  StandardServices& owner_;
  const bool watch_;
};

void StandardServices::SetServing(bool serving) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(serving_, serving) == serving) return;
  for (HealthCall* watcher : watchers_) watcher->ReportServing(serving);
}

StandardServices::StandardServices(const DoorParts& parts) : parts_(parts) {
  using Kind = StandardMethodRow::Kind;
  for (const StandardMethodRow& row : kStandardMethods) {
    AddStream<grpc::ByteBuffer>(
        row.method,
        [this, kind = row.kind](grpc::CallbackServerContext* call) -> Stream<grpc::ByteBuffer>* {
          const ClientRef client = parts_.clients.Of(call->peer());
          if (kind == Kind::kReflection)
            return (new ReflectionCall(parts_, client, reflection_))->Start(*call);
          return (new HealthCall(*this, client, kind == Kind::kWatch))->Start(*call);
        });
  }
}

LoginRule LoginRuleOf(std::string_view path) {
  for (const StandardMethodRow& row : kStandardMethods)
    if (row.method == path.substr(1)) return row.login;
  return LoginRule::kRequired;
}

}  // namespace varve::server
