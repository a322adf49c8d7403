// LocalBroker: one run of a BrokerProcess on a thread of its own.
#ifndef VARVE_SERVER_TESTING_LOCAL_BROKER_H_
#define VARVE_SERVER_TESTING_LOCAL_BROKER_H_

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <thread>

#include "absl/status/status.h"
#include "server/config/config.h"
#include "server/listeners/grpc/answer_faults.h"
#include "server/process/process.h"

namespace varve::server {

// Begins at once. It can be stopped once it is ready, and destroyed once it has stopped with
// success; what fails before that is to be abandoned, as BrokerProcess demands.
class LocalBroker {
 public:
  LocalBroker(Config config, std::shared_ptr<AnswerFaults> faults);
  ~LocalBroker();

  // Blocks until clients are served. DEADLINE_EXCEEDED, or why it cannot serve them.
  absl::Status AwaitReady(std::chrono::steady_clock::time_point deadline);
  // Returns at once; AwaitStopped blocks. `abruptly`: as BrokerProcess has it.
  void RequestStop(bool abruptly = false);
  absl::Status AwaitStopped();
  // Leaves it as it is until the process ends.
  static void Abandon(std::unique_ptr<LocalBroker> broker);

 private:
  const std::shared_ptr<AnswerFaults> faults_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool ready_ = false;
  std::optional<absl::Status> ended_;
  BrokerProcess process_;
  std::thread thread_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_TESTING_LOCAL_BROKER_H_
