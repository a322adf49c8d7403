// ConsumerPace: how many records a client that has named no credit may hold.
#ifndef VARVE_SERVER_CONSUMER_CONSUMER_PACE_H_
#define VARVE_SERVER_CONSUMER_CONSUMER_PACE_H_

#include <cstdint>
#include <deque>
#include <optional>

#include "common/env/clock.h"

namespace varve::server {

// A client learns that its call has ended only after it has read all earlier replies, and another
// member may have its partitions by then. So the limit is about one second of the client's work.
// It is pure: time is an argument.
class ConsumerPace {
 public:
  // A client gets more than this only while it shows that it can process more in a second.
  static constexpr int64_t kUnprovenRecords = 256;
  static constexpr int64_t kMostRecords = 10'000;
  // A quick client may turn slow, and must then still finish a reply within its progress timeout.
  static constexpr int64_t kMostReplyRecords = 500;

  struct Reply {
    MonoTime sent;
    MonoTime oldest_since;  // when all earlier replies had been reported
    int64_t records = 0;
    int64_t held = 0;  // the records of this reply, and of those that were open when it was sent
  };

  explicit ConsumerPace(Nanos progress_timeout);

  [[nodiscard]] int64_t limit() const { return limit_; }

  // The client has reported its oldest reply.
  void NoteReport(MonoTime now, const Reply& reply);
  // The client has reported a reply before an earlier one, so it works on several at a time. Its
  // rate then depends on the limit, and says nothing about what it could process.
  void NoteParallelWork();
  // The client holds all that it may, and has reported nothing since `since`. It may be collecting
  // records for a batch of its own, so a long wait raises the limit.
  void NoteWait(MonoTime now, MonoTime since);

 private:
  struct Report {
    MonoTime at;
    int64_t records = 0;
  };

  const Nanos longest_wait_;
  int64_t limit_;
  bool parallel_ = false;
  std::deque<Report> recent_;  // at most kUnprovenRecords
  int64_t recent_records_ = 0;
  std::optional<Nanos> quickest_report_;  // from sending a reply to its report
  Nanos last_work_ = 0;                   // on the reply that was reported last
  MonoTime raised_at_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_CONSUMER_PACE_H_
