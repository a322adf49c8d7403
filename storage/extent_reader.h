// ExtentReader: reads single records of a log without the rest of their batches.
#ifndef VARVE_STORAGE_EXTENT_READER_H_
#define VARVE_STORAGE_EXTENT_READER_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "storage/partition_log.h"

namespace varve::storage {

// Bytes of the segment file that holds `offset`.
struct Extent {
  Offset offset;
  uint64_t position = 0;
  uint32_t length = 0;
};

// Verified entries whose frames follow each other in one file, from `position` on.
struct PlacedEntries {
  uint64_t position = 0;
  std::vector<Entry> entries;
};

// A shortcut for a reader that jumps around in a log. A read that fails returns nothing, and the
// caller then uses PartitionLog, which explains the error and has the damage repaired. Confined to
// the log's shard, where the callbacks run later unless the log is gone.
class ExtentReader {
 public:
  static const ExtentReader& Of(const PartitionLog& log);
  virtual ~ExtentReader() = default;

  // The entry with `offset`, and those in the same interval of the segment's index. They need not
  // be committed. Returns nothing for an entry that the log has in memory.
  virtual void ReadAround(Offset offset, absl::AnyInvocable<void(PlacedEntries)> done) const = 0;
  // One string for each extent. The caller must verify them with a checksum of its own, because
  // none is stored for a part of a frame, and because compaction and repairs move records.
  virtual void ReadExtents(std::vector<Extent> extents,
                           absl::AnyInvocable<void(std::vector<std::string>)> done) const = 0;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_EXTENT_READER_H_
