#include "client/cli/core/terminal.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdlib>
#include <mutex>
#include <optional>
#include <utility>

#include "client/cli/core/cli_error.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// Of the signal handler: lock-free and set before it is installed.
std::atomic<int> interrupt_signal = 0;
int interrupt_pipe[2] = {-1, -1};
std::atomic<bool> interrupt_accepted = false;

std::mutex status_line_mutex;
bool status_line_shown = false;
constexpr std::string_view kEraseLine = "\r\033[K";

void OnInterrupt(int signal) {
  const int saved = errno;
  if (interrupt_signal.exchange(signal) != 0) _exit(kExitBySignal + signal);
  const char byte = 0;
  [[maybe_unused]] const ssize_t written = write(interrupt_pipe[1], &byte, 1);
  errno = saved;
}

// An inherited descriptor never has FD_CLOEXEC. One that has it has only taken the free number.
bool WasClosedAtStart(int standard_fd) { return fcntl(standard_fd, F_GETFD) != 0; }

// Returns the position of the next write, if `fd` is a regular file.
std::optional<off_t> NextWritePosition(int fd) {
  struct stat file {};
  if (fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) return std::nullopt;
  return (fcntl(fd, F_GETFL) & O_APPEND) != 0 ? file.st_size : lseek(fd, 0, SEEK_CUR);
}

// Keeps only `kept` of the bytes that were `written` from `start` on. A file that does not end with
// exactly these bytes has data of somebody else, and is left alone.
bool CutFileBack(int fd, off_t start, size_t written, size_t kept) {
  struct stat file {};
  if (fstat(fd, &file) != 0 || file.st_size != start + static_cast<off_t>(written)) return false;
  const off_t end = start + static_cast<off_t>(kept);
  return ftruncate(fd, end) == 0 && lseek(fd, end, SEEK_SET) == end;
}

// Returns the number of bytes written. If they are not all, errno has the cause.
size_t WriteUntilFailure(int fd, std::string_view bytes) {
  size_t done = 0;
  while (done < bytes.size()) {
    const ssize_t written = write(fd, bytes.data() + done, bytes.size() - done);
    if (written > 0) {
      done += static_cast<size_t>(written);
    } else if (errno == EAGAIN) {  // somebody shares the pipe and made it non-blocking
      pollfd ready{.fd = fd, .events = POLLOUT, .revents = 0};
      poll(&ready, 1, -1);
    } else if (errno != EINTR) {
      break;
    }
  }
  return done;
}

WrittenItems WriteItemsTo(int fd, std::string_view bytes, std::span<const size_t> ends) {
  if (bytes.empty()) return {ends.size(), Status()};
  const std::optional<off_t> start = NextWritePosition(fd);
  const size_t written = WriteUntilFailure(fd, bytes);
  if (written == bytes.size()) return {ends.size(), Status()};
  const int cause = errno;
  const auto whole = static_cast<size_t>(std::ranges::upper_bound(ends, written) - ends.begin());
  const size_t kept = whole == 0 ? 0 : ends[whole - 1];
  const bool partial = kept < written && !(start && CutFileBack(fd, *start, written, kept));
  return {start ? whole : 0,
          LocalError(partial ? "cannot write the output, whose last item is partial"
                             : "cannot write the output",
                     cause,
                     partial ? "Remove that item before you append to the output."
                             : "Check the destination of the output.")};
}

}  // namespace

bool IsTerminal(int fd) { return isatty(fd) == 1; }

bool UseColour(int fd) {
  const char* no_colour = std::getenv("NO_COLOR");
  const char* terminal = std::getenv("TERM");
  if (no_colour != nullptr && *no_colour != '\0') return false;
  if (terminal != nullptr && std::string_view(terminal) == "dumb") return false;
  return IsTerminal(fd);
}

Status WriteFd(int fd, std::string_view bytes) { return WriteItemsTo(fd, bytes, {}).status; }

Status WriteOut(std::string_view bytes) { return WriteOutItems(bytes, {}).status; }

WrittenItems WriteOutItems(std::string_view bytes, std::span<const size_t> ends) {
  static const bool closed = WasClosedAtStart(STDOUT_FILENO);
  WrittenItems written = closed && !bytes.empty()
                             ? WrittenItems{0, LocalError("standard output is closed", 0,
                                                          "Send the output to a file or a pipe.")}
                             : WriteItemsTo(STDOUT_FILENO, bytes, ends);
  if (written.status.ok()) return written;
  // A command prints its result after its change.
  StatusParts error = written.status.parts();
  error.outcome = RequestOutcome::kUnknown;
  error.advice += " A change that the command has made stays in effect.";
  return {written.count, Status(std::move(error))};
}

// Unlike SIG_IGN, a handler does not pass to the programs that a command starts.
void CatchFileSizeLimit() {
  signal(SIGXFSZ, [](int) {});
}

