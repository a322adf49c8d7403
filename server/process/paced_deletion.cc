#include "server/process/paced_deletion.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <deque>
#include <mutex>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/env/forwarding_file_system.h"
#include "server/net/listening_socket.h"

namespace varve::server {
namespace {

// Linux grants a write lease only if no other descriptor, in any process, refers to the file.
bool IsOnlyReference(const UniqueFd& file) {
  struct stat status {};
  if (::fstat(file.get(), &status) != 0 || status.st_nlink != 0) return false;
  // Breaking a lease sends a signal, by default SIGIO, which would end the process.
  return ::fcntl(file.get(), F_SETSIG, SIGURG) == 0 &&
         ::fcntl(file.get(), F_SETLEASE, F_WRLCK) == 0 &&
         ::fcntl(file.get(), F_SETLEASE, F_UNLCK) == 0;
}

class PacedDeletion final : public ForwardingFileSystem {
 public:
  PacedDeletion(FileSystem& base, std::unique_ptr<Executor> executor, const Clock& clock,
                const DeletionPace& pace)
      : ForwardingFileSystem(base), clock_(clock), pace_(pace), executor_(std::move(executor)) {}

  absl::Status RemoveFile(const std::string& path) override {
    const auto entry = Stat(path);
    if (!entry.ok() || entry->size <= pace_.step_bytes)
      return ForwardingFileSystem::RemoveFile(path);
    const uint64_t free_bytes = Space(path).value_or(SpaceInfo{}).free_bytes;
    UniqueFd file(::open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    VARVE_RETURN_IF_ERROR(ForwardingFileSystem::RemoveFile(path));
    const std::lock_guard lock(mutex_);
    if (!file.valid() || waiting_.size() >= pace_.max_waiting_files ||
        waiting_bytes_ + entry->size > free_bytes / 4)
      return absl::OkStatus();
    waiting_bytes_ += entry->size;
    waiting_.push_back({std::move(file), entry->size, clock_.Now() + pace_.delay});
    if (waiting_.size() == 1) ScheduleStep();
    return absl::OkStatus();
  }

 private:
  struct Waiting {
    UniqueFd file;
    uint64_t bytes = 0;
    MonoTime due;
  };

  // The caller holds mutex_.
  void ScheduleStep() {
    timers_.RunAt(std::max(waiting_.front().due, clock_.Now() + pace_.pause), [this] { Step(); });
  }

  void Step() {
    UniqueFd finished;  // is closed after the lock is released
    std::unique_lock lock(mutex_);
    Waiting& first = waiting_.front();  // stays valid while other threads append
    lock.unlock();
    uint64_t left = first.bytes - std::min(first.bytes, pace_.step_bytes);
    if (!IsOnlyReference(first.file) ||
        ::ftruncate(first.file.get(), static_cast<off_t>(left)) != 0)
      left = 0;
    lock.lock();
    waiting_bytes_ -= std::exchange(first.bytes, left) - left;
    if (left == 0) {
      finished = std::move(first.file);
      waiting_.pop_front();
    }
    if (!waiting_.empty()) ScheduleStep();
  }

  const Clock& clock_;
  const DeletionPace pace_;
  std::mutex mutex_;
  std::deque<Waiting> waiting_;
  uint64_t waiting_bytes_ = 0;
  const std::unique_ptr<Executor> executor_;  // is destroyed first, and waits for a running step
  Executor& timers_ = *executor_;             // which may still use this reference
};

}  // namespace

std::unique_ptr<FileSystem> PacingDeletions(FileSystem& base, std::unique_ptr<Executor> executor,
                                            const Clock& clock, const DeletionPace& pace) {
  return std::make_unique<PacedDeletion>(base, std::move(executor), clock, pace);
}

}  // namespace varve::server
