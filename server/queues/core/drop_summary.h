// DropSummary: turns drops into log lines at a bounded rate.
#ifndef VARVE_SERVER_QUEUES_CORE_DROP_SUMMARY_H_
#define VARVE_SERVER_QUEUES_CORE_DROP_SUMMARY_H_

#include <array>
#include <cstddef>
#include <map>
#include <vector>

#include "common/env/clock.h"
#include "server/api/queue_types/drops.h"

namespace varve::server::queues {

// The first drop of a place and reason is due at once. Later ones are added up, and are due once in
// each kInterval. Beyond kMaxPlaces of one reason, places share a line without a name, so every
// message is in exactly one line. Not thread-safe.
class DropSummary {
 public:
  static constexpr Nanos kInterval = 60 * kSecond;
  static constexpr size_t kMaxPlaces = 20;

  void Add(Drop drop, MonoTime now);
  std::vector<Drop> TakeDue(MonoTime now);

 private:
  struct Line {
    Drop sum;
    MonoTime due;
  };
  std::array<std::map<DropPlace, Line>, std::size(kDropReasons)> lines_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_DROP_SUMMARY_H_
