#include "server/service/group_losses.h"

#include <algorithm>
#include <utility>

namespace varve::server {
namespace {

constexpr EventKind kGroupRecordsLost{"group_records_lost", EventLevel::kWarn,
                                      "records were deleted before a group had read them",
                                      EventAudience::kOperators};

// No record waits below this offset. Transaction markers after the committed offset are no loss.
Offset FirstWaitingOffset(const LookUpResult& found) {
  return found.append_time ? found.offset : found.bounds.high_watermark;
}

}  // namespace

LossCursor::LossCursor(Offset committed, const LookUpResult& found)
    : committed_(committed),
      log_start_(found.bounds.log_start),
      accounted_(FirstWaitingOffset(found)) {}

int64_t LossCursor::Advance(const ReadingPosition& position, bool has_members,
                            const LookUpResult& found) {
  const Offset committed = *position.committed;
  if (committed < committed_) {
    *this = LossCursor(committed, found);
    return 0;
  }
  const bool moved = std::exchange(committed_, committed) != committed;
  const Offset earlier_start = std::exchange(log_start_, found.bounds.log_start);
  if (abandoned_ && !has_members && !moved) return 0;
  int64_t lost = 0;
  const auto lose = [&](Offset from, Offset to) {
    from = std::max(from, accounted_);
    if (from >= to) return;
    lost += to - from - found.gaps.Count({from, to});
    accounted_ = to;
  };
  for (const StartRead& read : found.overtaken)
    if (read.reader == position.kafka_reader) lose(read.offset, read.log_start);
  // A group that moves may have committed and trimmed since its offset was read, as Kafka Streams
  // does. So only the log start of the survey before proves a loss.
  lose(committed, moved ? earlier_start : log_start_);
  if (committed >= log_start_ || accounted_ >= log_start_)
    accounted_ = std::max(accounted_, FirstWaitingOffset(found));
  abandoned_ = lost > 0 && !has_members;
  return lost;
}

void GroupLosses::Stop() {
  const std::lock_guard lock(mutex_);
  events_ = &NoEvents();
}

void GroupLosses::EndSurvey(uint32_t coordinator, uint64_t survey,
                            const std::vector<SurveyedGroup>& groups,
                            const std::vector<LookUpResult>& results) {
  const std::lock_guard lock(mutex_);
  CoordinatorState& state = coordinators_[coordinator];
  if (survey < state.survey) return;
  CoordinatorState before = std::exchange(state, {survey, {}});
  for (const SurveyedGroup& surveyed : groups) {
    // The leaders count the losses of share groups.
    if (!surveyed.looked_up || surveyed.group.share) continue;
    const std::string& name = surveyed.group.name;
    state.groups[name] = Follow(surveyed, results, std::move(before.groups[name]));
  }
}

GroupLosses::Cursors GroupLosses::Follow(const SurveyedGroup& surveyed,
                                         const std::vector<LookUpResult>& results, Cursors before) {
  const CoordinatedGroup& group = surveyed.group;
  Cursors cursors;
  for (const SurveyedGroup::Partition& partition : surveyed.partitions) {
    const ReadingPosition& position = group.positions.at(partition.id);
    if (!position.committed) continue;
    const LookUpResult& found = results[partition.result];
    const auto cursor = cursors.insert(before.extract(partition.id)).position;
    if (!found.status.ok()) continue;
    if (cursor == cursors.end()) {
      cursors.try_emplace(partition.id, *position.committed, found);
      continue;
    }
    const int64_t lost = cursor->second.Advance(position, group.members > 0, found);
    if (lost <= 0) continue;
    group.counts->records_lost.Add(static_cast<uint64_t>(lost));
    Event event(kGroupRecordsLost, "retention or a trim passed the group's position");
    event.Group(group.name)
        .Detail("source", StrCat(partition.topic->name, "/", partition.id.partition))
        .Detail("records", lost);
    events_->Emit(event);
  }
  return cursors;
}

}  // namespace varve::server
