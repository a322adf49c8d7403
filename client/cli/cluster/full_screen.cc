#include "client/cli/cluster/full_screen.h"

#include <poll.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <string>

#include "client/cli/core/terminal.h"

namespace varve::cli {

FullScreen::FullScreen() { Enter(); }
FullScreen::~FullScreen() { Leave(); }

void FullScreen::Enter() {
  if (termios mode{}; tcgetattr(STDIN_FILENO, &mode) == 0) {
    saved_ = mode;
    mode.c_lflag &= ~static_cast<tcflag_t>(ICANON | ECHO | ISIG);
    mode.c_cc[VMIN] = 1;
    mode.c_cc[VTIME] = 0;
    tcsetattr(STDIN_FILENO, TCSANOW, &mode);
  }
  (void)WriteOut("\033[?1049h\033[?25l\033[?7l");  // alternate screen, no cursor, no wrapping
}

void FullScreen::Leave() {
  (void)WriteOut("\033[?7h\033[?25h\033[?1049l");
  if (saved_) tcsetattr(STDIN_FILENO, TCSANOW, &*saved_);
}

void FullScreen::Draw(std::string_view text) {
  std::string out;
  const size_t rows = SizeOfTerminal(STDOUT_FILENO).rows;
  for (size_t row = 1; row <= rows; ++row) {
    const std::string_view line = text.substr(0, text.find('\n'));
    out.append("\033[").append(std::to_string(row)).append("H\033[K").append(line);
    text.remove_prefix(std::min(text.size(), line.size() + 1));
  }
  (void)WriteOut(out);
}

std::optional<char> FullScreen::ReadKey(std::chrono::milliseconds timeout) {
  constexpr char kSuspendKey = 26;
  pollfd ready[2] = {{.fd = saved_ ? STDIN_FILENO : -1, .events = POLLIN, .revents = 0},
                     {.fd = InterruptFd(), .events = POLLIN, .revents = 0}};
  if (poll(ready, 2, static_cast<int>(timeout.count())) <= 0 || ready[0].revents == 0)
    return std::nullopt;
  char key = 0;
  if (read(STDIN_FILENO, &key, 1) != 1) return kInterruptKey;  // the terminal is gone
  if (key == kSuspendKey) {
    Leave();
    raise(SIGTSTP);
    Enter();
  }
  return key;
}

}  // namespace varve::cli
