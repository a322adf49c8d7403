// ReadPacer: leaves most of the disk's time to producers while a backlog is being read.
#ifndef VARVE_STORAGE_DISK_READ_PACER_H_
#define VARVE_STORAGE_DISK_READ_PACER_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <utility>

#include "common/env/clock.h"

namespace varve::storage {

// Tells a reader how long to wait after a read from a segment. Reads are free without recent
// appends, and within an allowance that grows with time and with the appended bytes, so a reader
// always gains on the producers. Beyond it, all readers together keep the disk busy for a quarter
// of the time, whatever its speed. Reads from the page cache are always free. Does no I/O.
// Thread-safe.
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
  // A slower read counts as one from the disk, because some systems do not count device reads.
  static constexpr uint64_t kSlowestCachedBytesPerSecond = 500'000'000;

  // When a read began.
  struct Start {
    MonoTime time;
    std::optional<uint64_t> device_reads = std::nullopt;
  };

  // For `device_reads`, see DataDirectoryOptions.
  explicit ReadPacer(std::function<uint64_t()> device_reads = nullptr)
      : device_reads_(std::move(device_reads)) {}

  void NoteAppend(size_t bytes, MonoTime now);
  // The thread that reads calls both. The wait runs from `now`, when it has read `bytes`.
  [[nodiscard]] Start BeforeRead(MonoTime now) const;
  [[nodiscard]] Nanos WaitAfterRead(size_t bytes, const Start& start, MonoTime now);

 private:
  [[nodiscard]] bool WasCached(size_t bytes, const Start& start, MonoTime now) const;

  const std::function<uint64_t()> device_reads_;
  std::mutex mutex_;  // guards all below
  std::optional<MonoTime> last_append_;
  uint64_t free_bytes_ = 0;
  MonoTime refilled_;
  MonoTime counted_until_;  // the end of the last read that had to wait
  MonoTime paid_until_;     // the end of the last wait
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_DISK_READ_PACER_H_
