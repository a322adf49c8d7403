#include "server/coordinator/group_coordinator.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/broker_service.h"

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
// The letters of the last member's records are normally written within this time.
constexpr Nanos kUnattendedPatience = 5 * kSecond;

constexpr EventKind kGroupRebalance{"group_rebalance", EventLevel::kInfo, "a group rebalances"};
constexpr EventKind kGroupRecordsLost{"group_records_lost", EventLevel::kWarn,
                                      "records were deleted before a group had read them",
                                      EventAudience::kOperators};

Event GroupRebalanceEvent(const std::string& group, const RebalanceCause& cause) {
  Event event(kGroupRebalance, std::string(cause.reason));
  event.Group(group);
  if (!cause.member.empty())
    event.Detail("member", cause.member).Detail("client_id", cause.client_id);
  return event;
}

bool HasUnattendedDeadLetters(const Group& group, const TopicTable& topics) {
  const auto awaits_letter = [](const StoredShareRange& range) {
    return range.state == StoredRecordState::kExhausted ||
           range.state == StoredRecordState::kRejected;
  };
  return std::ranges::any_of(group.windows, [&](const auto& window) {
    const TopicId topic = window.first.topic;
    const auto reads = [topic](const auto& member) { return member.second.topics.contains(topic); };
    return topics.partitions.contains(topic) && std::ranges::none_of(group.members, reads) &&
           std::ranges::any_of(window.second.progress.ranges, awaits_letter);
  });
}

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
      conditions_(std::make_shared<Partition::ConditionSource>(
          [this](std::vector<Condition>* out) { AddConditions(out); })) {
  partition.AddConditionSource(conditions_);
}

GroupCoordinator::~GroupCoordinator() { ForgetCounts(counted_); }

void GroupCoordinator::Stop() {
  Charge(0);
  timer_.Cancel();
  cursors_.Stop();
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
            Charge(0);
            WakeForTransactions(true);
            classic_.FailAccepted(why);
            for (auto& [name, waiting] : std::exchange(waiting_, {})) waiting.answer(why);
          },
  };
}

void GroupCoordinator::Advance(GroupCore& core, const GroupTimes& times) const {
  if (parts_.memory != nullptr)
    core.SetShareBudget(
        std::min(parts_.memory->plan.share_groups / kGroupsPartitions, kMaxShareCoordinatorBytes));
  ClockWatch* const watch = parts_.clock_watch;
  const Nanos retention = parts_.offsets_retention;
  core.Advance(times, watch == nullptr ? retention : watch->Extend(retention),
               [watch] { return watch == nullptr || watch->Check().empty(); });
}

void GroupCoordinator::OnSettled(GroupCore* core) {
  Charge(core == nullptr ? 0 : core->share_bytes());
  if (core == nullptr) classic_.FailAccepted(TermEnded());
  if (core != nullptr) Count(*core);
  if (core != nullptr) WakeWaiting(*core);
  WakeForTransactions(std::exchange(transaction_ended_, false));
  ArmTimer();
  cursors_.Wake();
}

// Only a member's fetch makes a partition's new leader load a window and write its dead letters.
void GroupCoordinator::AddConditions(std::vector<Condition>* out) {
  const auto before = std::exchange(unattended_since_, {});
  const GroupCore* const core = log_.deciding();
  if (core == nullptr) return;
  const MonoTime now = parts_.clock.Now();
  for (const auto& [name, settings] : core->settings()) {
    const auto group = core->groups().find(name);
    if (settings.delivery.dead_letter_topic.empty() || group == core->groups().end() ||
        !HasUnattendedDeadLetters(group->second, *parts_.topics.Now()))
      continue;
    const MonoTime since = unattended_since_[name] = before.contains(name) ? before.at(name) : now;
    if (now - since >= kUnattendedPatience)
      out->push_back({ConditionCode::kDeadLettersBlocked, now - since,
                      absl::StrCat("share group \"", EscapeText(name),
                                   "\" has failed records without dead letters, and no member "
                                   "reads their topic; start one, so that they are written"),
                      NodeId{}, partition_.group()});
  }
}

// --- Transactions
// ---------------------------------------------------------------------------------

absl::Status GroupCoordinator::TermEnded() {
  return MakeError(Reason::LEADER_UNKNOWN, "the coordinator of the group has changed");
}

