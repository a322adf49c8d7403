// Preloaded into a broker by tests: a disk whose syncs fail from the moment that
// the file which DISK_FAILS_WITH names exists, and a wall clock that is CLOCK_AHEAD_SECONDS ahead.
// The file to which UNREADABLE_FILE is a hard link cannot be read. The kernel lacks
// sync_file_range.
#undef _FORTIFY_SOURCE  // It would define pread too.
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/auxv.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <sys/stat.h>
#include <cerrno>
#include <cstdlib>
#include <ctime>

namespace {

// Calls that come before these are set, such as those of the allocator, find a sound machine.
const char* const kFailsWith = std::getenv("DISK_FAILS_WITH");
const char* const kUnreadable = std::getenv("UNREADABLE_FILE");
const char* const kAhead = std::getenv("CLOCK_AHEAD_SECONDS");
const time_t kSecondsAhead = kAhead == nullptr ? 0 : std::atol(kAhead);

int Sync(long call, int fd) {
  if (kFailsWith == nullptr || access(kFailsWith, F_OK) != 0)
    return static_cast<int>(syscall(call, fd));
  errno = EIO;
  return -1;
}

// Libraries tell the kernel until when to wait, by its clock, which is right.
bool IsOfProgram(const void* caller) {
  Dl_info program, found;
  return dladdr(reinterpret_cast<const void*>(getauxval(AT_ENTRY)), &program) != 0 &&
         dladdr(caller, &found) != 0 && program.dli_fbase == found.dli_fbase;
}

}  // namespace

extern "C" {

int fdatasync(int fd) { return Sync(SYS_fdatasync, fd); }
int fsync(int fd) { return Sync(SYS_fsync, fd); }

int sync_file_range(int, off64_t, off64_t, unsigned) {
  errno = ENOSYS;
  return -1;
}

ssize_t pread(int fd, void* to, size_t length, off_t position) {
  struct stat bad, file;
  if (kUnreadable == nullptr || stat(kUnreadable, &bad) < 0 || fstat(fd, &file) < 0 ||
      file.st_ino != bad.st_ino)
    return syscall(SYS_pread64, fd, to, length, position);
  errno = EIO;
  return -1;
}

int clock_gettime(clockid_t clock, timespec* now) noexcept {
  const auto failed = static_cast<int>(syscall(SYS_clock_gettime, clock, now));
  if (failed == 0 && clock == CLOCK_REALTIME && kSecondsAhead != 0 &&
      IsOfProgram(__builtin_return_address(0)))
    now->tv_sec += kSecondsAhead;
  return failed;
}

}  // extern "C"
