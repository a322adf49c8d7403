// Notices that a program's own loop never commits.
#ifndef VARVE_CLIENT_CONSUMER_LOOP_PROBLEMS_H_
#define VARVE_CLIENT_CONSUMER_LOOP_PROBLEMS_H_

#include <optional>
#include <utility>

#include "common/env/clock.h"

namespace varve::client {

// Says once that records were returned and nothing ever committed. Pure and not thread-safe.
class CommitReminder {
 public:
  CommitReminder(bool wanted, Nanos patience) : wanted_(wanted), patience_(patience) {}

  // Both return whether to remind the program now.
  bool OnRecords(MonoTime now) {
    if (!first_records_) first_records_ = now;
    return now - *first_records_ >= patience_ && OnClose();
  }
  bool OnClose() { return first_records_ && std::exchange(wanted_, false); }
  void OnCommit() { wanted_ = false; }

 private:
  bool wanted_;
  const Nanos patience_;
  std::optional<MonoTime> first_records_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_LOOP_PROBLEMS_H_
