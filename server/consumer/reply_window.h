// ReplyWindow: the replies that a client has been sent and has not reported yet.
#ifndef VARVE_SERVER_CONSUMER_REPLY_WINDOW_H_
#define VARVE_SERVER_CONSUMER_REPLY_WINDOW_H_

#include <cstdint>
#include <map>
#include <optional>

#include "server/consumer/consumer_context.h"
#include "server/consumer/consumer_pace.h"

namespace varve::server {

struct ReplySize {
  int64_t records = 0;
  int64_t bytes = 0;
};

// It keeps the client's credit, and moves HeldPartition::processed. A reply stays open, and keeps
// its credit, until it and all earlier replies of its partition have been reported. It is pure:
// time is an argument.
class ReplyWindow {
 public:
  static constexpr int64_t kMaxReplyBytes = 1 << 20;

  // `random` gives the call its own range of ids. With `client_commits`, what the client reports
  // is committed already. Each reply then costs the client a commit, so replies do not shrink.
  // With `pace`, the client gets only as much of its credit as that allows.
  ReplyWindow(ReplySize credit, uint64_t random, bool client_commits,
              std::optional<ConsumerPace> pace = std::nullopt);

  [[nodiscard]] bool empty() const { return open_.empty(); }
  [[nodiscard]] bool HasCredit() const;
  // What the next reply may hold. Its first record may exceed the bytes.
  [[nodiscard]] ReplySize NextLimit() const;
  // While reports arrive quickly, the next reply should wait for more credit until this time.
  // Otherwise each small reply would be followed by another small one.
  [[nodiscard]] std::optional<MonoTime> HoldUntil(MonoTime now) const;
  // How long the oldest open reply has been the oldest; 0 without one.
  [[nodiscard]] Nanos Waited(MonoTime now) const { return empty() ? 0 : now - oldest_since_; }

  // Returns the reply's id. A reply takes the credit of at least one record. `memory` is kept while
  // the reply is open. A notice has no `next`, and moves no position.
  uint64_t Open(MonoTime now, const HeldRef& partition, ReplySize size, LogPosition next,
                MemoryPermit memory);
  // The partition has no record for the client between its last reply and `next`.
  void Skip(HeldPartition& partition, LogPosition next);
  // Closes the partition's open replies, apart from notices, and moves no position.
  void Withdraw(MonoTime now, HeldPartition& partition);
  // Returns whether a revoked partition has no open reply left. It ignores an id of another call.
  // INVALID_REQUEST for an id of this call that has not been given out yet.
  absl::StatusOr<bool> Report(MonoTime now, uint64_t id);
  // Call it at intervals. It may give the client more credit.
  void Tick(MonoTime now);

 private:
  struct OpenReply {
    HeldRef partition;
    ReplySize size;
    LogPosition next;
    MemoryPermit memory;
    MonoTime sent;
    int64_t held = 0;  // the records of all open replies when this one had been sent
    bool reported = false;
  };

  [[nodiscard]] int64_t RecordLimit() const { return pace_ ? pace_->limit() : credit_.records; }
  [[nodiscard]] int64_t FreeRecords() const;
  [[nodiscard]] int64_t FullReplyRecords() const;
  [[nodiscard]] bool HasCreditForFullReply() const;
  void AdaptReplySize(MonoTime now, int64_t reported_records);
  void AdaptPace(MonoTime now, const OpenReply& reply);
  void CloseReported(HeldPartition& partition);

  const ReplySize credit_;
  const uint64_t id_base_;  // A reply's id is this plus its number, which counts from 1.
  const bool client_commits_;
  std::optional<ConsumerPace> pace_;
  ReplySize free_;
  std::map<uint64_t, OpenReply> open_;  // by number
  uint64_t last_number_ = 0;
  // It starts small and grows only for a quick client, so that a slow one commits often.
  int64_t reply_records_;
  MonoTime oldest_since_;
  std::optional<MonoTime> last_report_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONSUMER_REPLY_WINDOW_H_
