// ForwardingConnector: reaches all brokers through one address, if theirs are out of reach
// (docs/internals/forwarding.md).
#ifndef VARVE_CLIENT_CORE_FORWARDING_CONNECTOR_H_
#define VARVE_CLIENT_CORE_FORWARDING_CONNECTOR_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "client/core/rpc.h"

namespace varve::client {

class ClientCore;

// It passes everything on unchanged until Allow is called. The ClientCore owns it. Thread-safe.
class ForwardingConnector final : public RpcConnector {
 public:
  // `entry` is the address that the program has named.
  ForwardingConnector(ClientCore& core, std::string entry, std::unique_ptr<RpcConnector> transport);

  void Allow() { undecided_->store(true); }

  void Call(const RpcTarget& target, const std::string& method,
            const google::protobuf::MessageLite& request,
            std::shared_ptr<google::protobuf::MessageLite> reply, Nanos timeout,
            std::function<void(RpcStatus)> done) override;
  std::shared_ptr<RpcStream> OpenStream(const std::string& address, const std::string& method,
                                        std::shared_ptr<RpcStreamListener> listener) override;

 private:
  using Decided = std::function<void(RpcStatus, bool forwards)>;

  std::optional<uint32_t> ForwardedNode(const std::string& address);
  [[nodiscard]] bool MayForward(const std::string& address) const;
  // Returns the function that takes the result of a direct attempt.
  std::function<void(RpcStatus)> AfterDirect(const std::string& address, Decided done);
  // Finds out whether the entry reaches the broker at `address`. It runs on the executor.
  void TryEntry(const std::string& address, const std::function<void(bool)>& done);

  ClientCore& core_;
  const std::string entry_;
  const std::unique_ptr<RpcConnector> transport_;
  // Whether forwarding is allowed, and nothing has shown that the advertised addresses work.
  const std::shared_ptr<std::atomic<bool>> undecided_ = std::make_shared<std::atomic<bool>>(false);
  std::mutex mutex_;                       // guards nodes_
  std::map<std::string, uint32_t> nodes_;  // by advertised address; empty unless it forwards
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_FORWARDING_CONNECTOR_H_
