#include "server/queues/core/backlog.h"

#include <algorithm>
#include <utility>

#include "server/queues/core/queue_limits.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

// Marks the id of a message that was stored outside the lanes.
constexpr uint64_t kOverflowedBit = uint64_t{1} << (kPriorityShift - 1);
// How much one queue asks to have fetched at a time.
constexpr size_t kReadAheadBytes = 1 * limits::kMiB;

}  // namespace

void Backlog::Restore(const pb::QueueProgressValue& progress) {
  for (const pb::QueueLaneProgress& lane : progress.lanes())
    lanes_.try_emplace(PriorityOf(lane.head()), context_, queue_, lane);
  for (const auto& [priority, lane] : lanes_)
    if (lane.size() > 0) restored_lanes_.insert(priority);
  overflowed_ = progress.overflowed();
  turns_ = {progress.lane_turn(), progress.passes()};
}

Lanes Backlog::TakeReadLanes() {
  Lanes read = std::exchange(lanes_, {});
  std::erase_if(read, [](const auto& lane) { return lane.second.window().empty(); });
  return read;
}

void Backlog::AdoptLanes(Lanes lanes) {
  for (const auto& [priority, lane] : lanes) {
    lanes_.erase(priority);
    restored_lanes_.erase(priority);
  }
  lanes_.merge(lanes);
}

// The former leader may have left messages that are gone in the chunk.
absl::Status Backlog::RestoreTaken(const Row& row) {
  if (absl::Status status = taken_.Restore(row); !status.ok()) return status;
  std::vector<MessageRef> taken;
  ListTaken(NumberAt(row.key, 1 + kKeyNumberBytes), &taken);
  size_t bytes = 0;
  for (const MessageRef& message : taken) {
    // Otherwise the lane would give the message's id to another one.
    const bool has_left_lane = lanes_.contains(PriorityOf(message.id)) && !IsInLane(message.id);
    if (!has_left_lane && (message.id & kOverflowedBit) == 0) return BadRecord(row.key);
    bytes += message.size;
  }
  if (!taken.empty() && bytes < taken.front().chunk_bytes) thinned_.push_back(taken.front());
  return absl::OkStatus();
}

void Backlog::CheckRestoredHead(uint32_t priority) {
  if (restored_lanes_.empty()) return;
  const std::deque<MessageRef>& window = lanes_.at(priority).window();
  if (!window.empty() && restored_lanes_.erase(priority) > 0 && window.front().position > 0)
    thinned_.push_back(window.front());
}

void Backlog::Append(const NewMessage& message, bool consumed) {
  auto lane = lanes_.find(message.priority);
  if (lane == lanes_.end()) {
    pb::QueueLaneProgress progress;
    progress.set_head((uint64_t{message.priority} << kPriorityShift) + 1);
    progress.set_next(progress.head());
    lane = lanes_.try_emplace(message.priority, context_, queue_, std::move(progress)).first;
  }
  if (!weighted_ || message.priority == ReadyOrder::kNormalLane)
    return lane->second.Append(message, consumed);
  NewMessage high = message;
  const auto normal = lanes_.find(ReadyOrder::kNormalLane);
  high.normal_before =
      static_cast<uint32_t>(normal == lanes_.end() ? 1 : normal->second.progress().next());
  lane->second.Append(high, consumed);
}

void Backlog::Seal() {
  for (auto& [priority, lane] : lanes_) lane.Seal();
}

void Backlog::AppendDead(const NewMessage& message, DeathReason reason) {
  ChunkBuilder builder;
  builder.Add(message, context_.step.clock_ms());
  pb::QueueChunkIndex index;
  const uint64_t id = kOverflowedBit + ++overflowed_;
  context_.step.Put(ChunkKey(queue_, id), context_.shared.Finish(builder, &index));
  std::vector<MessageRef> stored;
  ListMessages(index, id, id, &stored);
  taken_.Put({stored.front(), TakenState::kDead, reason});
}

// At the limit on taken messages, those in the lanes cannot pass the ones that yield.
ReadyOrder Backlog::Order() const {
  ReadyOrder::Turns turns = turns_;
  if (!MayTakeMore() && taken_.ready().empty()) turns.passes = ReadyOrder::kPassesPerTurn;
  return {lanes_, taken_, weighted_, turns};
}

std::optional<Taken> Backlog::Front() const { return Order().Next(); }

std::optional<Taken> Backlog::FirstToDrop() const {
  const Taken* const yielding = taken_.FirstYielding();
  return yielding != nullptr ? *yielding : Front();
}

