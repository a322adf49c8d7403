// RebalanceWatch: which member has each partition of a topic, and how long each goes without a
// record while members come and go.
#ifndef VARVE_CLIENT_PERF_PERF_REBALANCE_WATCH_H_
#define VARVE_CLIENT_PERF_PERF_REBALANCE_WATCH_H_

#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <vector>

#include "common/base/histogram.h"
#include "varve/reader.h"

namespace varve::cli {

using stats::ConcurrentHistogram;
using stats::Histogram;

// Of one period, each partition once, in nanoseconds.
struct RebalanceFigures {
  // The longest time without a record, of those that had no need to move.
  Histogram staying;
  // The same of those that the member who came has got, or the one who went has left.
  Histogram moved;
  // Of these, from when the former member gave them up to the first record at the next one.
  Histogram handover;
  // How often one that had no need to move was taken from its member all the same.
  uint64_t needless = 0;
};

// Thread-safe. Has no clock: callers say what time it is. Members are numbers that they choose.
class RebalanceWatch {
 public:
  using Time = std::chrono::steady_clock::time_point;
  using Partitions = std::vector<TopicPartition>;

  explicit RebalanceWatch(uint32_t partitions) : places_(partitions) {}

  void Assigned(uint32_t member, const Partitions& partitions, Time now);
  // Revoked or lost.
  void Taken(uint32_t member, const Partitions& partitions, Time now);
  void Delivered(uint32_t member, uint32_t partition, Time now);
  // It hears of nothing any more: all that it had stands still from now on.
  void Gone(uint32_t member, Time now);

  // Whether so many members share the partitions evenly, each partition has had a record since it
  // moved, and none has moved for a second.
  [[nodiscard]] bool Settled(uint32_t members, Time now) const;
  [[nodiscard]] uint64_t records() const;

  // A period. A gap that began before it counts whole, one that still lasts at its end up to there.
  void Begin();
  // `mover`: the member that came or went meanwhile, if any did.
  [[nodiscard]] RebalanceFigures End(std::optional<uint32_t> mover, Time now) const;

 private:
  using Nanoseconds = std::chrono::nanoseconds;
  struct Place {
    std::optional<uint32_t> member;
    std::optional<Time> delivered;  // the newest record
    std::optional<Time> given_up;   // and no next member has had a record since
    // Since Begin.
    std::optional<uint32_t> former;  // who had it then
    Nanoseconds longest{0};          // between two records
    Nanoseconds handover{0};
    uint32_t taken = 0;
  };
  void GiveUp(Place* place, Time now);

  mutable std::mutex mutex_;
  std::vector<Place> places_;
  Time changed_;  // when a partition last went from or to a member
  uint64_t records_ = 0;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_PERF_PERF_REBALANCE_WATCH_H_
