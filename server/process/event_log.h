// EventLog: turns events into a few log lines.
#ifndef VARVE_SERVER_PROCESS_EVENT_LOG_H_
#define VARVE_SERVER_PROCESS_EVENT_LOG_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>
#include <vector>

#include "common/env/event_sink.h"
#include "common/env/executor.h"
#include "server/process/logging.h"

namespace varve::server {

// Thread-safe. The first line of a cause follows its first event within 0.1 s. While the cause goes
// on, the pause between its lines grows from 1 s to 30 s. A kind that has too many different causes
// gets one line for all the rest.
class EventLog final : public EventSink {
 public:
  using Output = std::function<void(const EventKind&, const std::vector<LogField>&)>;

  // `output` runs on `thread`, and within Flush. A line names at most `max_subjects`.
  EventLog(std::unique_ptr<Executor> thread, const Clock& clock, size_t max_subjects,
           Output output);
  ~EventLog() override;

  void Emit(const Event& event) override;
  // Writes all events that still wait.
  void Flush();

 private:
  // The events that the next line of a cause reports.
  struct Line {
    Event first;
    uint64_t order = 0;
    WallTime first_time;
    WallTime last_time = {};
    uint64_t count = 0;
    std::string subjects = {};
  };
  struct Cause {
    std::unique_ptr<Line> line;  // null: no event waits
    MonoTime due;                // of the next line
    Nanos pause = 0;
    MonoTime last_event;
  };
  // The number keeps events without a subject apart.
  using Key = std::tuple<std::string_view, std::string, std::vector<EventField>, uint64_t>;

  bool AdmitCause(const EventKind& kind, MonoTime now);
  void Add(Key key, const Event& event, MonoTime now);
  void ArmTimer();
  std::vector<std::unique_ptr<Line>> TakeLines(bool all);
  void WriteLines(bool all);

  std::unique_ptr<Executor> thread_;
  const Clock& clock_;
  const size_t max_subjects_;
  const Output output_;
  std::mutex output_mutex_;  // Flush must also wait for the lines that the thread has taken.
  std::mutex mutex_;
  std::map<Key, Cause> causes_;
  std::map<std::string_view, MonoTime> budgets_;  // of each kind; see RateLimit
  uint64_t events_ = 0;
  bool armed_ = false;
  bool stopped_ = false;
};

// An EventLog that writes to the log of the process. `level` is the setting log.level.
std::unique_ptr<EventLog> MakeEventLog(std::string_view level);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_EVENT_LOG_H_
