// ColdProbe: finds out which of the objects in an archive storage class cannot be read.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_COLD_PROBE_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_COLD_PROBE_H_

#include <set>
#include <string>

#include "common/env/clock.h"
#include "server/object_storage/archive/async_store.h"

namespace varve::server {

// S3 still lists an object as GLACIER after it was restored from there, so only a read can tell.
// Reads cost money: after a few refusals the listing is believed, and the next call begins behind
// the last of them. Confined to the store's executor.
class ColdProbe {
 public:
  // With a clock, an object that could be read is not read again for up to an hour.
  explicit ColdProbe(AsyncStore store, const Clock* clock = nullptr)
      : store_(store), clock_(clock) {}

  // Reads one byte of each object, and returns the cold ones.
  AsyncOr<std::set<std::string>> Run(std::set<std::string> keys);

 private:
  AsyncStatus Probe(std::string key, std::set<std::string>* cold, int* refused);

  const AsyncStore store_;
  const Clock* const clock_;
  std::set<std::string> readable_;
  MonoTime forget_at_;
  std::string last_refused_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_COLD_PROBE_H_
