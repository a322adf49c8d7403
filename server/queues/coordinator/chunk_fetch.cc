#include "server/queues/coordinator/chunk_fetch.h"

#include <iterator>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "server/queues/core/chunk.h"
#include "storage/restated_entries.h"

namespace varve::server {

absl::Status ChunkFetch::Add(const std::string& key, const std::vector<queues::Row>& stored) {
  if (stored.empty()) {
    fetched_.missing.push_back(key);
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(const Offset offset, queues::ChunkOffsetIn(stored.front()));
  wanted_[offset] = key;
  return absl::OkStatus();
}

void ChunkFetch::Start(Done done) {
  done_ = std::move(done);
  ReadNext();
}

// A chunk that is far from the next one is read with its batch alone. So is each chunk after a
// read has met damage, because one damaged batch fails a whole read.
void ChunkFetch::ReadNext() {
  constexpr int64_t kNearOffsets = 256;
  constexpr size_t kRunBytes = 512 * limits::kKiB;
  if (wanted_.empty()) return std::exchange(done_, nullptr)(std::move(fetched_));
  const Offset from = wanted_.begin()->first;
  const bool near = !met_damage_ && wanted_.size() > 1 &&
                    std::next(wanted_.begin())->first - from <= kNearOffsets;
  partition_.Read(
      {from, Term{}}, near ? kRunBytes : 1, Isolation::kReadUncommitted,
      lifetime_.Guard([this, near](const absl::StatusOr<ReadOutcome>& read) {
        const absl::Status status = read.ok() ? Take(*read) : read.status();
        if (ReasonOf(read.status()) == Reason::DATA_LOSS) {
          met_damage_ = true;
          if (!near)
            fetched_.unreadable.push_back(std::move(wanted_.extract(wanted_.begin()).mapped()));
        } else if (!status.ok()) {
          return std::exchange(done_, nullptr)(status);
        }
        ReadNext();
      }));
}

absl::Status ChunkFetch::Take(const ReadOutcome& read) {
  const Offset from = wanted_.begin()->first;
  for (const Entry& entry : read.entries) {
    const auto next = wanted_.lower_bound(entry.header.base_offset);
    if (next == wanted_.end() || next->first > entry.header.last_offset) continue;
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      const auto found = wanted_.find(record->offset);
      if (found == wanted_.end() || record->key != found->second || !record->value) continue;
      if (storage::LacksMessages(*record)) {
        fetched_.lost.push_back(std::move(found->second));
      } else {
        fetched_.found.push_back({std::move(found->second), std::string(*record->value)});
      }
      wanted_.erase(found);
    }
    VARVE_RETURN_IF_ERROR(reader.status());
  }
  // Compaction may have removed a chunk that was deleted meanwhile.
  if (auto lost = wanted_.extract(from); !lost.empty())
    fetched_.missing.push_back(std::move(lost.mapped()));
  return absl::OkStatus();
}

}  // namespace varve::server
