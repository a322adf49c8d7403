// The process's standard streams and signals, as commands use them.
#ifndef VARVE_CLIENT_CLI_CORE_TERMINAL_H_
#define VARVE_CLIENT_CLI_CORE_TERMINAL_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "varve/status.h"

namespace varve::cli {

bool IsTerminal(int fd);
// Whether to colour what goes to `fd`: a terminal that is not dumb, and NO_COLOR is not set.
bool UseColour(int fd);

// Writes all of it; a failed write is an error to report, a closed pipe ends the process by
// SIGPIPE. After a failure, a regular file is cut back to where this call began, unless somebody
// else has written to it meanwhile. The error says so if a part of `bytes` stays behind.
Status WriteFd(int fd, std::string_view bytes);
// Data to standard output; everything else to standard error, where a failure to write is of no
// use.
Status WriteOut(std::string_view bytes);
struct WrittenItems {
  size_t count = 0;  // After a failure, the whole items that stay in a regular file.
  Status status;
};
// Like WriteOut, for items that end at the positions `ends`. A failure removes only a partial item.
WrittenItems WriteOutItems(std::string_view bytes, std::span<const size_t> ends);
// Makes a write beyond `ulimit -f` fail like one to a full disk, instead of ending the process.
void CatchFileSizeLimit();
void WriteErr(std::string_view bytes);
// Writes one line to standard error, with control and direction characters escaped.
void WriteErrLine(std::string_view text);
// Shows `text` in the terminal's last line, on standard error, until the next call or the next
// WriteErr. Empty text removes it. Thread-safe.
void ShowStatusLine(std::string_view text);

struct TerminalSize {
  size_t columns = 80;
  size_t rows = 24;
};
// The defaults, if `fd` does not tell its size.
TerminalSize SizeOfTerminal(int fd);
// Whether `fd` is a terminal that can move its cursor, and this process is not in the background.
bool CanRedraw(int fd);
// Whether standard output is a pipe, socket or terminal whose other end has been closed.
[[nodiscard]] bool OutputClosed();

// SIGINT and SIGTERM ask a streaming command to end; a second one ends the process at once.
// Idempotent; from the main thread. An interrupted command that returns no error exits with
// ExitCodeOfInterrupt, unless it has called AcceptInterrupt.
void CatchInterrupts();
// Declares that an interrupt leaves no work undone: the command has reached its end, or has none.
void AcceptInterrupt();
// Whether an interrupt has come that the command has not accepted.
[[nodiscard]] bool CutShortByInterrupt();
// The error of such a command.
Status CutShortError();
[[nodiscard]] bool Interrupted();
// 130 after SIGINT, and 143 after SIGTERM.
[[nodiscard]] int ExitCodeOfInterrupt();
// Sleeps for `time`, or until an interrupt. Returns Interrupted().
bool AwaitInterrupt(std::chrono::milliseconds time);
// Readable once interrupted; for poll(). -1 before CatchInterrupts.
[[nodiscard]] int InterruptFd();

// Bytes of a file or pipe. Read waits for input or an interrupt, which looks like the end.
class InputFile {
 public:
  // "-" is standard input.
  static Result<InputFile> Open(const std::string& path);
  InputFile(InputFile&& other) noexcept;
  InputFile& operator=(InputFile&&) = delete;
  ~InputFile();
  // The number of bytes read; 0 at the end.
  Result<size_t> Read(char* buffer, size_t size);
  // Waits for up to `time`, and returns whether Read would return at once.
  [[nodiscard]] bool AwaitReadable(std::chrono::milliseconds time) const;
  // The bytes that are left to read; 0 unless it is a regular file.
  [[nodiscard]] uint64_t BytesLeft() const;
  [[nodiscard]] bool is_terminal() const { return IsTerminal(fd_); }

 private:
  InputFile(int fd, bool owned, std::string name);
  int fd_;
  bool owned_;
  std::string name_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_TERMINAL_H_
