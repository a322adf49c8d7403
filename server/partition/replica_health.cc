#include "server/partition/replica_health.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/message_fields.h"
#include "server/cluster/cluster_view.h"
#include "server/partition/producers/state_keeper.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

// An ordinary election ends within this time and is not reported.
constexpr Nanos kLeaderlessPatience = kSecond;
// A follower counts as in sync until it has been behind for this long.
constexpr Nanos kBehindPatience = 2 * kSecond;
constexpr Nanos kLossReportedFor = 24 * 3600 * kSecond;
constexpr Nanos kTick = 50 * kMillisecond;

const char* RoleName(raft::Role role) {
  switch (role) {
    case raft::Role::kFollower:
      return "follower";
    case raft::Role::kPreCandidate:
    case raft::Role::kCandidate:
      return "candidate";
    case raft::Role::kLeader:
      return "leader";
  }
  return "follower";
}

ReplicaState StateOf(raft::ProgressState state) {
  switch (state) {
    case raft::ProgressState::kProbe:
      return ReplicaState::kProbe;
    case raft::ProgressState::kReplicate:
      return ReplicaState::kReplicate;
    case raft::ProgressState::kInstall:
      return ReplicaState::kInstall;
  }
  return ReplicaState::kNone;
}

const char* ConfigurationChangeName(const raft::Core& core) {
  const Configuration& now = core.log().configuration();
  if (!now.outgoing.empty()) return "joint";
  if (core.configurations().uncommitted) return "uncommitted";
  return now.learners.empty() ? "none" : "learning";
}

const char* MembershipName(Membership value) {
  switch (value) {
    case Membership::kVoter:
      return "voter";
    case Membership::kLearner:
      return "learner";
    case Membership::kLeaving:
      return "leaving";
    case Membership::kMissing:
      return "missing";
  }
  return "";
}

const char* ReplicaStateName(ReplicaState value) {
  switch (value) {
    case ReplicaState::kNone:
      return "none";
    case ReplicaState::kLeader:
      return "leader";
    case ReplicaState::kReplicate:
      return "replicate";
    case ReplicaState::kProbe:
      return "probe";
    case ReplicaState::kInstall:
      return "install";
  }
  return "";
}

void WriteReplica(const ReplicaStatus& in, v1::ReplicaStatus* out) {
  out->set_node(in.replica.node.value());
  out->set_epoch(in.replica.epoch.value());
  out->set_membership(MembershipName(in.membership));
  out->set_state(ReplicaStateName(in.state));
  out->set_live(in.live);
  out->set_in_sync(in.in_sync);
  out->set_match_index(in.match.value());
  out->set_commit_index(in.commit.value());
  out->set_lag_entries(in.lag_entries);
  out->set_lag_bytes(in.lag_bytes);
  out->set_behind_ms(ElapsedMs(in.behind));
  out->set_stalled_ms(ElapsedMs(in.stalled));
  out->set_full(in.full);
}

std::string WhyNotInSync(const ReplicaStatus& replica) {
  if (replica.membership == Membership::kMissing) return "is no member";
  if (!replica.live) return "its broker is unresponsive";
  if (replica.state == ReplicaState::kInstall) return "gets the log as files";
  return StrCat(replica.lag_entries, " entries behind");
}

// Whether the follower is behind by design, and its copy is not stuck. A partition that lacks a
// voter meanwhile is reported as under-replicated.
bool IsPlannedCopy(const LocalReplica& leader, const ReplicaStatus& follower) {
  constexpr Nanos kLongestStall = 300 * kSecond;
  constexpr Nanos kLongestCopy = 24 * 3600 * kSecond;
  if (follower.full || follower.stalled > kLongestStall || follower.behind > kLongestCopy)
    return false;
  // A learner of the metadata is a working broker, which needs its copy.
  if (follower.membership == Membership::kLearner) return leader.group() != kMetadataGroup;
  return leader.view().InMaintenance(follower.replica.node);
}

Condition LeaderlessCondition(const LocalReplica& replica, Nanos age, std::string cause) {
  Condition condition{ConditionCode::kLeaderless, age, std::move(cause), NodeId{}, replica.group()};
  for (const ReplicaId voter : replica.core().log().configuration().voters)
    if (!replica.view().IsLive(voter.node)) condition.awaited.push_back(voter.node);
  return condition;
}

