#include "raft/shell/group.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "raft/core/quorum.h"
#include "raft/group_observer.h"
#include "raft/shell/shell_defect.h"

namespace varve::raft {
namespace {

// One tick of the core, in which its timeouts are counted: with its defaults heartbeats are 100 ms
// apart, and a follower campaigns after 750 to 1,500 ms of silence.
constexpr Nanos kTickLength = 50 * kMillisecond;
// So long the packets of a process that is gone may take to arrive; if it lives after all, its
// groups hear it again then.
constexpr Nanos kDeafAfterLoss = 200 * kMillisecond;

// So many groups of a node tick together: one wake-up and one packet to each peer serve them all.
// The next ones have the next phase, so that thousands do not hold up their shard at one stroke.
// Nodes differ in phase as well, or replicas that drew the same timeout would split the votes.
constexpr uint64_t kGroupsInPhase = 128;
constexpr Nanos kPhaseStep = 19 * kMillisecond;
constexpr uint64_t kPhases = 50;  // then the steps repeat

// Between half a tick and one and a half from now: a tick that came late is not made up for at
// once.
MonoTime NextTick(MonoTime now, NodeId node, GroupId group) {
  const uint64_t steps = (node.value() + group.value() / kGroupsInPhase) % kPhases;
  const Nanos phase = static_cast<Nanos>(steps) * kPhaseStep;
  const MonoTime latest = now + kTickLength + kTickLength / 2;
  return latest - ((latest - MonoTime{}) + phase) % kTickLength;
}

CoreState StateOf(const LogStore& log) {
  CoreState state;
  state.hard_state = log.hard_state();
  state.start = log.start();
  state.end = log.end();
  state.commit_index = log.commit_index();
  state.configurations = log.configurations();
  state.ends = log.ends();
  state.epochs = log.epochs();
  state.floor = log.compacted();
  return state;
}

}  // namespace

Group::Group(CoreOptions options, LogStore& log, Executor& shard, const Clock& clock,
             GroupListener& listener, GroupPeers* peers, GroupMetrics* metrics)
    : log_(log),
      shard_(shard),
      clock_(clock),
      listener_(listener),
      peers_(peers),
      group_(options.group),
      core_(options, StateOf(log)),
      watch_(core_, clock, metrics) {}

Group::~Group() {
  shard_.Cancel(tick_timer_);
  if (told_) peers_->SetLeadership(group_, std::nullopt);
}

void Group::Start() {
  if (stopped_ || std::exchange(started_, true)) return;
  Observe([this](GroupObserver& observer) { observer.OnStart(group_, core_); });
  if (peers_ != nullptr) peers_->Ask(group_);
  ArmTickTimer();
}

// A quiescent leader ticks only once, when an absent follower stops holding back compaction.
std::optional<MonoTime> Group::TimeOfNextTick() const {
  const MonoTime now = clock_.Now();
  if (asleep()) {
    const std::optional<uint64_t> ticks = core_.TicksUntilFloorIsFreed();
    if (!ticks) return std::nullopt;
    return last_tick_.value_or(now) + static_cast<Nanos>(*ticks) * kTickLength;
  }
  const MonoTime from = pace_ == Pace::kDeferred ? std::max(now, traffic_.next_expected_by()) : now;
  return last_tick_ ? NextTick(from, core_.self().node, group_) : now;
}

// Only while the core waits for time: an idle leader without followers, and a group that is vouched
// for, cost no timer.
void Group::ArmTickTimer() {
  if (!started_ || stopped_ || tick_timer_ != TimerId{} || !core_.needs_tick()) return;
  const std::optional<MonoTime> when = TimeOfNextTick();
  if (!when) return;
  tick_timer_ = shard_.RunAt(*when, lifetime_.Guard([this] { OnTick(); }));
}

void Group::OnTick() {
  tick_timer_ = TimerId{};
  const MonoTime now = clock_.Now();
  const Nanos ticks = (now - std::exchange(last_tick_, now).value_or(now)) / kTickLength;
  if (LeaderIsVouchedFor()) inputs_.emplace_back(PeerAlive{core_.leader(), core_.term()});
  for (const auto& [id, follower] : core_.followers())
    if (IsConfirmed(id.node)) inputs_.emplace_back(PeerAlive{id, core_.term()});
  inputs_.emplace_back(Tick{.skipped = static_cast<uint64_t>(std::max<Nanos>(ticks - 1, 0))});
  Flush();
}

ProposalId Group::Propose(FrameBuffer payload, EntryKind kind, uint32_t records,
                          std::optional<Term> expected_term,
                          std::optional<Offset> expected_offset) {
  ++last_proposal_;
  if (stopped_) return last_proposal_;
  inputs_.emplace_back(raft::Propose{last_proposal_, kind, std::move(payload), records,
                                     expected_term, clock_.Wall(), expected_offset});
  PostFlush();
  return last_proposal_;
}

void Group::Receive(std::vector<Message> messages) {
  if (stopped_ || !started_) return;
  for (Message& message : messages) {
    if (message.from.node == lost_node_ &&
        (clock_.Now() < deaf_until_ || Planted(ShellDefect::kDeafForEver))) {
      watch_.OnDeafMessage();
      continue;
    }
    inputs_.emplace_back(raft::Receive{std::move(message)});
  }
  Flush();
}

void Group::Give(Input input) {
  if (stopped_) return;
  inputs_.push_back(std::move(input));
  PostFlush();
}

void Group::Stop() {
  if (std::exchange(stopped_, true)) return;
  if (std::exchange(told_, std::nullopt)) peers_->SetLeadership(group_, std::nullopt);
  shard_.Cancel(std::exchange(tick_timer_, TimerId{}));
  core_.Step(raft::Stop{});
  // What waits unseen goes through the halted core, which refuses it.
  for (Input& input : std::exchange(inputs_, {})) core_.Step(std::move(input));
  Effects effects = core_.TakeEffects();
  for (ProposalResult& result : effects.results) results_.push_back(std::move(result));
  DeliverResults();
}

void Group::PostFlush() {
  if (std::exchange(flush_posted_, true)) return;
  shard_.Post(lifetime_.Guard([this] {
    flush_posted_ = false;
    Flush();
  }));
}

void Group::Flush() {
  VARVE_CHECK(!delivering_, "the log called back from within a call");
  if (stopped_ || inputs_.empty()) return;
  // What the listener proposes meanwhile waits for a flush of its own, so that a listener which
  // proposes whenever it is called cannot keep the shard from its other tasks.
  for (Input& input : std::exchange(inputs_, {})) Step(std::move(input));
  Effects effects = core_.TakeEffects();
  watch_.OnEffects(effects);
  if (effects.committed && core_.role() == Role::kLeader) traffic_.NoteCommit(clock_.Now());
  if (started_)
    Observe([&](GroupObserver& observer) { observer.OnEffects(group_, core_, effects); });
  Deliver(std::move(effects));
  TellLeadership();
  SleepOrWake();
}

void Group::Step(Input input) {
  watch_.OnInput(input);
  if (started_) Observe([&](GroupObserver& observer) { observer.OnInput(group_, core_, input); });
  core_.Step(std::move(input));
}

// Stop may be called by any of the callbacks; after it only results are delivered, by it.
void Group::Deliver(Effects effects) {
  delivering_ = true;
  for (DiskOperation& operation : effects.disk) WriteToLog(std::move(operation));
  if (peers_ != nullptr && !effects.messages.empty()) peers_->Send(std::move(effects.messages));
  for (const LoadEntries& load : effects.loads) Load(load);
  for (ProposalResult& result : effects.results) results_.push_back(std::move(result));
  if (effects.role_change) listener_.OnRoleChange(*effects.role_change);
  if (effects.committed && !stopped_) {
    listener_.OnCommitted(*effects.committed, core_.high_watermark());
  }
  if (effects.leadership_confirmed && !stopped_) listener_.OnLeadershipConfirmed();
  DeliverResults();
  for (const ReadResult& read : effects.reads)
    if (!stopped_) listener_.OnRead(read);
  if (!stopped_) {
    for (const PrepareInstall& prepare : effects.prepare_installs)
      listener_.OnPrepareInstall(prepare);
    if (effects.stage_install) listener_.OnStageInstall(*effects.stage_install);
    for (const RefusedMessage& refused : effects.refused) listener_.OnRefusedMessage(refused);
  }
  delivering_ = false;
}

void Group::DeliverResults() {
  while (!results_.empty()) {
    ProposalResult result = std::move(results_.front());
    results_.pop_front();
    listener_.OnProposal(std::move(result));
  }
}

void Group::WriteToLog(DiskOperation operation) {
  auto done =
      lifetime_.Guard([this, sequence = operation.sequence, term = operation.term](
                          const absl::Status& status) { OnWritten(sequence, term, status); });
  if (Planted(ShellDefect::kWriteCountsAtOnce) && !operation.install)
    return log_.Write(std::move(operation.write), WronglyCompleteAtOnce(shard_, done));
  if (operation.install)
    return log_.Install(*operation.install, std::move(operation.write), std::move(done));
  log_.Write(std::move(operation.write), std::move(done));
}

// What cannot be read counts as not there: the follower is installed.
void Group::Load(const LoadEntries& load) {
  log_.Read(load.peer, load.from, load.max_bytes,
            lifetime_.Guard([this, load](absl::StatusOr<std::vector<Entry>> read) {
              if (stopped_) return;
              EntriesLoaded loaded{load.peer, load.from, {}};
              if (read.ok()) loaded.entries = *std::move(read);
              inputs_.emplace_back(std::move(loaded));
              Flush();
            }));
}

// Directly, without a hop: the log calls back in a task of the shard.
void Group::OnWritten(DiskSequence sequence, Term term, const absl::Status& status) {
  if (status.ok()) {
    inputs_.emplace_back(DiskDone{sequence, term});
  } else {
    inputs_.emplace_back(DiskFailed{});
  }
  Flush();
  if (status.ok() && !stopped_) listener_.OnDurable();
}

// --- The heartbeat of the node

// The node is told when this replica begins or ends to lead, who follows, and whether its
// heartbeats are to vouch for the group.
void Group::TellLeadership() {
  if (peers_ == nullptr || stopped_ || IsTold()) return;
  told_.reset();
  confirmed_.clear();
  if (core_.role() == Role::kLeader) {
    told_ = Leadership{core_.term(), {}, core_.vouchable()};
    for (const auto& [id, follower] : core_.followers()) told_->followers.push_back(id.node);
  }
  peers_->SetLeadership(group_, told_);
}

bool Group::IsTold() const {
  if (core_.role() != Role::kLeader) return !told_;
  const auto& followers = core_.followers();
  return told_ && told_->term == core_.term() && told_->vouched == core_.vouchable() &&
         std::equal(followers.begin(), followers.end(), told_->followers.begin(),
                    told_->followers.end(),
                    [](const auto& follower, NodeId node) { return follower.first.node == node; });
}

bool Group::LeaderIsVouchedFor() const {
  return vouched_ && core_.term() == vouched_->term && core_.leader().node == vouched_->node;
}

bool Group::IsConfirmed(NodeId node) const {
  return std::find(confirmed_.begin(), confirmed_.end(), node) != confirmed_.end();
}

bool Group::IsLive(NodeId node) const {
  return peers_ == nullptr || node == core_.self().node || peers_->IsLive(node);
}

// No campaign can succeed before another node is live.
bool Group::WaitsForMajority() const {
  return core_.long_without_leader() && !LeaderIsVouchedFor() &&
         !HasMajority(core_.log().configuration(),
                      [this](ReplicaId voter) { return IsLive(voter.node); });
}

// Node heartbeats cover a majority, and the other followers are on nodes that are down. A leader
// without that majority must tick, so that it steps down.
bool Group::FollowersNeedNoTicks() const {
  bool all_confirmed = true;
  for (const auto& [id, follower] : core_.followers()) {
    const bool absent = core_.IsAbsent(follower);
    if (absent ? IsLive(id.node) : !IsConfirmed(id.node)) return false;
    all_confirmed = all_confirmed && !absent;
  }
  if (all_confirmed) return !core_.followers().empty();
  return HasMajority(core_.log().configuration(), [this](ReplicaId voter) {
    return voter == core_.self() || (IsConfirmed(voter.node) && IsLive(voter.node));
  });
}

// A group is quiescent when a tick would only find out what the node heartbeats already say.
Group::Pace Group::NeededPace() const {
  if (WaitsForMajority()) return Pace::kAsleep;
  if (!core_.settled()) return Pace::kTicking;
  if (core_.role() == Role::kFollower) {
    const bool hears_leader = LeaderIsVouchedFor() && core_.ticks_without_leader() <= 1;
    return hears_leader ? Pace::kAsleep : Pace::kTicking;
  }
  if (!FollowersNeedNoTicks()) return Pace::kTicking;
  if (core_.quiet()) return Pace::kAsleep;
  return clock_.Now() < traffic_.next_expected_by() ? Pace::kDeferred : Pace::kTicking;
}

void Group::SleepOrWake() {
  const Pace pace = asleep() && Planted(ShellDefect::kNeverWakes) ? Pace::kAsleep : NeededPace();
  if (std::exchange(pace_, pace) != pace && tick_timer_ != TimerId{})
    shard_.Cancel(std::exchange(tick_timer_, TimerId{}));
  ArmTickTimer();
}

ReplicaId Group::ReplicaOn(NodeId node) const {
  if (core_.leader().node == node) return core_.leader();
  for (const auto& [id, follower] : core_.followers())
    if (id.node == node) return id;
  return {};
}

void Group::Hear(const PeerNews& news) {
  if (stopped_) return;
  switch (news.kind) {
    case PeerNews::Kind::kVouched:
      // A former leader's node says so until it knows better.
      if (!vouched_ || news.term >= vouched_->term) vouched_ = news;
      break;
    case PeerNews::Kind::kUnvouched:
      OnUnvouched(news);
      break;
    case PeerNews::Kind::kConfirmed:
      if (told_ && told_->vouched && told_->term == news.term && !IsConfirmed(news.node))
        confirmed_.push_back(news.node);
      break;
    case PeerNews::Kind::kSilent:
      // Its replica may have forgotten who leads: it is asked until it answers.
      std::erase(confirmed_, news.node);
      Give(HeartbeatNow{});
      break;
    case PeerNews::Kind::kLost:
      OnLost(news.node);
      break;
    case PeerNews::Kind::kLive:
      break;  // The group may have waited for this node.
    case PeerNews::Kind::kTookBytes:
      if (const ReplicaId peer = ReplicaOn(news.node); !peer.empty()) Give(PeerTookBytes{peer});
      break;
  }
  SleepOrWake();
}

// The leader was heard last when its node was, and the election timeout runs from then.
void Group::OnUnvouched(const PeerNews& news) {
  if (!vouched_ || vouched_->node != news.node || Planted(ShellDefect::kUnvouchedForgotten)) return;
  if (LeaderIsVouchedFor() && news.unheard > 0) {
    Give(PeerAlive{core_.leader(), core_.term()});
    Give(Tick{static_cast<uint64_t>(news.unheard / kTickLength)});
  }
  vouched_.reset();
}

void Group::OnLost(NodeId node) {
  const ReplicaId lost = ReplicaOn(node);
  if (lost.empty()) return;
  // Packets of the dead may still come, and would keep its followers waiting.
  lost_node_ = node;
  deaf_until_ = clock_.Now() + kDeafAfterLoss;
  Give(PeerLost{lost});
}

}  // namespace varve::raft
