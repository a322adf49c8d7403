#include "server/coordinator/cursor_updater.h"

#include <algorithm>

#include "server/cluster/catalogue.h"
#include "server/groups/group_limits.h"
#include "server/groups/group_state.h"

namespace varve::server {
namespace {

constexpr EventKind kGroupStartEstimated{
    "group_start_estimated", EventLevel::kInfo,
    "a group's lag and lost records count from an estimated start"};

constexpr Nanos kCursorPassInterval = 5 * kSecond;
// The pause after a round grows with its look-ups, which limits them to 500 a second.
constexpr Nanos kLeastRoundPause = 250 * kMillisecond;
constexpr Nanos kPausePerLookUp = 2 * kMillisecond;
constexpr size_t kMaxStartsPerRound = 1'000;
constexpr size_t kMaxReviewsPerRound = 250;
// A look-up on this broker has no timeout of its own, so a round is given up after this time.
constexpr Nanos kCursorRoundTimeout = 15 * kSecond;

// The first partition after `after` that has an offset, a cursor or a window.
std::optional<TopicPartition> NextOwedPartition(const Group& group,
                                                const std::optional<TopicPartition>& after) {
  std::optional<TopicPartition> next;
  const auto consider = [&](const auto& map) {
    const auto at = after ? map.upper_bound(*after) : map.begin();
    if (at != map.end() && (!next || at->first < *next)) next = at->first;
  };
  consider(group.offsets);
  consider(group.cursors);
  consider(group.windows);
  return next;
}

bool NeedsLookUps(const GroupCore& core) {
  return !core.groups().empty() || (core.keeps_cursors() && !core.wanted_log_starts().empty());
}

}  // namespace

void CursorUpdater::Wake() {
  const GroupCore* const core = log_.core();
  if (core != nullptr) starting_.Collect(*core, clock_.Now(), /*only_stable=*/true);
  if (!timer_.armed() && (core == nullptr || NeedsLookUps(*core))) ArmTimer();
}

void CursorUpdater::NoteRebalance(const std::string& group) {
  if (!log_.core()->keeps_cursors()) return;
  const bool was_idle = starting_.empty() && !passed_ && !in_round_;
  starting_.NoteRebalance(group, clock_.Wall());
  if (was_idle) ArmTimer();
}

void CursorUpdater::Stop() {
  stopped_ = true;
  timer_.Cancel();
  lifetime_.Renew();
}

void CursorUpdater::ArmTimer() {
  if (stopped_) return;
  const MonoTime due =
      starting_.empty() && !passed_ ? std::max(next_round_, next_pass_) : next_round_;
  timer_.Arm(std::max(due - clock_.Now(), kLeastRoundPause), [this] { BeginRound(); });
}

void CursorUpdater::BeginRound() {
  in_round_ = false;
  lifetime_.Renew();
  log_.Work();  // loads the groups, if a failed write has dropped them
  const GroupCore* const core = log_.deciding();
  if (core == nullptr || !NeedsLookUps(*core)) return;
  if (!core->keeps_cursors()) {
    next_pass_ = clock_.Now() + kCursorPassInterval;
    return ArmTimer();
  }
  if (const Term term = *log_.DecidingIn(); std::exchange(term_, term) != term)
    for (const auto& [name, group] : core->groups())
      if (group.member_count() > 0) starting_.NoteRebalance(name, WallTime{});
  Round round{clock_.Wall()};
  AddStarts(*core, &round);
  AddReviews(*core, &round);
  AddLogStarts(*core, &round);
  const std::vector<LookUpItem> items = round.items;
  next_round_ = clock_.Now() + static_cast<Nanos>(items.size()) * kPausePerLookUp;
  if (items.empty()) return ArmTimer();

  in_round_ = true;
  timer_.Arm(kCursorRoundTimeout, [this] { BeginRound(); });
  auto finish = [this, round = std::move(round)](std::vector<LookUpResult> results) mutable {
    const size_t bytes = (kMaxReviewsPerRound + results.size()) * kOffsetBytes;
    log_.Ask<bool>(
        bytes,
        [this, round = std::move(round), results = std::move(results)](GroupCore& deciding,
                                                                       const GroupTimes&) {
          Apply(round, results, deciding);
          return true;
        },
        lifetime_.Guard([this](const absl::StatusOr<bool>&) {
          in_round_ = false;
          ArmTimer();
        }));
  };
  look_up_(items, lifetime_.GuardOn(shard_, std::move(finish)));
}

void CursorUpdater::AddStarts(const GroupCore& core, Round* round) {
  starting_.Collect(core, clock_.Now(), /*only_stable=*/false);
  for (auto& [key, start] : starting_.Next(kMaxStartsPerRound)) {
    const std::optional<GroupId> log = LogOf(key.second);
    if (!log) {
      starting_.Drop(key);
      continue;
    }
    ReadingPosition since_assignment = start.position;
    since_assignment.joined = start.since;
    round->items.push_back(LookUpItemOf(*log, since_assignment));
    round->starts.emplace_back(std::move(key), start);
  }
}

void CursorUpdater::AddReviews(const GroupCore& core, Round* round) {
  if (!passed_) {
    if (clock_.Now() < next_pass_) return;
    next_pass_ = clock_.Now() + kCursorPassInterval;
    earlier_records_ = std::exchange(records_, {});
  }
  const auto resume = std::exchange(passed_, std::nullopt);
  size_t count = 0;
  for (auto at = core.groups().lower_bound(resume ? resume->first : ""); at != core.groups().end();
       ++at) {
    const auto& [name, group] = *at;
    std::optional<TopicPartition> partition;
    if (resume && resume->first == name) partition = resume->second;
    while ((partition = NextOwedPartition(group, partition))) {
      if (!core.CountsLossesIn(group, *partition)) continue;
      AddReview(name, group, *partition, round);
      if (++count < kMaxReviewsPerRound) continue;
      passed_ = {name, *partition};
      return;
    }
  }
}

void CursorUpdater::AddReview(const std::string& name, const Group& group,
                              const TopicPartition& partition, Round* round) {
  const std::optional<GroupId> log = LogOf(partition);
  if (!log) return;
  const Offset from = *FirstOwedOffset(group, partition);
  const bool has_record = earlier_records_.contains({*log, from});
  if (has_record) records_.emplace(*log, from);
  // Groups that need only the log's bounds share the item of offset -1.
  const Offset asked = has_record ? Offset(-1) : from;
  const auto [shared, added] = round->shared_items.try_emplace({*log, asked}, round->items.size());
  if (added)
    round->items.push_back(
        {.group = *log,
         .position = has_record ? Offset(0) : from,
         .purpose = has_record ? LookUpPurpose::kLogStart : LookUpPurpose::kFirstCommittedRecord});
  round->reviews[name].push_back({.partition = partition, .item = shared->second, .from = from});
}

void CursorUpdater::AddLogStarts(const GroupCore& core, Round* round) {
  for (const TopicPartition& partition : core.wanted_log_starts()) {
    if (round->log_starts.size() == kMaxReviewsPerRound) return;
    round->log_starts.push_back({.partition = partition, .item = round->items.size()});
    // The look-up of a deleted partition fails, which ends the wish for it too.
    round->items.push_back({.group = LogOf(partition).value_or(GroupId{}),
                            .position = Offset(0),
                            .purpose = LookUpPurpose::kLogStart});
  }
}

// The groups may have committed since the round began. The core judges by their present offsets, so
// a group that commits and then trims, as Kafka Streams does, has lost nothing.
void CursorUpdater::Apply(const Round& round, const std::vector<LookUpResult>& results,
                          GroupCore& core) {
  for (const auto& [name, questions] : round.reviews) {
    std::vector<std::pair<TopicPartition, LogReview>> logs;
    for (const Question& question : questions) {
      const LookUpResult& found = results[question.item];
      if (!found.status.ok()) continue;
      if (found.append_time) records_.emplace(round.items[question.item].group, found.offset);
      logs.emplace_back(question.partition,
                        LogReview{round.time, found.bounds.log_start, question.from, found.offset,
                                  found.gaps, found.refused});
    }
    core.CountLosses(name, logs);
  }
  for (const Question& question : round.log_starts) {
    const LookUpResult& found = results[question.item];
    core.NoteLogStart(question.partition,
                      found.status.ok() ? std::optional(found.bounds.log_start) : std::nullopt);
  }
  for (size_t i = 0; i < round.starts.size(); ++i) {
    const auto& [key, start] = round.starts[i];
    if (starting_.Settle(key, start, results[i], clock_.Now(), core))
      ReportEstimate(key, results[i].offset);
  }
}

void CursorUpdater::ReportEstimate(const PendingStarts::Key& key, Offset offset) const {
  const TopicRef topic = catalogue_.FindById(key.second.topic);
  if (!topic) return;
  events_.Emit(Event(kGroupStartEstimated,
                     "the leader has seen no fetch of the Kafka member since its assignment")
                   .Group(key.first)
                   .Detail("source", StrCat(topic->name, "/", key.second.partition))
                   .Detail("offset", offset));
}

std::optional<GroupId> CursorUpdater::LogOf(const TopicPartition& partition) const {
  const TopicRef topic = catalogue_.FindById(partition.topic);
  if (!topic || partition.partition.value() >= topic->partitions.size()) return std::nullopt;
  return topic->partitions[partition.partition.value()].group;
}

LookUpItem LookUpItemOf(GroupId partition, const ReadingPosition& position) {
  if (position.offset || position.kafka_reader == 0)
    return {partition, position.offset.value_or(Offset(0))};
  return {.group = partition,
          .position = TimePosition{position.joined},
          .reader = position.kafka_reader};
}

}  // namespace varve::server
