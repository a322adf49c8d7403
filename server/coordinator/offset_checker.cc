#include "server/coordinator/offset_checker.h"

#include <map>
#include <set>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/cluster/event_history.h"

namespace varve::server {
namespace {

constexpr Nanos kOffsetCheckPassInterval = 5 * kSecond;
// A look-up on this broker has no timeout of its own, and a client's request may be waiting.
constexpr Nanos kOffsetCheckTimeout = 2 * kSecond;

constexpr EventKind kOffsetsRewound{"offsets_rewound", EventLevel::kWarn,
                                    "a group's offsets were moved back", EventAudience::kOperators};

}  // namespace

void OffsetChecker::Wake() {
  const GroupCore* const core = parts_.log.core();
  if (stopped_ || timer_.armed() || core == nullptr || core->groups().empty()) return;
  timer_.Arm(kOffsetCheckPassInterval, [this] {
    if (!pass_.running()) pass_ = Pass();
    Wake();
  });
}

void OffsetChecker::Stop() {
  stopped_ = true;
  timer_.Cancel();
}

void OffsetChecker::Check(std::string group, Task then) {
  // The request that follows meets the same error, and reports it.
  scope_.Start(CheckGroup(std::move(group)),
               [then = std::move(then)](const absl::Status&) mutable { then(); });
}

void OffsetChecker::CheckIfDue(std::string group, Task then) {
  const GroupCore* const core = parts_.log.core();
  if (core == nullptr || !GroupHistories::IsDue(*core, group)) return then();
  Check(std::move(group), std::move(then));
}

Async<void> OffsetChecker::Pass() {
  std::set<std::string> due;
  const auto review = [&due](GroupCore& core, const GroupTimes& times) {
    for (const auto& [name, group] : core.groups())
      GroupHistories(core, name).ReviewAndStore(times.now);
    due = GroupHistories::TakeDue(core);
    return absl::OkStatus();
  };
  absl::Status status = co_await parts_.log.Execute(0, review);
  for (auto group = due.begin(); status.ok() && group != due.end(); ++group)
    status = co_await CheckGroup(*group);
  status.IgnoreError();  // The next leader, or the next pass, tries again.
}

AsyncStatus OffsetChecker::CheckGroup(std::string group) {
  std::optional<TopicPartition> after;
  std::vector<HistoryQuestion> questions;
  const auto ask = [&](GroupCore& core, const GroupTimes& times) {
    GroupHistories histories(core, group);
    histories.Review(times.now);
    questions = histories.Questions(after);
    return absl::OkStatus();
  };
  while (!stopped_) {
    VARVE_CO_RETURN_IF_ERROR(co_await parts_.log.Execute(0, ask));
    if (questions.empty()) break;
    after = questions.back().partition;
    const std::vector<LookUpResult> results = co_await AskLeaders(questions);
    VARVE_CO_RETURN_IF_ERROR(co_await Apply(group, questions, results));
  }
  co_return absl::OkStatus();
}

// Returns no results after a timeout.
Async<std::vector<LookUpResult>> OffsetChecker::AskLeaders(
    const std::vector<HistoryQuestion>& questions) {
  std::vector<LookUpItem> items;
  for (const HistoryQuestion& question : questions) {
    const TopicRef topic = parts_.catalogue.FindById(question.partition.topic);
    if (!topic) co_return std::vector<LookUpResult>();
    // The highest offset is moved back to the end of the epoch.
    items.push_back({topic->partitions[question.partition.partition.value()].group,
                     Offset(INT64_MAX), question.epoch});
  }
  const Future<std::vector<LookUpResult>> results(parts_.shard);
  results.SetAt(parts_.clock.Now() + kOffsetCheckTimeout, {});
  parts_.look_up(items, results.Setter());
  co_return co_await results;
}

AsyncStatus OffsetChecker::Apply(const std::string& group,
                                 const std::vector<HistoryQuestion>& questions,
                                 const std::vector<LookUpResult>& results) {
  std::map<std::string, std::vector<std::string>> moves;  // by topic; each list fits into an event
  const auto apply = [&](GroupCore& core, const GroupTimes& times) {
    GroupHistories histories(core, group);
    for (size_t i = 0; i < results.size(); ++i) {
      const PartitionId number = questions[i].partition.partition;
      const TopicRef topic = parts_.catalogue.FindById(questions[i].partition.topic);
      if (!topic || !results[i].status.ok()) continue;
      const HistoryAnswer answer{results[i].offset, results[i].bounds.high_watermark,
                                 topic->GapsOf(number.value())};
      const std::optional<Offset> from = histories.Apply(times.wall, questions[i], answer);
      if (!from) continue;
      const std::string move = StrCat(number, ": ", *from, " to ", answer.epoch_end);
      std::vector<std::string>& lists = moves[topic->name];
      if (lists.empty() || lists.back().size() + 2 + move.size() > EventHistory::kMaxTextBytes) {
        lists.push_back(move);
      } else {
        lists.back() += ", " + move;
      }
    }
    return absl::OkStatus();
  };
  VARVE_CO_RETURN_IF_ERROR(co_await parts_.log.Execute(GroupHistories::kStepBytes, apply));
  for (const auto& [topic, lists] : moves)
    for (const std::string& list : lists)
      parts_.events.Emit(
          Event(kOffsetsRewound, "the partitions have lost these offsets, and assign them again")
              .Group(group)
              .Field("source_topic", topic)
              .Field("offsets", list));
  co_return absl::OkStatus();
}

}  // namespace varve::server
