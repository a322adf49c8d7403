#include "server/partition/partition.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "raft/core/quorum.h"
#include "server/api/defect.h"

namespace varve::server {

Partition::Partition(PartitionOptions options, std::unique_ptr<storage::PartitionLog> log,
                     Executor& shard, const PartitionContext& context)
    : options_(options),
      directory_(context.directory),
      shard_(shard),
      clock_(context.clock),
      clock_watch_(context.clock_watch),
      view_(context.view),
      log_(std::move(log)),
      log_store_(*log_, directory_, shard, context.recovery),
      metrics_(context.metrics),
      peers_(context.peers),
      reports_(context.reports),
      goal_(options.goal),
      appender_({options_.group, *log_, directory_, shard_, clock_, clock_watch_, view_, metrics_,
                 context.enlister,
                 [this](bool refused) { refused ? ArmReview() : ReviewRetention(); },
                 [this] { OnStateChanged(); }}),
      policy_(options.policy),
      self_(std::make_shared<Partition*>(this)) {
  raft::CoreOptions core{options_.group, options_.self, limits::kMaxUncommittedBytes};
  core.seed = options_.seed;
  core.start_grace = true;
  core.prompt_commits = options_.group == kMetadataGroup;  // every broker acts on it
  leaderless_since_ = role_since_ = clock_.Now();
  if (!log_->suspicion().ok()) suspect_since_ = role_since_;
  if (!log_->damaged_ranges().empty()) damaged_since_ = role_since_;
  raft_ = std::make_unique<raft::Group>(core, log_store_, shard_, clock_watch_.stamp_clock(),
                                        static_cast<raft::GroupListener&>(*this), peers_,
                                        metrics_ == nullptr ? nullptr : &metrics_->groups);
  appender_.SetGroup(*raft_);
  appender_.SetSegmentBytes(policy_.segment_bytes);
  log_store_.SetInstallListener(
      [this] { appender_.state().Restart(raft_->core().commit_index()); });
  if (peers_ != nullptr)
    puller_.emplace(options_.group, options_.self, *peers_, shard_, clock_, context.recovery);
}

Partition::~Partition() {
  Stop();
  *self_ = nullptr;
}

// A suspect replica is given no time: it neither votes nor leads.
void Partition::Start() {
  if (!log_->suspicion().ok()) return TellSuspect();
  raft_->Start();
  RepairDamage();
  if (options_.leads_first && log_->end().last_index == Index{1}) CampaignFirst(30);
}

// The other replicas of a new group may not be there yet.
void Partition::CampaignFirst(int attempts) {
  constexpr Nanos kAgain = 100 * kMillisecond;
  if (stopped_ || attempts == 0 || leader_is_known()) return;
  if (raft_->core().term() <= Term{1} || raft_->core().role() != raft::Role::kFollower)
    raft_->Give(raft::Campaign{});
  first_election_ = shard_.RunAt(clock_.Now() + kAgain, [self = self_, attempts] {
    if (*self != nullptr) (*self)->CampaignFirst(attempts - 1);
  });
}

void Partition::Stop() {
  if (stopped_) return;
  stopped_ = true;
  shard_.Cancel(std::exchange(review_timer_, TimerId{}));
  shard_.Cancel(std::exchange(repair_timer_, TimerId{}));
  shard_.Cancel(std::exchange(compaction_timer_, TimerId{}));
  shard_.Cancel(std::exchange(members_timer_, TimerId{}));
  shard_.Cancel(std::exchange(first_election_, TimerId{}));
  shard_.Cancel(std::exchange(watch_timer_, TimerId{}));
  if (noted_leader_ == options_.self.node) view_.ForgetLeader(options_.group, noted_leader_);
  if (doubted_leader_ != NodeId{}) view_.DoubtLeader(options_.group, doubted_leader_, false);
  if (puller_) puller_->Cancel();
  raft_->Stop();
  const absl::Status unknown = MakeError(
      Reason::OUTCOME_UNKNOWN, "the broker stopped before the trim was known to be committed");
  appender_.Stop();
  const absl::Status stopping = MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  for (auto& [id, done] : std::exchange(trims_, {})) ReplyTrim(std::move(done), unknown);
  for (auto& [id, read] : std::exchange(reads_, {}))
    shard_.Post([done = std::move(read.done), stopping]() mutable { done(stopping); });
  for (auto& [id, done] : std::exchange(lookups_, {}))
    shard_.Post([done = std::move(done), stopping]() mutable { done(stopping); });
  for (auto& [id, done] : std::exchange(barriers_, {})) TellConfirmed(std::move(done), stopping);
  WakeAllReaders();
  WakeLeaderWaiters();
}

// --- Appends
// --------------------------------------------------------------------------------------

// Before anything else: whoever does not lead has to say who does, however full it is.
absl::Status Partition::WhyNotLeading() const {
  if (stopped_) return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  if (out_of_service()) return view_.NotLeader(options_.group);
  VARVE_RETURN_IF_ERROR(log_->suspicion());
  return raft_->core().role() == raft::Role::kLeader ? absl::OkStatus()
                                                     : view_.NotLeader(options_.group);
}

void Partition::Append(FrameBuffer batch, uint32_t records, AppendDone done,
                       std::optional<Term> expected_term) {
  VARVE_CHECK(shard_.InExecutor());
  absl::Status why = WhyNotLeading();
  if (why.ok()) why = CheckRoom();
  if (why.ok()) return appender_.Append(std::move(batch), records, std::move(done), expected_term);
  appender_.Refuse(std::move(done), std::move(why));
}

void Partition::AppendTransactional(std::string transactional_id, FrameBuffer batch,
                                    uint32_t records, AppendDone done) {
  VARVE_CHECK(shard_.InExecutor());
  absl::Status why = WhyNotLeading();
  if (why.ok()) why = CheckRoom();
  if (!why.ok()) return appender_.Refuse(std::move(done), std::move(why));
  appender_.AppendTransactional(std::move(transactional_id), std::move(batch), records,
                                std::move(done));
}

// Also on a full disk: it lets readers go on, and retention.
void Partition::Mark(const TransactionMarker& marker, AppendDone done) {
  VARVE_CHECK(shard_.InExecutor());
  if (absl::Status why = WhyNotLeading(); !why.ok())
    return appender_.Refuse(std::move(done), std::move(why));
  appender_.Mark(marker, std::move(done));
}

void Partition::DescribeProducer(int64_t producer, Appender::ProducerDone done) {
  if (serving()) return appender_.DescribeProducer(producer, std::move(done));
  shard_.Post([done = std::move(done), why = WhyNotServing()]() mutable { done(std::move(why)); });
}

// A state that cannot be had here is no matter where this is the only copy of the log: what counts
// then is what is left of it. Elsewhere another replica leads, and this one begins
// anew, unless damage explains it, which is repaired first.
void Partition::OnStateChanged() {
  if (stopped_) return;
  ApplyTrims(commit_index());
  StateKeeper& state = appender_.state();
  if (!state.failure().ok() &&
      raft::IsSoleVoter(raft_->core().log().configuration(), options_.self))
    state.BeginWithWhatIsLeft();
  ReadAgain();
  WakeReaders();
  const bool failed = !state.failure().ok();
  if (std::exchange(state_failed_, failed) != failed) TellWhetherToLead();
  if (failed && log_->damaged_ranges().empty()) TellSuspect();
}

// --- Raft
// -----------------------------------------------------------------------------------------

void Partition::OnProposal(raft::ProposalResult result) {
  if (const auto* accepted = std::get_if<raft::ProposalAccepted>(&result.result);
      accepted != nullptr && Planted(Defect::kAcknowledgedWhenAccepted)) {
    result.result =
        raft::ProposalCommitted{accepted->index, accepted->base_offset, accepted->append_time};
  }
  if (!std::holds_alternative<raft::ProposalAccepted>(result.result)) {
    if (auto trim = trims_.extract(result.id); !trim.empty())
      return FinishTrim(std::move(trim.mapped()), result);
    if (retention_trim_ == result.id) {
      retention_trim_.reset();
      return ArmReview();
    }
  }
  appender_.OnProposal(result);
}

void Partition::OnCommitted(Index index, Offset high_watermark) {
  appender_.OnCommitted(index);
  ApplyTrims(index);
  if (review_timer_ == TimerId{}) ArmReview();
  ArmWatch();
  WakeReaders();
  OnDurable();
}

// A follower may hear that an entry is committed before its own disk has it.
void Partition::OnDurable() {
  appender_.OnCommitted(commit_index());
  if (options_.group == kMetadataGroup) WriteCommitIndex();
  const Index foldable = foldable_index();
  if (foldable <= foldable_told_) return;
  foldable_told_ = foldable;
  if (commit_listener_) commit_listener_(foldable);
  NoteClosedSegments();
}

// Frames carry the commit index of their time, so that of the last entry is in none. A broker that
// had removed a replica for that entry would begin it anew after a crash, under the same id.
// A journal that refuses the write has failed, or its directory is given up: that is told
// elsewhere.
void Partition::WriteCommitIndex() {
  const Index committed = std::min(commit_index(), raft_->core().durable_index());
  if (stopped_ || committed <= commit_written_) return;
  LogWrite write;
  write.commit_index = commit_written_ = committed;
  log_->Write(std::move(write), [self = self_, committed](const absl::Status&) {
    if (*self == nullptr || (*self)->stopped_) return;
    (*self)->commit_durable_ = std::max((*self)->commit_durable_, committed);
    (*self)->OnDurable();
  });
}

void Partition::OnRoleChange(const raft::RoleChange& change) {
  const NodeId leader = change.leader.node;
  if (noted_leader_ == options_.self.node && noted_leader_ != leader) {
    view_.ForgetLeader(options_.group, noted_leader_);
  } else if (noted_leader_ != NodeId{} && noted_leader_ != leader) {
    view_.DoubtLeader(options_.group, noted_leader_, true);
    doubted_leader_ = noted_leader_;
  }
  noted_leader_ = leader;
  if (leader != NodeId{}) view_.NoteLeader(options_.group, leader, change.term);
  role_since_ = clock_.Now();
  watch_.Clear();
  NoteLeaderKnown();
  ArmWatch();
  appender_.OnRoleChange(change);
  if (change.role != raft::Role::kLeader) {
    WakeAllReaders();
    if (leader_is_known()) WakeLeaderWaiters();
  }
}

void Partition::OnLeadershipConfirmed() {
  NoteLeaderKnown();
  WakeAllReaders();
  WakeLeaderWaiters();
  appender_.OnLeadershipConfirmed();
  ReviewRetention();
  ReviewMembers();
}

void Partition::WakeLeaderWaiters() {
  for (Task& wake : std::exchange(leader_waiters_, {})) shard_.Post(std::move(wake));
}

bool Partition::leader_is_known() const {
  const ReplicaId leader = raft_->core().leader();
  return leader == options_.self ? serving() : !leader.empty();
}

bool Partition::out_of_service() const {
  return !log_->suspicion().ok() &&
         !raft::IsSoleVoter(raft_->core().log().configuration(), options_.self);
}

absl::Status Partition::WhyNotServing() const {
  if (out_of_service()) return view_.NotLeader(options_.group);
  const ReplicaId leader = raft_->core().leader();
  if (leader.empty() || leader == options_.self)
    return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                     "the partition has no leader yet that has committed in its term");
  return view_.NotLeader(options_.group);
}

