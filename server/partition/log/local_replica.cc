#include "server/partition/log/local_replica.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/log/archive_state.h"
#include "raft/core/quorum.h"
#include "server/api/defect.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/log/client_errors.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {
namespace {

// A follower that lacks no more entries than this keeps up with its leader.
constexpr uint64_t kKeepsUpEntries = 100;

}  // namespace

// The copy of a mirror has its source's offsets, but not its epochs. It therefore counts as one
// epoch, which ends with the promotion.
Term LocalReplica::OwnEpochFor(Term seen) const {
  if (seen >= first_own_term_) return seen;
  Term last = std::min(first_own_term_ - 1, leader_epoch());
  for (const EpochStart& epoch : core().log().epochs())
    if (epoch.term < first_own_term_) last = epoch.term;
  return last;
}

bool LocalReplica::is_sole_voter() const {
  return raft::IsSoleVoter(core().log().configuration(), self());
}

bool LocalReplica::leader_is_known() const {
  const ReplicaId leader = core().leader();
  return leader == self() ? serving() : !leader.empty();
}

EventSink& LocalReplica::events() const { return parts_.view.events(); }

bool LocalReplica::out_of_service() const { return !log().suspicion().ok() && !is_sole_voter(); }

absl::Status LocalReplica::WhyNotServing() const {
  if (out_of_service()) return view().NotLeader(group());
  const ReplicaId leader = core().leader();
  if (leader.empty() || leader == self())
    return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                     "the partition has no leader yet that has committed in its term");
  return view().NotLeader(group());
}

LogBounds LocalReplica::bounds() const {
  const Offset high_watermark =
      Planted(Defect::kReadsUncommitted) ? log().end().next_offset : core().high_watermark();
  Offset last_stable = high_watermark;
  // Read-committed readers wait until the state is current, so a stale value never reaches them.
  if (state().current() && !Planted(Defect::kOpenShown)) {
    if (const auto first = FirstOpenTransaction(state().items()))
      last_stable = std::min(last_stable, std::max(first->first_offset, log().start().offset));
  }
  return {log_start(), last_stable, high_watermark};
}

Offset LocalReplica::log_start() const {
  const ArchiveList* list = archived().get();
  return list != nullptr ? list->start : log().start().offset;
}

const std::shared_ptr<const ArchiveList>& LocalReplica::archived() const {
  const std::string_view version = ArchiveVersion(state().items());
  if (version == archive_version_) return archived_;
  archive_version_ = version;
  std::optional<ArchiveState> found = FindArchive(state().items());
  archive_stated_at_ = found ? found->stated_at : Index{};
  archived_ = found ? std::make_shared<const ArchiveList>(std::move(found->list)) : nullptr;
  return archived_;
}

Index LocalReplica::archive_stated_at() const {
  return archived() != nullptr ? archive_stated_at_ : Index{};
}

absl::Status LocalReplica::ForClient(const absl::Status& status) const {
  return status.ok() ? status : WithoutDirectories(status, parts_.data_path);
}

// This broker's metadata may be too old to say that the topic is tiered.
absl::StatusOr<bool> LocalReplica::KnowsStart() const {
  const bool tiered = tiered_ || archived() != nullptr;
  if (stopped_ || state().current() || log().start().offset == Offset{} ||
      (!tiered && archive() == nullptr))
    return true;
  if (!log().suspicion().ok()) {
    if (!tiered) return true;
    return ForClient(log().suspicion());
  }
  state().Wake();
  if (state().failure().ok()) return false;
  if (!tiered) return true;
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "another replica has to lead group ", group(),
                   ": ", MessageOf(ForClient(state().failure())));
}

// The state forgets the aborted ranges of evicted segments, possibly before the log drops them.
Offset LocalReplica::local_start() const {
  const ArchiveList* list = archived().get();
  return std::max(log().start().offset, list != nullptr ? list->local_start : Offset{});
}

// The durable index comes from the Raft core. A log whose disk has failed keeps the entries that it
// has, including those that the core has replaced since.
Index LocalReplica::foldable_index() const {
  const Index held = std::min(commit_index(), core().durable_index());
  return group() == kMetadataGroup ? std::min(held, durable_commit_) : held;
}

void LocalReplica::NoteDurableCommit(Index committed) {
  durable_commit_ = std::max(durable_commit_, committed);
}

bool LocalReplica::KeepsUp(const raft::Progress& follower) const {
  return follower.state == raft::ProgressState::kReplicate &&
         follower.match + kKeepsUpEntries >= core().commit_index();
}

std::set<ReplicaId> LocalReplica::ReadyReplicas() const {
  std::set<ReplicaId> ready = {self()};
  for (const auto& [id, follower] : core().followers())
    if (KeepsUp(follower) && view().IsLive(id.node)) ready.insert(id);
  return ready;
}

bool LocalReplica::HasReadySuccessor() const {
  const std::set<ReplicaId> ready = ReadyReplicas();
  const auto& voters = core().log().configuration().voters;
  return std::any_of(voters.begin(), voters.end(), [&](const ReplicaId& voter) {
    return voter != self() && ready.contains(voter);
  });
}

void LocalReplica::HandOver() {
  if (core().role() == raft::Role::kLeader) raft().Give(raft::Transfer{});
}

}  // namespace varve::server
