// ColdProbe: finds out which of the objects in an archive storage class cannot be read.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_COLD_PROBE_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_COLD_PROBE_H_

#include <memory>
#include <set>
#include <string>

#include "common/env/clock.h"
#include "common/env/lifetime.h"
#include "common/object_store/object_store.h"
#include "server/api/broker_service.h"

namespace varve::server {

// S3 still lists an object as GLACIER after it was restored from there, so only a read can tell.
// Reads cost money: after a few refusals the listing is believed, and the next call begins behind
// the last of them. Confined to `home`. Destroying it abandons the work.
class ColdProbe {
 public:
  // With a clock, an object that could be read is not read again for up to an hour.
  ColdProbe(ObjectStore& store, Executor& home, const Clock* clock = nullptr)
      : store_(store), home_(home), clock_(clock) {}

  // Reads one byte of each object, and answers with the cold ones. `reply` may run within the call.
  void Run(std::set<std::string> keys, Reply<std::set<std::string>> reply);

 private:
  struct Job;
  void Advance(const std::shared_ptr<Job>& job);

  ObjectStore& store_;
  Executor& home_;
  const Clock* const clock_;
  std::set<std::string> readable_;
  MonoTime forget_at_;
  std::string last_refused_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_COLD_PROBE_H_
