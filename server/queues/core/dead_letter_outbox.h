// DeadLetterOutbox: the dead letters of one queue that no target has stored yet.
#ifndef VARVE_SERVER_QUEUES_CORE_DEAD_LETTER_OUTBOX_H_
#define VARVE_SERVER_QUEUES_CORE_DEAD_LETTER_OUTBOX_H_

#include <cstdint>

#include "server/queues/core/queue_parts.h"
#include "server/queues/core/refused_letters.h"

namespace varve::server::queues {

// Offers the letters to the sessions that publish them, and keeps them while that fails or the
// queue has no dead-letter exchange. The letters are stored in the backlog. Only the leader's
// memory knows why they wait, and since when.
class DeadLetterOutbox {
 public:
  explicit DeadLetterOutbox(const QueueParts& parts)
      : parts_(parts), step_(parts.context.step), backlog_(parts.backlog) {}

  // Forwards or drops letters as far as the step has room, and adds what that waits for.
  void Advance(QueueWaits* waits);
  // Takes a letter back from the session that held it.
  void Settle(Taken taken, const pb::QueueSettle& settle);
  // Adds what it removed to `*removed`, and returns whether the step had room for all of them.
  bool Purge(uint64_t* removed);
  // Drops a letter or a ready message that no replica has any more, and returns whether it did.
  bool DropIfLost(const Taken& taken);

  [[nodiscard]] bool has_refused() const { return !refused_.empty(); }
  void Describe(int64_t now_ms, pb::QueueStatistics* statistics) const;

 private:
  void DropAll();
  void Forward(QueueWaits* waits);

  const QueueParts parts_;
  Step& step_;
  Backlog& backlog_;
  RefusedLetters refused_;
  int64_t keeps_since_ms_ = kNever;  // letters for which there is no dead-letter exchange
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DEAD_LETTER_OUTBOX_H_
