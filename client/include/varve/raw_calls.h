// Calls of the gRPC API with serialised messages, for a program that has its own generated code.
#ifndef VARVE_RAW_CALLS_H_
#define VARVE_RAW_CALLS_H_

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

struct RawCalls {
  // A unary method that any broker takes, such as "varve.v1.QueueService/CreateQueue".
  std::string method;
  std::vector<std::string> requests;
  // Whether a request may be sent again after a failure that leaves its outcome unknown.
  bool repeatable = false;
  // The requests are then sent only over TLS or loopback.
  bool carry_passwords = false;
};

// Sends the requests at once, with the client's connections and login, and returns a serialised
// reply or an error for each. It blocks, so a callback cannot call it. Thread-safe.
VARVE_API std::vector<Result<std::string>> PerformCalls(const Client& client,
                                                        const RawCalls& calls);

// A call of a unary method that changes nothing.
struct RawQuery {
  std::string method;
  std::string request = {};
  // The broker that gets one attempt. If it is empty, the brokers are tried until one answers.
  std::string address = {};
  std::chrono::milliseconds timeout{10'000};
};

struct RawReply {
  std::string bytes;
  std::string address;  // of the broker that answered
};

// Sends the query with the client's connections and login. `done` runs once, on the client's
// thread. Thread-safe.
VARVE_API void PerformQueryAsync(const Client& client, const RawQuery& query,
                                 std::function<void(Result<RawReply>)> done);
template <MoveOnlyCallback<Result<RawReply>> F>
void PerformQueryAsync(const Client& client, const RawQuery& query, F&& done) {
  PerformQueryAsync(client, query, ShareCallback(std::forward<F>(done)));
}

}  // namespace v0
}  // namespace varve

#endif  // VARVE_RAW_CALLS_H_