std::optional<Taken> Backlog::FirstToExpire() const {
  std::optional<Taken> first;
  if (!taken_.ready().empty()) first = *taken_.Find(*taken_.ready().begin());
  const Taken* const yielding = taken_.FirstYielding();
  if (yielding != nullptr && (!first || yielding->message.expires_ms < first->message.expires_ms))
    first = *yielding;
  for (const auto& [priority, lane] : lanes_) {
    if (lane.window().empty()) continue;
    if (!first || lane.window().front().expires_ms < first->message.expires_ms)
      first = Taken{lane.window().front()};
  }
  return first;
}

bool Backlog::VisitReady(absl::FunctionRef<bool(const Taken&)> visit) {
  ReadyOrder order = Order();
  while (const std::optional<Taken> next = order.Next())
    if (!visit(*next)) return true;
  const std::optional<uint32_t> unread = order.unread_lane();
  if (unread) lanes_.at(*unread).Widen();
  return !unread;
}

bool Backlog::IsInLane(uint64_t id) const {
  const auto lane = lanes_.find(PriorityOf(id));
  return (id & kOverflowedBit) == 0 && lane != lanes_.end() && id >= lane->second.progress().head();
}

void Backlog::LeaveLane(uint64_t id) {
  if (!IsInLane(id)) return;
  CheckRestoredHead(PriorityOf(id));
  lanes_.at(PriorityOf(id)).Pop();
  if (weighted_) turns_.lane = (turns_.lane + 1) % ReadyOrder::kLaneTurns;
}

void Backlog::Put(const Taken& taken) {
  LeaveLane(taken.message.id);
  taken_.Put(taken);
}

void Backlog::Erase(const MessageRef& message) {
  LeaveLane(message.id);
  taken_.Erase(message);
  if (message.shared != 0) shared_of_[message.chunk] = message.shared;
  if (thinned_.empty() || thinned_.back().chunk != message.chunk) thinned_.push_back(message);
}

void Backlog::NoteDelivery(const Taken& front) {
  turns_.passes = front.yields() || taken_.yielding().empty() ? 0 : turns_.passes + 1;
}

bool Backlog::MayTake(const MessageRef& message) const {
  return MayTakeMore() || !IsInLane(message.id);
}

bool Backlog::MayTakeMore() const {
  const size_t taken = taken_.all().size();
  return taken < kMinTakenPerQueue ||
         (taken < context_.taken_limit &&
          context_.taken < context_.taken_limit + kExtraTakenPerPartition);
}

void Backlog::ClearLanes() {
  turns_ = {};
  for (auto& [priority, lane] : lanes_) {
    if (lane.size() == 0) continue;
    uint64_t from = lane.progress().head();
    // The chunk at the head stays while a message of it is taken.
    auto before = taken_.all().lower_bound(from);
    if (before != taken_.all().begin() && (--before)->second.message.chunk >= from) {
      from = before->second.message.chunk + 1;
      thinned_.push_back(before->second.message);
    }
    lane.Clear();
    context_.sweeper.Add(ChunkKey(queue_, from), ChunkKey(queue_, lane.progress().next()));
  }
}

void Backlog::ListTaken(uint64_t chunk, std::vector<MessageRef>* out) const {
  const std::map<uint64_t, Taken>& all = taken_.all();
  for (auto at = all.upper_bound(chunk);
       at != all.begin() && (--at)->second.message.chunk == chunk;)
    out->push_back(at->second.message);
}

bool Backlog::ListKept(uint64_t chunk, std::vector<MessageRef>* kept) const {
  ListTaken(chunk, kept);
  if (!IsInLane(chunk)) return true;
  for (const MessageRef& message : lanes_.at(PriorityOf(chunk)).window()) {
    if (message.chunk == chunk) kept->push_back(message);
    if (message.id == chunk) return true;
  }
  return false;
}

void Backlog::ReportThinnedChunks() {
  for (const auto& [priority, lane] : lanes_) CheckRestoredHead(priority);
  for (const MessageRef& message : thinned_) {
    if (IsInLane(message.chunk) || taken_.Pins(message.chunk)) {
      context_.eraser.Note(queue_, message);
    } else {
      context_.eraser.Forget(queue_, message);
    }
  }
  thinned_ = std::vector<MessageRef>();
}

std::string Backlog::KeyOfBytes(const MessageRef& message) const {
  return message.shared != 0 ? Key(KeyKind::kSharedChunk, message.shared)
                             : ChunkKey(queue_, message.chunk);
}

