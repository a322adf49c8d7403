#include "client/cli/core/password_input.h"

#include <signal.h>
#include <termios.h>
#include <unistd.h>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/terminal.h"
#include "client/settings/setting_sources.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/credentials/password_file.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxPasswordInputBytes = 4096;

termios terminal_before_prompt;

void RestoreEchoAndExit(int signal) {
  ::tcsetattr(STDIN_FILENO, TCSANOW, &terminal_before_prompt);
  ::_exit(kExitBySignal + signal);
}

Status BadPassword(const std::string& source, std::string_view problem) {
  return UsageError(StrCat("the password from ", source, " ", problem),
                    "Give one line of UTF-8 with the password.");
}

}  // namespace

Result<std::string> PasswordIn(std::string_view text, const std::string& source) {
  const absl::StatusOr<PasswordFile> input = ParsePasswordFile(text);
  if (!input.ok()) return BadPassword(source, MessageOf(input.status()));
  if (input->has_more_text) return BadPassword(source, "has several lines");
  return input->password;
}

Result<std::string> ReadPasswordFile(const std::string& path) {
  if (path != "-") return client::ReadPasswordFrom(path);
  if (IsTerminal(STDIN_FILENO)) return PromptForPassword("Password: ");
  const Result<std::string> text = ReadSmallFile(path, kMaxPasswordFileBytes);
  if (!text.ok()) return text.status();
  // Further lines of standard input were meant for the command, and would be lost.
  return PasswordIn(*text, "standard input");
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
