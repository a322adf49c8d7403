// SimBucket: an object store in memory that delays and fails calls on command.
#ifndef VARVE_TESTS_SUPPORT_OBJECT_STORE_SIM_OBJECT_STORE_H_
#define VARVE_TESTS_SUPPORT_OBJECT_STORE_SIM_OBJECT_STORE_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "common/env/clock.h"
#include "common/env/random.h"
#include "common/object_store/object_store.h"

namespace varve {

struct SimStoreFaults {
  bool down = false;                            // every call fails
  StoreFault fault = StoreFault::kUnreachable;  // of the calls that fail
  Nanos delay = 5 * kMillisecond;               // a call takes from half of this to all of it
  uint64_t fail_one_in = 0;                     // such a call has no effect
  Nanos archive_put_delay = 0;  // is added for a Put of a remote segment's first part
  // Such a Put or Delete reports a timeout, and takes effect up to `late_by` afterwards.
  uint64_t late_put_one_in = 0;
  Nanos late_by = 10 * kSecond;
  uint64_t capacity = UINT64_MAX;  // a Put that would exceed so many bytes fails with kFull
};

struct SimStoreCounts {
  uint64_t puts = 0;
  uint64_t gets = 0;
  uint64_t lists = 0;
  uint64_t deletes = 0;
  uint64_t put_bytes = 0;
  uint64_t get_bytes = 0;
};

// The bucket outlives the brokers and their connections. Single-threaded, and equal seeds give
// equal runs.
class SimBucket {
 public:
  SimBucket(const Clock& clock, uint64_t seed) : clock_(clock), random_(SeededRandom(seed)) {}

  // One process's view of the bucket. Its calls run on `executor`, which must outlive it.
  std::unique_ptr<ObjectStore> Connect(Executor& executor);

  SimStoreFaults& faults() { return faults_; }
  SimStoreCounts& counts() { return counts_; }
  // A test may damage, add and remove objects.
  std::map<std::string, std::string>& objects();
  // Mounts other objects, and returns the former ones. This unmounts, exchanges or rolls back.
  std::map<std::string, std::string> Mount(std::map<std::string, std::string> other);
  // The keys in an archive storage class. They are listed and cannot be read, until they are put.
  std::set<std::string>& frozen() { return frozen_; }
  // Those of them that were restored from there. They can be read, and are listed as before.
  std::set<std::string>& thawed() { return thawed_; }
  uint64_t bytes();

 private:
  class Connection;
  struct Change {
    std::string key;
    std::optional<std::string> bytes;  // none for a Delete
  };

  absl::Status Admit();
  absl::Status Submit(Change change);
  void Apply(Change change, MonoTime when);
  absl::Status Put(const std::string& key, ObjectSource& source);
  absl::StatusOr<ObjectPart> Get(const std::string& key, ObjectRange range);
  absl::StatusOr<ObjectPage> List(const ObjectQuery& query);
  absl::Status Delete(const std::string& key);

  const Clock& clock_;
  const std::unique_ptr<Random> random_;
  SimStoreFaults faults_;
  SimStoreCounts counts_;
  std::map<std::string, std::string> objects_;
  std::set<std::string> frozen_;
  std::set<std::string> thawed_;
  std::map<std::string, WallTime> modified_;
  std::multimap<MonoTime, Change> late_;
};

}  // namespace varve

#endif  // VARVE_TESTS_SUPPORT_OBJECT_STORE_SIM_OBJECT_STORE_H_
