#include "server/groups/group_core.h"

#include <re2/re2.h>

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "server/groups/group_defect.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_migration.h"
#include "server/groups/pattern_cost.h"
#include "server/groups/reconciliation.h"
#include "server/groups/share_protocol.h"
#include "server/groups/share_windows.h"

namespace varve::server {
namespace {

RE2::Options PatternOptions() {
  RE2::Options options;
  options.set_log_errors(false);
  options.set_max_mem(kMaxPatternMemoryBytes);
  return options;
}

// A member of Kafka's consumer protocol may subscribe to nothing, and reports no progress.
absl::Status CheckSubscription(const Subscription& wants, bool consumer) {
  size_t bytes = wants.pattern.size();
  for (const std::string& topic : wants.topics) bytes += topic.size();
  if (bytes == 0 && !consumer)
    return MakeError(Reason::INVALID_REQUEST, "a subscription requires either topics or a pattern");
  if (bytes > kMaxSubscriptionBytes)
    return MakeError(Reason::INVALID_REQUEST, "a subscription has at most ", kMaxSubscriptionBytes,
                     " bytes, not ", bytes);
  if (PatternCost(wants.pattern) > kMaxPatternCost)
    return MakeError(consumer ? Reason::INVALID_PATTERN : Reason::INVALID_REQUEST,
                     "the subscription's pattern has too many repetitions or Unicode classes");
  if (const RE2 pattern(wants.pattern, PatternOptions()); !pattern.ok())
    return MakeError(consumer ? Reason::INVALID_PATTERN : Reason::INVALID_REQUEST,
                     "the subscription's pattern: ", pattern.error());
  if (consumer) return absl::OkStatus();
  if (wants.session_timeout < kMinSessionTimeout || wants.session_timeout > kMaxSessionTimeout)
    return MakeError(Reason::INVALID_REQUEST, "the session timeout is ",
                     kMinSessionTimeout / kMillisecond, " to ", kMaxSessionTimeout / kMillisecond,
                     " ms");
  if (wants.progress_timeout < wants.session_timeout ||
      wants.progress_timeout > kMaxProgressTimeout)
    return MakeError(Reason::INVALID_REQUEST,
                     "the progress timeout is at least the session timeout, and at most ",
                     kMaxProgressTimeout / kMillisecond, " ms");
  if (wants.disconnect_timeout > wants.session_timeout)
    return MakeError(Reason::INVALID_REQUEST,
                     "the disconnect timeout is at most the session timeout");
  return absl::OkStatus();
}

absl::Status NotMember(const std::string& group, const std::string& member) {
  return MakeError(Reason::UNKNOWN_MEMBER, "\"", member, "\" is no member of group \"", group,
                   "\" any more");
}

absl::Status Fenced(const std::string& group, const std::string& member) {
  return MakeError(Reason::MEMBER_FENCED, "another instance is member \"", member, "\" of group \"",
                   group, "\" now");
}

// A join that was sent long ago does not bring its session back, however many came after it.
bool IsFormer(const GroupMember& member, const MemberHeartbeat& join) {
  if (join.rejoin) return join.session != member.session;
  const std::vector<uint64_t>& former = member.former_sessions;
  return std::find(former.begin(), former.end(), join.session) != former.end();
}

GroupType TypeOf(const MemberHeartbeat& beat) {
  if (beat.share) return GroupType::kShare;
  return beat.consumer ? GroupType::kConsumer : GroupType::kNative;
}

bool IsUnsettled(const GroupMember& member) {
  return member.held.size() != member.target.size() || member.asked;
}

bool IsRetargetDue(const Group& group, MonoTime now) {
  return group.assignment_due && now >= group.next_assignment;
}

// A loop stays one for its session, because a heartbeat from before its start may arrive late.
std::optional<Subscription> ChangedSubscription(const GroupMember& member,
                                                const MemberHeartbeat& beat) {
  if (!beat.subscription || *beat.subscription == member.subscription) return std::nullopt;
  Subscription wants = *beat.subscription;
  if (!wants.loop && beat.session == member.session) wants.loop = member.subscription.loop;
  if (wants == member.subscription) return std::nullopt;
  return wants;
}

}  // namespace

absl::Status GroupCore::CheckName(std::string_view what, std::string_view name, size_t max_bytes) {
  if (!name.empty() && name.size() <= max_bytes) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the name of a ", what, " has 1 to ", max_bytes,
                   " bytes, not ", name.size());
}

