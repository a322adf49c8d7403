// FailureExplainer: replaces the transport's error with its cause where TLS or the login is at
// fault.
#ifndef VARVE_CLIENT_CORE_FAILURE_EXPLAINER_H_
#define VARVE_CLIENT_CORE_FAILURE_EXPLAINER_H_

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "client/core/credentials.h"
#include "client/core/rpc.h"
#include "common/base/host_port.h"

namespace varve::client {

// Thread-safe. It diagnoses an address on a thread of its own, at most once a second, and all
// failures of that time share the result.
class FailureExplainer : public std::enable_shared_from_this<FailureExplainer> {
 public:
  using Done = std::function<void(RpcStatus)>;

  explicit FailureExplainer(std::shared_ptr<const Credentials> credentials)
      : credentials_(std::move(credentials)) {}

  // Returns the callback for a call or stream to `address` that begins now. Call it once; `done`
  // then runs once, on the same thread or on that of a diagnosis.
  Done Wrap(const std::string& address, Done done);
  // Begins no further diagnosis, and waits a bounded time for those in progress.
  void Close();

 private:
  struct Diagnosis {
    bool running = false;
    std::chrono::steady_clock::time_point valid_until;
    Status cause;  // OK: none was found
    std::vector<std::pair<RpcStatus, Done>> waiting;
  };

  void Explain(const std::string& address, RpcStatus status, Done done);
  void Diagnose(const std::string& address, const HostPort& port);

  const std::shared_ptr<const Credentials> credentials_;
  std::mutex mutex_;
  std::condition_variable idle_;
  std::map<std::string, Diagnosis> diagnoses_;
  size_t running_ = 0;
  bool closed_ = false;
};

// How a call ends that the client fails by itself.
RpcStatus FailedLocally(Status cause);

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_FAILURE_EXPLAINER_H_
