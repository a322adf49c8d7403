// Partition: messages of other replicas, installs of whole logs, repairs of damaged segments.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "raft/core/quorum.h"
#include "server/partition/partition.h"

namespace varve::server {
namespace {

constexpr Nanos kRepairRetry = 2 * kSecond;
// So long readers are put off: time to ask each other replica more than once.
constexpr Nanos kRepairPatience = 20 * kSecond;

}  // namespace

// A suspect replica does not take part.
void Partition::Receive(std::vector<raft::Message> messages) {
  if (stopped_ || !log_->suspicion().ok()) return;
  TellRoom(FindRoom());  // entries may be among them
  raft_->Receive(std::move(messages));
}

void Partition::Hear(const raft::PeerNews& news) {
  if (stopped_ || !log_->suspicion().ok()) return;
  raft_->Hear(news);
  ArmWatch();
}

void Partition::ReceivePiece(raft::PieceMessage piece) {
  if (stopped_ || peers_ == nullptr) return;
  if (const auto* request = std::get_if<raft::PieceRequest>(&piece)) return ServePiece(*request);
  if (const auto* request = std::get_if<raft::StateRequest>(&piece)) return ServeState(*request);
  if (auto* state = std::get_if<raft::StatePiece>(&piece))
    return puller_->OnStatePiece(std::move(*state));
  puller_->OnPiece(std::get<raft::Piece>(std::move(piece)));
}

void Partition::HandOver() {
  if (raft_->core().role() == raft::Role::kLeader) raft_->Give(raft::Transfer{});
}

void Partition::MakeSuspect() {
  if (!suspect_since_) suspect_since_ = clock_.Now();
  raft_->Give(raft::DiskSuspect{});
  TellSuspect();
}

void Partition::OnRefusedMessage(const raft::RefusedMessage& /*refused*/) { ++refused_messages_; }

// --- Sending a log
// --------------------------------------------------------------------------------

// The log up to what it knows to be committed.
std::optional<raft::InstallPoint> Partition::MakeInstallPoint(Index at_least) const {
  const std::vector<LogEnd> ends = log_->ends();
  const Configurations& configurations = log_->configurations();
  if (ends.empty() || ends.front().last_index < at_least) return std::nullopt;
  raft::InstallPoint point;
  point.start = log_->start();
  point.end = ends.front();
  point.consistent_from = log_->consistent_from();
  // A write that only records a commit leaves the log's configurations as they were.
  const auto& newer = configurations.uncommitted;
  point.configuration =
      newer && newer->index <= point.end.last_index ? *newer : configurations.committed;
  if (point.configuration.index > point.end.last_index) return std::nullopt;
  for (const EpochStart& epoch : log_->epochs())
    if (epoch.index <= point.end.last_index) point.epochs.push_back(epoch);
  return point;
}

void Partition::OnPrepareInstall(const raft::PrepareInstall& prepare) {
  if (auto point = MakeInstallPoint(prepare.at_least)) {
    raft_->Give(raft::InstallReady{prepare.peer, *std::move(point)});
  } else {
    raft_->Give(raft::InstallFailed{prepare.peer});
  }
}

// Whoever asks gets committed entries only. Each other replica asks for one piece at a time; who
// asks for more is not answered.
void Partition::ServePiece(const raft::PieceRequest& request) {
  if (request.to_replica != options_.self || pieces_being_read_ >= limits::kMaxReplicas) return;
  if (request.max_bytes == 0) return CloseSegmentOf(request.from);
  const Index through = std::min(request.through, commit_index());
  const uint64_t edition = log_->Edition(through);
  auto answer = [this, request, edition](std::vector<Entry> entries) {
    peers_->SendPiece(raft::Piece{request.group, request.to_replica, request.from_replica,
                                  request.token, request.from, edition, log_->consistent_from(),
                                  std::move(entries)});
  };
  if (request.from > through) return answer({});
  if (request.from < log_->start().index) {
    // The log that was offered is not there any more: another is to be.
    raft_->Give(raft::InstallFailed{request.from_replica});
    return answer({});
  }
  const size_t most = std::clamp<size_t>(request.max_bytes, 1, 1 * limits::kMiB);
  ++pieces_being_read_;
  log_->Read(request.from, through, most,
             [this, through, edition,
              answer = std::move(answer)](absl::StatusOr<storage::ReadResult> read) mutable {
               --pieces_being_read_;
               const bool readable = read.ok() && log_->Edition(through) == edition;
               answer(readable ? std::move(read->entries) : std::vector<Entry>());
             });
}

// The save is read for each piece: it has a few at most.
void Partition::ServeState(const raft::StateRequest& request) {
  if (request.to_replica != options_.self || pieces_being_read_ >= limits::kMaxReplicas) return;
  ++pieces_being_read_;
  log_->LoadState(std::min(request.from, commit_index()), [this, request](auto loaded) {
    --pieces_being_read_;
    raft::StatePiece piece{request.group, request.to_replica, request.from_replica, request.token};
    if (loaded.ok() && *loaded) {
      const std::string& state = (*loaded)->state;
      piece.from = (*loaded)->name.index;
      piece.total = state.size();
      piece.position = std::min<uint64_t>(request.position, state.size());
      piece.bytes = state.substr(piece.position, raft::kMaxStatePieceBytes);
    }
    peers_->SendPiece(std::move(piece));
  });
}

// --- Taking one
// -----------------------------------------------------------------------------------

void Partition::OnStageInstall(const raft::StageInstall& stage) {
  if (!puller_) return raft_->Give(raft::InstallFailed{options_.self});
  if (metrics_ != nullptr) metrics_->installs_begun.Add();
  const raft::InstallPoint& point = stage.point;
  puller_->Pull(stage.from, point.start.index, point.end.last_index, /*with_state=*/true,
                log_->Stage(),
                [this, point](absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged) {
                  if (!staged.ok() || (*staged)->end() != point.end) {
                    if (metrics_ != nullptr) metrics_->installs_failed.Add();
                    return raft_->Give(raft::InstallFailed{options_.self});
                  }
                  log_store_.SetStaged(*std::move(staged));
                  raft_->Give(raft::InstallStaged{point});
                });
}

// --- Repairs
// --------------------------------------------------------------------------------------

void Partition::ArmRepair() {
  if (repair_timer_ != TimerId{} || stopped_) return;
  repair_timer_ = shard_.RunAt(clock_.Now() + kRepairRetry, [self = self_] {
    if (*self == nullptr) return;
    (*self)->repair_timer_ = TimerId{};
    (*self)->RepairDamage();
  });
}

// Another one each time: whose copy is damaged too answers with nothing.
ReplicaId Partition::RepairSource() {
  const Configuration& now = raft_->core().log().configuration();
  std::vector<ReplicaId> others;
  for (const auto* members : {&now.voters, &now.outgoing, &now.learners})
    for (const ReplicaId member : *members)
      if (member.node != options_.self.node) others.push_back(member);
  if (others.empty()) return {};
  return others[repair_attempts_++ % others.size()];
}

void Partition::RepairDamage() {
  const std::vector<storage::DamagedRange> damaged = log_->damaged_ranges();
  if (damaged.empty()) {
    damaged_since_.reset();
    unreadable_since_.reset();
    gave_way_ = false;
  } else if (!damaged_since_) {
    damaged_since_ = clock_.Now();
  }
  if (stopped_ || !puller_ || damaged.empty()) return;
  const ReplicaId source = RepairSource();
  // Once: the next leader may be damaged as well.
  if (serving() && HasReadySuccessor() && !std::exchange(gave_way_, true)) HandOver();
  if (source.empty() || puller_->pulling()) return ArmRepair();
  const std::vector<storage::SegmentSpan> segments = log_->Segments();
  const Index broken = damaged.front().first;
  for (size_t i = 0; i + 1 < segments.size(); ++i) {
    Index first = segments[i].first_index;
    Index last = segments[i + 1].first_index - 1;
    if (broken < first || broken > last) continue;
    if (policy_.compacts || repairs_whole_ || log_->consistent_from() > Index{}) {
      first = segments.front().first_index;
      last = segments.back().first_index - 1;
    }
    return puller_->Pull(source, first, last, /*with_state=*/false, log_->Stage(),
                         [this](auto staged) { FinishRepair(std::move(staged)); });
  }
  // The active segment has to be closed first, which is the leader's to do.
  const ReplicaId leader = raft_->core().leader();
  if (leader == options_.self) {
    CloseSegmentOf(broken);
  } else if (!leader.empty()) {
    peers_->SendPiece(
        raft::PieceRequest{options_.group, options_.self, leader, 0, broken, broken, 0});
  }
  ArmRepair();
}

void Partition::CloseSegmentOf(Index index) {
  const bool active = index >= log_->active_first_index() && index <= commit_index();
  if (serving() && active && !appender_.segment_under_way()) appender_.WantSegment();
}

// Records are not lost while another replica may have them.
absl::Status Partition::WhyUnreadable(absl::Status why) {
  if (ReasonOf(why) != Reason::DATA_LOSS ||
      raft::IsSoleVoter(raft_->core().log().configuration(), options_.self))
    return why;
  if (!unreadable_since_) unreadable_since_ = clock_.Now();
  if (clock_.Now() - *unreadable_since_ >= kRepairPatience) return why;
  return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                   "being repaired from another replica: ", MessageOf(why));
}

void Partition::FinishRepair(absl::StatusOr<std::unique_ptr<storage::StagedLog>> staged) {
  if (!staged.ok()) return ArmRepair();
  repairs_whole_ = (*staged)->consistent_from() > Index{};
  log_->Repair(*std::move(staged), [self = self_](const absl::Status& status) {
    if (*self == nullptr) return;
    if (!status.ok()) return (*self)->ArmRepair();
    if ((*self)->metrics_ != nullptr) (*self)->metrics_->segments_repaired.Add();
    (*self)->repair_attempts_ = 0;
    if (!(*self)->state().failure().ok())
      (*self)->appender_.state().Restart((*self)->commit_index());
    (*self)->RepairDamage();  // the next damaged segment
  });
}

}  // namespace varve::server