// --- Members
// --------------------------------------------------------------------------------------

absl::StatusOr<MemberAnswer> GroupCore::Heartbeat(const GroupTimes& times,
                                                  const MemberHeartbeat& beat) {
  if (beat.subscription)
    VARVE_RETURN_IF_ERROR(CheckSubscription(*beat.subscription, beat.consumer.has_value()));
  if (beat.epoch == GroupEpoch{}) return Join(times, beat);
  VARVE_ASSIGN_OR_RETURN(GroupMember * member, FindMember(beat.group, beat.member, beat.session));
  Group& group = groups_.at(beat.group);
  // No coordinator gave it, or to a membership that ended.
  if (beat.epoch > member->epoch || beat.epoch < member->joined_epoch ||
      beat.consumer.has_value() != member->consumer.has_value() ||
      beat.share != (group.type == GroupType::kShare))
    return NotMember(beat.group, beat.member);
  member->Hear(times.now);
  if (std::exchange(member->progress, beat.progress) != beat.progress)
    member->progressed = times.now;
  VARVE_RETURN_IF_ERROR(CheckTopics(group));
  if (member->consumer != beat.consumer) {
    member->consumer = beat.consumer;
    group.unsettled_members.reset();
    changed_[group.id].members.insert(beat.member);
  }
  if (const auto wants = ChangedSubscription(*member, beat)) {
    // A member that only becomes a loop moves no partition.
    member->subscription.loop = wants->loop;
    if (member->subscription != *wants)
      counts_[beat.group].causes.push_back(
          {RebalanceCause::kSubscribed, beat.member, member->client_id});
    Subscribe(*wants, &group, beat.member);
  }
  GiveUp(beat, &group, member);
  SettleAfterHeartbeat(times.now, beat.member, &group, member);
  return Answer(*member, beat.epoch);
}

absl::StatusOr<MemberAnswer> GroupCore::Join(const GroupTimes& times, const MemberHeartbeat& beat) {
  VARVE_RETURN_IF_ERROR(CheckName("group", beat.group, kMaxGroupNameBytes));
  VARVE_RETURN_IF_ERROR(CheckName("member", beat.member, kMaxMemberNameBytes));
  if (beat.session == 0) return MakeError(Reason::INVALID_REQUEST, "the session is 0");
  if (!beat.subscription)
    return MakeError(Reason::INVALID_REQUEST, "a member joins with a subscription");
  if (const Group* group = Find(beat.group); group != nullptr)
    VARVE_RETURN_IF_ERROR(CheckJoin(*group, beat));
  VARVE_ASSIGN_OR_RETURN(NamedGroup * named, FindOrCreate(beat.group, times.wall,
                                                          TypeOf(beat) == GroupType::kConsumer));
  Group& group = named->second;
  if (!beat.replaces.empty()) RenameMember(beat.replaces, beat.member, &group);
  GroupMember& member = group.members[beat.member];
  const std::optional<Subscription> wants = ChangedSubscription(member, beat);
  if (member.session == 0 || wants)
    counts_[beat.group].causes.push_back(
        {member.session == 0 ? RebalanceCause::kJoined : RebalanceCause::kSubscribed, beat.member,
         beat.client_id});
  if (member.session != beat.session) BeginSession(times, beat, &group, &member);
  member.Hear(times.now);
  member.progressed = times.now;
  member.progress = beat.progress;
  if (wants) Subscribe(*wants, &group, beat.member);
  Settle(times.now, &group, &member);
  return Answer(member, GroupEpoch{});
}

