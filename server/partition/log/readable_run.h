// ReadableRun: finds the records that a damaged segment still gives to readers.
#ifndef VARVE_SERVER_PARTITION_LOG_READABLE_RUN_H_
#define VARVE_SERVER_PARTITION_LOG_READABLE_RUN_H_

#include <cstdint>

#include "common/env/lifetime.h"
#include "server/api/broker_service.h"
#include "storage/partition_log.h"

namespace varve::server {

// One search for the first run of readable offsets in a committed range of a log. Confined to the
// shard. Destroying it abandons the search.
//
// Within damage it probes at most 4,096 offsets at equal distances, so it can miss a run that is
// shorter than that distance and has damage on both sides.
class ReadableRun {
 public:
  // The offsets [from, to). Both are the end of the range if nothing in it can be read.
  struct Found {
    Offset from;
    Offset to;
  };

  // `done` never runs within the call, and may destroy this object.
  ReadableRun(storage::PartitionLog& log, Index committed, Offset from, Offset end,
              Reply<Found> done);

 private:
  // Passes on the end of what was read, which is `at` if that offset is damaged.
  template <class Next>
  void Read(Offset at, size_t max_bytes, Next next);
  void FindStart();
  void FindEnd();
  void Finish(absl::StatusOr<Found> outcome);

  storage::PartitionLog& log_;
  const Index committed_;
  const Offset end_;
  const int64_t stride_;
  Offset probed_;  // the offsets before this one count as damaged
  Found run_;
  // A large read fails as a whole, so this many entries are read singly after one has failed.
  int single_reads_ = 0;
  Reply<Found> done_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_READABLE_RUN_H_
