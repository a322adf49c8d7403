// LocalCalls: calls the unary methods of varve.v1 from within the process.
#ifndef VARVE_SERVER_LISTENERS_GRPC_LOCAL_CALLS_H_
#define VARVE_SERVER_LISTENERS_GRPC_LOCAL_CALLS_H_

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/api/request_context.h"

namespace varve::server {

struct DoorParts;
struct UnaryMethod;

// Which brokers may answer a call.
enum class Reach : uint8_t {
  kThisBroker,  // It answers NOT_LEADER for what it does not lead.
  kCluster,     // The Forwarder takes the call to the leaders.
};

// A call is decoded, authorised and answered by the same code as one that arrives over gRPC, but
// the caller supplies the identity. Thread-safe once all methods have been added.
class LocalCalls {
 public:
  using Done = std::function<void(absl::StatusOr<std::string>)>;

  // Both arguments must live until Close has returned.
  void Add(const DoorParts& parts, const UnaryMethod& method);
  // `method` is like "varve.v1.LogService/Fetch". `request` and the result are serialised messages.
  // `done` runs once, within the call or on any thread.
  void Call(std::string_view method, RequestContext context, Reach reach,
            const std::string& request, Done done);
  // Returns null if no unary method has that name.
  [[nodiscard]] const UnaryMethod* Find(std::string_view method) const;
  // Refuses new calls, and waits until the others have been answered. It cancels long polls at
  // once, and the rest after `grace`.
  void Close(Nanos grace = 0);

 private:
  struct Bound {
    const DoorParts* parts = nullptr;
    const UnaryMethod* method = nullptr;
  };
  bool Enter(const std::shared_ptr<Cancellation>& call, bool long_poll);
  void Leave(const std::shared_ptr<Cancellation>& call);

  std::map<std::string_view, Bound> methods_;
  std::mutex mutex_;  // guards all below
  std::condition_variable left_;
  std::map<std::shared_ptr<Cancellation>, bool> open_;  // true for a long poll
  bool closed_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_LOCAL_CALLS_H_