void GroupCore::Subscribe(const Subscription& wants, Group* group, const std::string& member) {
  GroupMember& subscriber = group->members.at(member);
  subscriber.subscription = wants;
  changed_[group->id].members.insert(member);
  if (wants.loop && group->dead_letters.NoteLoop(*wants.loop)) changed_[group->id].group = true;
  Resolve(&subscriber);
  MembersChanged(group);
}

absl::Status GroupCore::CheckJoin(const Group& group, const MemberHeartbeat& beat) const {
  VARVE_RETURN_IF_ERROR(CheckJoinable(beat.group, group, TypeOf(beat)));
  VARVE_RETURN_IF_ERROR(CheckTopics(group));
  if (const auto at = group.members.find(beat.member); at != group.members.end())
    return IsFormer(at->second, beat) ? Fenced(beat.group, beat.member) : absl::OkStatus();
  if (!beat.replaces.empty() || group.members.size() < kMaxGroupMembers) return absl::OkStatus();
  return MakeError(beat.consumer ? Reason::GROUP_FULL : Reason::OVERLOADED, "group \"", beat.group,
                   "\" has ", kMaxGroupMembers, " members already");
}

void GroupCore::RenameMember(const std::string& from, const std::string& to, Group* group) {
  auto node = group->members.extract(from);
  node.key() = to;
  for (const auto& [partition, holding] : node.mapped().held) group->holders[partition] = to;
  group->members.insert(std::move(node));
  changed_[group->id].members.insert(from);
  changed_[group->id].assignments.insert(from);
}

// What a former session of the member had goes over to this one, under another epoch: the former
// one cannot commit it any more.
void GroupCore::BeginSession(const GroupTimes& times, const MemberHeartbeat& beat, Group* group,
                             GroupMember* member) {
  group->type = TypeOf(beat);
  group->classic.protocol_type.clear();
  ++group->epoch;
  if (const uint64_t former = std::exchange(member->session, beat.session); former != 0) {
    member->former_sessions.insert(member->former_sessions.begin(), former);
    if (member->former_sessions.size() > kMaxFormerSessions) member->former_sessions.pop_back();
  }
  member->client_id = beat.client_id;
  member->consumer = beat.consumer;
  member->joined = times.wall;
  member->epoch = member->joined_epoch = group->epoch;
  member->asked.reset();
  if (group->type == GroupType::kConsumer) member->acknowledged.emplace();
  ReleaseSurplus(group, member);
  for (auto& [partition, holding] : member->held) holding.since = group->epoch;
  changed_[group->id].group = true;
  changed_[group->id].members.insert(beat.member);
  changed_[group->id].assignments.insert(beat.member);
  news_.emplace_back(beat.group, beat.member);
}

void GroupCore::GiveUp(const MemberHeartbeat& beat, Group* group, GroupMember* member) {
  NoteAcknowledged(beat, member);
  if (ReleaseRevoked(beat, *topics_, group, member) && !Planted(GroupDefect::kHoldingUnwritten))
    changed_[group->id].assignments.insert(beat.member);
}

absl::Status GroupCore::Leave(MonoTime now, const std::string& group, const std::string& member,
                              uint64_t session) {
  VARVE_RETURN_IF_ERROR(FindMember(group, member, session).status());
  Group& left = groups_.at(group);
  VARVE_RETURN_IF_ERROR(CheckTopics(left));
  RemoveMember(member, RebalanceCause::kLeft, &left);
  if (!Planted(GroupDefect::kTargetsForgotten)) MembersChanged(&left);
  Settle(now, &left);
  return absl::OkStatus();
}

void GroupCore::RemoveMember(const std::string& name, std::string_view reason, Group* group) {
  const auto at = group->members.find(name);
  for (const auto& [partition, holding] : at->second.held) group->holders.erase(partition);
  counts_[names_.at(group->id)].causes.push_back({reason, name, at->second.client_id});
  if (group->members.size() == 1)
    group->dead_letters.last_member_was_loop = at->second.subscription.loop.has_value();
  group->members.erase(at);
  news_.emplace_back(names_.at(group->id), name);
  changed_[group->id].members.insert(name);
  changed_[group->id].assignments.insert(name);
  if (group->members.empty()) BecomeEmpty(group);
}