// Nothing is committed in the transaction from now on: its permit is void, and what was permitted
// before comes before this in the queue.
void GroupCoordinator::Mark(const TransactionMarker& marker,
                            absl::AnyInvocable<void(absl::Status)> done) {
  gate_.Forget(marker.pair);
  Ask<bool>(
      kMarkBytes,
      [marker](GroupCore& core, const GroupTimes& times) -> absl::StatusOr<bool> {
        return core.EndTransaction(times, marker.pair, marker.outcome, kMarkBytes, marker.decision);
      },
      [this, marker, done = std::move(done)](const absl::StatusOr<bool>& all) mutable {
        if (!all.ok()) return done(all.status());
        transaction_ended_ = true;
        if (*all) return done(absl::OkStatus());
        Mark(marker, std::move(done));
      });
}

void GroupCoordinator::AfterTransaction(Nanos max_wait, Task then) {
  waiting_for_transaction_.push_back({parts_.clock.Now() + max_wait, std::move(then)});
  ArmTimer();
}

// Posted: who was woken may ask within the round of the log that woke it.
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
// -----------------------------------------------------------------------------------

void GroupCoordinator::Heartbeat(MemberHeartbeat beat, Nanos max_wait, uint64_t call,
                                 Answer<MemberAnswer> answer) {
  auto asked = std::make_shared<MemberHeartbeat>(std::move(beat));
  Ask<MemberAnswer>(
      BytesToWrite(*asked),
      [asked](GroupCore& core, const GroupTimes& times) { return core.Heartbeat(times, *asked); },
      [this, asked, max_wait, call,
       answer = std::move(answer)](absl::StatusOr<MemberAnswer> got) mutable {
        if (!got.ok() || got->assignment || max_wait <= 0) return answer(std::move(got));
        Wait(std::move(*asked), max_wait, call, *std::move(got), std::move(answer));
      });
}

// The client needs the answer in time to send the next one before its session ends.
Nanos GroupCoordinator::LongestWait(const std::string& group, const std::string& member) const {
  const GroupCore* core = log_.core();
  if (core == nullptr || !core->groups().contains(group)) return 0;
  const Group* known = &core->groups().at(group);
  const auto at = known->members.find(member);
  return at == known->members.end() ? 0 : at->second.subscription.session_timeout / 3;
}

// A member has one heartbeat at a time: a later one replaces it.
void GroupCoordinator::Wait(MemberHeartbeat beat, Nanos max_wait, uint64_t call,
                            MemberAnswer nothing_new, Answer<MemberAnswer> answer) {
  max_wait = std::min(max_wait, LongestWait(beat.group, beat.member));
  beat.subscription.reset();  // it is heard once more with the news, perhaps behind a later one
  MemberName name{beat.group, beat.member};
  if (auto former = waiting_.extract(name); !former.empty())
    former.mapped().answer(std::move(former.mapped().nothing_new));
  waiting_.emplace(std::move(name), Waiting{std::move(beat), parts_.clock.Now() + max_wait, call,
                                            std::move(nothing_new), std::move(answer)});
  ArmTimer();
}

// A later heartbeat of the member may have come by another connection.
void GroupCoordinator::Disconnected(const std::string& group, const std::string& member,
                                    uint64_t call) {
  const auto waiting = waiting_.find({group, member});
  if (waiting == waiting_.end() || waiting->second.call != call) return;
  const uint64_t session = waiting->second.beat.session;
  waiting_.erase(waiting);
  Ask<bool>(
      0,
      [group, member, session](GroupCore& core, const GroupTimes& times) {
        core.Disconnected(times.now, group, member, session);
        return true;
      },
      [](const absl::StatusOr<bool>&) {});
}

void GroupCoordinator::WakeWaiting(GroupCore& core) {
  for (const MemberName& name : core.TakeNews()) {
    auto waiting = waiting_.extract(name);
    if (!waiting.empty())
      Heartbeat(std::move(waiting.mapped().beat), 0, 0, std::move(waiting.mapped().answer));
  }
  const MonoTime now = parts_.clock.Now();
  std::vector<MemberName> over;
  for (const auto& [name, waiting] : waiting_)
    if (waiting.until <= now) over.push_back(name);
  for (const MemberName& name : over) {
    auto waiting = waiting_.extract(name);
    if (!waiting.empty()) waiting.mapped().answer(std::move(waiting.mapped().nothing_new));
  }
}

// A coordinator without members has no timer.
void GroupCoordinator::ArmTimer() {
  const GroupCore* core = log_.core();
  const bool waited_for =
      !waiting_.empty() || !classic_.empty() || !waiting_for_transaction_.empty();
  if (timer_.armed()) return;
  if (!waited_for && (core == nullptr || (!core->has_members() && !core->expiring()))) return;
  const Nanos interval = waited_for ? kWaitingInterval : kReviewInterval;
  timer_.Arm(interval, [this] { Review(); });
}