void WriteErr(std::string_view bytes) {
  static const bool closed = WasClosedAtStart(STDERR_FILENO);
  if (closed) return;
  const std::lock_guard lock(status_line_mutex);
  if (std::exchange(status_line_shown, false)) (void)WriteFd(STDERR_FILENO, kEraseLine);
  (void)WriteFd(STDERR_FILENO, bytes);
}

void ShowStatusLine(std::string_view text) {
  const std::lock_guard lock(status_line_mutex);
  if (!std::exchange(status_line_shown, !text.empty()) && text.empty()) return;
  // A line that wraps could not be erased.
  text = text.substr(0, SizeOfTerminal(STDERR_FILENO).columns - 1);
  (void)WriteFd(STDERR_FILENO, std::string(kEraseLine).append(text));
}

TerminalSize SizeOfTerminal(int fd) {
  winsize size{};
  if (ioctl(fd, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) return {};
  return {.columns = size.ws_col, .rows = size.ws_row};
}

bool CanRedraw(int fd) {
  const char* terminal = std::getenv("TERM");
  if (!IsTerminal(fd) || (terminal != nullptr && std::string_view(terminal) == "dumb"))
    return false;
  const pid_t foreground = tcgetpgrp(fd);
  return foreground <= 0 || foreground == getpgrp();
}

void WriteErrLine(std::string_view text) { WriteErr(EscapeText(text) + "\n"); }

bool OutputClosed() {
  pollfd output{.fd = STDOUT_FILENO, .events = 0, .revents = 0};
  return poll(&output, 1, 0) > 0 && (output.revents & (POLLERR | POLLHUP)) != 0;
}

void CatchInterrupts() {
  if (interrupt_pipe[0] >= 0) return;
  if (pipe2(interrupt_pipe, O_CLOEXEC | O_NONBLOCK) != 0) return;
  struct sigaction action {};
  action.sa_handler = OnInterrupt;
  sigemptyset(&action.sa_mask);
  sigaction(SIGINT, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
}

void AcceptInterrupt() { interrupt_accepted = true; }
bool CutShortByInterrupt() { return Interrupted() && !interrupt_accepted; }

Status CutShortError() {
  return Status({.reason = "CANCELLED",
                 .message = "the command was interrupted before its end",
                 .advice = "Check how far it got before you run it again."});
}

bool Interrupted() { return interrupt_signal.load(std::memory_order_relaxed) != 0; }
int ExitCodeOfInterrupt() { return kExitBySignal + interrupt_signal; }
bool AwaitInterrupt(std::chrono::milliseconds time) {
  pollfd interrupt{.fd = InterruptFd(), .events = POLLIN, .revents = 0};
  // To poll, a negative time would mean for ever.
  poll(&interrupt, 1, static_cast<int>(std::max<int64_t>(time.count(), 0)));
  return Interrupted();
}

int InterruptFd() { return interrupt_pipe[0]; }

InputFile::InputFile(int fd, bool owned, std::string name)
    : fd_(fd), owned_(owned), name_(std::move(name)) {}

InputFile::InputFile(InputFile&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)), owned_(other.owned_), name_(std::move(other.name_)) {}

InputFile::~InputFile() {
  if (owned_ && fd_ >= 0) close(fd_);
}

Result<InputFile> InputFile::Open(const std::string& path) {
  if (path == "-" && WasClosedAtStart(STDIN_FILENO))
    return LocalError("standard input is closed", 0, "Pipe the input in, or name a file.");
  if (path == "-") return InputFile(STDIN_FILENO, false, "standard input");
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0)
    return LocalError("cannot open " + path, errno, "Check the file's name and permissions.");
  return InputFile(fd, true, path);
}

uint64_t InputFile::BytesLeft() const {
  struct stat file {};
  if (fstat(fd_, &file) != 0 || !S_ISREG(file.st_mode)) return 0;
  const off_t position = lseek(fd_, 0, SEEK_CUR);
  return position >= 0 && position < file.st_size ? static_cast<uint64_t>(file.st_size - position)
                                                  : 0;
}

bool InputFile::AwaitReadable(std::chrono::milliseconds time) const {
  pollfd ready[2] = {{.fd = fd_, .events = POLLIN, .revents = 0},
                     {.fd = InterruptFd(), .events = POLLIN, .revents = 0}};
  return poll(ready, 2, static_cast<int>(time.count())) != 0;
}

Result<size_t> InputFile::Read(char* buffer, size_t size) {
  while (true) {
    pollfd ready[2] = {{.fd = fd_, .events = POLLIN, .revents = 0},
                       {.fd = InterruptFd(), .events = POLLIN, .revents = 0}};
    if (poll(ready, 2, -1) < 0 && errno != EINTR)
      return LocalError("cannot wait for " + name_, errno,
                        "Check the file's name and permissions.");
    if (Interrupted()) return size_t{0};
    if (ready[0].revents == 0) continue;
    const ssize_t got = read(fd_, buffer, size);
    if (got >= 0) return static_cast<size_t>(got);
    if (errno != EINTR && errno != EAGAIN)
      return LocalError("cannot read " + name_, errno, "Check the file's name and permissions.");
  }
}

}  // namespace varve::cli
