#include "server/queues/core/shared_chunks.h"

#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

constexpr size_t kCountsInMemory = 4'096;
// The sweeper releases as many references in a step.
constexpr size_t kCountsPerRead = 4'096;
// A shared chunk's record and that of its count.
constexpr size_t kSharedOverheadBytes = 2 * Step::kRecordBytes;

pb::QueueReferencesValue ReferencesValue(int64_t references, uint32_t message_bytes) {
  pb::QueueReferencesValue value;
  value.set_references(references);
  value.set_message_bytes(message_bytes);
  return value;
}

}  // namespace

absl::Status SharedChunks::Restore(const Row& row) {
  if (row.key == Key(KeyKind::kShared))
    return totals_.ParseFromString(row.value) ? absl::OkStatus() : BadRecord(row.key);
  pb::QueueReferencesValue change;
  if (!change.ParseFromString(row.value)) return BadRecord(row.key);
  changes_[NumberAt(row.key, 1)] = {change.references(), /*stored=*/true};
  return absl::OkStatus();
}

SharedPlace SharedChunks::Store(const pb::QueuePublish& publish) {
  const NewMessage message{publish.message(), publish.body_bytes(), 0, std::nullopt};
  // A delayed message would keep its neighbours stored, so it has none.
  uint64_t alone = 0;
  uint64_t& number =
      publish.delay_ms() > 0 ? alone : newest_[{publish.audience(), publish.priority()}];
  const auto open = unsealed_.find(number);
  if (open == unsealed_.end() || !open->second.HasRoomFor(message)) {
    number = totals_.last_number() + 1;
    totals_.set_last_number(number);
    counts_[number] = {};
    AddReferences(number, 0);
  }
  ChunkBuilder& builder = unsealed_[number];
  const SharedPlace place{number, static_cast<uint32_t>(builder.message_bytes()),
                          static_cast<uint32_t>(message.bytes.size())};
  builder.Add(message, step_.clock_ms());
  step_.Reserve(message.bytes.size());
  return place;
}

void SharedChunks::Seal(uint64_t number) {
  auto unsealed = unsealed_.extract(number);
  if (unsealed.empty()) return;
  const size_t bytes = unsealed.mapped().message_bytes();
  step_.Unreserve(bytes);
  counts_.at(number).message_bytes = static_cast<uint32_t>(bytes);
  totals_.set_stored_bytes(stored_bytes() + bytes + kSharedOverheadBytes);
  totals_changed_ = true;
  pb::QueueChunkIndex index;
  std::string value = unsealed.mapped().Finish(&index);
  cache_.Add(Key(KeyKind::kSharedChunk, number), value);
  step_.Put(Key(KeyKind::kSharedChunk, number), std::move(value));
}

// The queue may deliver its messages in this step, so the shared chunk is sealed with it.
std::string SharedChunks::Finish(ChunkBuilder& builder, pb::QueueChunkIndex* index) {
  if (const uint64_t number = builder.shared(); number != 0) {
    Seal(number);
    AddReferences(number, 1);
    if (const auto count = counts_.find(number); count != counts_.end())
      builder.NoteSharedBytes(count->second.message_bytes);
  }
  return builder.Finish(index);
}

void SharedChunks::Release(uint64_t number) {
  if (number == 0) return;
  AddReferences(number, -1);
  released_.push_back(number);
}

void SharedChunks::AddReferences(uint64_t number, int64_t references) {
  if (touched_.insert(number).second) step_.Reserve(kSharedOverheadBytes);
  changes_[number].references += references;
}

void SharedChunks::PlanReads(std::vector<StoreRead>* reads) {
  if (!read_.empty()) return;
  auto change = changes_.begin();
  for (size_t i = 0; i < kCountsPerRead && change != changes_.end(); ++i, ++change) {
    const uint64_t number = change->first;
    reads->push_back(
        {Key(KeyKind::kReferences, number), "", 1, [this, number](const std::vector<Row>& rows) {
           pb::QueueReferencesValue count;
           if (rows.empty() || !count.ParseFromString(rows.front().value))
             return BadRecord(Key(KeyKind::kReferences, number));
           counts_[number] = {count.references(), count.message_bytes()};
           read_.insert(number);
           return absl::OkStatus();
         }});
  }
}

void SharedChunks::Free(uint64_t number, const Count& count) {
  if (count.references > 0) step_.Delete(Key(KeyKind::kReferences, number));
  cache_.Drop(Key(KeyKind::kSharedChunk, number));
  step_.Delete(Key(KeyKind::kSharedChunk, number));
  totals_.set_stored_bytes(stored_bytes() - count.message_bytes - kSharedOverheadBytes);
  totals_changed_ = true;
  counts_.erase(number);
}

void SharedChunks::SaveChange(uint64_t number) {
  const auto found = changes_.find(number);
  if (found == changes_.end()) return;
  const Change change = found->second;
  const auto count = counts_.find(number);
  if (count == counts_.end() && change.references != 0) {
    found->second.stored = true;
    return step_.Put(Key(KeyKind::kShared, number), ReferencesValue(change.references, 0));
  }
  changes_.erase(found);
  if (change.stored) step_.Delete(Key(KeyKind::kShared, number));
  if (count == counts_.end()) return;
  if (count->second.references + change.references <= 0) return Free(number, count->second);
  if (change.references == 0) return;
  count->second.references += change.references;
  step_.Put(Key(KeyKind::kReferences, number),
            ReferencesValue(count->second.references, count->second.message_bytes));
}

void SharedChunks::Save() {
  while (!unsealed_.empty()) Seal(unsealed_.begin()->first);
  newest_.clear();
  // Earlier changes wait if a large message has filled the batch.
  if (step_.written() < 2 * Step::kBytes) {
    touched_.merge(read_);
    read_.clear();
  }
  for (const uint64_t number : std::exchange(touched_, {})) SaveChange(number);
  if (std::exchange(totals_changed_, false)) step_.Put(Key(KeyKind::kShared), totals_);
  while (counts_.size() > kCountsInMemory) counts_.erase(counts_.begin());
}

}  // namespace varve::server::queues
