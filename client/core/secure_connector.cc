#include "client/core/secure_connector.h"

#include <google/protobuf/message_lite.h>

#include <thread>
#include <utility>

#include "client/core/credentials.h"
#include "client/core/failure_explainer.h"
#include "client/core/fork_guard.h"
#include "client/core/watched_listener.h"
#include "common/env/posix_signals.h"

namespace varve::client {
namespace {

// A stream that ended before it began.
class RefusedStream final : public RpcStream {
 public:
  void Write(OutgoingMessage) override {}
  void FinishWrites() override {}
  void Cancel() override {}
};

class SecuredConnector final : public RpcConnector {
 public:
  SecuredConnector(std::unique_ptr<RpcConnector> transport,
                   std::shared_ptr<const Credentials> credentials)
      : transport_(std::move(transport)),
        credentials_(std::move(credentials)),
        explainer_(std::make_shared<FailureExplainer>(credentials_)) {}
  ~SecuredConnector() override { explainer_->Close(); }

  void Call(const RpcTarget& target, const std::string& method,
            const google::protobuf::MessageLite& request,
            std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout,
            std::function<void(RpcStatus)> done) override {
    if (Refuse(target.address, done)) return;
    transport_->Call(target, method, request, std::move(reply), timeout,
                     explainer_->Wrap(target.address, std::move(done)));
  }

  std::shared_ptr<RpcStream> OpenStream(const std::string& address, const std::string& method,
                                        std::shared_ptr<RpcStreamListener> listener) override {
    FailureExplainer::Done closed = [listener](RpcStatus status) {
      listener->OnClosed(std::move(status));
    };
    if (Refuse(address, closed)) return std::make_shared<RefusedStream>();
    return transport_->OpenStream(
        address, method,
        std::make_shared<WatchedListener>(std::move(listener),
                                          explainer_->Wrap(address, std::move(closed))));
  }

 private:
  // Callers expect `done` on another thread. The error is final, so there are few such threads.
  bool Refuse(const std::string& address, const FailureExplainer::Done& done) const {
    Status refusal = GrpcUse::CheckUsable();
    if (refusal.ok()) refusal = credentials_->CheckDestination(address);
    if (refusal.ok()) return false;
    const BlockedSignals blocked;
    std::thread(done, FailedLocally(std::move(refusal))).detach();
    return true;
  }

  const std::unique_ptr<RpcConnector> transport_;
  const std::shared_ptr<const Credentials> credentials_;
  const std::shared_ptr<FailureExplainer> explainer_;
};

}  // namespace

std::unique_ptr<RpcConnector> SecureConnector(std::unique_ptr<RpcConnector> transport,
                                              std::shared_ptr<const Credentials> credentials) {
  return std::make_unique<SecuredConnector>(std::move(transport), std::move(credentials));
}

}  // namespace varve::client
