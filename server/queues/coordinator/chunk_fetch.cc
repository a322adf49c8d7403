#include "server/queues/coordinator/chunk_fetch.h"

#include <iterator>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "server/queues/core/chunk.h"
#include "storage/extent_reader.h"
#include "storage/restated_entries.h"

namespace varve::server {

absl::Status ChunkFetch::Add(const std::string& key, const std::vector<queues::Row>& stored) {
  if (stored.empty()) {
    fetched_.missing.push_back(key);
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(const Offset offset, queues::ChunkOffsetIn(stored.front()));
  VARVE_ASSIGN_OR_RETURN(const auto index, queues::ChunkIndexIn(stored.front()));
  wanted_[offset] = key;
  if (index.sizes_size() == 1 && queues::ChunkPositions::Covers(key, index.sizes(0)))
    scattered_.insert(offset);
  return absl::OkStatus();
}

void ChunkFetch::Start(Done done) {
  done_ = std::move(done);
  std::vector<std::pair<Offset, queues::ChunkPositions::Position>> known;
  std::vector<storage::Extent> extents;
  for (const auto& [offset, key] : wanted_) {
    const auto position = positions_.Take(offset, key);
    if (!position) continue;
    known.emplace_back(offset, *position);
    extents.push_back({offset, position->in_file, position->length});
  }
  if (known.empty()) return ReadNext();
  auto take = [this, known = std::move(known)](const std::vector<std::string>& read) {
    for (size_t i = 0; i < known.size(); ++i) {
      const auto& [offset, position] = known[i];
      if (const auto value = position.ValueIn(read[i], wanted_.at(offset)))
        fetched_.found.push_back(
            {std::move(wanted_.extract(offset).mapped()), std::string(*value)});
    }
    ReadNext();
  };
  storage::ExtentReader::Of(partition_.log())
      .ReadExtents(std::move(extents), lifetime_.Guard(std::move(take)));
}

// If this does not find the chunk, the ordinary read that follows tells why.
void ChunkFetch::ReadAround(Offset offset) {
  const auto take = [this](const storage::PlacedEntries& read) {
    uint64_t in_file = read.position;
    for (const Entry& entry : read.entries) {
      if (entry.header.kind == EntryKind::kData && !TakeFrom(entry, in_file).ok()) break;
      in_file += entry.frame.size();
    }
    ReadNext();
  };
  storage::ExtentReader::Of(partition_.log()).ReadAround(offset, lifetime_.Guard(take));
}

// A chunk that is far from the next one is read with its batch alone. So is each chunk after a
// read has met damage, because one damaged batch fails a whole read.
void ChunkFetch::ReadNext() {
  constexpr int64_t kNearOffsets = 256;
  constexpr size_t kRunBytes = 512 * limits::kKiB;
  if (wanted_.empty()) return std::exchange(done_, nullptr)(std::move(fetched_));
  const Offset from = wanted_.begin()->first;
  if (scattered_.erase(from) > 0 && !met_damage_) return ReadAround(from);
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
    VARVE_RETURN_IF_ERROR(TakeFrom(entry, std::nullopt));
  }
  // Compaction may have removed a chunk that was deleted meanwhile.
  if (auto lost = wanted_.extract(from); !lost.empty())
    fetched_.missing.push_back(std::move(lost.mapped()));
  return absl::OkStatus();
}

absl::Status ChunkFetch::TakeFrom(const Entry& entry, std::optional<uint64_t> in_file) {
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  RecordBatchReader reader(batch);
  while (const RecordView* record = reader.Next()) {
    if (!record->key || !record->value) continue;
    const std::string_view key = *record->key;
    const std::string_view value = *record->value;
    const auto found = wanted_.find(record->offset);
    if (found != wanted_.end() && key == found->second) {
      if (storage::LacksMessages(*record)) {
        fetched_.lost.push_back(std::move(found->second));
      } else {
        fetched_.found.push_back({std::move(found->second), std::string(value)});
      }
      wanted_.erase(found);
    } else if (in_file && queues::ChunkPositions::Covers(key, value.size()) &&
               !storage::LacksMessages(*record)) {
      // The batches of queues are not compressed, so the record's views point into the frame.
      const auto in_frame = static_cast<uint64_t>(key.data() - entry.frame.view().data());
      positions_.Add(record->offset, *in_file + in_frame,
                     std::string_view(key.data(), value.data() + value.size()), value.size());
    }
  }
  return reader.status();
}

}  // namespace varve::server
