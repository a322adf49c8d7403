// Preloaded into a broker, this models a network disk: each sync, and each read that the page cache
// cannot answer, takes NETWORK_DISK_MICROSECONDS longer. Any number of calls can wait at once.
// SEGMENT_SYNC_MICROSECONDS delays only the syncs of segments, which leaves the journal fast.
#include <fcntl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>

namespace {

void Sleep(const char* microseconds) {
  // check-allow(sleep): the delay is what this library models
  usleep(static_cast<useconds_t>(std::strtoul(microseconds, nullptr, 10)));
}

void Delay() {
  static const char* const kText = std::getenv("NETWORK_DISK_MICROSECONDS");
  if (kText != nullptr) Sleep(kText);
}

void DelayIfSegment(int file) {
  static const char* const kText = std::getenv("SEGMENT_SYNC_MICROSECONDS");
  if (kText == nullptr) return;
  std::error_code error;
  const auto path = std::filesystem::read_symlink("/proc/self/fd/" + std::to_string(file), error);
  if (path.extension() == ".log") Sleep(kText);
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming, readability-inconsistent-declaration-parameter-name)
extern "C" {

ssize_t pread(int file, void* bytes, size_t size, off_t position) {
  const iovec piece = {bytes, size};
  if ((fcntl(file, F_GETFL) & O_DIRECT) == 0) {
    const ssize_t cached = preadv2(file, &piece, 1, position, RWF_NOWAIT);
    if (cached == static_cast<ssize_t>(size)) return cached;
  }
  Delay();
  return preadv(file, &piece, 1, position);
}

int fdatasync(int file) {
  Delay();
  DelayIfSegment(file);
  return static_cast<int>(syscall(SYS_fdatasync, file));
}

int fsync(int file) {
  Delay();
  return static_cast<int>(syscall(SYS_fsync, file));
}

}  // extern "C"
// NOLINTEND(readability-identifier-naming, readability-inconsistent-declaration-parameter-name)
