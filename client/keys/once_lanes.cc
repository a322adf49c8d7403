#include "client/keys/once_lanes.h"

#include <algorithm>
#include <utility>

#include "client/core/status_mapping.h"
#include "client/core/waiting.h"
#include "common/base/murmur2.h"

namespace varve::client {

void OnceLanes::NoteLeaders(std::shared_ptr<const TopicInfo> topic) {
  const std::lock_guard lock(mutex_);
  topic_ = std::move(topic);
}

OnceLanes::Lane& OnceLanes::LaneOf(const IdentifiedRecord& record) {
  if (topic_ == nullptr || topic_->leaders.empty()) return lanes_[""];
  const auto count = static_cast<uint32_t>(topic_->leaders.size());
  return lanes_[topic_->leaders[PartitionForKey(record.key ? *record.key : record.id, count)]];
}

Result<StoredOnce> OnceLanes::Send(const IdentifiedRecord& record, MonoTime deadline,
                                   const Call& call) {
  std::unique_lock lock(mutex_);
  Lane& lane = LaneOf(record);
  if (lane.open == nullptr) lane.open = std::make_shared<Batch>();
  const std::shared_ptr<Batch> batch = lane.open;
  const size_t mine = batch->records.size();
  batch->records.push_back(record);
  if (mine == 0) {
    WaitFor(lane.answered, lock, std::min(deadline, RealClock().Now() + patience_),
            [&] { return lane.latest == nullptr; });
    lane.open = nullptr;
    lane.latest = batch.get();
    lock.unlock();
    std::vector<Result<StoredOnce>> results = call(batch->records);
    lock.lock();
    batch->results = std::move(results);
    batch->ended.notify_all();
    if (lane.latest == batch.get()) lane.latest = nullptr;
    lane.answered.notify_one();
  } else {
    WaitFor(batch->ended, lock, deadline, [&] { return !batch->results.empty(); });
  }
  if (!batch->results.empty()) return batch->results[mine];
  return WithOutcome(OrInterrupted(Error(Reason::DEADLINE_EXCEEDED, "no answer came in time")),
                     RequestOutcome::kUnknown);
}

}  // namespace varve::client
