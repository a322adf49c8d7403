// LogWriter: writes the log on its own thread, so that a blocked output stops nobody else.
#ifndef VARVE_SERVER_PROCESS_LOG_WRITER_H_
#define VARVE_SERVER_PROCESS_LOG_WRITER_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

namespace varve::server {

struct DroppedLines {
  uint64_t all = 0;
  uint64_t audit = 0;  // of those
};

struct LogWriterOptions {
  // Writes one line, and may block for ever. Returns false if the line is lost.
  std::function<bool(std::string_view line)> output;
  // Returns the line that reports a gap.
  std::function<std::string(const DroppedLines&)> describe_gap;
  std::chrono::milliseconds patience{200};
  size_t max_bytes = 1 << 20;             // of waiting lines
  size_t max_bytes_with_audit = 4 << 20;  // Only audit lines may use the difference.
};

// Thread-safe. Write normally returns after its line is written, so an audit line precedes the
// reply to its request, and a crash loses nothing. Once a line has taken longer than `patience`,
// nobody waits until the output has caught up.
class LogWriter {
 public:
  explicit LogWriter(LogWriterOptions options);
  // Waits until all lines are written.
  ~LogWriter();

  void Write(std::string line, bool audit = false);
  // Returns whether all lines were written within `limit`.
  bool Flush(std::chrono::milliseconds limit);
  [[nodiscard]] uint64_t dropped() const;

 private:
  struct Line {
    std::string text;
    bool audit = false;
    DroppedLines gap_after;
  };
  void Run();
  void CountDrop(bool audit, DroppedLines& gap);

  const LogWriterOptions options_;
  mutable std::mutex mutex_;
  std::condition_variable has_lines_;
  std::condition_variable progressed_;
  std::deque<Line> lines_;  // The first one stays here while it is being written.
  size_t bytes_ = 0;
  uint64_t accepted_ = 0;
  uint64_t finished_ = 0;
  uint64_t dropped_ = 0;
  bool behind_ = false;
  std::chrono::steady_clock::time_point wait_again_at_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_LOG_WRITER_H_
