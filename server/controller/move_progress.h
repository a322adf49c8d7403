// MoveProgress: the bytes that the moves in progress have copied, and how fast.
#ifndef VARVE_SERVER_CONTROLLER_MOVE_PROGRESS_H_
#define VARVE_SERVER_CONTROLLER_MOVE_PROGRESS_H_

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>

#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// Pure and not thread-safe. A new object has copied nothing.
class MoveProgress {
 public:
  struct Move {
    uint64_t bytes = 0;
    uint64_t copied = 0;
  };
  // Takes all moves in progress. One that has disappeared counts as complete.
  void Note(MonoTime now, std::map<GroupId, Move> moves);

  [[nodiscard]] uint64_t copied() const { return samples_.empty() ? 0 : samples_.back().second; }
  // Of the moves in progress.
  [[nodiscard]] uint64_t remaining() const;
  // At the rate of the last half minute; none if nothing was copied in it.
  [[nodiscard]] std::optional<uint64_t> SecondsFor(uint64_t bytes) const;

 private:
  std::map<GroupId, Move> moves_;
  uint64_t completed_ = 0;
  std::deque<std::pair<MonoTime, uint64_t>> samples_;  // of copied()
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_MOVE_PROGRESS_H_
