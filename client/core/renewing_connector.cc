#include "client/core/renewing_connector.h"

#include <mutex>
#include <set>
#include <utility>
#include <vector>
#include "client/core/credentials.h"
#include "client/net/token_source.h"
#include "client_wire/security.pb.h"
#include "common/env/executor.h"

namespace varve::client {
namespace {

class TokenRenewer final : public RpcConnector {
 public:
  TokenRenewer(std::unique_ptr<RpcConnector> transport, std::shared_ptr<Credentials> credentials)
      : transport_(std::move(transport)), credentials_(std::move(credentials)) {
    Schedule(*executor_);
  }
  ~TokenRenewer() override { credentials_->token_source()->Cancel(); }

  void Call(const RpcTarget& target, const std::string& method,
            const google::protobuf::MessageLite& request,
            std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout,
            std::function<void(RpcStatus)> done) override {
    transport_->Call(target, method, request, std::move(reply), timeout, std::move(done));
  }

  std::shared_ptr<RpcStream> OpenStream(const std::string& address, const std::string& method,
                                        std::shared_ptr<RpcStreamListener> listener) override {
    {
      const std::lock_guard lock(mutex_);
      std::erase_if(streams_, [](const auto& stream) { return stream.second.expired(); });
      streams_.emplace_back(address, listener);
    }
    return transport_->OpenStream(address, method, std::move(listener));
  }

 private:
  void Schedule(Executor& executor) {
    executor.RunAt(credentials_->next_renewal(), [this, &executor] {
      const uint64_t before = credentials_->generation();
      if (credentials_->RenewToken().ok() && credentials_->generation() != before) ShowToken();
      Schedule(executor);
    });
  }

  // If a call fails, the broker ends the streams when the old token expires, and they reconnect.
  void ShowToken() {
    std::set<std::string> addresses;
    {
      const std::lock_guard lock(mutex_);
      for (const auto& [address, listener] : streams_)
        if (!listener.expired()) addresses.insert(address);
    }
    for (const std::string& address : addresses)
      transport_->Call(address, "/varve.v1.SecurityService/WhoAmI", wire::WhoAmIRequest(),
                       std::make_shared<wire::WhoAmIReply>(), 10 * kSecond,
                       [](const RpcStatus&) {});
  }

  const std::unique_ptr<RpcConnector> transport_;
  const std::shared_ptr<Credentials> credentials_;
  std::mutex mutex_;  // guards streams_
  std::vector<std::pair<std::string, std::weak_ptr<RpcStreamListener>>> streams_;
  const std::unique_ptr<Executor> executor_ = ThreadExecutor("varve-token");  // stops first
};

}  // namespace

std::unique_ptr<RpcConnector> RenewingConnector(std::unique_ptr<RpcConnector> transport,
                                                std::shared_ptr<Credentials> credentials) {
  if (credentials->token_source() == nullptr) return transport;
  return std::make_unique<TokenRenewer>(std::move(transport), std::move(credentials));
}

}  // namespace varve::client
