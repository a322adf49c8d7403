#include "client/cli/records/stop_offsets.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <future>
#include <set>
#include <string>

#include "common/base/strings.h"

namespace varve::cli {
namespace {

constexpr uint32_t kMostEndRounds = 20;  // as in the library's Reader
constexpr std::chrono::seconds kWaitBeforeNote{5};

// Fails if any partition fails.
Result<std::vector<OffsetAnswer>> ListAllOffsets(const Client& client,
                                                 const std::vector<TopicPartition>& partitions,
                                                 StartPosition position, ReadIsolation isolation) {
  std::vector<OffsetQuery> queries;
  queries.reserve(partitions.size());
  for (const TopicPartition& partition : partitions) queries.push_back({partition, position});
  if (queries.empty()) return std::vector<OffsetAnswer>();
  Result<std::vector<OffsetAnswer>> answers = Admin(client).ListOffsets(queries, isolation);
  if (!answers.ok()) return answers;
  for (const OffsetAnswer& answer : *answers)
    if (!answer.status.ok()) return answer.status;
  return answers;
}

template <class Map>
std::vector<TopicPartition> MissingFrom(const Map& known,
                                        const std::vector<ReaderPosition>& positions) {
  std::set<TopicPartition> missing;
  for (const ReaderPosition& at : positions)
    if (!known.contains(at.partition)) missing.insert(at.partition);
  return {missing.begin(), missing.end()};
}

}  // namespace

std::vector<ReaderPosition> PositionsAfter(const Records& records) {
  std::vector<ReaderPosition> positions;
  const ReadRecord* previous = nullptr;
  for (const ReadRecord& record : records) {
    if (previous == nullptr || !HaveSamePartition(*previous, record))
      positions.push_back({{std::string(record.topic), record.partition}});
    positions.back().next_offset = record.offset + 1;
    previous = &record;
  }
  return positions;
}

Status StopReaderAtEnd(const GlobalOptions& global, Reader& reader) {
  std::promise<void> found;
  // The command discards the library's log, which reports this too.
  const auto note = std::async(std::launch::async, [&global, done = found.get_future()] {
    if (done.wait_for(kWaitBeforeNote) == std::future_status::timeout)
      Note(global,
           "still looking for the end, which waits for open transactions; see 'varve txn list'");
  });
  Status status = global.timeout_given ? reader.StopAtEnd(TimeoutOf(global)) : reader.StopAtEnd();
  found.set_value();
  return status;
}

// Only a reader offers this wait. Its partitions are paused, so it fetches nothing. The last stable
// offsets are then at least the ends that it has found.
Status StopOffsets::AwaitOpenTransactions(const std::vector<TopicPartition>& partitions) {
  Result<Reader> waiter = Reader::Create(client_);
  if (!waiter.ok()) return waiter.status();
  std::vector<Assignment> all;
  all.reserve(partitions.size());
  for (const TopicPartition& each : partitions) all.push_back({each, StartPosition::End()});
  Status status = waiter->Assign(std::move(all));
  if (status.ok()) status = waiter->Pause(partitions);
  return status.ok() ? StopReaderAtEnd(global_, *waiter) : status;
}

// Each look-up makes every leader confirm its leadership, so the wait is left out if possible.
Result<std::vector<OffsetAnswer>> StopOffsets::FindEnds(
    const std::vector<TopicPartition>& partitions) {
  const auto list = [&](ReadIsolation isolation) {
    return ListAllOffsets(client_, partitions, StartPosition::End(), isolation);
  };
  Result<std::vector<OffsetAnswer>> high = list(ReadIsolation::kUncommitted);
  if (!high.ok() || options_.isolation == ReadIsolation::kUncommitted) return high;
  Result<std::vector<OffsetAnswer>> stable = list(options_.isolation);
  if (!stable.ok() || std::ranges::equal(*stable, *high, std::greater_equal(),
                                         &OffsetAnswer::offset, &OffsetAnswer::offset))
    return stable;
  if (Status status = AwaitOpenTransactions(partitions); !status.ok()) return status;
  return list(options_.isolation);
}

Status StopOffsets::LookUp(const std::vector<ReaderPosition>& positions, int64_t now_ms) {
  if (options_.exit_at_end || to_.kind == StartPosition::Kind::kEnd) {
    const std::vector<TopicPartition> added = MissingFrom(ends_, positions);
    for (const TopicPartition& each : added) {  // Compaction may be turned off during the read.
      if (compacted_.contains(each.topic)) continue;
      if (const Result<bool> known = IsCompacted(each.topic); !known.ok()) return known.status();
    }
    const auto ends = FindEnds(added);
    if (!ends.ok()) return ends.status();
    for (const OffsetAnswer& end : *ends) ends_[end.partition].offset = end.offset;
  }
  if (to_.kind == StartPosition::Kind::kOffset || to_.kind == StartPosition::Kind::kEnd ||
      (to_.is_time() && to_.value > now_ms))
    return Status();
  const auto found =
      ListAllOffsets(client_, MissingFrom(at_position_, positions), to_, options_.isolation);
  if (!found.ok()) return found.status();
  for (const OffsetAnswer& answer : *found) at_position_[answer.partition] = answer.offset;
  return Status();
}

void StopOffsets::NoteTimestamps(const Records& records) {
  if (to_.kind != StartPosition::Kind::kTime) return;
  for (const ReadRecord& record : records) {
    if (record.timestamp_ms >= to_.value)
      at_position_.try_emplace({std::string(record.topic), record.partition}, record.offset);
  }
}

Status StopOffsets::FollowCompaction(const std::vector<ReaderPosition>& positions,
                                     const std::vector<TopicPartition>& compacted) {
  if (ends_.empty()) return Status();
  for (const TopicPartition& partition : compacted) {
    // An end that is looked up later covers whatever has replaced those records.
    const auto at = ends_.find(partition);
    if (at != ends_.end() && at->second.read_to < at->second.offset)
      at->second.met_compaction = true;
  }
  for (const ReaderPosition& at : positions) {
    End& end = ends_.at(at.partition);
    end.read_to = std::max(end.read_to, at.next_offset);
  }
  for (auto& [partition, end] : ends_) {
    if (!end.met_compaction || end.read_to < end.offset) continue;
    if (Status status = Renew(partition, end); !status.ok()) return status;
  }
  return Status();
}

Result<bool> StopOffsets::IsCompacted(const std::string& topic) {
  if (compacted_[topic]) return true;
  const Result<TopicDescription> now = Admin(client_).GetTopic(topic);
  if (!now.ok()) return now.status();
  compacted_[topic] = std::ranges::any_of(now->named_settings, [](const TopicSetting& each) {
    return each.name == "cleanup.policy" && each.value.find("compact") != std::string::npos;
  });
  return compacted_[topic];
}

Status StopOffsets::Renew(const TopicPartition& partition, End& end) {
  end.met_compaction = false;
  const auto now = ListAllOffsets(client_, {partition}, StartPosition::End(), options_.isolation);
  if (!now.ok() || now->front().offset <= end.offset) return now.status();
  const Result<bool> compacted = IsCompacted(partition.topic);
  if (!compacted.ok() || !*compacted) return compacted.status();
  end.offset = now->front().offset;
  if (++end.rounds < kMostEndRounds) return Status();
  return Status(
      {.reason = "DEADLINE_EXCEEDED",
       .message = StrCat("compaction has overtaken the read of ", partition.topic, "/",
                         partition.partition, " ", end.rounds, " times, so keys may be missing"),
       .advice = "Set the topic's min.compaction.lag.ms above the time that the read takes.",
       .outcome = RequestOutcome::kNotApplied,
       .details = {{"read_rounds", StrCat(end.rounds)}}});
}

int64_t StopOffsets::StopOf(const TopicPartition& partition) const {
  int64_t stop = to_.kind == StartPosition::Kind::kOffset ? to_.value : INT64_MAX;
  if (const auto at = at_position_.find(partition); at != at_position_.end()) stop = at->second;
  if (const auto at = ends_.find(partition); at != ends_.end())
    stop = std::min(stop, at->second.offset);
  return stop;
}

}  // namespace varve::cli