void GroupCore::BecomeEmpty(Group* group) {
  if (group->type != GroupType::kShare) group->type = GroupType::kNone;
  group->next_assignment = {};
  if (group->idle_since) {
    group->idle_since = std::max(*group->idle_since, wall_);
  } else if (topics_->feature_level >= kAbandonmentFeatureLevel) {
    group->emptied = std::max(group->emptied, wall_);
  }
  changed_[group->id].group = true;
  if (group->offsets.empty())
    EraseCursors(group,
                 [this](const auto&, const auto& cursor) { return wall_ < cursor.kept_from; });
}

void GroupCore::EndSilent(MonoTime now) {
  for (auto at = classic_.begin(); at != classic_.end();) {
    at->second.Tick(now);
    Absorb(at++);
  }
  for (auto& [name, group] : groups_) {
    if (!CheckTopics(group).ok()) continue;
    if (group.type == GroupType::kConsumer) GroupMigration(*this, name).DowngradeIfDue(now);
    std::vector<RebalanceCause> over;
    for (const auto& [member, known] : group.members)
      if (const auto why = WhyExpired(known, now); !why.empty()) over.push_back({why, member});
    if (over.empty()) continue;
    for (const RebalanceCause& cause : over) RemoveMember(cause.member, cause.reason, &group);
    counts_[name].members_expired += over.size();
    MembersChanged(&group);
    Settle(now, &group);
  }
}

void GroupCore::Disconnected(MonoTime now, const std::string& group, const std::string& member,
                             uint64_t session) {
  const absl::StatusOr<GroupMember*> known = FindMember(group, member, session);
  if (known.ok()) (*known)->disconnected = now;
}

bool GroupCore::has_members() const {
  return !classic_.empty() || std::any_of(groups_.begin(), groups_.end(), [](const auto& named) {
    return !named.second.members.empty();
  });
}

// --- Assignment
// -----------------------------------------------------------------------------------

void GroupCore::SetTopics(MonoTime now, std::shared_ptr<const TopicTable> topics) {
  if (topics->revision <= topics_->revision && topics_->revision != Index{}) return;
  const std::shared_ptr<const TopicTable> before = std::exchange(topics_, std::move(topics));
  for (auto& [name, group] : groups_) {
    if (!CheckTopics(group).ok()) continue;
    DropDeletedTopics(*before, &group);
    // A change of rights can take a topic from one member and leave it to another.
    bool same = true;
    for (auto& [member, known] : group.members) {
      const std::set<TopicId> had = std::exchange(known.topics, {});
      Resolve(&known);
      same = same && known.topics == had;
    }
    const auto former = std::exchange(group.topics, SubscribedTopics(group));
    // All records of a topic that appears now are new to the group, whatever the clocks say.
    if (group.type == GroupType::kShare) ShareWindows(*this, name).Open(/*since=*/WallTime(1));
    // A coordinator that has just begun does not know by which topics the targets were made.
    if (same && !former.empty() && former == group.topics && group.redrives == RedrivesOf(name))
      continue;
    if (before->revision != Index{} && (!same || former != group.topics))
      counts_[name].causes.push_back({"the subscribed topics or their partitions changed"});
    group.assignment_due = true;
    Settle(now, &group);
  }
}

absl::Status GroupCore::CheckTopics(const Group& group) const {
  if (group.metadata_index <= topics_->revision || Planted(GroupDefect::kOlderTopicsBelieved))
    return absl::OkStatus();
  return MakeError(Reason::STARTING, "the group's coordinator is reading the metadata");
}

void GroupCore::Resolve(GroupMember* member) const {
  member->topics.clear();
  for (const std::string& name : member->subscription.topics)
    if (const auto at = topics_->topics.find(name); at != topics_->topics.end())
      member->topics.insert(at->second);
  const Subscription& wants = member->subscription;
  if (wants.pattern.empty()) return;
  const RE2 pattern(wants.pattern, PatternOptions());
  const bool sees_all = wants.user.empty() || !topics_->visible;
  for (const auto& [name, topic] : topics_->topics)
    if (!IsRedriveTopic(name) && RE2::FullMatch(name, pattern) &&
        (sees_all || topics_->visible(*member, name)))
      member->topics.insert(topic);
}

