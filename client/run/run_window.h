// RunWindow: counts the records that Run has taken beyond the committed offsets.
#ifndef VARVE_CLIENT_RUN_RUN_WINDOW_H_
#define VARVE_CLIENT_RUN_RUN_WINDOW_H_

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

namespace varve::client {

// It counts records, not offsets, because compaction and transactions leave offsets without any.
// Pure and not thread-safe.
class RunWindow {
 public:
  // One partition's part. Its records are numbered from 0 in the order in which they were taken.
  struct Part {
    struct Checkpoint {
      int64_t offset = 0;
      uint64_t records = 0;  // before that offset
    };
    uint64_t taken = 0;
    uint64_t finished = 0;   // before the first unfinished record
    uint64_t requested = 0;  // by the last early commit, or confirmed
    uint64_t confirmed = 0;
    std::deque<Checkpoint> checkpoints;  // that a commit may confirm

    [[nodiscard]] size_t held() const { return taken - finished; }
  };

  explicit RunWindow(size_t size) : size_(size) {}

  [[nodiscard]] size_t size() const { return size_; }
  [[nodiscard]] size_t free() const {
    return size_ + overdraft_ - std::min(size_ + overdraft_, used_);
  }
  // So many of the records that are taken do not count.
  void SetOverdraft(size_t records) { overdraft_ = records; }
  // The records at or after the first unfinished one of each partition.
  [[nodiscard]] size_t held() const { return held_; }
  // The records that a commit would free, and for which none was requested.
  [[nodiscard]] size_t committable() const { return committable_; }

  // Returns the record's number.
  uint64_t Take(Part& part) {
    ++used_;
    ++held_;
    return part.taken++;
  }
  void Finish(Part& part, uint64_t finished) {
    held_ -= finished - part.finished;
    committable_ += finished - part.finished;
    part.finished = finished;
  }
  // The member may commit `offset` from now on, which follows the finished records.
  static void NoteOffset(Part& part, int64_t offset) {
    const uint64_t noted =
        part.checkpoints.empty() ? part.confirmed : part.checkpoints.back().records;
    if (part.finished > noted) part.checkpoints.push_back({offset, part.finished});
  }
  void NoteRequest(Part& part, uint64_t records) {
    if (records <= part.requested) return;
    committable_ -= records - part.requested;
    part.requested = records;
  }
  void NoteCommitted(Part& part, int64_t offset) {
    for (; !part.checkpoints.empty() && part.checkpoints.front().offset <= offset;
         part.checkpoints.pop_front()) {
      used_ -= part.checkpoints.front().records - part.confirmed;
      part.confirmed = part.checkpoints.front().records;
    }
    NoteRequest(part, part.confirmed);
  }
  void Remove(const Part& part) {
    used_ -= part.taken - part.confirmed;
    held_ -= part.held();
    committable_ -= part.finished - part.requested;
  }

 private:
  const size_t size_;
  size_t overdraft_ = 0;
  size_t used_ = 0;
  size_t held_ = 0;
  size_t committable_ = 0;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_RUN_WINDOW_H_
