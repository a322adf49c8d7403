#include "client/cli/records/stop_offsets.h"

#include <algorithm>

namespace varve::cli {

Status StopOffsets::LookUp(const std::vector<TopicPartition>& partitions, int64_t now_ms) {
  if (at_end_) {
    if (Status status = Fill(partitions, StartPosition::End(), ends_); !status.ok()) return status;
  }
  if (to_.kind == StartPosition::Kind::kOffset ||
      (to_.kind == StartPosition::Kind::kTime && to_.value > now_ms))
    return Status();
  return Fill(partitions, to_, at_position_);
}

int64_t StopOffsets::StopOf(const TopicPartition& partition) const {
  int64_t stop = to_.kind == StartPosition::Kind::kOffset ? to_.value : INT64_MAX;
  for (const Offsets* known : {&at_position_, &ends_})
    if (const auto at = known->find(partition); at != known->end())
      stop = std::min(stop, at->second);
  return stop;
}

Status StopOffsets::Fill(const std::vector<TopicPartition>& partitions, StartPosition position,
                         Offsets& known) {
  std::vector<OffsetQuery> queries;
  for (const TopicPartition& partition : partitions)
    if (!known.contains(partition)) queries.push_back({partition, position});
  if (queries.empty()) return Status();
  const Result<std::vector<OffsetAnswer>> answers = admin_.ListOffsets(queries, isolation_);
  if (!answers.ok()) return answers.status();
  for (const OffsetAnswer& answer : *answers) {
    if (!answer.status.ok()) return answer.status;
    known[answer.partition] = answer.offset;
  }
  return Status();
}

}  // namespace varve::cli
