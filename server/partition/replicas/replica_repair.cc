#include "server/partition/replicas/replica_repair.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/partition/appender.h"
#include "server/partition/log_store_adapter.h"
#include "server/partition/partition_metrics.h"
#include "server/partition/replicas/replica_health.h"

namespace varve::server {
namespace {

constexpr Nanos kRepairRetry = 2 * kSecond;
// Readers get a retriable error for this long, which is enough to ask every replica several times.
constexpr Nanos kRepairPatience = 20 * kSecond;

}  // namespace

ReplicaRepair::ReplicaRepair(LocalReplica& replica, const Parts& parts)
    : replica_(replica), parts_(parts), retry_timer_(replica.shard(), replica.clock()) {
  if (parts.peers != nullptr)
    puller_.emplace(replica.group(), replica.self(), *parts.peers, replica.shard(), replica.clock(),
                    parts.pace, replica.throttle());
}

void ReplicaRepair::Stop() {
  retry_timer_.Cancel();
  if (puller_) puller_->Cancel();
}

void ReplicaRepair::ReceivePiece(raft::PieceMessage piece) {
  if (replica_.stopped() || parts_.peers == nullptr) return;
  if (const auto* request = std::get_if<raft::PieceRequest>(&piece)) return ServePiece(*request);
  if (const auto* request = std::get_if<raft::StateRequest>(&piece)) return ServeState(*request);
  if (auto* state = std::get_if<raft::StatePiece>(&piece))
    return puller_->OnStatePiece(std::move(*state));
  puller_->OnPiece(std::get<raft::Piece>(std::move(piece)));
}

// --- Sending a snapshot

// A snapshot is the log up to the last entry that the log knows to be committed.
std::optional<raft::InstallPoint> ReplicaRepair::MakeInstallPoint(Index at_least) const {
  const std::vector<LogEnd> ends = replica_.log().ends();
  const Configurations& configurations = replica_.log().configurations();
  if (ends.empty() || ends.front().last_index < at_least) return std::nullopt;
  raft::InstallPoint point;
  point.start = replica_.log().start();
  point.end = ends.front();
  point.consistent_from = replica_.log().consistent_from();
  // A write that only records a commit leaves the log's configurations unchanged.
  const auto& newer = configurations.uncommitted;
  point.configuration =
      newer && newer->index <= point.end.last_index ? *newer : configurations.committed;
  if (point.configuration.index > point.end.last_index) return std::nullopt;
  for (const EpochStart& epoch : replica_.log().epochs())
    if (epoch.index <= point.end.last_index) point.epochs.push_back(epoch);
  return point;
}

void ReplicaRepair::OnPrepareInstall(const raft::PrepareInstall& prepare) {
  if (auto point = MakeInstallPoint(prepare.at_least)) {
    replica_.raft().Give(raft::InstallReady{prepare.peer, *std::move(point)});
  } else {
    replica_.raft().Give(raft::InstallFailed{prepare.peer});
  }
}

// Serves committed entries only. Each replica requests one chunk at a time, so requests beyond the
// number of replicas are dropped.
void ReplicaRepair::ServePiece(const raft::PieceRequest& request) {
  if (request.to_replica != replica_.self() || pieces_being_read_ >= limits::kMaxReplicas) return;
  if (request.max_bytes == 0) return CloseSegmentOf(request.from);
  const Index through = std::min(request.through, replica_.commit_index());
  const uint64_t edition = replica_.log().Edition(through);
  auto answer = [this, request, edition](std::vector<Entry> entries) {
    parts_.peers->SendPiece(raft::Piece{request.group, request.to_replica, request.from_replica,
                                        request.token, request.from, edition,
                                        replica_.log().consistent_from(), std::move(entries)});
  };
  if (request.from > through) return answer({});
  if (request.from < replica_.log().start().index) {
    // The offered snapshot was trimmed away; the leader must offer a new one.
    replica_.raft().Give(raft::InstallFailed{request.from_replica});
    return answer({});
  }
  const size_t most = std::clamp<size_t>(request.max_bytes, 1, 1 * limits::kMiB);
  ++pieces_being_read_;
  replica_.log().Read(request.from, through, most,
                      [this, through, edition, answer = std::move(answer)](
                          absl::StatusOr<storage::ReadResult> read) mutable {
                        --pieces_being_read_;
                        const bool readable =
                            read.ok() && replica_.log().Edition(through) == edition;
                        answer(readable ? std::move(read->entries) : std::vector<Entry>());
                      });
}

// The saved state has a few chunks at most, so it is read again for each one.
void ReplicaRepair::ServeState(const raft::StateRequest& request) {
  if (request.to_replica != replica_.self() || pieces_being_read_ >= limits::kMaxReplicas) return;
  ++pieces_being_read_;
  replica_.log().LoadState(std::min(request.from, replica_.commit_index()), [this,
                                                                             request](auto loaded) {
    --pieces_being_read_;
    const bool trimmed = request.from < replica_.log().start().index;
    if (trimmed) replica_.raft().Give(raft::InstallFailed{request.from_replica});
    // "There is no state" would make the receiver install a log whose producers it cannot know.
    if (!loaded.ok() || (trimmed && !*loaded))
      return parts_.peers->SendPiece(raft::Piece{
          request.group, request.to_replica, request.from_replica, request.token, request.from});
    raft::StatePiece piece{request.group, request.to_replica, request.from_replica, request.token};
    if (*loaded) {
      const std::string& state = (*loaded)->state;
      piece.from = (*loaded)->name.index;
      piece.total = state.size();
      piece.position = std::min<uint64_t>(request.position, state.size());
      piece.bytes = state.substr(piece.position, raft::kMaxStatePieceBytes);
    }
    parts_.peers->SendPiece(std::move(piece));
  });
}

// --- Receiving a snapshot

void ReplicaRepair::OnStageInstall(const raft::StageInstall& stage) {
  if (!puller_) return replica_.raft().Give(raft::InstallFailed{replica_.self()});
  if (parts_.metrics != nullptr) parts_.metrics->installs_begun.Add();
  const raft::InstallPoint& point = stage.point;
  puller_->Pull(stage.from, point.start.index, point.end.last_index, /*with_state=*/true,
                replica_.log().Stage(),
                [this, point](absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged) {
                  // Otherwise the segments that the leader has dropped would fill the disk for
                  // good.
                  if (ReasonOf(staged.status()) == Reason::NO_SPACE)
                    replica_.log().NoteMissedTrim(point.start.offset);
                  if (!staged.ok() || (*staged)->end() != point.end) {
                    if (parts_.metrics != nullptr) parts_.metrics->installs_failed.Add();
                    return replica_.raft().Give(raft::InstallFailed{replica_.self()});
                  }
                  parts_.log_store.SetStaged(*std::move(staged));
                  replica_.raft().Give(raft::InstallStaged{point});
                });
}

// --- Repairs

void ReplicaRepair::ArmRepair() {
  if (retry_timer_.armed() || replica_.stopped()) return;
  retry_timer_.Arm(kRepairRetry, [this] { RepairDamage(); });
}

// Rotates through the other members, because their copies may be damaged too.
ReplicaId ReplicaRepair::RepairSource() {
  const Configuration& now = replica_.core().log().configuration();
  std::vector<ReplicaId> others;
  for (const auto* members : {&now.voters, &now.outgoing, &now.learners})
    for (const ReplicaId member : *members)
      if (member.node != replica_.self().node) others.push_back(member);
  if (others.empty()) return {};
  return others[repair_attempts_++ % others.size()];
}

void ReplicaRepair::RepairDamage() {
  const std::vector<storage::DamagedRange> damaged = replica_.log().damaged_ranges();
  parts_.health.NoteDamage(!damaged.empty());
  if (damaged.empty()) {
    unreadable_since_.reset();
    gave_way_ = false;
  }
  if (replica_.stopped() || !puller_ || damaged.empty()) return;
  const ReplicaId source = RepairSource();
  // Transfer leadership only once, because the next leader may be damaged as well.
  if (replica_.serving() && replica_.HasReadySuccessor() && !std::exchange(gave_way_, true))
    replica_.HandOver();
  if (source.empty() || puller_->pulling()) return ArmRepair();
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const Index broken = damaged.front().first;
  for (size_t i = 0; i + 1 < segments.size(); ++i) {
    Index first = segments[i].first_index;
    Index last = segments[i + 1].first_index - 1;
    if (broken < first || broken > last) continue;
    if (parts_.policy.compacts || repairs_whole_ || replica_.log().consistent_from() > Index{}) {
      first = segments.front().first_index;
      last = segments.back().first_index - 1;
    }
    return puller_->Pull(source, first, last, /*with_state=*/false, replica_.log().Stage(),
                         [this](auto staged) { FinishRepair(std::move(staged)); });
  }
  // The damage is in the active segment, which the leader must close first.
  const ReplicaId leader = replica_.core().leader();
  if (leader == replica_.self()) {
    CloseSegmentOf(broken);
  } else if (!leader.empty()) {
    parts_.peers->SendPiece(
        raft::PieceRequest{replica_.group(), replica_.self(), leader, 0, broken, broken, 0});
  }
  ArmRepair();
}

void ReplicaRepair::CloseSegmentOf(Index index) {
  const bool active =
      index >= replica_.log().active_first_index() && index <= replica_.commit_index();
  if (replica_.serving() && active && !parts_.appender.segment_under_way())
    parts_.appender.WantSegment();
}

absl::Status ReplicaRepair::WhyUnreadable(absl::Status why) {
  if (ReasonOf(why) != Reason::DATA_LOSS || replica_.is_sole_voter()) return why;
  if (!unreadable_since_) unreadable_since_ = replica_.clock().Now();
  if (replica_.clock().Now() - *unreadable_since_ >= kRepairPatience) return why;
  return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                   "being repaired from another replica: ", MessageOf(why));
}

void ReplicaRepair::FinishRepair(absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged) {
  if (!staged.ok()) return ArmRepair();
  repairs_whole_ = (*staged)->consistent_from() > Index{};
  replica_.log().Repair(*std::move(staged), replica_.Guard([this](const absl::Status& status) {
    if (!status.ok()) return ArmRepair();
    if (parts_.metrics != nullptr) parts_.metrics->segments_repaired.Add();
    repair_attempts_ = 0;
    if (!replica_.state().failure().ok()) replica_.state().Restart(replica_.commit_index());
    RepairDamage();  // continues with the next damaged segment
  }));
}

}  // namespace varve::server