size_t GroupCore::StartSubscribers(const GroupTimes& times, const std::string& topic,
                                   const std::vector<OffsetToCommit>& offsets) {
  const auto subscribes = [&topic](const auto& member) {
    const Subscription& wants = member.second.subscription;
    return wants.topics.contains(topic) ||
           (!wants.pattern.empty() && !IsRedriveTopic(topic) &&
            RE2::FullMatch(topic, RE2(wants.pattern, PatternOptions())));
  };
  size_t started = 0;
  for (auto& [name, group] : groups_) {
    const ClassicGroup* classic = FindClassic(group);
    const auto listed = classic != nullptr ? classic->SubscribedTopics() : std::nullopt;
    if (!(listed && listed->contains(topic)) && std::ranges::none_of(group.members, subscribes))
      continue;
    size_t added = 0;
    for (const OffsetToCommit& item : offsets) {
      if (group.type == GroupType::kShare) {
        if (ShareWindows(*this, name)
                .Reset(times.wall, item.partition, item.offset, /*keeps=*/true))
          ++added;
        continue;
      }
      if (!group.offsets.emplace(item.partition, NewOffset(item, times.wall)).second) continue;
      changed_[group.id].offsets.insert(item.partition);
      ++added;
    }
    if (added == offsets.size()) ++started;
  }
  return started;
}

std::map<TopicId, uint32_t> GroupCore::SubscribedTopics(const Group& group) const {
  std::map<TopicId, uint32_t> out;
  for (const auto& [name, member] : group.members)
    for (const TopicId& topic : member.topics)
      if (const auto at = topics_->partitions.find(topic); at != topics_->partitions.end())
        out.insert(*at);
  return out;
}

const RedriveTopics& GroupCore::RedrivesOf(const std::string& group) const {
  static const RedriveTopics kNone;
  if (topics_->redrives.empty()) return kNone;
  const auto at = topics_->redrives.find(RedriveHash(group));
  return at == topics_->redrives.end() ? kNone : at->second;
}

