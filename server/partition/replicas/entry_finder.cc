#include "server/partition/replicas/entry_finder.h"

#include <algorithm>
#include <utility>

#include "common/base/limits.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr Nanos kFinderRepeat = 500 * kMillisecond;
constexpr int kFinderRounds = 6;
constexpr uint32_t kFinderBytes = 256 * limits::kKiB;

}  // namespace

std::vector<ReplicaId> OtherMembers(const LocalReplica& replica) {
  const Configuration& now = replica.core().log().configuration();
  std::vector<ReplicaId> others;
  for (const auto* members : {&now.voters, &now.outgoing, &now.learners})
    for (const ReplicaId member : *members)
      if (member.node != replica.self().node && std::ranges::count(others, member) == 0)
        others.push_back(member);
  return others;
}

EntryFinder::EntryFinder(const LocalReplica& replica, raft::GroupPeers* peers,
                         const ReplicaGoal& goal, uint8_t number)
    : replica_(replica),
      peers_(peers),
      goal_(goal),
      token_(uint64_t{number} << 56),
      timer_(replica.shard(), replica.clock()) {}

void EntryFinder::Find(Index from, Index through, Done done) {
  ++token_;
  from_ = from;
  through_ = through;
  done_ = std::move(done);
  awaited_ = OtherMembers(replica_);
  if (awaited_.empty() || peers_ == nullptr)
    return timer_.Arm(0, [this] { Finish({{}, {}, /*silent=*/!awaited_.empty()}); });
  Ask(0);
}

// A replica that is being replaced may be gone for good, so its silence counts as an answer.
void EntryFinder::Ask(int round) {
  const bool needed = std::ranges::any_of(awaited_, [this](ReplicaId member) {
    return goal_.replicas.empty() || std::ranges::count(goal_.replicas, member) > 0;
  });
  if (round >= (needed ? kFinderRounds : 2)) return Finish({{}, {}, /*silent=*/needed});
  for (const ReplicaId member : awaited_)
    peers_->SendPiece(raft::PieceRequest{replica_.group(), replica_.self(), member, token_, from_,
                                         through_, kFinderBytes});
  timer_.Arm(kFinderRepeat, [this, round] { Ask(round + 1); });
}

void EntryFinder::OnPiece(const raft::Piece& piece) {
  if (!busy() || piece.token != token_ || piece.from != from_ ||
      std::erase(awaited_, piece.from_replica) == 0)
    return;
  const auto end = std::ranges::find_if(piece.entries, storage::IsPlaceholder);
  if (end != piece.entries.begin())
    return Finish({std::vector(piece.entries.begin(), end), piece.consistent_from});
  if (awaited_.empty()) Finish({});
}

void EntryFinder::Cancel() {
  timer_.Cancel();
  done_ = nullptr;
}

void EntryFinder::Finish(Found found) {
  timer_.Cancel();
  std::exchange(done_, nullptr)(std::move(found));
}

}  // namespace varve::server
