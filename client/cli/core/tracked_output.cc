#include "client/cli/core/tracked_output.h"

#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <thread>
#include <utility>

#include "client/cli/core/terminal.h"

namespace varve::cli {
namespace {

// A step that takes longer does not grow, so a reader that fails repeats little work.
constexpr std::chrono::milliseconds kQuickStep{100};
// After an interrupt, the reader has this long for what is already written.
constexpr std::chrono::seconds kLastReadTime{1};
constexpr std::chrono::microseconds kShortestReaderPause{10};
constexpr std::chrono::microseconds kLongestReaderPause{20'000};

bool OutputIsLocalSocket() {
  int domain = 0;
  socklen_t size = sizeof domain;
  return getsockopt(STDOUT_FILENO, SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 && domain == AF_UNIX;
}

}  // namespace

TrackedOutput::TrackedOutput() {
  struct stat output {};
  if (fstat(STDOUT_FILENO, &output) == 0 && S_ISFIFO(output.st_mode)) kind_ = Kind::kPipe;
  if (OutputIsLocalSocket()) kind_ = Kind::kSocket;
  if (has_reader()) signal(SIGPIPE, SIG_IGN);
}

Result<size_t> TrackedOutput::Write(std::string_view text, std::span<const size_t> ends,
                                    const OnRead& on_read) {
  if (!has_reader()) {
    const WrittenItems written = WriteOutItems(text, ends);
    if (written.count > 0) on_read(0, written.count);
    if (!written.status.ok()) return written.status;
    return written.count;
  }
  size_t read = 0, reported = 0;
  Clock::time_point report_at = Clock::now() + kQuickStep;
  const std::function<void()> report_if_due = [&] {
    if (read == reported || Clock::now() < report_at) return;
    on_read(std::exchange(reported, read), read);
    report_at = Clock::now() + kQuickStep;
  };
  const auto start_of = [&](size_t item) { return item == 0 ? 0 : ends[item - 1]; };
  Result<bool> taken = true;
  while (read < ends.size() && !Interrupted()) {
    report_if_due();
    const Clock::time_point began = Clock::now();
    const size_t next = std::min(ends.size(), read + step_items_);
    size_t last = next - 1;  // the last item that has any bytes
    while (last > read && start_of(last) == ends[last]) --last;
    taken = Pass(text.substr(start_of(read), start_of(last) - start_of(read)), report_if_due);
    if (taken.ok() && *taken)
      taken = Pass(text.substr(start_of(last), ends[last] - start_of(last)), report_if_due);
    if (!taken.ok() || !*taken) break;
    items_read_ += next - read;
    const bool grows = items_read_ >= kSingleItems && Clock::now() - began < kQuickStep;
    step_items_ = grows ? std::max(step_items_, 2 * (next - read)) : (step_items_ + 1) / 2;
    read = next;
  }
  if (reported < read) on_read(reported, read);
  if (!taken.ok()) return taken.status();
  return read;
}

Result<bool> TrackedOutput::Pass(std::string_view bytes, const std::function<void()>& idle) {
  if (bytes.empty()) return true;
  const Status written = WriteOut(bytes);
  if (written.ok()) return AwaitReader(idle);
  if (OutputClosed()) return false;
  return written;
}

// The kernel has no event for a pipe that has become empty.
bool TrackedOutput::AwaitReader(const std::function<void()>& idle) {
  const Clock::time_point began = Clock::now();
  while (!IsDrained()) {
    if (OutputClosed()) return IsDrained();
    const Clock::time_point now = Clock::now();
    if (Interrupted() && !give_up_at_) give_up_at_ = now + kLastReadTime;
    if (give_up_at_ && now >= *give_up_at_) return false;
    idle();
    std::this_thread::sleep_for(
        std::clamp<Clock::duration>((now - began) / 8, kShortestReaderPause, kLongestReaderPause));
  }
  return true;
}

bool TrackedOutput::IsDrained() const {
  int unread = 0;
  if (ioctl(STDOUT_FILENO, kind_ == Kind::kPipe ? FIONREAD : TIOCOUTQ, &unread) == 0 && unread > 0)
    return false;
  if (kind_ == Kind::kPipe) return true;
  // A socket drops the unread bytes when its reader goes, and then has an error.
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return poll(&output, 1, 0) <= 0 || (output.revents & POLLERR) == 0;
}

}  // namespace varve::cli