// Whoever sent a heartbeat that waits for a slow write is not silent. So this asks twice: the
// second time behind all that came during the write.
void GroupCoordinator::Review() {
  if (std::exchange(reviewing_, true)) return;
  const auto over = [this](const absl::StatusOr<bool>&) { reviewing_ = false; };
  const auto end_silent = [](GroupCore& core, const GroupTimes& times) {
    core.EndSilent(times.now);
    return true;
  };
  Ask<bool>(
      0,
      [this, end_silent, over](GroupCore&, const GroupTimes&) {
        AskClassic<bool>(0, end_silent, over);
        return true;
      },
      over);
}

// --- Metrics
// --------------------------------------------------------------------------------------

// Called when what is counted is durable.
void GroupCoordinator::Count(GroupCore& core) {
  for (const auto& [name, counts] : core.TakeCounts()) {
    for (const RebalanceCause& cause : counts.causes)
      partition_.events().Emit(GroupRebalanceEvent(name, cause));
    if (!core.groups().contains(name)) {
      counted_.erase(name);
      ForgetCounts({name});
      continue;
    }
    if (counts.rebalances > 0) cursors_.NoteRebalance(name);
    const std::shared_ptr<GroupMetrics> cells = CellsOf(name, core.groups().at(name));
    for (const auto& [partition, records] : counts.records_lost) {
      ReportLoss(name, partition, records);
      if (!parts_.counts.HasOwn(name)) cells->records_lost.Add(static_cast<uint64_t>(records));
    }
    if (!parts_.counts.HasOwn(name)) cells->dead_letters.Add(counts.dead_letters);
    cells->rebalances.Add(counts.rebalances);
    cells->commits.Add(counts.commits);
    cells->members_expired.Add(counts.members_expired);
  }
}

// A group's own series has its stored counts of lost records and dead letters, so that they still
// show when the broker that counted them has stopped before a scrape.
std::shared_ptr<GroupMetrics> GroupCoordinator::CellsOf(const std::string& name,
                                                        const Group& group) {
  counted_.insert(name);
  std::shared_ptr<GroupMetrics> cells = parts_.counts.Of(name);
  const auto raise = [&](Counter& cell, uint64_t stored) {
    const uint64_t shown = cell.value();
    if (stored > shown && parts_.counts.HasOwn(name)) cell.Add(stored - shown);
  };
  raise(cells->records_lost, group.records_lost);
  raise(cells->dead_letters, group.dead_letters.count);
  return cells;
}

void GroupCoordinator::ReportLoss(const std::string& group, const TopicPartition& partition,
                                  int64_t records) {
  const TopicRef topic = parts_.catalogue.FindById(partition.topic);
  if (!topic) return;
  Event event(kGroupRecordsLost, "retention or a trim passed the group's position");
  event.Group(group)
      .Detail("source", StrCat(topic->name, "/", partition.partition))
      .Detail("records", records);
  partition_.events().Emit(event);
}

void GroupCoordinator::Charge(size_t share_bytes) {
  if (parts_.memory == nullptr || share_bytes == charged_) return;
  parts_.memory->share_groups += share_bytes;
  parts_.memory->share_groups -= std::exchange(charged_, share_bytes);
}

void GroupCoordinator::ForgetCounts(const std::set<std::string>& groups) {
  for (const std::string& name : groups) parts_.counts.Forget(name);
}

std::vector<CoordinatedGroup> GroupCoordinator::Look() {
  log_.Work();  // loads the groups, if nobody has asked since they were dropped
  std::vector<CoordinatedGroup> out;
  std::set<std::string> gone = std::exchange(counted_, {});
  if (const GroupCore* core = log_.deciding()) {
    if (core->unloaded_groups() > 0) out.push_back({"", 0, false, {}, core->unloaded_groups()});
    for (const auto& [name, group] : core->groups()) {
      gone.erase(name);
      CellsOf(name, group);  // gives the group its series
      out.push_back({.name = name,
                     .members = group.member_count(),
                     .own_series = parts_.counts.HasOwn(name),
                     .positions = {},
                     .share = group.type == GroupType::kShare});
      if (out.back().own_series) out.back().positions = ReadingPositionsOf(*core, name, group);
    }
  }
  ForgetCounts(gone);
  return out;
}

}  // namespace varve::server
