#include "client/cli/core/password_input.h"

#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/terminal.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxPasswordInputBytes = 4096;

termios terminal_before_prompt;

void RestoreEchoAndExit(int) {
  ::tcsetattr(STDIN_FILENO, TCSANOW, &terminal_before_prompt);
  ::_exit(kExitInterrupted);
}

}  // namespace

Result<std::string> PasswordIn(std::string_view text, const std::string& source) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  // Blank lines may follow. Spaces on the password's own line belong to it.
  const size_t end = text.find_first_of("\r\n");
  if (text.find_first_not_of("\r\n \t", end) == std::string_view::npos) text = text.substr(0, end);
  const std::string subject = "the password from " + source;
  if (text.empty()) return UsageError(subject + " is empty", "Give one line with the password.");
  if (!IsUtf8(text) || text.find('\0') != std::string_view::npos)
    return UsageError(subject + " is not UTF-8 text", "Save it as UTF-8.");
  if (text.find_first_of("\r\n") != std::string_view::npos)
    return UsageError(subject + " has several lines", "Give one line with the password.");
  return std::string(text);
}

Result<std::string> ReadPasswordFile(const std::string& path) {
  if (path == "-" && IsTerminal(STDIN_FILENO)) return PromptForPassword("Password: ");
  const Result<std::string> text = ReadSmallFile(path, kMaxPasswordInputBytes);
  if (!text.ok()) return text.status();
  return PasswordIn(*text, path == "-" ? "standard input" : path);
}

Result<std::string> PromptForPassword(const std::string& prompt) {
  ::tcgetattr(STDIN_FILENO, &terminal_before_prompt);
  termios silent = terminal_before_prompt;
  silent.c_lflag &= ~static_cast<tcflag_t>(ECHO);
  const auto previous_handler = ::signal(SIGINT, RestoreEchoAndExit);
  ::tcsetattr(STDIN_FILENO, TCSANOW, &silent);
  WriteErr(EscapeText(prompt));
  // Byte by byte, so that the lines after it remain for the command.
  std::string line;
  char byte = 0;
  while (line.size() < kMaxPasswordInputBytes && ::read(STDIN_FILENO, &byte, 1) == 1 &&
         byte != '\n')
    line += byte;
  ::tcsetattr(STDIN_FILENO, TCSANOW, &terminal_before_prompt);
  ::signal(SIGINT, previous_handler);
  WriteErr("\n");
  return PasswordIn(line, "the terminal");
}

}  // namespace varve::cli
