// Progress: one line on a terminal that shows how far a long command is.
#ifndef VARVE_CLIENT_CLI_CORE_PROGRESS_H_
#define VARVE_CLIENT_CLI_CORE_PROGRESS_H_

#include <cstdint>
#include <functional>
#include <future>
#include <optional>
#include <string>
#include <thread>

namespace varve::cli {

struct ProgressSample {
  uint64_t records = 0;
  uint64_t bytes = 0;
  std::optional<double> done = {};  // from 0 to 1, if the total is known
};

// Draws on standard error from a thread of its own, first after one second, and erases the line
// when it is destroyed. It does nothing unless standard error is a terminal.
class Progress {
 public:
  // `sample` runs on that thread. `verb` begins the line: "consumed".
  Progress(bool wanted, std::string verb, std::function<ProgressSample()> sample);
  ~Progress();
  Progress(const Progress&) = delete;
  Progress& operator=(const Progress&) = delete;

  [[nodiscard]] bool active() const { return thread_.joinable(); }

 private:
  void Draw(const std::future<void>& stopped) const;

  const std::string verb_;
  const std::function<ProgressSample()> sample_;
  std::promise<void> stop_;
  std::thread thread_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_PROGRESS_H_
