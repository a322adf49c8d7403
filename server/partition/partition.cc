#include "server/partition/partition.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/cluster/clock_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/cluster/internal_topics.h"
#include "server/partition/index/indexed_replica.h"
#include "server/partition/insync_guard.h"
#include "server/partition/leadership_policy.h"
#include "server/partition/log/appender.h"
#include "server/partition/log/archiver.h"
#include "server/partition/log/local_replica.h"
#include "server/partition/log/partition_metrics.h"
#include "server/partition/log/partition_reader.h"
#include "server/partition/log/proposal_hold.h"
#include "server/partition/log_cleaner.h"
#include "server/partition/log_pin.h"
#include "server/partition/log_store_adapter.h"
#include "server/partition/log_verifier.h"
#include "server/partition/membership_reconciler.h"
#include "server/partition/partition_defect.h"
#include "server/partition/replica_events.h"
#include "server/partition/replica_health.h"
#include "server/partition/replica_repair.h"
#include "server/partition/replica_space.h"
#include "storage/lost_entries.h"

namespace varve::server {

Partition::Partition(PartitionOptions options, std::unique_ptr<storage::PartitionLog> log,
                     Executor& shard, const PartitionContext& context)
    : options_(std::move(options)),
      shard_(shard),
      view_(context.view),
      directory_(context.directory),
      log_(std::move(log)),
      log_store_(std::make_unique<LogStoreAdapter>(*log_, context.directory, shard,
                                                   context.recovery, context.throttle)),
      index_store_(context.index_store),
      first_election_(shard, context.clock),
      commit_written_(log_->commit_index()),
      hold_(context.hold) {
  PartitionMetrics* const metrics = context.metrics;
  appender_ = std::make_unique<Appender>(AppenderParts{
      options_.group, *log_, context.directory, shard_, context.clock, context.clock_watch, view_,
      metrics, context.enlister,
      [this](bool refused) { refused ? cleaner_->ArmReview() : ReviewRetention(); },
      [this] { OnStateChanged(); }, [this](ConfirmDone done) { ConfirmLeading(std::move(done)); },
      context.client_limits ? context.client_limits : std::make_shared<ClientLimits>(), hold_,
      [this](const AppendCondition& at) {
        return reader_->CheckWriterHistory({at.offset, at.leader_epoch});
      }});
  raft::CoreOptions core{options_.group, options_.self, limits::kMaxUncommittedBytes};
  core.seed = options_.seed;
  core.start_grace = true;
  core.prompt_commits = options_.group == kMetadataGroup;  // every broker acts on it
  if (options_.group >= kFirstQueuesPartition &&
      options_.group < kFirstQueuesPartition + kQueuesPartitions)
    core.floor_silence_ticks = LogCompactor::kQueueFloorSilenceTicks;
  raft_ =
      std::make_unique<raft::Group>(core, *log_store_, shard_, context.clock_watch.stamp_clock(),
                                    static_cast<raft::GroupListener&>(*this), context.peers,
                                    metrics == nullptr ? nullptr : &metrics->groups);
  appender_->SetGroup(*raft_);
  log_store_->SetInstallListener([this] {
    appender_->state().Restart(commit_index());
    if (replica_->tiered()) WakeState();
    if (indexed_ != nullptr) indexed_->index().OnLogReplaced();
    events_->OnSnapshotInstalled();
  });

  replica_ = std::make_unique<LocalReplica>(LocalReplica::Parts{
      options_.group, options_.self, *log_, *raft_, appender_->state(), view_, shard_,
      context.clock, context.directory.path(), context.throttle, context.archive});
  health_ = std::make_unique<ReplicaHealth>(*replica_, context.peers != nullptr);
  insync_ = std::make_unique<InsyncGuard>(*replica_, *health_);
  space_ = std::make_unique<ReplicaSpace>(*replica_, context.directory, *log_store_);
  leadership_ =
      std::make_unique<LeadershipPolicy>(*replica_, context.directory, context.clock_watch);
  verifier_ = std::make_unique<LogVerifier>(*replica_);
  members_ =
      std::make_unique<MembershipReconciler>(*replica_, *verifier_, context.reports, options_.goal);
  events_ = std::make_unique<ReplicaEvents>(*replica_, *leadership_, members_->goal());
  cleaner_ = std::make_unique<LogCleaner>(*replica_, *appender_, context.clock_watch, metrics,
                                          options_.policy);
  repair_ = std::make_unique<ReplicaRepair>(
      *replica_, ReplicaRepair::Parts{*log_store_, *appender_, *health_, cleaner_->policy(),
                                      members_->goal(), context.peers, context.recovery, metrics});
  reader_ = std::make_unique<PartitionReader>(
      *replica_, [this](absl::Status why) { return repair_->WhyUnreadable(std::move(why)); });
}

Partition::~Partition() { Stop(); }

// A suspect replica gets no ticks, so it neither votes nor leads.
void Partition::Start() {
  replica_->SetFirstOwnTerm(cleaner_->policy().first_own_term);
  ApplyTierPolicy();
  if (!log_->suspicion().ok()) return members_->ReportSuspect();
  ApplyIndexPolicy();
  // The setting may have been turned off while this broker was down.
  if (indexed_ == nullptr && index_store_ != nullptr) index_store_->Drop(options_.group);
  raft_->Start();
  RepairDamage();
  if (options_.leads_first && log_->end().last_index == Index{1}) CampaignFirst(30);
}

void Partition::ApplyIndexPolicy() {
  if (index_store_ == nullptr || replica_->stopped()) return;
  const bool wanted = cleaner_->policy().indexed && log_->suspicion().ok();
  if (wanted && indexed_ == nullptr)
    indexed_ = std::make_unique<IndexedReplica>(*replica_, *reader_, index_store_);
  if (indexed_ != nullptr) indexed_->index().SetEnabled(wanted);
}

// The other replicas of a new group may not exist yet, so the pre-vote is repeated. A candidate
// has reached a majority and waits for disks, which a new election would only delay.
void Partition::CampaignFirst(int attempts) {
  constexpr Nanos kAgain = 100 * kMillisecond;
  if (replica_->stopped() || attempts == 0 || replica_->leader_is_known()) return;
  const raft::Role role = raft_->core().role();
  if (role == raft::Role::kPreCandidate ||
      (role == raft::Role::kFollower && raft_->core().term() <= Term{1}))
    raft_->Give(raft::Campaign{});
  first_election_.Arm(kAgain, [this, attempts] { CampaignFirst(attempts - 1); });
}

// The Raft group takes its inputs in order, so it accepts no later append in the lower term.
void Partition::ReachLeastTerm() {
  if (raft_->core().role() == raft::Role::kLeader && leader_epoch() < cleaner_->policy().least_term)
    raft_->Give(raft::Campaign{cleaner_->policy().least_term});
}

void Partition::Stop() {
  if (replica_->stopped()) return;
  replica_->Stop();
  first_election_.Cancel();
  if (pin_ != nullptr) pin_->Release();
  members_->Stop();
  health_->Stop();
  if (noted_leader_ == options_.self.node) view_.ForgetLeader(options_.group, noted_leader_);
  if (doubted_leader_ != NodeId{}) view_.DoubtLeader(options_.group, doubted_leader_, false);
  repair_->Stop();
  raft_->Stop();
  appender_->Stop();
  insync_->Review();
  cleaner_->Stop();
  if (archiver_ != nullptr) archiver_->Reset();
  if (indexed_ != nullptr) indexed_->Stop();
  reader_->Stop();
  WakeLeaderWaiters();
}

// --- Appends

// This check comes before the one for space: a follower must name the leader even if it is full.
absl::Status Partition::WhyNotLeading() const {
  if (replica_->stopped()) return BrokerStopping();
  if (out_of_service()) return view_.NotLeader(options_.group);
  if (!log_->suspicion().ok()) return replica_->ForClient(log_->suspicion());
  return raft_->core().role() == raft::Role::kLeader ? absl::OkStatus()
                                                     : view_.NotLeader(options_.group);
}

// Both kinds of writers pass this check on the shard, so a mirror's batch never follows a client's.
absl::Status Partition::CheckAppend(const AppendOptions& options) {
  VARVE_CHECK(shard_.InExecutor());
  VARVE_RETURN_IF_ERROR(WhyNotLeading());
  const bool mirrored = cleaner_->policy().mirrored;
  if (!mirrored && options.mirror_offset)
    return MakeError(Reason::PROPOSAL_LOST, "the topic was promoted");
  if (mirrored && !options.mirror_offset)
    return MakeError(Reason::TOPIC_MIRRORED, "the topic is read-only while a mirror copies it");
  // The disks that are full may be those of the followers.
  absl::Status room = space_->CheckRoom();
  if (!room.ok()) ReviewArchive();
  return room;
}

void Partition::Append(FrameBuffer batch, uint32_t records, AppendDone done,
                       std::optional<Term> expected_term, AppendOptions options) {
  absl::Status why = CheckAppend(options);
  if (!why.ok()) return appender_->Refuse(std::move(done), std::move(why));
  appended_bytes_ += batch.payload_bytes();
  appender_->Append(std::move(batch), records, std::move(done), expected_term, std::move(options));
}

void Partition::AppendTransactional(std::string transactional_id, FrameBuffer batch,
                                    uint32_t records, AppendDone done, AppendOptions options) {
  absl::Status why = CheckAppend(options);
  if (!why.ok()) return appender_->Refuse(std::move(done), std::move(why));
  appended_bytes_ += batch.payload_bytes();
  appender_->AppendTransactional(std::move(transactional_id), std::move(batch), records,
                                 std::move(done), std::move(options));
}

// A marker is accepted on a full disk too, because readers and retention wait for it.
void Partition::Mark(const TransactionMarker& marker, AppendDone done) {
  VARVE_CHECK(shard_.InExecutor());
  if (absl::Status why = WhyNotLeading(); !why.ok())
    return appender_->Refuse(std::move(done), std::move(why));
  // A refused producer aborts its transaction, and that marker must not take an offset of the
  // source. A transaction can be open only if this broker has not yet learnt of the promotion.
  if (cleaner_->policy().mirrored) {
    absl::StatusOr<AppendOutcome> outcome = AppendOutcome{};
    if (!serving() || !WakeState() || FirstOpenTransaction(state().items()))
      outcome = MakeError(Reason::OFFSET_NOT_AVAILABLE, "the partition's state is not yet known");
    return PostReply(shard_, std::move(done), std::move(outcome));
  }
  appender_->Mark(marker, std::move(done));
}

void Partition::DescribeProducer(int64_t producer, ProducerDone done) {
  ConfirmLeading([this, producer, done = std::move(done)](const absl::Status& leads) mutable {
    if (!leads.ok()) return done(leads);
    serving() ? appender_->DescribeProducer(producer, std::move(done)) : done(WhyNotServing());
  });
}

void Partition::TrimTo(std::optional<Offset> before, TrimDone done) {
  VARVE_CHECK(shard_.InExecutor());
  if (hold_ != nullptr && hold_->held()) {
    return hold_->AwaitEnd(
        shard_, [this, alive = replica_->lifetime(), before, done = std::move(done)]() mutable {
          if (!alive.expired()) return TrimTo(before, std::move(done));
          done(MakeError(Reason::SHUTTING_DOWN, "the replica has stopped"));
        });
  }
  if (replica_->serving() && !replica_->KnowsStart().value_or(true))
    return reader_->AwaitState(
        [this, before, done = std::move(done)]() mutable { TrimTo(before, std::move(done)); });
  absl::Status why = replica_->ForClient(log_->suspicion());
  if (why.ok()) why = replica_->KnowsStart().status();
  if (why.ok()) why = reader_->CheckReadable({bounds().log_start, {}});
  if (why.ok()) return cleaner_->TrimTo(before, std::move(done));
  PostReply(shard_, std::move(done), std::move(why));
}

// If the derived state cannot be rebuilt and this is the only copy of the log, the state restarts
// from what is left. Otherwise another replica leads for now. This one gets its state past damaged
// entries with the help of the others, and is replaced if the failure has another cause.
void Partition::OnStateChanged() {
  if (replica_->stopped()) return;
  cleaner_->ApplyTrims(commit_index());
  StateKeeper& state = appender_->state();
  repair_->ReviewState();
  reader_->ReadAgain();
  reader_->WakeReaders();
  if (archiver_ != nullptr) {
    archiver_->OnStateChanged();
  } else if (archived() != nullptr) {
    // The settings no longer mention tiering, so only the state tells that there is an archive.
    ApplyTierPolicy();
    ReviewArchive();
  }
  const bool failed = !state.failure().ok();
  if (std::exchange(state_failed_, failed) != failed) leadership_->UpdateCore();
  if (failed && !replica_->is_sole_voter() && !storage::GapOf(state.failure()) &&
      log_->damaged_ranges().empty() && !repair_->StateAwaitsDisk())
    members_->ReportSuspect();
}

// --- Raft events

// A suspect replica takes no part in the group.
void Partition::Receive(std::vector<raft::Message> messages) {
  if (replica_->stopped() || !log_->suspicion().ok()) return;
  space_->Refresh();  // entries may be among them
  raft_->Receive(std::move(messages));
  insync_->Review();
}

void Partition::Hear(const raft::PeerNews& news) {
  if (replica_->stopped() || !log_->suspicion().ok()) return;
  raft_->Hear(news);
  health_->ArmWatch();
}

void Partition::MakeSuspect() {
  health_->NoteSuspect();
  raft_->Give(raft::DiskSuspect{});
  members_->ReportSuspect();
}

void Partition::OnProposal(raft::ProposalResult result) {
  if (Planted(Defect::kAcknowledgedWhenAccepted)) WronglyCommitIfAccepted(&result);
  const bool decides_state = appender_->IsStateChange(result.id) &&
                             !std::holds_alternative<raft::ProposalAccepted>(result.result);
  appender_->OnProposal(result);
  cleaner_->OnProposal(result);
  if (decides_state && archiver_ != nullptr) archiver_->OnStateProposal(result);
}

void Partition::OnCommitted(Index index, Offset /*high_watermark*/) {
  appender_->OnCommitted(index);
  cleaner_->OnCommitted(index);
  events_->OnCommitted();
  members_->ReplaceFullFollowers(cleaner_->trim_eraser());
  health_->ArmWatch();
  reader_->WakeReaders();
  OnDurable();
}

// A follower may learn that an entry is committed before its own disk has the entry.
void Partition::OnDurable() {
  appender_->OnCommitted(commit_index());
  insync_->Review();
  if (options_.group == kMetadataGroup) WriteCommitIndex();
  const Index foldable = foldable_index();
  if (foldable <= foldable_told_) return;
  foldable_told_ = foldable;
  if (commit_listener_) commit_listener_(foldable);
  if (indexed_ != nullptr) indexed_->index().OnFoldable();
  cleaner_->compactor().NoteClosedSegments();
}

// A journal frame carries the commit index of its time, so no frame says that the last entry is
// committed. A broker that had removed a replica because of that entry would create it again after
// a crash, under the same id. A failed write is ignored here because the journal reports it.
void Partition::WriteCommitIndex() {
  const Index committed = std::min(commit_index(), raft_->core().durable_index());
  if (replica_->stopped() || committed <= commit_written_) return;
  LogWrite write;
  write.commit_index = commit_written_ = committed;
  log_->Write(std::move(write), replica_->Guard([this, committed](const absl::Status&) {
    if (replica_->stopped()) return;
    replica_->NoteDurableCommit(committed);
    OnDurable();
  }));
}

void Partition::RecordCommitIndex() {
  const Index committed = std::min(commit_index(), raft_->core().durable_index());
  if (!replica_->stopped() && committed > log_->commit_index()) TellLogOfCommit(*log_, committed);
}

void Partition::OnRoleChange(const raft::RoleChange& change) {
  ReachLeastTerm();
  const NodeId leader = change.leader.node;
  role_since_ = replica_->clock().Now();
  if (noted_leader_ == options_.self.node && noted_leader_ != leader) {
    view_.ForgetLeader(options_.group, noted_leader_);
  } else if (noted_leader_ != NodeId{} && noted_leader_ != leader) {
    view_.DoubtLeader(options_.group, noted_leader_, true);
    doubted_leader_ = noted_leader_;
  }
  noted_leader_ = leader;
  if (leader != NodeId{}) view_.NoteLeader(options_.group, leader, change.term);
  health_->OnRoleChange();
  events_->OnRoleChange(change);
  appender_->OnRoleChange(change);
  reader_->OnRoleChange(change);
  if (archiver_ != nullptr) archiver_->Reset();
  insync_->Review();
  if (change.role != raft::Role::kLeader) {
    reader_->WakeAllReaders();
    if (replica_->leader_is_known()) WakeLeaderWaiters();
  }
}

void Partition::OnLeadershipConfirmed() {
  health_->NoteLeaderKnown();
  reader_->WakeAllReaders();
  WakeLeaderWaiters();
  appender_->OnLeadershipConfirmed();
  ReviewRetention();
  members_->Reconcile();
}

void Partition::WakeLeaderWaiters() {
  for (Task& wake : std::exchange(leader_waiters_, {})) shard_.Post(std::move(wake));
}

void Partition::AwaitLeader(Task wake) {
  if (replica_->stopped() || replica_->leader_is_known() || !log_->suspicion().ok())
    return shard_.Post(std::move(wake));
  leader_waiters_.push_back(std::move(wake));
}

void Partition::SetCommitListener(absl::AnyInvocable<void(Index)> listener) {
  commit_listener_ = std::move(listener);
}

// A suspect replica without a leader names itself, so that clients come here and learn the cause.
NodeId Partition::leader() const {
  if (out_of_service()) return view_.LeaderOf(options_.group).value_or(ClusterView::Leader{}).node;
  const NodeId known = raft_->core().leader().node;
  return known == NodeId{} && !log_->suspicion().ok() ? options_.self.node : known;
}

void Partition::ReadCommitted(Index from, size_t max_bytes, storage::PartitionLog::ReadDone done) {
  Index through = foldable_index();
  // A suspect log cannot tell whether a frame that verifies behind its damage was ever committed.
  if (!log_->suspicion().ok()) {
    for (const storage::DamagedRange& range : log_->damaged_ranges()) {
      if (range.last < from) continue;
      if (range.first <= from)
        return shard_.Post(
            [alive = replica_->lifetime(), why = range.why, done = std::move(done)]() mutable {
              if (!alive.expired()) done(MakeError(Reason::DATA_LOSS, why));
            });
      through = std::min(through, range.first - 1);
    }
  }
  log_->Read(from, through, max_bytes, std::move(done));
}

void Partition::NoteFoldFailure(absl::Status why) {
  health_->NoteFoldFailure(why);
  leadership_->NoteFoldFailure(std::move(why));
}

// --- Calls that a component answers

void Partition::Read(ReadPoint from, size_t max_bytes, Isolation isolation, ReadDone done) {
  reader_->Read(from, max_bytes, isolation, Markers::kHidden, std::move(done));
}
void Partition::ConfirmLeading(ConfirmDone done) { reader_->ConfirmLeading(std::move(done)); }
void Partition::OnRead(const raft::ReadResult& read) { reader_->OnRead(read); }

void Partition::SetPolicy(const LogPolicy& policy) {
  cleaner_->SetPolicy(policy);
  replica_->SetFirstOwnTerm(policy.first_own_term);
  ReachLeastTerm();
  ApplyTierPolicy();
  ApplyIndexPolicy();
  ReviewArchive();
}
void Partition::ReviewRetention() {
  cleaner_->ReviewRetention();
  ReviewArchive();
}
UnusedOffsets Partition::offset_gaps() const {
  return FindOffsetGaps(cleaner_->policy(), core().log().epochs(), log_->consistent_from())
      .Below(bounds().high_watermark);
}
Offset Partition::StartOfLastBytes(uint64_t bytes) const {
  return cleaner_->StartOfLastBytes(bytes);
}
uint64_t Partition::CompactNow() { return cleaner_->compactor().CompactNow(); }
CompactionBacklog Partition::compaction_backlog() const {
  return cleaner_->compactor().compaction_backlog();
}
void Partition::NoteFolded(Index durable) { cleaner_->compactor().NoteFolded(durable); }
void Partition::NoteApplied(Index applied) { cleaner_->compactor().NoteApplied(applied); }
void Partition::NoteLiveBytes(uint64_t bytes) { cleaner_->compactor().NoteLiveBytes(bytes); }
uint64_t Partition::apply_lag() const { return cleaner_->compactor().apply_lag(); }

void Partition::ReceivePiece(raft::PieceMessage piece) { repair_->ReceivePiece(std::move(piece)); }
void Partition::RepairDamage() { repair_->RepairDamage(); }
absl::StatusOr<bool> Partition::VerifyLog() { return verifier_->Check(); }
void Partition::SetAppliedValues(std::weak_ptr<AppliedValues> values) {
  repair_->SetAppliedValues(std::move(values));
}
void Partition::OnPrepareInstall(const raft::PrepareInstall& prepare) {
  repair_->OnPrepareInstall(prepare);
}
void Partition::OnStageInstall(const raft::StageInstall& stage) {
  cleaner_->ApplyTrims(commit_index());  // An earlier attempt may have lacked space.
  repair_->OnStageInstall(stage);
}

void Partition::ProposeConfiguration(const Configuration& next) {
  members_->ProposeConfiguration(next);
}
void Partition::SetGoal(ReplicaGoal goal) { members_->SetGoal(std::move(goal)); }

absl::Status Partition::TransferTo(NodeId node, const char* why) {
  return leadership_->TransferTo(node, why);
}
bool Partition::has_successor() const { return leadership_->has_successor(); }
absl::Status Partition::WouldLead() const { return leadership_->WouldLead(); }
void Partition::SetDiskSlow(bool slow) {
  leadership_->SetDiskSlow(slow);
  reader_->SetDiskSlow(slow);
}
uint64_t Partition::staged_bytes() const { return repair_->staged_bytes(); }
uint64_t Partition::TakeTrafficBytes() {
  return std::exchange(appended_bytes_, 0) + reader_->TakeDeliveredBytes();
}
void Partition::SetDraining(bool draining, const char* why) {
  leadership_->SetDraining(draining, why);
}
bool Partition::draining() const { return leadership_->draining(); }
void Partition::ReviewRoom() {
  space_->ReviewRoom();
  ReviewArchive();
}

v1::PartitionStatus Partition::Describe(const std::vector<ReplicaId>& placed) {
  return health_->Describe(placed);
}
std::vector<ReplicaStatus> Partition::DescribeReplicas() { return health_->DescribeReplicas({}); }
size_t Partition::VotersOutOfSync() const { return health_->VotersOutOfSync(); }
void Partition::AddConditions(std::vector<Condition>* out) {
  health_->AddConditions(out);
  verifier_->AddConditions(out);
  cleaner_->AddConditions(out);
  appender_->reached_limit().AddCondition(out);
  if (archiver_ != nullptr) archiver_->AddConditions(out);
  reader_->AddConditions(out);
  for (const auto& weak : condition_sources_)
    if (const auto source = weak.lock()) (*source)(out);
}
void Partition::AddConditionSource(std::weak_ptr<const ConditionSource> source) {
  std::erase_if(condition_sources_, [](const auto& weak) { return weak.expired(); });
  condition_sources_.push_back(std::move(source));
}
void Partition::NoteIfLimitReached(const absl::Status& result) {
  appender_->reached_limit().Note(result);
}

LogPin& Partition::pin() {
  if (pin_ == nullptr) pin_ = std::make_unique<LogPin>(*replica_, *cleaner_);
  return *pin_;
}

void Partition::HandOver() { replica_->HandOver(); }
const StateKeeper& Partition::state() const { return replica_->state(); }
EventSink& Partition::events() const { return view_.events(); }

bool Partition::serving() const { return replica_->serving(); }
bool Partition::out_of_service() const { return replica_->out_of_service(); }
absl::Status Partition::WhyNotServing() const { return replica_->WhyNotServing(); }
LogBounds Partition::bounds() const { return replica_->bounds(); }
Offset Partition::log_start() const { return replica_->log_start(); }
absl::StatusOr<bool> Partition::KnowsStart() const { return replica_->KnowsStart(); }
Term Partition::leader_epoch() const { return replica_->leader_epoch(); }
Index Partition::commit_index() const { return replica_->commit_index(); }
Index Partition::foldable_index() const { return replica_->foldable_index(); }

}  // namespace varve::server
