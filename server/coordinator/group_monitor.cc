#include "server/coordinator/group_monitor.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/coordinator/added_partitions.h"
#include "server/coordinator/group_series.h"
#include "server/groups/group_state.h"

namespace varve::server {
namespace {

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

}  // namespace

GroupMonitor::GroupMonitor(const Parts& parts)
    : parts_(parts),
      conditions_(std::make_shared<Partition::ConditionSource>(
          [this](std::vector<Condition>* out) { AddConditions(out); })) {
  parts_.partition.AddConditionSource(conditions_);
}

GroupMonitor::~GroupMonitor() { ForgetCounts(counted_); }

void GroupMonitor::Count(const GroupCore& core,
                         const std::map<std::string, GroupCounts>& by_group) {
  for (const auto& [name, counts] : by_group) {
    for (const RebalanceCause& cause : counts.causes)
      parts_.partition.events().Emit(GroupRebalanceEvent(name, cause));
    if (!core.groups().contains(name)) {
      counted_.erase(name);
      ForgetCounts({name});
      continue;
    }
    const std::shared_ptr<GroupMetrics> cells = CellsOf(core, name, core.groups().at(name));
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

// A count of dead letters that appeared anew on the group's return would look like new letters.
bool GroupMonitor::ClaimsSeries(const GroupCore& core, const Group& group) const {
  return group.dead_letters.count > 0 || !core.IsAbandoned(group, parts_.clock.Wall());
}

// A group's own series has its stored counts of lost records and dead letters, so that they still
// show when the broker that counted them has stopped before a scrape.
std::shared_ptr<GroupMetrics> GroupMonitor::CellsOf(const GroupCore& core, const std::string& name,
                                                    const Group& group) {
  if (!ClaimsSeries(core, group)) {
    if (counted_.erase(name) > 0) parts_.counts.Forget(name);
    return parts_.counts.Of(kOtherSeries);
  }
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

void GroupMonitor::ReportLoss(const std::string& group, const TopicPartition& partition,
                              int64_t records) {
  const TopicRef topic = parts_.catalogue.FindById(partition.topic);
  if (!topic) return;
  Event event(kGroupRecordsLost, "retention or a trim passed the group's position");
  event.Group(group)
      .Detail("source", StrCat(topic->name, "/", partition.partition))
      .Detail("records", records);
  parts_.partition.events().Emit(event);
}

void GroupMonitor::ChargeShareGroups(size_t share_bytes) {
  if (parts_.memory == nullptr || share_bytes == charged_) return;
  parts_.memory->share_groups += share_bytes;
  parts_.memory->share_groups -= std::exchange(charged_, share_bytes);
}

void GroupMonitor::ForgetCounts(const std::set<std::string>& groups) {
  for (const std::string& name : groups) parts_.counts.Forget(name);
}

std::vector<CoordinatedGroup> GroupMonitor::Look() {
  const GroupCore* const core = parts_.log.deciding();
  std::set<std::string> gone = std::exchange(counted_, {});
  std::vector<SeriesClaim> claims;
  if (core != nullptr) {
    for (const auto& [name, group] : core->groups()) {
      if (!ClaimsSeries(*core, group)) continue;
      gone.erase(name);
      claims.push_back({&name, group.member_count() > 0, LastUseOf(group)});
    }
  }
  ForgetCounts(gone);
  if (core == nullptr) return {};
  AssignGroupSeries(std::move(claims), parts_.counts);

  std::vector<CoordinatedGroup> out;
  if (core->unloaded_groups() > 0) out.push_back({"", 0, false, {}, core->unloaded_groups()});
  for (const auto& [name, group] : core->groups()) {
    CellsOf(*core, name, group);  // sets its stored counts
    out.push_back(
        {.name = name,
         .members = group.member_count(),
         .own_series = parts_.counts.HasOwn(name) && !core->IsAbandoned(group, parts_.clock.Wall()),
         .positions = {},
         .share = group.type == GroupType::kShare});
    if (out.back().own_series)
      out.back().positions = LagPositionsOf(parts_.catalogue, *core, name, group);
  }
  return out;
}

// Only a member's fetch makes a partition's new leader load a window and write its dead letters.
void GroupMonitor::AddConditions(std::vector<Condition>* out) {
  const auto before = std::exchange(unattended_since_, {});
  const GroupCore* const core = parts_.log.deciding();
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
                      NodeId{}, parts_.partition.group()});
  }
}

}  // namespace varve::server
