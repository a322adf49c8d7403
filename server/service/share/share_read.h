// Converts between the entries of a read and the offsets that a ShareWindow works with.
#ifndef VARVE_SERVER_SERVICE_SHARE_SHARE_READ_H_
#define VARVE_SERVER_SERVICE_SHARE_SHARE_READ_H_

#include <cstddef>
#include <vector>

#include "server/groups/share_window.h"
#include "server/partition/log/partition_types.h"

namespace varve::server {

// The records that a read from `from` found, as far as their batches fit into `max_bytes`. With
// `at_least_one`, the first batch may be larger.
LogSlice SliceOfRead(Offset from, const ReadOutcome& read, size_t max_bytes, bool at_least_one);

// The batches that hold the acquired records. A large uncompressed batch is cut down to them, so
// that members who share it do not each receive all of it.
std::vector<SharedBytes> BatchesOf(const std::vector<AcquiredRange>& acquired,
                                   const std::vector<Entry>& entries);

// The unused rest of a window's reads. Members that take a few records each then share one read,
// and each read begins where the one before ended, which is where the log reads ahead.
class ReadRest {
 public:
  // Drops what lies below `from`, or everything if that is not among its offsets.
  void MoveTo(Offset from, Isolation isolation, const LogBounds& bounds);
  // Requires a read that began at `end`. Returns false if it overlaps the rest, as it can after a
  // compaction.
  [[nodiscard]] bool Append(const ReadOutcome& read);

  // It is what a read at the offset of the last MoveTo would find.
  [[nodiscard]] const ReadOutcome& read() const { return read_; }
  [[nodiscard]] Offset end() const { return read_.next_offset; }
  [[nodiscard]] size_t bytes() const { return bytes_; }

 private:
  Offset from_;
  Isolation isolation_ = Isolation::kReadUncommitted;
  ReadOutcome read_;
  size_t bytes_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_SHARE_READ_H_
