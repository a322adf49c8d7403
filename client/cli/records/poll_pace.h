// PollPace: how many records `varve consume --group` takes in one poll.
#ifndef VARVE_CLIENT_CLI_RECORDS_POLL_PACE_H_
#define VARVE_CLIENT_CLI_RECORDS_POLL_PACE_H_

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace varve::cli {

// Each poll costs a commit and a look at every partition, so a quick output gets large ones. A slow
// reader gets small ones, because the member must poll again within its progress timeout.
// Pure and not thread-safe.
class PollPace {
 public:
  using Clock = std::chrono::steady_clock;

  void OnPolled(size_t records, Clock::time_point now) {
    records_ = records;
    polled_ = now;
  }
  // Call it when the records of the last poll have been printed.
  size_t NextLimit(Clock::time_point now) {
    if (records_ > 0 && now - polled_ > kQuickOutput) return limit_ = kLeastRecords;
    return limit_ = std::clamp(2 * records_, limit_, kMostRecords);
  }

 private:
  static constexpr size_t kLeastRecords = 500;
  static constexpr size_t kMostRecords = 32'000;
  static constexpr std::chrono::milliseconds kQuickOutput{100};

  size_t limit_ = kLeastRecords;
  size_t records_ = 0;
  Clock::time_point polled_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_POLL_PACE_H_