// A state machine cannot continue behind a gap, as a consumer can.
std::string WithoutAdviceToSkip(const absl::Status& why) {
  const std::string advice = FactOf(why, Fact::kAdviceToSkip).value_or("");
  return std::string(MessageOf(ReplaceInMessage(why, advice, "")));
}

std::string AdviceOnMissingFile(const absl::Status& why) {
  const std::optional<storage::LogGap> gap = storage::GapOf(why);
  return StrCat("a segment file is missing",
                gap && gap->has_records()
                    ? StrCat(" with offsets ", gap->first_offset, " to ", gap->next_offset - 1)
                    : "",
                "; if no other replica has it, stop the broker and put the file back, or give it "
                "up by creating an empty file of that name; ");
}

std::string AdviceOnSilence(NodeId awaited) {
  if (awaited == NodeId{}) return "";
  return StrCat("the repair waits for the replica on node ", awaited,
                ", so start that broker or follow its conditions; ");
}

// No coordinator ends a transaction whose state was lost. A consumer that waits for one keeps the
// partition's state loaded.
void AddHangingTransaction(const LocalReplica& replica, std::vector<Condition>* out) {
  // A minute more than the longest native timeout. A Kafka producer may have a longer one, but its
  // transaction holds back consumers just the same.
  constexpr int64_t kHangingMs = 16 * 60'000LL;
  if (!replica.serving() || !replica.state().current()) return;
  const auto open = FirstOpenTransaction(replica.state().items());
  if (!open) return;
  const int64_t age_ms = replica.clock().Wall() - open->begun;
  if (age_ms <= kHangingMs) return;
  out->push_back({ConditionCode::kTransactionHanging, age_ms * kMillisecond,
                  StrCat("the transaction of producer ", open->pair.producer,
                         " is open from offset ", open->first_offset,
                         "; if 'varve txn list' shows it, its producer may still commit, and an "
                         "abort discards its records"),
                  NodeId{}, replica.group()});
}

}  // namespace

ReplicaHealth::ReplicaHealth(const LocalReplica& replica, bool has_peers)
    : replica_(replica),
      has_peers_(has_peers),
      role_since_(replica.clock().Now()),
      leaderless_since_(role_since_),
      watch_timer_(replica.shard(), replica.clock()) {
  if (!replica.log().suspicion().ok()) suspect_since_ = role_since_;
  if (!replica.log().damaged_ranges().empty()) damaged_since_ = role_since_;
}

void ReplicaHealth::Track(bool present, std::optional<MonoTime>* since) const {
  if (!present) {
    since->reset();
  } else if (!*since) {
    *since = replica_.clock().Now();
  }
}

void ReplicaHealth::NoteLeaderKnown() { Track(!replica_.leader_is_known(), &leaderless_since_); }
void ReplicaHealth::NoteSuspect() { Track(true, &suspect_since_); }

void ReplicaHealth::NoteDamage(bool damaged) {
  Track(damaged, &damaged_since_);
  if (damaged) return;
  unreadable_.clear();
  blocked_.clear();
  awaited_ = {};
}

void ReplicaHealth::NoteWithheld(const absl::Status& why) {
  withheld_ = why.ok() ? ""
                       : StrCat(
                             "; it is not replaced, because no other replica can read entries "
                             "that it may hold: ",
                             storage::IsFileMissing(why) ? AdviceOnMissingFile(why) : "",
                             WithoutAdviceToSkip(why));
}

void ReplicaHealth::NoteUnreadable(const absl::Status& why, bool everywhere, NodeId awaited) {
  awaited_ = awaited;
  const std::optional<storage::LogGap> gap = storage::GapOf(why);
  unreadable_.clear();
  if (gap && storage::IsFileMissing(why)) {
    unreadable_ = AdviceOnMissingFile(why);
    return;
  }
  if (!gap || !gap->has_records()) return;
  unreadable_ = StrCat("offsets ", gap->first_offset, " to ", gap->next_offset - 1);
  if (storage::IsReadFailure(why)) {
    unreadable_ +=
        " cannot be read from the disk, and are kept until it or another replica supplies them; ";
  } else if (!everywhere) {
    unreadable_ += " are damaged; ";
  } else if (replica_.group() >= kFirstTopicGroup) {
    unreadable_ += StrCat(" are damaged on every replica, and consumers can continue at offset ",
                          gap->next_offset, "; ");
  } else {
    unreadable_ +=
        " of this internal log are damaged on every replica, and a broker that has applied them "
        "writes them again after two minutes; ";
  }
}

