#include "server/process/logging.h"

#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <nlohmann/json.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <memory>

#include "absl/time/time.h"
#include "common/env/metric_cells.h"

namespace varve::server {
namespace {

constexpr std::array kLevels{LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn, LogLevel::kError};

std::string_view NameOf(LogLevel level) {
  constexpr std::array kNames{"debug", "info", "warn", "error"};
  return kNames[static_cast<size_t>(level)];
}

spdlog::level::level_enum ToSpdlog(LogLevel level) {
  constexpr std::array kSame{spdlog::level::debug, spdlog::level::info, spdlog::level::warn,
                             spdlog::level::err};
  return kSame[static_cast<size_t>(level)];
}

struct State {
  State() {
    // The lines are complete; spdlog brings levels, sinks and their lock.
    auto sink = std::make_shared<spdlog::sinks::stderr_sink_mt>();
    logger = std::make_shared<spdlog::logger>("varved", sink);
    logger->set_formatter(std::make_unique<spdlog::pattern_formatter>("%v"));
    logger->flush_on(spdlog::level::trace);
  }
  std::shared_ptr<spdlog::logger> logger;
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

void AppendEscaped(std::string_view text, std::string* out) {
  constexpr char kHex[] = "0123456789abcdef";
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= 0x20 && byte != 0x7f) {
      *out += c;
    } else if (c == '\n') {
      *out += "\\n";
    } else {
      *out += "\\x";
      *out += kHex[byte >> 4];
      *out += kHex[byte & 15];
    }
  }
}

// Quoted when a reader could not tell where the value ends.
void AppendValue(std::string_view value, std::string* out) {
  const bool quote = value.empty() || value.find_first_of(" =\"") != std::string_view::npos;
  if (!quote) return AppendEscaped(value, out);
  std::string inner;
  for (const char c : value) {
    if (c == '"' || c == '\\') inner += '\\';
    inner += c;
  }
  *out += '"';
  AppendEscaped(inner, out);
  *out += '"';
}

}  // namespace

void ConfigureLogging(std::string_view format, std::string_view level) {
  State& state = TheState();
  state.json = format == "json";
  LogLevel least = LogLevel::kInfo;
  for (LogLevel l : kLevels)
    if (NameOf(l) == level) least = l;
  state.logger->set_level(level == "off" ? spdlog::level::off : ToSpdlog(least));
}

std::string FormatTextLine(LogLevel level, std::string_view module, std::string_view message,
                           std::initializer_list<LogField> fields) {
  std::string line = StrCat(NameOf(level), " ", module, " ");
  AppendEscaped(message, &line);
  for (const LogField& field : fields) {
    line += StrCat(" ", field.name, "=");
    AppendValue(field.value, &line);
  }
  return line;
}

std::string FormatJsonLine(std::string_view timestamp, LogLevel level, std::string_view module,
                           std::string_view message, std::initializer_list<LogField> fields) {
  nlohmann::ordered_json line;
  line["ts"] = timestamp;
  line["level"] = NameOf(level);
  line["module"] = module;
  line["msg"] = message;
  for (const LogField& field : fields) line[std::string(field.name)] = field.value;
  return line.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

void Log(LogLevel level, std::string_view module, std::string_view message,
         std::initializer_list<LogField> fields) {
  if (TheState().logger->should_log(ToSpdlog(level))) LogAlways(level, module, message, fields);
}

void LogAlways(LogLevel level, std::string_view module, std::string_view message,
               std::initializer_list<LogField> fields) {
  State& state = TheState();
  if (!state.logger->should_log(spdlog::level::critical)) return;
  const std::string timestamp = Timestamp();
  const std::string line =
      state.json ? FormatJsonLine(timestamp, level, module, message, fields)
                 : StrCat(timestamp, " ", FormatTextLine(level, module, message, fields));
  state.logger->log(spdlog::level::critical, spdlog::string_view_t(line.data(), line.size()));
  state.written[static_cast<size_t>(level)].Add();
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
