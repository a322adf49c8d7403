// RefusedLetters: the dead letters of one queue whose publish has failed, and their back-off.
#ifndef VARVE_SERVER_QUEUES_CORE_REFUSED_LETTERS_H_
#define VARVE_SERVER_QUEUES_CORE_REFUSED_LETTERS_H_

#include <cstdint>
#include <set>
#include <string>

#include "server/queues/core/message.h"

namespace varve::server::queues {

// The shortest and the longest wait before a dead letter is offered again.
inline constexpr int64_t kForwardRetryMs = 1'000;
inline constexpr int64_t kMaxForwardRetryMs = 30'000;

// A letter waits for as long as none of the queue's refused letters has got through, so the waits
// double while a refusal lasts, and stay short for a full target that is being drained. Times are
// those of the queue clock. Nothing is stored: a new leader learns all of it from the next
// attempts.
class RefusedLetters {
 public:
  // Returns how long the letter must wait.
  int64_t OnRefused(uint64_t id, const std::string& refusal, int64_t now_ms);
  void OnPublished(uint64_t id, int64_t now_ms);
  [[nodiscard]] bool contains(uint64_t id) const { return ids_.contains(id); }
  [[nodiscard]] bool empty() const { return ids_.empty(); }
  void Describe(int64_t now_ms, pb::QueueStatistics* statistics) const;

 private:
  std::set<uint64_t> ids_;
  int64_t since_ms_ = 0;
  int64_t progress_ms_ = 0;
  std::string last_refusal_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_REFUSED_LETTERS_H_
