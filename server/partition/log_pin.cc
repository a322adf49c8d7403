#include "server/partition/log_pin.h"

#include <algorithm>
#include <utility>

#include "server/partition/log/local_replica.h"
#include "server/partition/log_cleaner.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {
namespace {

constexpr Nanos kPinReviewInterval = 250 * kMillisecond;

}  // namespace

LogPin::LogPin(LocalReplica& replica, LogCleaner& cleaner)
    : replica_(replica), cleaner_(cleaner), timer_(replica.shard(), replica.clock()) {}

void LogPin::Set(Nanos duration) {
  until_ = replica_.clock().Now() + duration;
  if (std::exchange(set_, true)) return;
  const uint64_t bytes = log().size_bytes();
  most_bytes_ = bytes + std::max(kLeastGrowth, bytes / 4);
  replica_.state().KeepFiles(true);
  cleaner_.compactor().PauseCompaction(true);
  timer_.Arm(kPinReviewInterval, [this] { Review(); });
}

void LogPin::Release() {
  if (!std::exchange(set_, false)) return;
  timer_.Cancel();
  if (replica_.stopped()) return;
  replica_.state().KeepFiles(false);
  cleaner_.compactor().PauseCompaction(false);
  cleaner_.ApplyTrims(replica_.commit_index());
}

void LogPin::Review() {
  if (replica_.stopped() || replica_.clock().Now() >= until_ || log().size_bytes() > most_bytes_)
    return Release();
  timer_.Arm(kPinReviewInterval, [this] { Review(); });
}

bool LogPin::compacting() const { return cleaner_.compacting(); }

storage::PartitionLog& LogPin::log() const { return replica_.log(); }

}  // namespace varve::server