void ReplicaHealth::NoteLoss(const absl::Status& why) {
  loss_ = why;
  loss_seen_ = replica_.clock().Now();
}

void ReplicaHealth::NoteFoldFailure(const absl::Status& why) {
  fold_failure_ = why;
  Track(!why.ok(), &fold_failed_since_);
}

void ReplicaHealth::OnRoleChange() {
  role_since_ = replica_.clock().Now();
  watch_.Clear();
  NoteLeaderKnown();
  ArmWatch();
}

void ReplicaHealth::ArmWatch() {
  if (replica_.stopped() || watch_timer_.armed() || replica_.core().followers().empty()) return;
  watch_timer_.Arm(ReplicaWatch::kInterval, [this] {
    if (watch_.Look(replica_.core(), replica_.view(), replica_.clock().Now())) ArmWatch();
  });
}

std::optional<MonoTime> ReplicaHealth::NotCurrentSince(ReplicaId follower) const {
  std::optional<MonoTime> since = watch_.BehindSince(follower);
  if (replica_.view().IsLive(follower.node)) return since;
  const MonoTime lost = replica_.view().LostSince(follower.node).value_or(role_since_);
  return since ? std::min(*since, lost) : lost;
}

// Agrees with the conditions but builds no text, so it is cheap enough for every scrape.
size_t ReplicaHealth::VotersOutOfSync() const {
  if (replica_.core().role() != raft::Role::kLeader) return 0;
  size_t out = 0;
  for (const ReplicaId voter : replica_.core().log().configuration().voters) {
    if (voter == replica_.self()) continue;
    const auto since = NotCurrentSince(voter);
    if (!replica_.view().IsLive(voter.node) ||
        (since && replica_.clock().Now() - *since > kBehindPatience))
      ++out;
  }
  return out;
}

// An estimate: the entries of the segment that holds `match` are taken to be of equal size.
uint64_t ReplicaHealth::BytesAbove(Index match) const {
  const std::vector<storage::SegmentSpan> segments = replica_.log().Segments();
  const Index last = replica_.core().end().last_index;
  uint64_t bytes = 0;
  for (size_t i = 0; i < segments.size(); ++i) {
    const Index first = segments[i].first_index;
    const Index end = i + 1 < segments.size() ? segments[i + 1].first_index : last + 1;
    if (end <= match + 1 || end <= first) continue;
    const double missing = static_cast<double>(end - std::max(first, match + 1));
    const double share = missing / static_cast<double>(end - first);
    bytes += static_cast<uint64_t>(share * static_cast<double>(segments[i].bytes));
  }
  return bytes;
}

ReplicaStatus ReplicaHealth::DescribeMember(ReplicaId member, Membership as) const {
  ReplicaStatus out;
  out.replica = member;
  out.membership = as;
  const raft::Core& core = replica_.core();
  if (member == replica_.self()) {
    out.state = ReplicaState::kLeader;
    out.live = true;
    out.in_sync = as == Membership::kVoter;
    out.match = core.durable_index();
    out.commit = core.commit_index();
    return out;
  }
  out.live = replica_.view().IsLive(member.node);
  const auto at = core.followers().find(member);
  if (at == core.followers().end()) return out;
  const raft::Progress& progress = at->second;
  out.state = StateOf(progress.state);
  out.match = progress.match;
  out.commit = progress.known_commit;
  out.full = progress.room != raft::Room::kFree;
  const Index last = core.end().last_index;
  if (progress.match < last) {
    out.lag_entries = last - progress.match;
    out.lag_bytes = BytesAbove(progress.match);
    out.stalled = static_cast<Nanos>(progress.ticks_no_news) * kTick;
  }
  if (const auto since = NotCurrentSince(member)) out.behind = replica_.clock().Now() - *since;
  // A quiescent group counts no ticks while it waits for a broker.
  if (!out.live && out.lag_entries > 0) out.stalled = std::max(out.stalled, out.behind);
  out.in_sync = as == Membership::kVoter && out.live && out.behind <= kBehindPatience;
  return out;
}

