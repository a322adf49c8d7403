#include "server/partition/log_puller.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/defect.h"

namespace varve::server {
namespace {

constexpr uint32_t kPieceBytes = 1 * limits::kMiB;
// A piece that does not come in so long was lost with its connection.
constexpr Nanos kPatience = 5 * kSecond;
// The first request may come before there is a connection: it is repeated, less and less often.
constexpr Nanos kFirstRepeat = 250 * kMillisecond;

}  // namespace

LogPuller::LogPuller(GroupId group, ReplicaId self, raft::GroupPeers& peers, Executor& shard,
                     const Clock& clock, RecoveryPace* pace, ReplicationThrottle* throttle)
    : group_(group),
      self_id_(self),
      peers_(peers),
      shard_(shard),
      clock_(clock),
      pace_(pace),
      throttle_(throttle) {}

LogPuller::~LogPuller() { Cancel(); }

void LogPuller::Pull(ReplicaId from, Index first, Index last, bool with_state,
                     std::unique_ptr<storage::StagedLog> staged, Done done) {
  Cancel();
  from_ = from;
  first_ = next_ = first;
  last_ = last;
  with_state_ = with_state && !Planted(Defect::kStateNotInstalled);
  edition_.reset();
  staged_bytes_ = 0;
  staged_ = std::move(staged);
  done_ = std::move(done);
  Ask(kFirstRepeat);
}

void LogPuller::Cancel() {
  ++token_;
  timer_.Cancel();
  staged_.reset();
  done_ = nullptr;
  staging_ = false;
  state_.clear();
}

raft::PieceMessage LogPuller::Question() const {
  // A throttled copy asks for about one second's worth at a time.
  const auto rate =
      throttle_ == nullptr ? std::nullopt : throttle_->RateOf({group_, self_id_.node});
  const auto bytes =
      static_cast<uint32_t>(std::clamp<double>(rate.value_or(kPieceBytes), 1, kPieceBytes));
  if (next_ <= last_)
    return raft::PieceRequest{group_, self_id_, from_, token_, next_, last_, bytes};
  return raft::StateRequest{group_, self_id_, from_, token_, last_, state_.size()};
}

void LogPuller::AskWhenDue() {
  if (clock_.Now() >= due_) return Ask(kPatience);
  ++token_;  // a question that was repeated may be answered again meanwhile
  timer_.Arm(due_ - clock_.Now(), [this] { Ask(kPatience); });
}

void LogPuller::Ask(Nanos repeat_after) {
  ++token_;
  Send(repeat_after, clock_.Now() + kPatience);
}

void LogPuller::Send(Nanos repeat_after, MonoTime give_up) {
  peers_.SendPiece(Question());
  timer_.Arm(std::min(repeat_after, give_up - clock_.Now()), [this, repeat_after, give_up] {
    if (clock_.Now() < give_up) return Send(2 * repeat_after, give_up);
    Finish(MakeError(Reason::DEADLINE_EXCEEDED, "replica ", from_.node, " sent nothing in time"));
  });
}

void LogPuller::OnPiece(raft::Piece piece) {
  if (!pulling() || staging_ || piece.token != token_ || piece.from_replica != from_) return;
  timer_.Cancel();
  if (piece.entries.empty() || piece.entries.front().header.first_index != next_ ||
      piece.entries.back().header.last_index > last_)
    return Finish(MakeError(Reason::OFFSET_NOT_AVAILABLE, "replica ", from_.node,
                            " has not got entry ", next_, " of group ", group_));
  if (edition_.value_or(piece.edition) != piece.edition)
    return Finish(MakeError(Reason::OFFSET_NOT_AVAILABLE, "replica ", from_.node,
                            " has compacted group ", group_, " meanwhile"));
  edition_ = piece.edition;
  staged_->SetConsistentFrom(std::max(staged_->consistent_from(), piece.consistent_from));
  next_ = piece.entries.back().header.last_index + 1;
  due_ = pace_ == nullptr ? clock_.Now() : pace_->Take(BytesOf(piece.entries));
  staging_ = true;
  staged_bytes_ += BytesOf(piece.entries);
  const auto bytes = static_cast<double>(BytesOf(piece.entries));
  const auto current = [this, alive = lifetime_.token(), token = token_] {
    return !alive.expired() && token_ == token;
  };
  staged_->Append(std::move(piece.entries), [this, current, bytes](const absl::Status& status) {
    if (!current()) return;
    if (throttle_ == nullptr || !status.ok()) return OnStaged(status);
    throttle_->Await({group_, self_id_.node}, bytes, shard_, current,
                     [this] { OnStaged(absl::OkStatus()); });
  });
}

void LogPuller::OnStaged(const absl::Status& status) {
  if (!pulling()) return;
  staging_ = false;
  if (!status.ok()) return Finish(status);
  if (next_ <= last_ || with_state_) return AskWhenDue();
  Seal();
}

// A state that is not of these entries, or does not verify, is as good as none: then they are
// folded from the first one on. Another one was saved meanwhile: it is read from its beginning.
void LogPuller::OnStatePiece(raft::StatePiece piece) {
  const bool asked = pulling() && !staging_ && next_ > last_ && with_state_;
  if (!asked || piece.token != token_ || piece.from_replica != from_) return;
  timer_.Cancel();
  if (piece.from != state_of_ || piece.position != state_.size()) state_.clear();
  state_of_ = piece.from;
  const bool usable = piece.from >= first_ && piece.from <= last_ && piece.total <= kMaxStateBytes;
  if (usable && piece.position == state_.size()) state_ += piece.bytes;
  if (usable && state_.size() < piece.total) return Ask(kPatience);
  with_state_ = false;
  if (usable) staged_->SetState(std::exchange(state_, {})).IgnoreError();
  Seal();
}

void LogPuller::Seal() {
  staging_ = true;
  staged_->Finish(lifetime_.Guard([this, token = token_](absl::Status finished) {
    if (token == token_) Finish(std::move(finished));
  }));
}

void LogPuller::Finish(absl::Status status) {
  if (!pulling()) return;
  Done done = std::exchange(done_, nullptr);
  std::unique_ptr<storage::StagedLog> staged = std::exchange(staged_, nullptr);
  staging_ = false;
  if (!status.ok()) return done(std::move(status));
  done(std::move(staged));
}

}  // namespace varve::server
