// SegmentVerifier: reads archived segments back from the store, and checks every byte.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_VERIFIER_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_VERIFIER_H_

#include <deque>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "server/api/broker_service.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/partition/lifetime.h"

namespace varve::server {

// The key of the generation's object that the error of a read names; empty if there is none.
std::string KeyNamedIn(const absl::Status& error, const DirectoryId& generation);

// One for each broker, so that few parts are in memory however many partitions evict at once.
// Confined to `home`. Destroying it abandons the work.
class SegmentVerifier {
 public:
  struct Segment {
    ArchivePlace place;
    ArchiveRow row;
    std::string only_key = {};  // if set, no other part is read
  };
  struct Outcome {
    std::set<std::string> damaged;  // keys
    absl::Status missing;           // of an object that the store did not have
  };

  SegmentVerifier(ObjectStore& store, Executor& home) : store_(store), home_(home) {}

  // `segments` must not be empty. `reply` never runs within the call.
  void Verify(std::vector<Segment> segments, Reply<Outcome> reply);

 private:
  struct Job {
    Reply<Outcome> reply;
    size_t open_reads = 0;
    Outcome outcome;
    absl::Status failure;
  };
  struct Read {
    std::shared_ptr<Job> job;
    Segment segment;
    std::string key;
    uint64_t bytes = 0;
    std::vector<ArchiveBlock> blocks = {};  // of a part; empty for the index
  };

  void Advance();
  void OnRead(const Read& read, const absl::StatusOr<ObjectPart>& object);
  absl::Status Check(const Read& read, const ObjectPart& object);
  void QueueParts(const Read& read, const SegmentIndex& index);

  ObjectStore& store_;
  Executor& home_;
  std::deque<Read> waiting_;
  int in_flight_ = 0;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_SEGMENT_VERIFIER_H_
