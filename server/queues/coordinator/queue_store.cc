#include "server/queues/coordinator/queue_store.h"

#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/findings.h"
#include "common/record/record_batch.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/queues/core/chunk.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server {
namespace {

struct QueueKeyRange {
  std::string from;
  std::string to;
  size_t limit = 0;
};

absl::StatusOr<QueueStore::Rows> ReadQueueRanges(storage::StateStore& store, GroupId group,
                                                 uint64_t generation,
                                                 std::vector<QueueKeyRange> ranges) {
  QueueStore::Rows all;
  all.reserve(ranges.size());
  for (QueueKeyRange& range : ranges) {
    std::vector<queues::Row>& rows = all.emplace_back();
    if (range.to.empty()) {
      VARVE_ASSIGN_OR_RETURN(auto found, store.Get(group, generation, range.from));
      if (found) rows.push_back({std::move(range.from), *std::move(found)});
      continue;
    }
    VARVE_RETURN_IF_ERROR(store.ScanRange(group, generation, range.from, range.to,
                                          [&](std::string_view key, std::string_view value) {
                                            rows.push_back({std::string(key), std::string(value)});
                                            return rows.size() < range.limit;
                                          }));
  }
  return all;
}

}  // namespace

// A replica that starts with an empty log must not keep what a former one has applied.
absl::Status QueueStore::Load() {
  if (damaged_ || partition_.log().end().last_index == Index{}) return Restart();
  VARVE_RETURN_IF_ERROR(state_.Load());
  VARVE_ASSIGN_OR_RETURN(const auto totals, store_.Get(partition_.group(), state_.generation(),
                                                       queues::Key(queues::KeyKind::kTotals)));
  TakeTotals(totals.value_or(""));
  partition_.NoteLiveBytes(live_bytes_);
  return absl::OkStatus();
}

absl::Status QueueStore::Restart() {
  VARVE_RETURN_IF_ERROR(state_.Restart());
  damaged_ = false;
  live_bytes_ = 0;
  return absl::OkStatus();
}

// The estimate only schedules compaction. The leader reports a malformed record when it loads it.
void QueueStore::TakeTotals(std::string_view value) {
  state::v1::QueueTotalsValue totals;
  if (totals.ParseFromArray(value.data(), static_cast<int>(value.size())))
    live_bytes_ = totals.live_bytes();
}

absl::Status QueueStore::Apply(const Entry& entry) {
  std::vector<KeyedChange> changes;
  bool deletes_messages = false;
  if (entry.header.kind == EntryKind::kData) {
    VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
    const std::string totals_key = queues::Key(queues::KeyKind::kTotals);
    RecordBatchReader reader(batch);
    while (const RecordView* record = reader.Next()) {
      if (!record->key || record->key->empty()) return queues::BadRecord("");
      changes.push_back({std::string(*record->key), std::nullopt});
      if (!record->value && queues::IsChunkKey(*record->key)) deletes_messages = true;
      if (!record->value) continue;
      VARVE_ASSIGN_OR_RETURN(changes.back().value,
                             queues::StoredValueOf(*record->key, *record->value, record->offset));
      if (*record->key == totals_key) TakeTotals(*record->value);
    }
    VARVE_RETURN_IF_ERROR(reader.status());
  }
  // A fall of the estimate starts an erasure, and the stored one is too coarse to show every fall.
  if (deletes_messages) partition_.NoteLiveBytes(live_bytes_ + 1);
  partition_.NoteLiveBytes(live_bytes_);
  return state_.Apply(entry, std::move(changes));
}

absl::StatusOr<ValueMapping::Restatement> QueueStore::Restate(const std::string& key,
                                                              const std::string& stored) const {
  ValueMapping::Restatement out{{key, stored}};
  if (!queues::IsChunkKey(key)) return out;
  const queues::Row row{key, stored};
  VARVE_ASSIGN_OR_RETURN(const state::v1::QueueChunkIndex index, queues::ChunkIndexIn(row));
  VARVE_ASSIGN_OR_RETURN(out.offset, queues::ChunkOffsetIn(row));
  out.record.value = queues::ChunkWithoutBytes(row);
  if (index.shared() != 0) return out;  // Its messages are in the shared chunk.
  out.record.lost_messages = static_cast<uint32_t>(index.sizes_size());
  VARVE_ASSIGN_OR_RETURN(out.record.owner, DescribeOwner(key));
  return out;
}

absl::StatusOr<std::string> QueueStore::DescribeOwner(const std::string& chunk_key) const {
  if (chunk_key.starts_with(static_cast<char>(queues::KeyKind::kSharedChunk)))
    return std::string("several queues");
  const std::string key = queues::Key(queues::KeyKind::kDefinition, queues::NumberAt(chunk_key, 1));
  VARVE_ASSIGN_OR_RETURN(const auto stored,
                         store_.Get(partition_.group(), state_.generation(), key));
  state::v1::QueueDefinitionValue queue;
  if (!stored || !queue.ParseFromString(*stored)) return std::string("a deleted queue");
  const std::string& name = queue.definition().name();
  return QueueInFinding(queues::PlainName(name), queues::VirtualHostNameOf(name));
}

void QueueStore::Read(const std::vector<queues::StoreRead>& reads, ReadDone done) {
  Executor& shard = partition_.shard();
  if (absl::Status stored = state_.Store(); !stored.ok())
    return shard.Post([done = std::move(done), stored]() mutable { done(stored); });
  std::vector<QueueKeyRange> ranges;
  ranges.reserve(reads.size());
  for (const queues::StoreRead& read : reads) ranges.push_back({read.from, read.to, read.limit});
  reader_.Post([&store = store_, &shard, group = partition_.group(),
                generation = state_.generation(), ranges = std::move(ranges),
                done = std::move(done)]() mutable {
    auto rows = ReadQueueRanges(store, group, generation, std::move(ranges));
    shard.Post(
        [done = std::move(done), rows = std::move(rows)]() mutable { done(std::move(rows)); });
  });
}

}  // namespace varve::server
