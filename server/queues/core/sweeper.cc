#include "server/queues/core/sweeper.h"

#include <utility>

#include "common/base/error.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

void Sweeper::Restore(uint64_t number, pb::QueueGarbageValue range) {
  ranges_[number] = std::move(range);
}

void Sweeper::Add(std::string from, std::string to) {
  const uint64_t number = ranges_.empty() ? 0 : ranges_.rbegin()->first + 1;
  pb::QueueGarbageValue& range = ranges_[number];
  range.set_from(std::move(from));
  range.set_to(std::move(to));
  step_.Put(Key(KeyKind::kGarbage, number), range);
}

void Sweeper::PlanReads(std::vector<StoreRead>* reads) {
  constexpr size_t kKeysPerRead = 4'096;
  if (ranges_.empty() || !keys_.empty() || read_to_end_) return;
  const pb::QueueGarbageValue& range = ranges_.begin()->second;
  reads->push_back({range.from(), range.to(), kKeysPerRead, [this](std::vector<Row> rows) {
                      read_to_end_ = rows.size() < kKeysPerRead;
                      return AddKeys(std::move(rows));
                    }});
}

absl::Status Sweeper::AddKeys(std::vector<Row> rows) {
  for (Row& row : rows) {
    uint64_t shared = 0;
    if (IsChunkKey(row.key)) {
      VARVE_ASSIGN_OR_RETURN(const pb::QueueChunkIndex index, ChunkIndexIn(row));
      shared = index.shared();
    }
    keys_.push_back({std::move(row.key), shared});
  }
  return absl::OkStatus();
}

void Sweeper::Advance() {
  if (keys_.empty() && !read_to_end_) return;
  auto& [number, range] = *ranges_.begin();
  for (; !keys_.empty() && step_.has_room(); keys_.pop_front()) {
    range.set_from(keys_.front().key);
    shared_.Release(keys_.front().shared);
    step_.Delete(std::move(keys_.front().key));
  }
  if (!keys_.empty() || !read_to_end_) return step_.Put(Key(KeyKind::kGarbage, number), range);
  step_.Delete(Key(KeyKind::kGarbage, number));
  ranges_.erase(ranges_.begin());
  read_to_end_ = false;
}

}  // namespace varve::server::queues
