// FailureTally: counts failed records, by the first flush that must report them.
#ifndef VARVE_CLIENT_PRODUCER_FAILURE_TALLY_H_
#define VARVE_CLIENT_PRODUCER_FAILURE_TALLY_H_

#include <cstdint>
#include <map>

#include "client/producer/record_origin.h"
#include "varve/status.h"

namespace varve::client {

// Not thread-safe. It keeps one error for each flush, and at most 64.
class FailureTally {
 public:
  void Add(FlushNumber flush, const Status& error, uint64_t records);
  void Add(const FailureTally& other);
  // Removes and returns the failures of the flushes up to and including this one.
  FailureTally TakeUpTo(FlushNumber flush);
  [[nodiscard]] bool empty() const { return failures_.empty(); }
  // The first error, with the number of all records as the detail "failed_records". OK if empty.
  [[nodiscard]] Status ToStatus() const;

 private:
  struct Failures {
    Status first;
    uint64_t records = 0;
  };
  std::map<FlushNumber, Failures> failures_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_FAILURE_TALLY_H_