bool Partition::serving() const { return !stopped_ && raft_->core().leadership_confirmed(); }
LogBounds Partition::bounds() const {
  const Offset high_watermark =
      Planted(Defect::kReadsUncommitted) ? log_->end().next_offset : raft_->core().high_watermark();
  Offset last_stable = high_watermark;
  // What is not known yet is read before anybody gets committed records.
  if (appender_.state().current() && !Planted(Defect::kOpenShown)) {
    if (const auto first = FirstOpenTransaction(appender_.state().items()))
      last_stable = std::min(last_stable, first->first_offset);
  }
  return {log_->start().offset, last_stable, high_watermark};
}
Term Partition::leader_epoch() const { return raft_->core().term(); }
// Who asks for the leader of a suspect replica without one is to be told here that it is suspect.
NodeId Partition::leader() const {
  if (out_of_service()) return view_.LeaderOf(options_.group).value_or(ClusterView::Leader{}).node;
  const NodeId known = raft_->core().leader().node;
  return known == NodeId{} && !log_->suspicion().ok() ? options_.self.node : known;
}
Index Partition::commit_index() const { return raft_->core().commit_index(); }
// By the core's word. A log whose disk has failed goes on with the entries it has, also with those
// that the core was told to replace.
Index Partition::foldable_index() const {
  const Index held = std::min(commit_index(), raft_->core().durable_index());
  return options_.group == kMetadataGroup ? std::min(held, commit_durable_) : held;
}

// --- Who waits
// -------------------------------------------------------------------------------------

void Partition::AwaitLeader(Task wake) {
  if (stopped_ || leader_is_known() || !log_->suspicion().ok()) return shard_.Post(std::move(wake));
  leader_waiters_.push_back(std::move(wake));
}

void Partition::SetCommitListener(absl::AnyInvocable<void(Index)> listener) {
  commit_listener_ = std::move(listener);
}

}  // namespace varve::server
