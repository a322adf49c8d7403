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

}  // namespace

bool IsTerminal(int fd) { return isatty(fd) == 1; }

bool UseColour(int fd) {
  const char* no_colour = std::getenv("NO_COLOR");
  const char* terminal = std::getenv("TERM");
  if (no_colour != nullptr && *no_colour != '\0') return false;
  if (terminal != nullptr && std::string_view(terminal) == "dumb") return false;
  return IsTerminal(fd);
}

Status WriteFd(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = write(fd, bytes.data(), bytes.size());
    if (written > 0) {
      bytes.remove_prefix(static_cast<size_t>(written));
    } else if (errno == EAGAIN) {  // somebody shares the pipe and made it non-blocking
      pollfd ready{.fd = fd, .events = POLLOUT, .revents = 0};
      poll(&ready, 1, -1);
    } else if (errno != EINTR) {
      return LocalError("cannot write the output", errno, "Check the destination of the output.");
    }
  }
  return Status();
}

Status WriteOut(std::string_view bytes) {
  static const bool closed = WasClosedAtStart(STDOUT_FILENO);
  Status written = closed && !bytes.empty() ? LocalError("standard output is closed", 0,
                                                         "Send the output to a file or a pipe.")
                                            : WriteFd(STDOUT_FILENO, bytes);
  if (written.ok()) return written;
  // A command prints its result after its change.
  StatusParts error = written.parts();
  error.outcome = RequestOutcome::kUnknown;
  error.advice += " A change that the command has made stays in effect.";
  return Status(std::move(error));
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
