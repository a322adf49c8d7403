// Notices that a program's own loop never commits, or does not get past a record.
#ifndef VARVE_CLIENT_CONSUMER_LOOP_PROBLEMS_H_
#define VARVE_CLIENT_CONSUMER_LOOP_PROBLEMS_H_

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "client/consumer/consumer_member.h"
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

// Counts how often in a row a loop has ended at one record. Pure and not thread-safe.
class RepeatedRecord {
 public:
  struct Repeat {
    uint64_t times = 1;
    Nanos pause = 0;  // before the record is returned again
    bool report = false;
  };
  Repeat Note(const MemberPosition& record, MonoTime now) {
    const bool same = record.partition == last_.partition && record.offset == last_.offset;
    last_ = record;
    times_ = same ? times_ + 1 : 1;
    if (!same) return {};
    const bool report = now >= next_report_;
    if (report) next_report_ = now + kReportInterval;
    return {times_, std::min(kFirstPause << std::min<uint64_t>(times_ - 2, 16), kSecond), report};
  }

 private:
  static constexpr Nanos kFirstPause = 10 * kMillisecond;
  static constexpr Nanos kReportInterval = 60 * kSecond;

  MemberPosition last_;
  uint64_t times_ = 0;
  MonoTime next_report_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_LOOP_PROBLEMS_H_
