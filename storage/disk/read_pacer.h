// ReadPacer: leaves most of the disk's time to producers while a backlog is being read.
#ifndef VARVE_STORAGE_DISK_READ_PACER_H_
#define VARVE_STORAGE_DISK_READ_PACER_H_

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>

#include "common/env/clock.h"

namespace varve::storage {

// Tells a reader how long to wait after a read from a segment. Reads are free without recent
// appends, and within an allowance that grows with time and with the appended bytes, so a reader
// always gains on the producers. Beyond it, all readers together keep the disk busy for a quarter
// of the time, whatever its speed. Does no I/O. Thread-safe.
class ReadPacer {
 public:
  static constexpr Nanos kAppendsAreRecent = kSecond;
  // A smaller read never waits: somebody wants one message, not a backlog.
  static constexpr size_t kLeastBytes = 128 << 10;
  static constexpr uint64_t kFreeBytesPerSecond = 32 << 20;
  static constexpr uint64_t kFreeBytesPerAppendedByte = 4;
  static constexpr uint64_t kMostFreeBytes = 16 << 20;
  static constexpr Nanos kWaitPerBusyTime = 3;
  static constexpr Nanos kLongestWait = 200 * kMillisecond;

  void NoteAppend(size_t bytes, MonoTime now);
  // The wait from `now` on, after a read of `bytes` that ran from `begun` until `now`.
  [[nodiscard]] Nanos WaitAfterRead(size_t bytes, MonoTime begun, MonoTime now);

 private:
  std::mutex mutex_;  // guards all below
  std::optional<MonoTime> last_append_;
  uint64_t free_bytes_ = 0;
  MonoTime refilled_;
  MonoTime counted_until_;  // the end of the last read that had to wait
  MonoTime paid_until_;     // the end of the last wait
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_READ_PACER_H_
