#include "server/coordinator/group_coordinator.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/error.h"
#include "server/api/broker_service.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"

namespace varve::server {
namespace {

// How often silence is looked for, and new topics; and waiting heartbeats, while there are any.
constexpr Nanos kReviewInterval = 500 * kMillisecond;
constexpr Nanos kWaitingInterval = 50 * kMillisecond;
// Offsets of one transaction that are decided at once.
constexpr size_t kMarkBytes = 256 * limits::kKiB;
// What a heartbeat writes beside its subscription, and each name of that beside its bytes.
constexpr size_t kHeartbeatBytes = 512;
constexpr size_t kNameBytes = 4;

size_t BytesToWrite(const MemberHeartbeat& beat) {
  size_t bytes = kHeartbeatBytes + beat.client_id.size();
  if (!beat.subscription) return bytes;
  if (beat.epoch == GroupEpoch{}) bytes += kJoinWeightBytes;
  bytes += beat.subscription->pattern.size();
  for (const std::string& topic : beat.subscription->topics) bytes += kNameBytes + topic.size();
  return bytes;
}

}  // namespace

GroupCoordinator::GroupCoordinator(uint32_t number, Partition& partition,
                                   const GroupCoordinatorParts& parts)
    : number_(number),
      partition_(partition),
      parts_(parts),
      // No log tells of open transactions here: the permits of this term do.
      gate_({partition.group(), partition.shard(), parts.enlister,
             [] {
               static const StateItems kNone;
               return &kNone;
             }}),
      log_("the groups", partition, parts.store, parts.clock, parts.flusher, parts.flush_interval,
           MakeOwner()),
      monitor_({partition, log_, parts.clock, parts.catalogue, parts.topics, parts.counts,
                parts.memory}) {}

void GroupCoordinator::Stop() {
  monitor_.ChargeShareGroups(0);
  timer_.Cancel();
  cursors_.Stop();
  checker_.Stop();
  gate_.Clear(BrokerStopping());
  log_.Stop(BrokerStopping());
}

GroupCoordinator::Log::Owner GroupCoordinator::MakeOwner() {
  return {
      .load = [this](StoredFold& fold) -> absl::StatusOr<std::unique_ptr<GroupCore>> {
        classic_.FailAccepted(TermEnded());
        auto core = std::make_unique<GroupCore>(number_);
        core->SetWatched([this](const std::string& name) { return parts_.counts.HasOwn(name); });
        VARVE_RETURN_IF_ERROR(core->Attach(fold.NewReader()));
        Advance(*core, {parts_.clock.Now(), parts_.clock.Wall()});
        VARVE_RETURN_IF_ERROR(core->Begin(parts_.clock.Now(), parts_.topics.Now()));
        return core;
      },
      .prepare =
          [this](GroupCore& core, const GroupTimes& times) {
            core.SetTopics(times.now, parts_.topics.Now());
            Advance(core, times);
          },
      .settled = [this](GroupCore* core) { OnSettled(core); },
      .refused =
          [this](const absl::Status& why) {
            monitor_.ChargeShareGroups(0);
            WakeForTransactions(true);
            classic_.FailAccepted(why);
            heartbeats_.Fail(why);
          },
  };
}

void GroupCoordinator::Advance(GroupCore& core, const GroupTimes& times) const {
  if (parts_.memory != nullptr)
    core.SetShareBudget(
        std::min(parts_.memory->plan.share_groups / kGroupsPartitions, kMaxShareCoordinatorBytes));
  ClockWatch* const watch = parts_.clock_watch;
  const Nanos retention = parts_.catalogue.settings().Duration(ClusterSetting::kOffsetsRetention);
  core.Advance(times, watch == nullptr ? retention : watch->Extend(retention),
               [watch] { return watch == nullptr || watch->Check().empty(); });
}

void GroupCoordinator::OnSettled(GroupCore* core) {
  monitor_.ChargeShareGroups(core == nullptr ? 0 : core->share_bytes());
  if (core == nullptr) {
    classic_.FailAccepted(TermEnded());
  } else {
    const std::map<std::string, GroupCounts> counts = core->TakeCounts();
    monitor_.Count(*core, counts);
    for (const auto& [name, counted] : counts)
      if (counted.rebalances > 0 && core->groups().contains(name)) cursors_.NoteRebalance(name);
    heartbeats_.Wake(core->TakeNews(), parts_.clock.Now());
  }
  WakeForTransactions(false);
  ArmTimer();
  cursors_.Wake();
  checker_.Wake();
}

std::vector<CoordinatedGroup> GroupCoordinator::Look() {
  log_.Work();  // loads the groups, if nobody has asked since they were dropped
  return monitor_.Look();
}

// --- Transactions

absl::Status GroupCoordinator::TermEnded() {
  return MakeError(Reason::LEADER_UNKNOWN, "the coordinator of the group has changed");
}

// A permit holds only for the term in which it was requested, because another leader may have ended
// the transaction since.
AsyncStatus GroupCoordinator::ExecuteInTransaction(const OffsetTransaction& transaction,
                                                   bool verify_only, size_t bytes,
                                                   TransactionStep step) {
  VARVE_CO_ASSIGN_OR_RETURN(const Term term, log_.DecidingIn());
  if (std::exchange(permitted_in_, term) != term) gate_.Clear(TermEnded());
  // The step is queued within the call that grants the permit, so no marker can come in between.
  const Future<absl::Status> permit(partition_.shard());
  gate_.Enter(transaction.id, transaction.pair, permit.InlineSetter(), verify_only);
  VARVE_CO_RETURN_IF_ERROR(co_await permit);

  const uint64_t number = gate_.TransactionNumber(transaction.pair);
  const auto in_term = [&](GroupCore& core, const GroupTimes& times) {
    const absl::StatusOr<Term> now = log_.DecidingIn();
    return now.ok() && *now == term ? step(core, times, number) : TermEnded();
  };
  co_return co_await log_.Execute(bytes, in_term);
}

void GroupCoordinator::Mark(const TransactionMarker& marker,
                            absl::AnyInvocable<void(absl::Status)> done) {
  scope_.Start(EndTransaction(marker), std::move(done));
}

// A transaction with many offsets ends in several batches.
AsyncStatus GroupCoordinator::EndTransaction(TransactionMarker marker) {
  bool complete = false;
  const auto end_some = [&](GroupCore& core, const GroupTimes& times) {
    complete = core.EndTransaction(times, marker.pair, marker.outcome, kMarkBytes, marker.decision);
    return absl::OkStatus();
  };
  while (!complete) {
    // The permit is void from here on, and every commit that had it is ahead in the queue.
    gate_.Forget(marker.pair);
    VARVE_CO_RETURN_IF_ERROR(co_await log_.Execute(kMarkBytes, end_some));
    WakeForTransactions(true);
  }
  co_return absl::OkStatus();
}

void GroupCoordinator::AfterTransaction(Nanos max_wait, Task then) {
  waiting_for_transaction_.push_back({parts_.clock.Now() + max_wait, std::move(then)});
  ArmTimer();
}

// The tasks are posted, because they ask again and this runs within a round of the log.
void GroupCoordinator::WakeForTransactions(bool all) {
  const MonoTime now = parts_.clock.Now();
  for (WaitingForTransaction& one : std::exchange(waiting_for_transaction_, {})) {
    if (all || one.until <= now) {
      partition_.shard().Post(std::move(one.then));
    } else {
      waiting_for_transaction_.push_back(std::move(one));
    }
  }
}

// --- Kafka members

// A step that fails may still have released other members.
AsyncStatus GroupCoordinator::ExecuteClassic(size_t bytes, Log::Step step) {
  absl::Status result;
  std::vector<ClassicAnswer> released;
  const auto run = [&](GroupCore& core, const GroupTimes& times) {
    result = step(core, times);
    released = core.TakeClassicAnswers();
    return absl::OkStatus();
  };
  VARVE_CO_RETURN_IF_ERROR(co_await log_.Execute(bytes, run));
  for (ClassicAnswer& answer : released) classic_.Deliver(std::move(answer));
  co_return result;
}

void GroupCoordinator::AwaitClassic(size_t bytes, EnterBarrier enter,
                                    ClassicWaiters::Answer answer) {
  const ClassicTicket ticket = classic_.Add(std::move(answer));
  AskClassic<bool>(
      bytes,
      [this, ticket, enter = std::move(enter)](
          GroupCore& core, const GroupTimes& times) mutable -> absl::StatusOr<bool> {
        VARVE_RETURN_IF_ERROR(enter(core, times, ticket));
        classic_.MarkAccepted(ticket);
        return true;
      },
      [this, ticket](const absl::StatusOr<bool>& entered) {
        partition_.NoteIfLimitReached(entered.status());
        if (!entered.ok()) classic_.Deliver({ticket, entered.status()});
      });
}

// A term has one coordinator. The time tells the id from those of other clusters.
std::string GroupCoordinator::NewMemberId() {
  const auto time = static_cast<uint64_t>(parts_.clock.Wall().value());
  const uint64_t term = log_.DecidingIn().value_or(Term{}).value();
  return absl::StrCat(
      absl::Hex(time & 0xffff'ffff, absl::kZeroPad8), "-", absl::Hex(number_, absl::kZeroPad4), "-",
      absl::Hex(term >> 16, absl::kZeroPad4), "-", absl::Hex(term & 0xffff, absl::kZeroPad4), "-",
      absl::Hex(++member_ids_, absl::kZeroPad12));
}

// --- Heartbeats

void GroupCoordinator::Heartbeat(MemberHeartbeat beat, Nanos max_wait, uint64_t call,
                                 Answer<MemberAnswer> answer) {
  scope_.Start(AnswerHeartbeat(std::move(beat), max_wait, call), std::move(answer));
}

AsyncOr<MemberAnswer> GroupCoordinator::AnswerHeartbeat(MemberHeartbeat beat, Nanos max_wait,
                                                        uint64_t call) {
  MemberAnswer answer;
  const auto receive = [&](GroupCore& core, const GroupTimes& times) -> absl::Status {
    VARVE_ASSIGN_OR_RETURN(answer, core.Heartbeat(times, beat));
    return absl::OkStatus();
  };
  VARVE_CO_RETURN_IF_ERROR(co_await log_.Execute(BytesToWrite(beat), receive));
  if (answer.assignment || max_wait <= 0) co_return std::move(answer);

  // No change is missed before the wait begins, because members are woken only after a write.
  const Future<absl::StatusOr<bool>> woken(partition_.shard());
  const MonoTime until = parts_.clock.Now() + std::min(max_wait, LongestWait(beat));
  heartbeats_.Add({beat.group, beat.member}, {until, call, beat.session, woken.InlineSetter()});
  ArmTimer();
  // The core may get this heartbeat again after a later one, whose subscription must stand.
  beat.subscription.reset();
  VARVE_CO_ASSIGN_OR_RETURN(const bool changed, co_await woken);
  if (changed) VARVE_CO_RETURN_IF_ERROR(co_await log_.Execute(BytesToWrite(beat), receive));
  co_return std::move(answer);
}

// The client needs the answer in time to send the next heartbeat before its session ends.
Nanos GroupCoordinator::LongestWait(const MemberHeartbeat& beat) const {
  const GroupCore* core = log_.core();
  if (core == nullptr || !core->groups().contains(beat.group)) return 0;
  const auto& members = core->groups().at(beat.group).members;
  const auto at = members.find(beat.member);
  return at == members.end() ? 0 : at->second.subscription.session_timeout / 3;
}

void GroupCoordinator::Disconnected(const std::string& group, const std::string& member,
                                    uint64_t call) {
  const std::optional<uint64_t> session = heartbeats_.Cancel({group, member}, call);
  if (!session) return;
  log_.Submit([group, member, session](GroupCore& core, const GroupTimes& times) {
    core.Disconnected(times.now, group, member, *session);
  });
}

// A coordinator without members has no timer.
void GroupCoordinator::ArmTimer() {
  const GroupCore* core = log_.core();
  const bool waited_for =
      !heartbeats_.empty() || !classic_.empty() || !waiting_for_transaction_.empty();
  if (timer_.armed()) return;
  if (!waited_for && (core == nullptr || (!core->has_members() && !core->expiring()))) return;
  timer_.Arm(waited_for ? kWaitingInterval : kReviewInterval, [this] {
    if (!expiry_.running()) expiry_ = ExpireSessions();
  });
}

// A member whose heartbeat waits for a slow write is not silent. So the expiry joins the queue only
// when the log takes up requests again, and is then behind all that came during the write.
Async<void> GroupCoordinator::ExpireSessions() {
  const auto expire = [](GroupCore& core, const GroupTimes& times) {
    core.EndSilent(times.now);
    return absl::OkStatus();
  };
  AsyncStatus expired;
  const auto enqueue = [&](GroupCore&, const GroupTimes&) {
    expired = ExecuteClassic(0, expire);
    return absl::OkStatus();
  };
  absl::Status status = co_await log_.Execute(0, enqueue);
  if (expired.running()) status = co_await expired;
  status.IgnoreError();  // The next leader, or the next timer, tries again.
}

}  // namespace varve::server