std::vector<ReplicaStatus> ReplicaHealth::DescribeMembers(
    const std::vector<ReplicaId>& placed) const {
  const Configuration& now = replica_.core().log().configuration();
  std::vector<ReplicaStatus> out;
  out.reserve(now.voters.size() + now.learners.size());
  for (const ReplicaId member : now.voters)
    out.push_back(DescribeMember(member, Membership::kVoter));
  for (const ReplicaId member : now.learners)
    out.push_back(DescribeMember(member, Membership::kLearner));
  for (const ReplicaId member : now.outgoing)
    if (std::ranges::count(now.voters, member) == 0 &&
        std::ranges::count(now.learners, member) == 0)
      out.push_back(DescribeMember(member, Membership::kLeaving));
  for (const ReplicaId wanted : placed)
    if (std::ranges::count(out, wanted, &ReplicaStatus::replica) == 0)
      out.push_back(DescribeMember(wanted, Membership::kMissing));
  std::ranges::sort(out, {}, &ReplicaStatus::replica);
  return out;
}

std::vector<ReplicaStatus> ReplicaHealth::DescribeReplicas(const std::vector<ReplicaId>& placed) {
  const raft::Core& core = replica_.core();
  if (core.role() != raft::Role::kLeader || !replica_.log().suspicion().ok()) return {};
  if (watch_.Look(core, replica_.view(), replica_.clock().Now())) ArmWatch();
  return DescribeMembers(placed);
}

v1::PartitionStatus ReplicaHealth::Describe(const std::vector<ReplicaId>& placed) {
  const raft::Core& core = replica_.core();
  const bool suspect = !replica_.log().suspicion().ok();
  v1::PartitionStatus out;
  out.set_group_id(replica_.group().value());
  out.set_node(replica_.self().node.value());
  out.set_epoch(replica_.self().epoch.value());
  out.set_role(suspect ? "suspect" : RoleName(core.role()));
  out.set_term(core.term().value());
  out.set_leader_node(core.leader().node.value());
  out.set_serving(replica_.serving());
  const LogBounds now = replica_.bounds();
  out.set_log_start(now.log_start.value());
  out.set_high_watermark(now.high_watermark.value());
  out.set_log_end(core.end().next_offset.value());
  out.set_size_bytes(replica_.log().size_bytes());
  out.set_local_start(replica_.local_start().value());
  if (const auto& list = replica_.archived()) out.set_remote_bytes(list->bytes());
  out.set_commit_index(core.commit_index().value());
  out.set_durable_index(core.durable_index().value());
  out.set_last_index(core.end().last_index.value());
  out.set_damaged_ranges(static_cast<uint32_t>(replica_.log().damaged_ranges().size()));
  if (suspect || core.role() != raft::Role::kLeader) return out;
  const std::vector<ReplicaStatus> replicas = DescribeReplicas(placed);
  for (const ReplicaStatus& replica : replicas) WriteReplica(replica, out.add_replicas());
  out.set_configuration_change(ConfigurationChangeName(core));
  const size_t wanted = placed.empty() ? core.log().configuration().voters.size() : placed.size();
  const auto in_sync = std::ranges::count_if(replicas, &ReplicaStatus::in_sync);
  out.set_under_replicated(static_cast<size_t>(in_sync) < wanted);
  // A status request must not load the state of an idle partition.
  const StateKeeper& state = replica_.state();
  if (!state.current()) return out;
  out.set_last_stable_offset(now.last_stable.value());
  if (const auto first = FirstOpenTransaction(state.items()); first && first->pair.exists()) {
    out.set_holding_producer_id(first->pair.producer);
    out.set_holding_producer_epoch(static_cast<uint32_t>(first->pair.epoch));
  }
  return out;
}

// A learner holds no elections and would follow a dead leader forever, so liveness counts too.
std::optional<MonoTime> ReplicaHealth::LeaderlessSince() const {
  const NodeId leader = replica_.core().leader().node;
  if (leaderless_since_ || leader == NodeId{} || leader == replica_.self().node || !has_peers_ ||
      replica_.view().IsLive(leader))
    return leaderless_since_;
  return replica_.view().LostSince(leader).value_or(role_since_);
}

std::string ReplicaHealth::WhyLeaderless() const {
  const raft::Core& core = replica_.core();
  if (core.role() == raft::Role::kLeader)
    return StrCat("node ", replica_.self().node, " was elected in term ", replica_.leader_epoch(),
                  " and has committed nothing in it: no majority acknowledges");
  if (!core.leader().empty())
    return StrCat("the leader that node ", replica_.self().node, " knows, node ",
                  core.leader().node, ", is unresponsive, and no replica has taken over");
  return StrCat("node ", replica_.self().node, " knows no leader in term ", replica_.leader_epoch(),
                ": no majority of its voters is reachable from here");
}

