// Backlog: the stored messages of one queue, in the order of their delivery.
#ifndef VARVE_SERVER_QUEUES_CORE_BACKLOG_H_
#define VARVE_SERVER_QUEUES_CORE_BACKLOG_H_

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "server/queues/core/ready_order.h"

namespace varve::server::queues {

// Joins the lanes and the taken messages, and deletes a chunk when its last message is gone. A
// message that is still in its lane is shown as a Taken in state kReady without deliveries.
class Backlog {
 public:
  // `weighted` is as in ReadyOrder.
  Backlog(QueueContext& context, uint64_t queue, bool weighted)
      : context_(context), queue_(queue), weighted_(weighted), taken_(context, queue) {}
  void Restore(const pb::QueueProgressValue& progress);
  absl::Status RestoreTaken(const Row& row);
  // Gives up the lanes whose first messages are in memory. The backlog cannot be used afterwards.
  Lanes TakeReadLanes();
  // After Restore, replaces lanes by those that TakeReadLanes has returned.
  void AdoptLanes(Lanes lanes);

  // The message can be found only after Seal. `consumed` is as in Lane.
  void Append(const NewMessage& message, bool consumed);
  void Seal();
  // Stores a message that is a dead letter from the start.
  void AppendDead(const NewMessage& message, DeathReason reason);

  // The next message to deliver; nullopt if none is ready or its lane has to be read first.
  [[nodiscard]] std::optional<Taken> Front() const;
  // As Front, for a length limit. A message does not escape it by yielding.
  [[nodiscard]] std::optional<Taken> FirstToDrop() const;
  // Of the first messages of each lane, of those that were requeued and of those that yield, the
  // one that expires first.
  [[nodiscard]] std::optional<Taken> FirstToExpire() const;
  // Calls `visit` for the ready messages in order until it returns false. Returns false if it had
  // to stop because a lane must be read first.
  bool VisitReady(absl::FunctionRef<bool(const Taken&)> visit);

  // These change a taken message, or take one from the head of its lane.
  void Put(const Taken& taken);
  void Erase(const MessageRef& message);
  // Counts the delivery of Front for the order of the next ones.
  void NoteDelivery(const Taken& front);
  // Whether the limits on taken messages allow Put of this message.
  [[nodiscard]] bool MayTake(const MessageRef& message) const;
  [[nodiscard]] bool MayTakeMore() const;
  // Removes the messages that were never delivered.
  void ClearLanes();

  // As ChunkEraser::ListKept.
  bool ListKept(uint64_t chunk, std::vector<MessageRef>* kept) const;

  // The serialized message if its chunk is in memory.
  std::optional<std::string_view> BytesOf(const MessageRef& message);
  [[nodiscard]] bool IsUnreadable(const MessageRef& message) const;
  [[nodiscard]] bool IsLost(const MessageRef& message) const;
  // If the chunk of this ready message or dead letter is damaged, makes it wait for another attempt
  // so that the messages behind it can pass. Returns whether it did.
  bool PostponeIfUnreadable(Taken taken);
  // Ask for the chunk of a message, of the next ready messages, or of the next dead letters.
  void Want(const MessageRef& message);
  void WantReadyChunks();
  void WantDeadChunks();

  [[nodiscard]] bool wants_read() const;
  void PlanReads(std::vector<StoreRead>* reads);
  void Save(pb::QueueProgressValue* progress);

  [[nodiscard]] const TakenMessages& taken() const { return taken_; }
  [[nodiscard]] uint64_t ready() const;
  [[nodiscard]] uint64_t ready_bytes() const;
  [[nodiscard]] uint64_t stored_bytes() const;
  // When the oldest ready message was enqueued, or kNever.
  [[nodiscard]] int64_t oldest_ms() const;
  [[nodiscard]] size_t lanes() const { return lanes_.size(); }

 private:
  [[nodiscard]] ReadyOrder Order() const;
  [[nodiscard]] bool IsInLane(uint64_t id) const;
  void LeaveLane(uint64_t id);
  void ListTaken(uint64_t chunk, std::vector<MessageRef>* out) const;
  void CheckRestoredHead(uint32_t priority);
  void ReportThinnedChunks();
  // The key of the record that has the message's bytes.
  [[nodiscard]] std::string KeyOfBytes(const MessageRef& message) const;
  // Wants the message's chunk, and returns whether `*bytes` still allows another.
  bool WantChunk(const MessageRef& message, uint64_t* previous, size_t* bytes);

  QueueContext& context_;
  const uint64_t queue_;
  const bool weighted_;
  Lanes lanes_;
  ReadyOrder::Turns turns_;
  TakenMessages taken_;
  uint64_t overflowed_ = 0;
  // The shared chunk of each chunk that has lost a message in this step, if it has one.
  std::map<uint64_t, uint64_t> shared_of_;
  std::vector<MessageRef> thinned_;    // a message of each chunk to report to the eraser
  std::set<uint32_t> restored_lanes_;  // whose first chunk has not been seen yet
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_BACKLOG_H_
