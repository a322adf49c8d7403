#include "server/consumer/reply_window.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

// The credit covers at least this many replies, so that the client need not wait between them.
constexpr int64_t kRepliesPerCredit = 4;
constexpr int64_t kFirstRepliesPerCredit = 256;
constexpr Nanos kQuickReport = 500 * kMillisecond;
constexpr Nanos kLongestHold = 10 * kMillisecond;
// Ids start above this, and stay below 2^53, so that JavaScript's numbers hold them exactly.
constexpr uint64_t kLeastIdBase = uint64_t{1} << 32;
constexpr uint64_t kIdBases = uint64_t{1} << 52;

}  // namespace

ReplyWindow::ReplyWindow(ReplySize credit, uint64_t random, bool client_commits,
                         std::optional<ConsumerPace> pace)
    : credit_(credit),
      id_base_(kLeastIdBase + random % kIdBases),
      client_commits_(client_commits),
      pace_(std::move(pace)),
      free_(credit),
      reply_records_(std::max<int64_t>(
          RecordLimit() / (client_commits ? kRepliesPerCredit : kFirstRepliesPerCredit), 1)) {}

int64_t ReplyWindow::FreeRecords() const {
  const int64_t held = credit_.records - free_.records;
  return RecordLimit() - held;
}

int64_t ReplyWindow::FullReplyRecords() const {
  return std::clamp<int64_t>(RecordLimit() / kRepliesPerCredit, 1, reply_records_);
}

void ReplyWindow::Tick(MonoTime now) {
  if (pace_ && FreeRecords() <= 0) pace_->NoteWait(now, oldest_since_);
}

bool ReplyWindow::HasCredit() const {
  return FreeRecords() > 0 && free_.bytes > 0 && (!client_commits_ || HasCreditForFullReply());
}

bool ReplyWindow::HasCreditForFullReply() const {
  return FreeRecords() >= FullReplyRecords() && free_.bytes >= credit_.bytes / kRepliesPerCredit;
}

ReplySize ReplyWindow::NextLimit() const {
  return {std::min(FreeRecords(), FullReplyRecords()),
          std::min({free_.bytes, credit_.bytes / kRepliesPerCredit, kMaxReplyBytes})};
}

std::optional<MonoTime> ReplyWindow::HoldUntil(MonoTime now) const {
  if (HasCreditForFullReply() || !last_report_ || now >= *last_report_ + kLongestHold)
    return std::nullopt;
  return *last_report_ + kLongestHold;
}

uint64_t ReplyWindow::Open(MonoTime now, const HeldRef& partition, ReplySize size, LogPosition next,
                           MemoryPermit memory) {
  if (empty()) oldest_since_ = now;
  size.records = std::max<int64_t>(size.records, 1);
  free_.records -= size.records;
  free_.bytes -= size.bytes;
  open_.emplace(++last_number_, OpenReply{partition, size, next, std::move(memory), now,
                                          credit_.records - free_.records});
  partition->open_replies.push_back(last_number_);
  return id_base_ + last_number_;
}

void ReplyWindow::Skip(HeldPartition& partition, LogPosition next) {
  if (partition.open_replies.empty())
    partition.processed = next;
  else
    open_.at(partition.open_replies.back()).next = next;
}

// A quick report of a small reply says nothing about a full one.
void ReplyWindow::AdaptReplySize(MonoTime now, int64_t reported_records) {
  const int64_t most = pace_ ? ConsumerPace::kMostReplyRecords
                             : std::max<int64_t>(credit_.records / kRepliesPerCredit, 1);
  if (now - oldest_since_ >= kQuickReport)
    reply_records_ = std::max<int64_t>(reported_records / 2, 1);
  else
    reply_records_ = std::min(std::max(reply_records_, 2 * reported_records), most);
}

// A client may drop the replies of a revoked partition, so their reports show no work.
void ReplyWindow::AdaptPace(MonoTime now, const OpenReply& reply) {
  if (reply.reported || reply.partition->revoked) return;
  if (&reply != &open_.begin()->second) return pace_->NoteParallelWork();
  pace_->NoteReport(now, {reply.sent, oldest_since_, reply.size.records, reply.held});
}

absl::StatusOr<bool> ReplyWindow::Report(MonoTime now, uint64_t id) {
  if (id == 0) return false;  // A client may report every reply, also one that has no id.
  const uint64_t number = id > id_base_ ? id - id_base_ : 0;
  if (number > last_number_ ? number < kLeastIdBase : id < kLeastIdBase)
    return MakeError(Reason::INVALID_REQUEST, "processed names the reply ", id,
                     ", but the last id of this call is ", id_base_ + last_number_);
  const auto reported = open_.find(number);
  if (reported == open_.end()) return false;
  if (pace_) AdaptPace(now, reported->second);
  reported->second.reported = true;
  last_report_ = now;
  if (reported == open_.begin()) {
    if (!client_commits_) AdaptReplySize(now, reported->second.size.records);
    oldest_since_ = now;
  }
  const HeldRef partition = reported->second.partition;
  CloseReported(*partition);
  return partition->revoked && partition->open_replies.empty();
}

void ReplyWindow::Withdraw(MonoTime now, HeldPartition& partition) {
  for (const uint64_t number : partition.open_replies) {
    OpenReply& reply = open_.at(number);
    if (reply.next == LogPosition()) continue;
    if (number == open_.begin()->first) oldest_since_ = now;
    reply.reported = true;
    reply.next = {};
  }
  CloseReported(partition);
}

void ReplyWindow::CloseReported(HeldPartition& partition) {
  for (; !partition.open_replies.empty(); partition.open_replies.pop_front()) {
    const auto first = open_.find(partition.open_replies.front());
    if (!first->second.reported) return;
    if (first->second.next != LogPosition()) {
      partition.processed = first->second.next;
      if (client_commits_) partition.committed = partition.processed;
    }
    free_.records += first->second.size.records;
    free_.bytes += first->second.size.bytes;
    open_.erase(first);
  }
}

}  // namespace varve::server
