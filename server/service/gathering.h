// Gathering: collects the results of work that runs on several shards or brokers.
#ifndef VARVE_SERVER_SERVICE_GATHERING_H_
#define VARVE_SERVER_SERVICE_GATHERING_H_

#include <atomic>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"

namespace varve::server {

// Thread-safe. Each item must be set exactly once, and `done` runs within the last call of Set.
template <class Result>
class Gathering {
 public:
  using Done = absl::AnyInvocable<void(std::vector<Result>)>;

  Gathering(size_t items, Done done) : results_(items), left_(items), done_(std::move(done)) {}

  void Set(size_t item, Result result) {
    results_[item] = std::move(result);
    if (left_.fetch_sub(1) == 1) done_(std::move(results_));
  }

 private:
  std::vector<Result> results_;
  std::atomic<size_t> left_;
  Done done_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_GATHERING_H_
