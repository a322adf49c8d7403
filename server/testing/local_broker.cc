#include "server/testing/local_broker.h"

#include <utility>
#include <vector>

#include "common/base/check.h"
#include "common/base/error.h"

namespace varve::server {

LocalBroker::LocalBroker(Config config, std::shared_ptr<AnswerFaults> faults)
    : faults_(std::move(faults)),
      process_(
          std::move(config), /*ready_file=*/"",
          [this] {
            std::lock_guard lock(mutex_);
            ready_ = true;
            changed_.notify_all();
          },
          faults_.get()),
      thread_([this] {
        absl::Status status = process_.Run();
        std::lock_guard lock(mutex_);
        ended_ = std::move(status);
        changed_.notify_all();
      }) {}

LocalBroker::~LocalBroker() {
  VARVE_CHECK(ended_.has_value() && ended_->ok());
  thread_.join();
}

absl::Status LocalBroker::AwaitReady(std::chrono::steady_clock::time_point deadline) {
  std::unique_lock lock(mutex_);
  if (!changed_.wait_until(lock, deadline, [this] { return ready_ || ended_; }))
    return MakeError(Reason::DEADLINE_EXCEEDED, "a broker of the test cluster does not get ready");
  return ended_ ? *ended_ : absl::OkStatus();
}

void LocalBroker::RequestStop(bool abruptly) { process_.RequestStop(abruptly); }

absl::Status LocalBroker::AwaitStopped() {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return ended_.has_value(); });
  return *ended_;
}

void LocalBroker::Abandon(std::unique_ptr<LocalBroker> broker) {
  static std::mutex mutex;
  // Reachable and never destroyed, so that leak checkers are content.
  static auto& abandoned = *new std::vector<std::unique_ptr<LocalBroker>>;
  std::lock_guard lock(mutex);
  abandoned.push_back(std::move(broker));
}

}  // namespace varve::server
