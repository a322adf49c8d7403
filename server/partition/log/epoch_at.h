// Finds the leader epoch that an offset belongs to.
#ifndef VARVE_SERVER_PARTITION_LOG_EPOCH_AT_H_
#define VARVE_SERVER_PARTITION_LOG_EPOCH_AT_H_

#include <algorithm>
#include <iterator>
#include <vector>

#include "common/log/meta_entry.h"

namespace varve::server {

// Returns the epoch of the record at `offset`, or the latest epoch at the end of the log. Returns 0
// if the offset's epoch has left the table, as after its segments were evicted.
inline Term EpochAt(const std::vector<EpochStart>& epochs, Offset offset) {
  const auto later = std::ranges::upper_bound(epochs, offset, {}, &EpochStart::offset);
  return later == epochs.begin() ? Term{} : std::prev(later)->term;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_EPOCH_AT_H_
