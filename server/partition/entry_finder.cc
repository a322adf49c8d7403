#include "server/partition/entry_finder.h"

#include <algorithm>
#include <utility>

#include "common/base/limits.h"
#include "server/cluster/cluster_view.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr Nanos kFinderRepeat = 500 * kMillisecond;
constexpr int kFinderRounds = 6;
constexpr uint32_t kFinderBytes = 256 * limits::kKiB;
// The highest byte of a token is the finder's number. A LogPuller counts from 0.
constexpr int kFinderNumberShift = 56;
// A broker that is being removed may restart meanwhile.
constexpr Nanos kRemovedBrokerPatience = 120 * kSecond;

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

bool IsSearch(const raft::PieceRequest& request) {
  return (request.token >> kFinderNumberShift) != 0;
}

// A placeholder says just that. Only its indices mean anything.
std::vector<Entry> LackingUntil(const raft::PieceRequest& request, Index next) {
  EntryHeader header;
  header.group = request.group;
  header.term = Term{1};
  header.first_index = request.from;
  header.last_index = std::max(request.from, std::min(next - 1, request.through));
  header.base_offset = header.last_offset = Offset{};
  return {storage::MakePlaceholder(header, WallTime{})};
}

EntryFinder::EntryFinder(const LocalReplica& replica, raft::GroupPeers* peers,
                         const ReplicaGoal& goal, uint8_t number)
    : replica_(replica),
      peers_(peers),
      goal_(goal),
      created_(replica.clock().Now()),
      token_(uint64_t{number} << kFinderNumberShift),
      timer_(replica.shard(), replica.clock()) {}

void EntryFinder::Find(Index from, Index through, Done done) {
  ++token_;
  from_ = from;
  through_ = through;
  lacking_until_ = through + 1;
  done_ = std::move(done);
  awaited_ = OtherMembers(replica_);
  if (awaited_.empty() || peers_ == nullptr)
    return timer_.Arm(0, [this] { Finish({{}, {}, /*silent=*/!awaited_.empty()}); });
  Ask(0);
}

// A replica that is moved or renewed may still have the entry. Only a new data directory of its
// broker, or an operator's removal of that broker, says that it has not.
bool EntryFinder::IsGivenUp(ReplicaId member) const {
  if (goal_.replicas.empty() || std::ranges::count(goal_.replicas, member) > 0) return false;
  if (std::ranges::count(goal_.wiped, member) > 0) return true;
  const ClusterView& view = replica_.view();
  return view.LeavingFor(member.node).has_value() && !view.IsLive(member.node) &&
         replica_.clock().Now() - view.LostSince(member.node).value_or(created_) >=
             kRemovedBrokerPatience;
}

void EntryFinder::Ask(int round) {
  const bool needed =
      !std::ranges::all_of(awaited_, [this](ReplicaId member) { return IsGivenUp(member); });
  if (round >= (needed ? kFinderRounds : 2)) return Finish({{}, {}, /*silent=*/needed});
  for (const ReplicaId member : awaited_)
    peers_->SendPiece(raft::PieceRequest{replica_.group(), replica_.self(), member, token_, from_,
                                         through_, kFinderBytes});
  timer_.Arm(kFinderRepeat, [this, round] { Ask(round + 1); });
}

void EntryFinder::OnPiece(const raft::Piece& piece) {
  if (!busy() || piece.token != token_ || piece.from != from_ ||
      std::ranges::count(awaited_, piece.from_replica) == 0)
    return;
  // The other replica may not know what is committed, so the terms must match this log's.
  const auto end = std::ranges::find_if(piece.entries, [this](const Entry& entry) {
    return storage::IsPlaceholder(entry) ||
           replica_.log().TermAt(entry.header.last_index).value_or(entry.header.term) !=
               entry.header.term;
  });
  if (end != piece.entries.begin())
    return Finish({std::vector(piece.entries.begin(), end), piece.consistent_from});
  const bool names_run = end != piece.entries.end() && storage::IsPlaceholder(*end);
  const Index last = names_run ? std::max(from_, end->header.last_index) : from_;
  lacking_until_ = std::min(lacking_until_, last + 1);
  std::erase(awaited_, piece.from_replica);
  if (awaited_.empty()) Finish({});
}

void EntryFinder::Cancel() {
  timer_.Cancel();
  done_ = nullptr;
}

void EntryFinder::Finish(Found found) {
  timer_.Cancel();
  found.next = lacking_until_;
  for (const ReplicaId member : awaited_)
    if (found.silent && !IsGivenUp(member)) found.awaited = member.node;
  std::exchange(done_, nullptr)(std::move(found));
}

}  // namespace varve::server