std::optional<std::string_view> Backlog::BytesOf(const MessageRef& message) {
  return context_.chunks.Find(KeyOfBytes(message), message.position, message.size);
}

bool Backlog::IsUnreadable(const MessageRef& message) const {
  return context_.chunks.has_unreadable() && context_.chunks.IsUnreadable(KeyOfBytes(message));
}

bool Backlog::IsLost(const MessageRef& message) const {
  return context_.chunks.has_unreadable() && context_.chunks.IsLost(KeyOfBytes(message));
}

bool Backlog::PostponeIfUnreadable(Taken taken) {
  if (!IsUnreadable(taken.message) || !MayTake(taken.message)) return false;
  taken.state = taken.state == TakenState::kDead ? TakenState::kDeadWaiting : TakenState::kWaiting;
  taken.due_ms = context_.step.clock_ms() + ChunkCache::kUnreadableRetryMs;
  taken.unreadable = true;
  Put(taken);
  return true;
}

void Backlog::Want(const MessageRef& message) {
  context_.chunks.Want(KeyOfBytes(message), message.chunk_bytes);
}

bool Backlog::WantChunk(const MessageRef& message, uint64_t* previous, size_t* bytes) {
  if (std::exchange(*previous, message.chunk) == message.chunk) return true;
  if (*bytes >= kReadAheadBytes) return false;
  Want(message);
  *bytes += message.chunk_bytes + kMessageOverheadBytes;
  return true;
}

void Backlog::WantReadyChunks() {
  uint64_t previous = 0;
  size_t bytes = 0;
  VisitReady([&](const Taken& next) { return WantChunk(next.message, &previous, &bytes); });
}

void Backlog::WantDeadChunks() {
  uint64_t previous = 0;
  size_t bytes = 0;
  for (const uint64_t id : taken_.dead())
    if (!WantChunk(taken_.Find(id)->message, &previous, &bytes)) return;
}

bool Backlog::wants_read() const {
  return std::any_of(lanes_.begin(), lanes_.end(),
                     [](const auto& lane) { return lane.second.wants_read(); });
}

void Backlog::PlanReads(std::vector<StoreRead>* reads) {
  for (auto& [priority, lane] : lanes_) lane.PlanReads(reads);
}

void Backlog::Save(pb::QueueProgressValue* progress) {
  Seal();
  for (const uint64_t chunk : taken_.Save()) {
    if (IsInLane(chunk)) continue;
    std::string key = ChunkKey(queue_, chunk);
    const bool pinned = taken_.Pins(chunk);
    // Held messages are rarely needed again, so they do not keep their chunk in memory.
    if (!pinned || (taken_.count(TakenState::kReady) == 0 && taken_.dead().empty()))
      context_.chunks.Drop(key);
    if (pinned) continue;
    context_.step.Delete(std::move(key));
    if (const auto shared = shared_of_.find(chunk); shared != shared_of_.end())
      context_.shared.Release(shared->second);
  }
  shared_of_.clear();
  ReportThinnedChunks();
  for (const auto& [priority, lane] : lanes_) *progress->add_lanes() = lane.progress();
  progress->set_overflowed(overflowed_);
  progress->set_lane_turn(turns_.lane);
  progress->set_passes(turns_.passes);
}

uint64_t Backlog::ready() const {
  uint64_t sum = taken_.count(TakenState::kReady);
  for (const auto& [priority, lane] : lanes_) sum += lane.size();
  return sum;
}

uint64_t Backlog::ready_bytes() const {
  uint64_t sum = taken_.bytes(TakenState::kReady);
  for (const auto& [priority, lane] : lanes_) sum += lane.progress().body_bytes();
  return sum;
}

uint64_t Backlog::stored_bytes() const {
  uint64_t sum = taken_.pinned_bytes() + taken_.all().size() * kMessageOverheadBytes;
  for (const auto& [priority, lane] : lanes_) sum += lane.progress().stored_bytes();
  return sum;
}

int64_t Backlog::oldest_ms() const {
  const Taken* const yielding = taken_.FirstYielding();
  int64_t oldest = yielding != nullptr ? yielding->message.enqueued_ms : kNever;
  for (const auto& [priority, lane] : lanes_) {
    const auto requeued = taken_.ready().lower_bound(uint64_t{priority} << kPriorityShift);
    if (requeued != taken_.ready().end())
      oldest = std::min(oldest, taken_.Find(*requeued)->message.enqueued_ms);
    if (!lane.window().empty()) oldest = std::min(oldest, lane.window().front().enqueued_ms);
  }
  return oldest;
}

}  // namespace varve::server::queues