Assignor GroupCore::AssignorOf(const Group& group) {
  std::map<Assignor, size_t> votes;
  for (const auto& [name, member] : group.members)
    if (!member.is_classic()) ++votes[member.subscription.assignor];
  const auto most = std::max_element(
      votes.begin(), votes.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  return most == votes.end() ? Assignor::kSticky : most->first;
}

// Also who gets nothing gets it by these topics: a coordinator that knows older ones might give it
// something that is gone.
void GroupCore::MembersChanged(Group* group) {
  group->topics = SubscribedTopics(*group);
  group->assignment_due = true;
  group->unsettled_members.reset();
  if (group->type == GroupType::kShare) ShareWindows(*this, names_.at(group->id)).Open(WallTime{});
  if (group->metadata_index == topics_->revision) return;
  group->metadata_index = topics_->revision;
  changed_[group->id].group = true;
}

void GroupCore::Retarget(MonoTime now, Group* group) {
  const bool share = group->type == GroupType::kShare;
  const GroupSettings& settings = SettingsOf(names_.at(group->id));
  group->assignment_due = false;
  if (!group->members.empty() && group->type != GroupType::kNative)
    group->next_assignment = now + (share ? settings.share : settings.consumer).assignment_interval;
  std::map<std::string, std::set<TopicId>> subscriptions;
  Assignment former;
  for (const auto& [name, member] : group->members) {
    subscriptions.emplace(name, member.topics);
    std::set<TopicPartition>& stays = former.emplace(name, member.target).first->second;
    // Free partitions that only wait for the member's heartbeat should move before those it reads.
    if (member.consumer && !share)
      std::erase_if(stays,
                    [&](const TopicPartition& one) { return !group->holders.contains(one); });
  }
  Assignment next = share ? AssignShared(group->topics, subscriptions, former)
                          : Assign(AssignorOf(*group), group->topics, subscriptions, former);
  group->redrives = RedrivesOf(names_.at(group->id));
  bool changed = false;
  for (auto& [name, member] : group->members) {
    if (member.subscription.loop) group->redrives.AddFollowers(group->topics, &next[name]);
    if (member.target == next[name]) continue;
    changed = true;
    member.target = std::move(next[name]);
    changed_[group->id].assignments.insert(name);
    group->metadata_index = topics_->revision;
    changed_[group->id].group = true;
  }
  if (changed) ++counts_[names_.at(group->id)].rebalances;
}

void GroupCore::Settle(MonoTime now, Group* group, const GroupMember* caller) {
  if (IsRetargetDue(*group, now)) Retarget(now, group);
  for (auto& [name, member] : group->members)
    if (member.consumer && member.consumer->away && ReleaseSurplus(group, &member))
      changed_[group->id].assignments.insert(name);
  const GroupEpoch next = group->epoch + 1;
  size_t unsettled = 0;
  for (auto& [name, member] : group->members) {
    SettleMember(now, name, &member == caller, next, group, &member);
    if (IsUnsettled(member)) ++unsettled;
  }
  group->unsettled_members = unsettled;
}

// A partition is in the target of one member, so what the caller gains concerns no other.
void GroupCore::SettleAfterHeartbeat(MonoTime now, const std::string& name, Group* group,
                                     GroupMember* caller) {
  if (!group->unsettled_members || IsRetargetDue(*group, now)) return Settle(now, group, caller);
  if (IsUnsettled(*caller)) --*group->unsettled_members;
  SettleMember(now, name, /*is_caller=*/true, group->epoch + 1, group, caller);
  if (IsUnsettled(*caller)) ++*group->unsettled_members;
}

// The assignment of a running KIP-848 member changes only in the reply to its own heartbeat.
void GroupCore::SettleMember(MonoTime now, const std::string& name, bool is_caller, GroupEpoch next,
                             Group* group, GroupMember* member) {
  const bool share = group->type == GroupType::kShare;
  if (!member->consumer || member->consumer->away || is_caller)
    share ? ReconcileShared(*group, next, member) : Reconcile(name, next, group, member);
  const bool gives_up = !share && HasSurplus(*member);
  if (!gives_up) member->asked.reset();
  if (gives_up && !member->asked) member->asked = now;
  if (member->epoch != next) return;
  news_.emplace_back(names_.at(group->id), name);
  group->epoch = next;
  changed_[group->id].group = true;
  changed_[group->id].assignments.insert(name);
}

bool GroupCore::IsStable(const Group& group) {
  if (group.type == GroupType::kClassic) return group.classic.state == ClassicState::kStable;
  if (group.members.empty()) return true;
  if (group.assignment_due) return false;
  if (group.unsettled_members) return *group.unsettled_members == 0;
  return std::ranges::none_of(group.members,
                              [](const auto& named) { return IsUnsettled(named.second); });
}

MemberAnswer GroupCore::Answer(const GroupMember& member, GroupEpoch known) const {
  MemberAnswer answer;
  answer.epoch = member.epoch;
  answer.heartbeat_interval =
      std::min(member.subscription.session_timeout / 3, kLongestHeartbeatInterval);
  if (known == member.epoch) return answer;
  answer.assignment.emplace();
  for (const auto& [partition, holding] : member.held)
    if (holding.revoked == GroupEpoch{}) answer.assignment->push_back(partition);
  return answer;
}

absl::StatusOr<GroupMember*> GroupCore::FindMember(const std::string& group,
                                                   const std::string& member, uint64_t session) {
  const auto at = groups_.find(group);
  if (at == groups_.end()) return NotMember(group, member);
  VARVE_RETURN_IF_ERROR(CheckType(group, at->second));
  const auto known = at->second.members.find(member);
  if (known == at->second.members.end()) return NotMember(group, member);
  if (known->second.session != session && !Planted(GroupDefect::kFormerSessionLives))
    return Fenced(group, member);
  return &known->second;
}

}  // namespace varve::server
