// FullScreen: the terminal's alternate screen, with keys that need no Enter.
#ifndef VARVE_CLIENT_CLI_CLUSTER_FULL_SCREEN_H_
#define VARVE_CLIENT_CLI_CLUSTER_FULL_SCREEN_H_

#include <termios.h>

#include <chrono>
#include <optional>
#include <string_view>

namespace varve::cli {

// Standard output must be a terminal. The destructor restores it. Ctrl-C and Ctrl-Z arrive as keys,
// so that no signal leaves the terminal in this mode. Not thread-safe.
class FullScreen {
 public:
  static constexpr char kInterruptKey = 3;

  FullScreen();
  ~FullScreen();
  FullScreen(const FullScreen&) = delete;
  FullScreen& operator=(const FullScreen&) = delete;

  // Replaces the screen. What does not fit is cut off.
  static void Draw(std::string_view text);
  // Waits for a key, but not beyond `timeout` or an interrupt. Handles Ctrl-Z itself.
  std::optional<char> ReadKey(std::chrono::milliseconds timeout);

 private:
  void Enter();
  void Leave();

  std::optional<termios> saved_;  // absent if standard input is not a terminal
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CLUSTER_FULL_SCREEN_H_
