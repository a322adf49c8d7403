#include "server/queues/core/chunk_eraser.h"

#include <algorithm>

#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

ChunkEraser::ChunkId ChunkEraser::IdOf(uint64_t queue, const MessageRef& message) {
  return message.shared != 0 ? ChunkId{0, message.shared} : ChunkId{queue, message.chunk};
}

void ChunkEraser::Note(uint64_t queue, const MessageRef& message) {
  const ChunkId id = IdOf(queue, message);
  Candidate& candidate = candidates_[id];
  candidate.users.emplace(queue, message.chunk);
  candidate.bytes = std::max(candidate.bytes, message.chunk_bytes);
  Arm(id);
}

void ChunkEraser::NoteIfPartial(uint64_t queue, const pb::QueueChunkIndex& index,
                                uint64_t last_id) {
  if (index.shared() == 0) return;
  uint64_t bytes = 0;
  for (const uint32_t size : index.sizes()) bytes += size;
  if (bytes >= index.shared_bytes()) return;
  Note(queue, {.chunk = last_id, .shared = index.shared(), .chunk_bytes = index.shared_bytes()});
}

void ChunkEraser::Forget(uint64_t queue, const MessageRef& message) {
  const auto found = candidates_.find(IdOf(queue, message));
  if (found == candidates_.end()) return;
  found->second.users.erase({queue, message.chunk});
  if (found->second.users.empty()) Remove(found->first);
}

void ChunkEraser::EndStep() {
  for (const uint64_t number : shared_.TakeReleased()) Arm({0, number});
}

void ChunkEraser::Arm(ChunkId id) {
  const auto found = candidates_.find(id);
  if (found == candidates_.end() || found->second.due) return;
  found->second.due = step_.now() + kDelay;
  timeline_.emplace(step_.now() + kDelay, id);
}

void ChunkEraser::Remove(ChunkId id) {
  if (const std::optional<MonoTime> due = candidates_.at(id).due) timeline_.erase({*due, id});
  round_.erase(id);
  candidates_.erase(id);
}

std::optional<MonoTime> ChunkEraser::NextDeadline() const {
  if (timeline_.empty() || !round_.empty()) return std::nullopt;
  return std::max(timeline_.begin()->first, next_round_);
}

void ChunkEraser::PlanReads(std::vector<StoreRead>* reads) {
  if (round_.empty() && next_round_ <= step_.now()) {
    size_t bytes = 0;
    while (bytes < kRoundBytes && !timeline_.empty() && timeline_.begin()->first <= step_.now()) {
      const ChunkId id = timeline_.extract(timeline_.begin()).value().second;
      candidates_.at(id).due.reset();
      bytes += candidates_.at(id).bytes + Step::kRecordBytes;
      round_.insert(id);
      next_round_ = step_.now() + kRoundPause;
    }
  }
  planned_ = has_work();
  if (!planned_) return;
  for (const ChunkId& id : round_) {
    if (id.first != 0) break;
    reads->push_back(
        {Key(KeyKind::kReferences, id.second), "", 1, [this, id](const std::vector<Row>& rows) {
           pb::QueueReferencesValue count;
           if (!rows.empty() && !count.ParseFromString(rows.front().value))
             return BadRecord(rows.front().key);
           candidates_.at(id).references = count.references();
           return absl::OkStatus();
         }});
    PlanIndexReads(candidates_.at(id), reads);
  }
}

void ChunkEraser::PlanIndexReads(const Candidate& candidate, std::vector<StoreRead>* reads) {
  for (const ChunkId& user : candidate.users) {
    reads->push_back(
        {ChunkKey(user.first, user.second), "", 1, [this, user](const std::vector<Row>& rows) {
           if (rows.empty()) return absl::OkStatus();
           absl::StatusOr<pb::QueueChunkIndex> index = ChunkIndexIn(rows.front());
           if (index.ok()) indexes_[user] = *index;
           return index.status();
         }});
  }
}

void ChunkEraser::Advance(ListKept list_kept, bool has_room) {
  if (!std::exchange(planned_, false)) return;
  for (const ChunkId& id : std::exchange(round_, {})) {
    Candidate& candidate = candidates_.at(id);
    switch (has_room ? Examine(id, candidate, list_kept) : Outcome::kLater) {
      case Outcome::kDone:
        // The users of a shared chunk are needed again when one of them changes.
        if (id.first != 0 || candidate.users.empty()) Remove(id);
        break;
      case Outcome::kNeedsChunk:
        round_.insert(id);
        awaits_chunks_ = true;
        break;
      case Outcome::kLater:
        Arm(id);
        break;
    }
  }
  indexes_.clear();
}

// A user of a shared chunk that was never reported has lost no message, and may have any of them.
ChunkEraser::Outcome ChunkEraser::Examine(ChunkId id, Candidate& candidate, ListKept list_kept) {
  std::vector<MessageRef> kept;
  for (auto user = candidate.users.begin(); user != candidate.users.end();) {
    const size_t before = kept.size();
    if (!list_kept(user->first, user->second, &kept)) {
      const auto stored = indexes_.find(*user);
      if (stored == indexes_.end()) return Outcome::kLater;
      ListMessages(stored->second, user->second, 0, &kept);
    }
    user = kept.size() == before ? candidate.users.erase(user) : std::next(user);
  }
  if (kept.empty()) return Outcome::kDone;
  if (id.first == 0 && shared_.HasChange(id.second)) return Outcome::kLater;
  if (std::ssize(candidate.users) != candidate.references) return Outcome::kDone;
  std::map<uint32_t, uint32_t> sizes;
  for (const MessageRef& message : kept) sizes[message.position] = message.size;
  size_t kept_bytes = 0;
  for (const auto& [position, size] : sizes) kept_bytes += size;
  return kept_bytes >= candidate.bytes ? Outcome::kDone : Rewrite(id, candidate.bytes, kept);
}

ChunkEraser::Outcome ChunkEraser::Rewrite(ChunkId id, uint32_t bytes,
                                          const std::vector<MessageRef>& kept) {
  std::string key =
      id.first == 0 ? Key(KeyKind::kSharedChunk, id.second) : ChunkKey(id.first, id.second);
  if (cache_.IsUnreadable(key)) return Outcome::kLater;
  const std::string* const stored = cache_.Peek(key);
  if (stored == nullptr) {
    cache_.Want(std::move(key), bytes);
    return Outcome::kNeedsChunk;
  }
  // A delivery reports a chunk that is too short.
  if (stored->size() < bytes) return Outcome::kDone;
  std::string value = *stored;
  std::fill_n(value.begin(), bytes, '\0');
  for (const MessageRef& message : kept) {
    if (size_t{message.position} + message.size > bytes) return Outcome::kDone;
    value.replace(message.position, message.size, *stored, message.position, message.size);
  }
  if (value == *stored) return Outcome::kDone;
  if (id.first == 0) shared_.NoteRewritten(id.second);
  cache_.Drop(key);
  cache_.Add(key, value);
  // The tombstone makes every replica compact the former value away in time.
  step_.Delete(key);
  step_.Put(std::move(key), std::move(value));
  return Outcome::kDone;
}

}  // namespace varve::server::queues
