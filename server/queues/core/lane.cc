#include "server/queues/core/lane.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {

Lane::Lane(QueueContext& context, uint64_t queue, pb::QueueLaneProgress progress)
    : context_(context), queue_(queue), progress_(std::move(progress)) {}

void Lane::Append(const NewMessage& message, bool consumed) {
  if (consumed) Widen();
  if (!unsealed_.HasRoomFor(message)) Seal();
  unsealed_.Add(message, context_.step.clock_ms());
  context_.step.Reserve(message.bytes.size());
  progress_.set_next(progress_.next() + 1);
  progress_.set_body_bytes(progress_.body_bytes() + message.body_bytes);
  progress_.set_stored_bytes(progress_.stored_bytes() + message.bytes.size() +
                             kMessageOverheadBytes);
}

void Lane::Seal() {
  if (unsealed_.empty()) return;
  context_.step.Unreserve(unsealed_.message_bytes());
  pb::QueueChunkIndex index;
  std::string value = context_.shared.Finish(unsealed_, &index);
  const uint64_t first = progress_.next() - static_cast<uint64_t>(index.sizes_size());
  const uint64_t last = progress_.next() - 1;
  std::string key = ChunkKey(queue_, last);
  context_.eraser.NoteIfPartial(queue_, index, last);
  if (window_end() == first && window_.size() < capacity_) {
    ListMessages(index, last, first, &window_);
    if (index.shared() == 0) context_.chunks.Add(key, value);
  }
  context_.step.Put(std::move(key), std::move(value));
}

void Lane::Pop() {
  const MessageRef& message = window_.front();
  progress_.set_head(message.id + 1);
  progress_.set_body_bytes(progress_.body_bytes() - message.body_bytes);
  const uint32_t own_bytes = message.shared == 0 ? message.size : 0;
  progress_.set_stored_bytes(progress_.stored_bytes() - own_bytes - kMessageOverheadBytes);
  window_.pop_front();
  capacity_ = std::min(capacity_ + 4, kMaxWindow);
}

void Lane::Clear() {
  Seal();
  window_.clear();
  progress_.set_head(progress_.next());
  progress_.clear_body_bytes();
  progress_.clear_stored_bytes();
}

bool Lane::wants_read() const { return !all_in_window() && window_.size() < capacity_ / 2; }

// A chunk's key has the id of its last message, so the first key from an id on is its chunk.
void Lane::PlanReads(std::vector<StoreRead>* reads) {
  if (!wants_read()) return;
  reads->push_back({ChunkKey(queue_, window_end()), ChunkKey(queue_, progress_.next()),
                    (capacity_ - window_.size()) / messages_per_chunk_ + 1,
                    [this](const std::vector<Row>& chunks) { return AddToWindow(chunks); }});
}

absl::Status Lane::AddToWindow(const std::vector<Row>& chunks) {
  if (chunks.empty()) return BadRecord(ChunkKey(queue_, window_end()));
  for (size_t i = 0; i < chunks.size() && window_.size() < capacity_; ++i) {
    VARVE_ASSIGN_OR_RETURN(const pb::QueueChunkIndex index, ChunkIndexIn(chunks[i]));
    const uint64_t last = NumberAt(chunks[i].key, kBacklogPrefixBytes);
    messages_per_chunk_ = static_cast<size_t>(index.sizes_size());
    if (last - window_end() >= messages_per_chunk_)
      return BadRecord(ChunkKey(queue_, window_end()));
    ListMessages(index, last, window_end(), &window_);
    context_.eraser.NoteIfPartial(queue_, index, last);
  }
  return absl::OkStatus();
}

}  // namespace varve::server::queues
