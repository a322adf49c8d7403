#include "server/process/logging.h"

#include <poll.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>

#include "absl/time/time.h"
#include "common/base/text.h"
#include "common/env/metric_cells.h"
#include "server/process/log_writer.h"

namespace varve::server {
namespace {

constexpr std::array kLevels{LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn, LogLevel::kError};

std::string_view NameOf(LogLevel level) {
  constexpr std::array kNames{"debug", "info", "warn", "error"};
  return kNames[static_cast<size_t>(level)];
}

struct State {
  std::atomic<LogWriter*> writer{nullptr};  // never destroyed
  std::mutex direct_output;                 // while there is no writer
  std::atomic<LogLevel> least{LogLevel::kInfo};
  std::atomic<bool> off{false};
  std::atomic<bool> json{false};
  std::array<Counter, kLevels.size()> written;  // by level
};

// Never destroyed: threads may log until the process ends.
State& TheState() {
  static State& state = *new State;
  return state;
}

std::string Timestamp() {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ",
                          absl::FromChrono(std::chrono::system_clock::now()), absl::UTCTimeZone());
}

// Quoted when a reader could not tell where the value ends.
void AppendValue(std::string_view value, std::string* out) {
  const bool quote = value.empty() || value.find_first_of(" =\"") != std::string_view::npos;
  if (!quote) {
    *out += EscapeText(value);
    return;
  }
  std::string inner;
  for (const char c : value) {
    if (c == '"' || c == '\\') inner += '\\';
    inner += c;
  }
  *out += '"';
  *out += EscapeText(inner);
  *out += '"';
}

// It avoids stdio, because exit() would wait for the lock of a blocked stream.
bool WriteStandardError(std::string_view line) {
  while (!line.empty()) {
    const ssize_t written = ::write(STDERR_FILENO, line.data(), line.size());
    if (written > 0) {
      line.remove_prefix(static_cast<size_t>(written));
    } else if (written < 0 && errno == EAGAIN) {
      pollfd output{STDERR_FILENO, POLLOUT, 0};
      ::poll(&output, 1, -1);
    } else if (written == 0 || errno != EINTR) {
      return false;
    }
  }
  return true;
}

void WriteLogLine(std::string line, bool audit) {
  State& state = TheState();
  if (LogWriter* const writer = state.writer) return writer->Write(std::move(line), audit);
  const std::lock_guard lock(state.direct_output);
  WriteStandardError(line);
}

std::string StampedLine(LogLevel level, std::string_view module, std::string_view message,
                        const std::vector<LogField>& fields) {
  if (TheState().json) return FormatJsonLine(Timestamp(), level, module, message, fields) + '\n';
  return StrCat(Timestamp(), " ", FormatTextLine(level, module, message, fields), "\n");
}

void LogMessage(LogLevel level, std::string_view module, std::string_view message,
                const std::vector<LogField>& fields, bool audit) {
  if (TheState().off) return;
  TheState().written[static_cast<size_t>(level)].Add();
  WriteLogLine(StampedLine(level, module, message, fields), audit);
}

}  // namespace

void ConfigureLogging(std::string_view format, std::string_view level) {
  State& state = TheState();
  state.json = format == "json";
  LogLevel least = LogLevel::kInfo;
  for (LogLevel l : kLevels)
    if (NameOf(l) == level) least = l;
  state.least = least;
  state.off = level == "off";
}

std::string FormatFields(const std::vector<LogField>& fields) {
  std::string text;
  for (const LogField& field : fields) {
    text += StrCat(text.empty() ? "" : " ", field.name, "=");
    AppendValue(field.value, &text);
  }
  return text;
}

std::string FormatTextLine(LogLevel level, std::string_view module, std::string_view message,
                           const std::vector<LogField>& fields) {
  std::string line = StrCat(NameOf(level), " ", module, " ", EscapeText(message));
  if (!fields.empty()) line += ' ' + FormatFields(fields);
  return line;
}

std::string FormatJsonLine(std::string_view timestamp, LogLevel level, std::string_view module,
                           std::string_view message, const std::vector<LogField>& fields) {
  nlohmann::ordered_json line;
  line["ts"] = timestamp;
  line["level"] = NameOf(level);
  line["module"] = module;
  line["msg"] = message;
  for (const LogField& field : fields) line[std::string(field.name)] = field.value;
  return line.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

void Log(LogLevel level, std::string_view module, std::string_view message,
         const std::vector<LogField>& fields) {
  if (level >= TheState().least) LogMessage(level, module, message, fields, /*audit=*/false);
}

void LogAlways(LogLevel level, std::string_view module, std::string_view message,
               const std::vector<LogField>& fields) {
  LogMessage(level, module, message, fields, /*audit=*/true);
}

void StartLogThread() {
  const auto describe_gap = [](const DroppedLines& gap) {
    return StampedLine(LogLevel::kError, "log",
                       "lines were dropped, because standard error was blocked or failed",
                       {{"lines", gap.all}, {"audit_lines", gap.audit}});
  };
  TheState().writer = new LogWriter({.output = WriteStandardError, .describe_gap = describe_gap});
}

bool FlushLog(std::string last_line) {
  // The last line says why the process ends, so it may use the reserve of audit lines.
  if (!last_line.empty()) WriteLogLine(std::move(last_line) + '\n', /*audit=*/true);
  LogWriter* const writer = TheState().writer;
  return writer == nullptr || writer->Flush(std::chrono::seconds(2));
}

uint64_t CountDroppedMessages() {
  const LogWriter* const writer = TheState().writer;
  return writer == nullptr ? 0 : writer->dropped();
}

std::optional<uint64_t> LineBudget::Take(MonoTime now) {
  const std::lock_guard lock(mutex_);
  if (rate_.Exhausted(full_at_, now)) {
    ++omitted_;
    return std::nullopt;
  }
  rate_.Take(&full_at_, now);
  return std::exchange(omitted_, 0);
}

std::vector<std::pair<std::string_view, uint64_t>> CountMessages() {
  std::vector<std::pair<std::string_view, uint64_t>> out;
  out.reserve(kLevels.size());
  for (const LogLevel level : kLevels)
    out.emplace_back(NameOf(level), TheState().written[static_cast<size_t>(level)].value());
  return out;
}

}  // namespace varve::server
