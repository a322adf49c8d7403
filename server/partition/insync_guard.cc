#include "server/partition/insync_guard.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/broker_service.h"

namespace varve::server {
namespace {

// A producer without idempotence duplicates a batch that fails late, so a short stall fails none.
constexpr Nanos kInsyncPatience = 5 * kSecond;
constexpr Nanos kInsyncReviewInterval = 250 * kMillisecond;

absl::Status NotEnoughCopies(size_t required) {
  absl::Status status =
      MakeError(Reason::OUTCOME_UNKNOWN, "the batch was appended, but fewer than ", required,
                " replicas have confirmed it (min.insync.replicas)");
  SetErrorDetail("required_replicas", StrCat(required), &status);
  return status;
}

}  // namespace

absl::Status InsyncGuard::Admit(size_t min_insync, size_t assigned, AppendDone* done) {
  const size_t required = std::min(min_insync, assigned);
  const size_t voters = replica_.core().log().configuration().voters.size();
  // A replica that does not lead refuses the append itself, and names the leader.
  if (required <= std::min(voters, assigned) / 2 + 1 ||
      replica_.core().role() != raft::Role::kLeader)
    return absl::OkStatus();
  if (const size_t in_sync = VotersInSync(); in_sync < required)
    return MakeError(Reason::OVERLOADED, "only ", in_sync, " of the partition's ", assigned,
                     " replicas are in sync, and min.insync.replicas is ", min_insync);
  *done = [this, alive = replica_.lifetime(), required,
           answer = std::move(*done)](absl::StatusOr<AppendOutcome> outcome) mutable {
    // Producers take DUPLICATE_SEQUENCE for an acknowledgement.
    if (!outcome.ok() && ReasonOf(outcome.status()) != Reason::DUPLICATE_SEQUENCE)
      return answer(std::move(outcome));
    if (alive.expired()) return answer(NotEnoughCopies(required));
    held_.push_back({required, replica_.commit_index(), replica_.clock().Now(), std::move(outcome),
                     std::move(answer)});
    Review();
  };
  return absl::OkStatus();
}

void InsyncGuard::Review() {
  for (; !held_.empty(); held_.pop_front()) {
    Held& first = held_.front();
    if (VotersWith(first.index) < first.required) {
      const bool overdue = replica_.clock().Now() - first.since >= kInsyncPatience;
      if (replica_.serving() && (!overdue || VotersInSync() >= first.required)) {
        if (!timer_.armed()) timer_.Arm(kInsyncReviewInterval, [this] { Review(); });
        return;
      }
      first.outcome = NotEnoughCopies(first.required);
    }
    PostReply(replica_.shard(), std::move(first.done), std::move(first.outcome));
  }
  timer_.Cancel();
}

size_t InsyncGuard::VotersInSync() const {
  return replica_.core().log().configuration().voters.size() - health_.VotersOutOfSync();
}

size_t InsyncGuard::VotersWith(Index index) const {
  const raft::Core& core = replica_.core();
  return static_cast<size_t>(
      std::ranges::count_if(core.log().configuration().voters, [&](const ReplicaId& voter) {
        if (voter == replica_.self()) return core.durable_index() >= index;
        const auto follower = core.followers().find(voter);
        return follower != core.followers().end() && follower->second.match >= index;
      }));
}

}  // namespace varve::server
