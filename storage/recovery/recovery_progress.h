// RecoveryProgress: tells the operator what a long start is doing.
#ifndef VARVE_STORAGE_RECOVERY_RECOVERY_PROGRESS_H_
#define VARVE_STORAGE_RECOVERY_RECOVERY_PROGRESS_H_

#include <cstdint>
#include <optional>
#include <string_view>

#include "common/env/clock.h"
#include "common/env/event_sink.h"

namespace varve::storage {

// Emits at most one event in 5 s, and none in the first 5 s. Not thread-safe.
class RecoveryProgress {
 public:
  RecoveryProgress() = default;  // emits nothing
  RecoveryProgress(EventSink& events, const Clock& clock)
      : events_(&events), clock_(&clock), reported_(clock.Now()) {}

  // `activity` must be a literal.
  void BeginPhase(std::string_view activity, std::optional<uint64_t> total);
  void Advance(uint64_t steps = 1);

 private:
  EventSink* events_ = nullptr;
  const Clock* clock_ = nullptr;
  MonoTime reported_;
  std::string_view activity_;
  std::optional<uint64_t> total_;
  uint64_t done_ = 0;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_RECOVERY_RECOVERY_PROGRESS_H_
