#include "storage/recovery/recovery_progress.h"

#include <string>

namespace varve::storage {
namespace {

constexpr EventKind kStartProgress{"start_progress", EventLevel::kInfo,
                                   "the broker is still opening its data directory"};
constexpr Nanos kProgressInterval = 5 * kSecond;

}  // namespace

void RecoveryProgress::BeginPhase(std::string_view activity, std::optional<uint64_t> total) {
  activity_ = activity;
  total_ = total;
  done_ = 0;
}

void RecoveryProgress::Advance(uint64_t steps) {
  done_ += steps;
  if (events_ == nullptr || clock_->Now() - reported_ < kProgressInterval) return;
  reported_ = clock_->Now();
  Event event(kStartProgress, std::string(activity_));
  event.Field("done", done_);
  if (total_) event.Field("total", *total_);
  events_->Emit(event);
}

}  // namespace varve::storage
