// Logging of the process: one line per message on standard error, as text or JSON.
//
// Messages carry what happened and identifiers, never payloads: no key, value or header of a
// record.
#ifndef VARVE_SERVER_PROCESS_LOGGING_H_
#define VARVE_SERVER_PROCESS_LOGGING_H_

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/strings.h"
#include "server/security/rate_limit.h"

namespace varve::server {

enum class LogLevel : uint8_t { kDebug, kInfo, kWarn, kError };

// A name and its value.
struct LogField {
  std::string_view name;
  std::string value;
  template <class T>
  LogField(std::string_view field, const T& v) : name(field), value(StrCat(v)) {}
};

// `format` and `level` as the settings log.format and log.level allow, or the level "off". Before
// it is called: text, info. Thread-safe.
void ConfigureLogging(std::string_view format, std::string_view level);

// From now on a LogWriter writes the lines, so a blocked standard error stops no caller. Call it
// once, after the signal mask is set.
void StartLogThread();
// Call it before the process ends. Writes `last_line` as it is, unless that is empty, and waits up
// to two seconds for all lines. Returns false if standard error is blocked.
bool FlushLog(std::string last_line = {});

// Thread-safe. The line is written on return, unless standard error is blocked. `module` is the
// layer that speaks: "varved", "storage".
void Log(LogLevel level, std::string_view module, std::string_view message,
         const std::vector<LogField>& fields = {});

// For audit lines. Like Log, whatever log.level says. Only the level "off" of in-process test
// brokers silences it.
void LogAlways(LogLevel level, std::string_view module, std::string_view message,
               const std::vector<LogField>& fields);

// How many messages were written, by the name of their level. Thread-safe.
std::vector<std::pair<std::string_view, uint64_t>> CountMessages();
// How many of them were lost because standard error was blocked or failed.
uint64_t CountDroppedMessages();

// Limits the rate of one kind of message. Thread-safe.
class LineBudget {
 public:
  explicit LineBudget(RateLimit rate) : rate_(rate) {}
  // If a line may be written now, returns how many were omitted before it.
  std::optional<uint64_t> Take(MonoTime now);

 private:
  const RateLimit rate_;
  std::mutex mutex_;
  MonoTime full_at_;
  uint64_t omitted_ = 0;
};

// `port=9640 dir="/a b"`, escaped as in a text line.
std::string FormatFields(const std::vector<LogField>& fields);
// The line without its time stamp, for tests: `info varved started port=9640`. Control characters
// and, in JSON, what is not UTF-8 are escaped: a message never breaks out of its line.
std::string FormatTextLine(LogLevel level, std::string_view module, std::string_view message,
                           const std::vector<LogField>& fields);
std::string FormatJsonLine(std::string_view timestamp, LogLevel level, std::string_view module,
                           std::string_view message, const std::vector<LogField>& fields);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_LOGGING_H_
