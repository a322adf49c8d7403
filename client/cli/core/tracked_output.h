// TrackedOutput: standard output for items that must not be lost, such as the jobs of a queue.
#ifndef VARVE_CLIENT_CLI_CORE_TRACKED_OUTPUT_H_
#define VARVE_CLIENT_CLI_CORE_TRACKED_OUTPUT_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <span>
#include <string_view>

#include "varve/status.h"

namespace varve::cli {

// Reports which items the next program has read from a pipe or a local socket. Any other output has
// taken an item once it is written. Not thread-safe.
//
// A program such as `head` reads all that is there, and drops what it does not need. So the first
// kSingleItems are written one at a time, each after the previous one was read. A fast reader then
// gets growing steps, which count only when it has come back for the step's last item.
class TrackedOutput {
 public:
  static constexpr size_t kSingleItems = 1'000;
  // Gets the items from `first` up to, but without, `last`.
  using OnRead = std::function<void(size_t first, size_t last)>;

  // If it has a reader to track, the process ignores SIGPIPE from here on.
  TrackedOutput();

  // Writes the items that end at the positions `ends` of `text`, and returns how many were read.
  // They are fewer than all only after an interrupt, or if the reader has gone. `on_read` gets each
  // of them once and in order, within about 100 ms unless a write blocks, and also before an error.
  Result<size_t> Write(std::string_view text, std::span<const size_t> ends, const OnRead& on_read);

  [[nodiscard]] bool has_reader() const { return kind_ != Kind::kOther; }

 private:
  using Clock = std::chrono::steady_clock;
  enum class Kind { kPipe, kSocket, kOther };

  // These return whether the reader has taken all. `idle` is called while they wait.
  Result<bool> Pass(std::string_view bytes, const std::function<void()>& idle);
  bool AwaitReader(const std::function<void()>& idle);
  [[nodiscard]] bool IsDrained() const;

  Kind kind_ = Kind::kOther;
  size_t items_read_ = 0;
  size_t step_items_ = 1;
  std::optional<Clock::time_point> give_up_at_;  // set after an interrupt
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_TRACKED_OUTPUT_H_
