// The aborted index of a partition (StateSection::kAbortedRanges): where which transactions were
// aborted. Brokers leave their records out by it; so can clients that filter by themselves.
#ifndef VARVE_COMMON_LOG_ABORTED_RANGES_H_
#define VARVE_COMMON_LOG_ABORTED_RANGES_H_

#include <string>
#include <string_view>

#include "common/base/types.h"
#include "common/log/derived_state.h"
#include "common/log/transaction_state.h"

namespace varve {

// One aborted transaction: the batches of its pair from the first one to its marker.
struct AbortedRange {
  ProducerPair pair;
  Offset first;
  Offset marker;
  bool operator==(const AbortedRange&) const = default;
};

// An item of the section. Sorted by pair, and then by marker.
std::string AbortedRangeKey(const ProducerPair& pair, Offset marker);
std::string AbortedRangeValue(Offset first);
AbortedRange DecodeAbortedRange(std::string_view key, std::string_view value);

}  // namespace varve

#endif  // VARVE_COMMON_LOG_ABORTED_RANGES_H_
