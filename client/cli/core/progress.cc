#include "client/cli/core/progress.h"

#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {

Progress::Progress(bool wanted, std::string verb, std::function<ProgressSample()> sample)
    : verb_(std::move(verb)), sample_(std::move(sample)) {
  if (wanted && IsTerminal(STDERR_FILENO))
    thread_ = std::thread([this, stopped = stop_.get_future()] { Draw(stopped); });
}

Progress::~Progress() {
  if (!active()) return;
  stop_.set_value();
  thread_.join();
  ShowStatusLine("");
}

void Progress::Draw(const std::future<void>& stopped) const {
  using std::chrono::steady_clock;
  constexpr std::chrono::milliseconds kInterval{500};
  ProgressSample before;
  auto then = steady_clock::now();
  bool was_moving = false;
  for (auto wait = 2 * kInterval; stopped.wait_for(wait) == std::future_status::timeout;
       wait = kInterval) {
    const ProgressSample sample = sample_();
    const auto now = steady_clock::now();
    const double seconds = std::chrono::duration<double>(now - std::exchange(then, now)).count();
    const auto records = static_cast<double>(sample.records - before.records);
    const auto bytes = static_cast<double>(sample.bytes - before.bytes);
    before = sample;
    // An idle command leaves the terminal alone, since a pager may be using it.
    if ((!std::exchange(was_moving, records > 0) && records == 0) || !CanRedraw(STDERR_FILENO))
      continue;
    std::string line = verb_ + " " + HumanCount(static_cast<double>(sample.records)) +
                       " records, " + HumanSize(sample.bytes);
    if (sample.done) line += " (" + Fixed(100 * std::clamp(*sample.done, 0.0, 1.0), 0) + "%)";
    ShowStatusLine(line + ", " + HumanCount(records / seconds) + " records/s, " +
                   HumanSize(static_cast<uint64_t>(bytes / seconds)) + "/s");
  }
}

}  // namespace varve::cli
