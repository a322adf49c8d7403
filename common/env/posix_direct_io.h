// DirectIo: access to one open file that bypasses the page cache.
#ifndef VARVE_COMMON_ENV_POSIX_DIRECT_IO_H_
#define VARVE_COMMON_ENV_POSIX_DIRECT_IO_H_

#include <atomic>
#include <cstdint>
#include <mutex>
#include <optional>
#include <span>
#include <string>

#include "absl/status/statusor.h"
#include "common/env/posix_descriptor.h"

namespace varve::posix {

// How many blocks the calling thread has requested from devices, read-ahead included. It stays 0 on
// a system that does not count them.
uint64_t BlocksReadByThisThread();

// Thread-safe. The descriptor and the path must outlive it.
class DirectIo {
 public:
  // A smaller read would miss the kernel's read-ahead.
  static constexpr size_t kSmallestRead = 512 << 10;

  DirectIo(const Descriptor& file, const std::string& path) : file_(file), path_(path) {}

  // O_DIRECT needs aligned positions, lengths and memory. No page or disk block is larger in
  // practice.
  static uint64_t Alignment();
  // This thread's aligned buffer; empty without memory. It is one huge page where the system has
  // them, so that a transfer is one piece for the device.
  static std::span<char> Buffer();

  // Makes ReadIfCold refuse every read of this process. With memory to spare, a first reader should
  // leave its bytes in the page cache for the next one.
  static void CacheAllReads(bool cache);

  // A second descriptor, for the duration of one call. Not ok if the file is read-only, the file
  // system has no O_DIRECT, descriptors are short, or the path no longer names this file.
  [[nodiscard]] Descriptor Open();
  // Fills all of `out` if it is large, mostly absent from the page cache, and read for the first
  // time. Most backlogs have one reader, and a small cache would not keep the bytes for a second.
  // If it returns false, for an error too, the caller reads through the cache.
  bool ReadIfCold(uint64_t position, std::span<char> out);
  // Reads from the device, and returns the count or the device's error. Returns nothing if direct
  // I/O is not possible.
  [[nodiscard]] std::optional<absl::StatusOr<size_t>> Read(uint64_t position,
                                                           std::span<char> out) const;

 private:
  [[nodiscard]] Descriptor Reopen(int access) const;
  bool Supported();
  void AllowReadAhead(bool allow);
  [[nodiscard]] bool MostlyCached(uint64_t from, uint64_t to) const;

  const Descriptor& file_;
  const std::string& path_;
  std::once_flag examined_;
  bool supported_ = false;
  std::atomic<uint64_t> read_through_ = 0;  // how far large reads have got
  std::atomic<bool> reads_ahead_ = true;
};

}  // namespace varve::posix

#endif  // VARVE_COMMON_ENV_POSIX_DIRECT_IO_H_
