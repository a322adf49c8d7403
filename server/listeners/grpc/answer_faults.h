// AnswerFaults: what a test wants to become of the next answers of its brokers (varve/testing.h).
#ifndef VARVE_SERVER_LISTENERS_GRPC_ANSWER_FAULTS_H_
#define VARVE_SERVER_LISTENERS_GRPC_ANSWER_FAULTS_H_

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "common/env/executor.h"

namespace grpc::experimental {
class ServerInterceptorFactoryInterface;
}

namespace varve::server {

// Only answers of success count: what was asked for has been done by then. Thread-safe; one object
// may serve the doors of several brokers.
class AnswerFaults {
 public:
  struct Fault {
    absl::Status error;  // instead of the answer; OK: none
    Nanos delay = 0;
  };
  // For the next `count` answers to a unary call, instead of what was planned for them before.
  // "Produce" stands for the acknowledgements of ProduceStream, too. INVALID_REQUEST when there is
  // no such method.
  absl::Status Plan(const std::string& method, uint32_t count, Fault fault);
  // For an answer that is about to leave.
  Fault Take(const std::string& method);

 private:
  struct Planned {
    uint32_t count = 0;
    Fault fault;
  };
  std::mutex mutex_;
  std::map<std::string, Planned> planned_;
};

// Brings them about in the server that it is given to, which all arguments outlive.
std::unique_ptr<grpc::experimental::ServerInterceptorFactoryInterface> InterceptAnswers(
    AnswerFaults& faults, const Clock& clock, Executor& timers);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_ANSWER_FAULTS_H_