void ReplicaHealth::AddConditions(std::vector<Condition>* out) {
  const MonoTime now = replica_.clock().Now();
  const auto add = [&](ConditionCode code, MonoTime since, std::string cause, NodeId node) {
    out->push_back({code, now - since, std::move(cause), node, replica_.group()});
  };
  const absl::Status suspicion = replica_.log().suspicion();
  if (!suspicion.ok()) {
    if (!suspect_since_) suspect_since_ = now;
    return add(ConditionCode::kSuspect, *suspect_since_, StrCat(MessageOf(suspicion), withheld_),
               replica_.self().node);
  }
  if (const absl::Status& failure = replica_.state().failure(); storage::IsFileMissing(failure)) {
    add(ConditionCode::kDamaged, damaged_since_.value_or(role_since_),
        StrCat("the replica on node ", replica_.self().node,
               " cannot serve without its producer state, for which ", AdviceOnMissingFile(failure),
               WithoutAdviceToSkip(failure)),
        replica_.self().node);
  } else if (const auto damaged = replica_.log().damaged_ranges(); !damaged.empty()) {
    if (!damaged_since_) damaged_since_ = now;
    add(ConditionCode::kDamaged, *damaged_since_,
        StrCat(unreadable_, blocked_, AdviceOnSilence(awaited_), "entries ", damaged.front().first,
               " to ", damaged.front().last, " on node ", replica_.self().node,
               " do not verify: ", damaged.front().why),
        replica_.self().node);
  }
  if (const std::optional<storage::LogGap> lost = storage::GapOf(loss_);
      !loss_.ok() && (!lost || lost->next_offset > replica_.log_start()) &&
      now - loss_seen_ < kLossReportedFor)
    add(ConditionCode::kRecordsLost, loss_seen_, std::string(MessageOf(loss_)),
        replica_.self().node);
  if (fold_failed_since_)
    add(ConditionCode::kFoldFailed, *fold_failed_since_,
        StrCat("node ", replica_.self().node,
               " cannot apply this log: ", WithoutAdviceToSkip(fold_failure_)),
        replica_.self().node);
  if (replica_.stopped()) return;
  if (const auto since = LeaderlessSince(); since && now - *since > kLeaderlessPatience)
    out->push_back(LeaderlessCondition(replica_, now - *since, WhyLeaderless()));
  if (replica_.core().role() == raft::Role::kLeader) AddReplicationConditions(now, out);
  AddHangingTransaction(replica_, out);
}

void ReplicaHealth::AddReplicationConditions(MonoTime now, std::vector<Condition>* out) {
  if (watch_.Look(replica_.core(), replica_.view(), now)) ArmWatch();
  std::string missing;
  std::vector<NodeId> awaited;
  Nanos oldest = 0;
  size_t voters = 0, in_sync = 0;
  for (const ReplicaStatus& replica : DescribeMembers({})) {
    const bool votes = replica.membership == Membership::kVoter;
    voters += votes ? 1 : 0;
    in_sync += replica.in_sync ? 1 : 0;
    if (replica.in_sync || replica.state == ReplicaState::kLeader) continue;
    const NodeId node = replica.replica.node;
    if (votes) {
      missing +=
          StrCat(missing.empty() ? "" : ", ", "node ", node, " (", WhyNotInSync(replica), ")");
      oldest = std::max(oldest, replica.behind);
      awaited.push_back(node);
    }
    // A learner that keeps up is not reported as catching up.
    if (!replica.live || replica.behind <= kBehindPatience) continue;
    out->push_back(
        {IsPlannedCopy(replica_, replica) ? ConditionCode::kPlannedCopy
                                          : ConditionCode::kCatchingUp,
         replica.behind,
         StrCat("node ", node, ": ", WhyNotInSync(replica), ", about ", replica.lag_bytes,
                " bytes; no progress for ", replica.stalled / kMillisecond, " ms"),
         node, replica_.group()});
  }
  if (missing.empty()) return;
  out->push_back({ConditionCode::kUnderReplicated, oldest,
                  StrCat(in_sync, " of ", voters, " replicas in sync; not: ", missing), NodeId{},
                  replica_.group()});
  out->back().awaited = std::move(awaited);
}

}  // namespace varve::server
