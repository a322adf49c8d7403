#include "client/cli/core/quantity.h"

#include <cmath>
#include <cstdio>
#include <optional>

#include "absl/strings/ascii.h"
#include "absl/time/time.h"
#include "client/cli/core/cli_error.h"
#include "common/base/strings.h"
#include "common/base/units.h"

namespace varve::cli {
namespace {

constexpr double kKi = 1024;

std::string Significant(double value) { return Fixed(value, value < 10 ? 2 : value < 100 ? 1 : 0); }

}  // namespace

Result<uint64_t> ParseCount(std::string_view text) {
  if (const std::optional<uint64_t> count = units::ParseCount(text)) return *count;
  return UsageError("\"" + std::string(text) + "\" is not a count", "Write digits alone.");
}

Result<uint64_t> ParseSize(std::string_view text) {
  if (const std::optional<uint64_t> bytes = units::ParseBytes(text)) return *bytes;
  return UsageError(StrCat("\"", text, "\" is not a size"),
                    "Write bytes, or a number with KiB, MiB, GiB, kB, MB or GB, as in 64MiB.");
}

Result<std::chrono::nanoseconds> ParseDuration(std::string_view text) {
  if (const std::optional<int64_t> nanos = units::ParseDuration(text))
    return std::chrono::nanoseconds(*nanos);
  return UsageError(StrCat("\"", text, "\" is not a duration"),
                    "Write a number with us, ms, s, m, h or d, as in 10s or 1h30m.");
}

std::string Fixed(double value, int digits) {
  char buffer[64];
  std::snprintf(buffer, sizeof buffer, "%.*f", digits, value);
  return buffer;
}

std::string HumanSize(uint64_t bytes) {
  if (bytes < 1024) return std::to_string(bytes) + " B";
  constexpr const char* kNames[] = {"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  double value = static_cast<double>(bytes) / kKi;
  size_t unit = 0;
  for (; value >= 1023.5 && unit + 1 < std::size(kNames); ++unit) value /= kKi;
  return Significant(value) + " " + kNames[unit];
}

std::string HumanCount(double count) {
  if (count < 1000) return Fixed(count, count == std::floor(count) ? 0 : 1);
  constexpr const char* kNames[] = {"k", "M", "G", "T"};
  double value = count / 1000;
  size_t unit = 0;
  for (; value >= 999.5 && unit + 1 < std::size(kNames); ++unit) value /= 1000;
  return Significant(value) + kNames[unit];
}

std::string CountText(uint64_t count, std::string_view noun) {
  return StrCat(count, " ", noun, count == 1 ? "" : "s");
}

std::string HumanDuration(double nanoseconds) {
  if (nanoseconds < 1e6) return Significant(nanoseconds / 1e3) + " us";
  if (nanoseconds < 1e9) return Significant(nanoseconds / 1e6) + " ms";
  return Significant(nanoseconds / 1e9) + " s";
}

std::string ExactDuration(std::chrono::nanoseconds duration) {
  const int64_t ns = duration.count();
  if (ns == 0) return "0s";
  if (ns % 1'000'000'000 == 0) return std::to_string(ns / 1'000'000'000) + "s";
  if (ns % 1'000'000 == 0) return std::to_string(ns / 1'000'000) + "ms";
  if (ns % 1'000 == 0) return std::to_string(ns / 1'000) + "us";
  return std::to_string(ns) + "ns";
}

std::string FormatTime(int64_t unix_ms) {
  return absl::FormatTime("%E4Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(unix_ms),
                          absl::UTCTimeZone());
}

Result<int64_t> ParseTime(std::string_view text) {
  // Abseil also takes negative years and "infinite-future".
  const bool has_year = !text.empty() && absl::ascii_isdigit(static_cast<unsigned char>(text[0]));
  for (const char* format :
       {"%E4Y-%m-%d%ET%H:%M:%E*S%Ez", "%E4Y-%m-%d %H:%M:%E*S%Ez", "%E4Y-%m-%d"})
    if (absl::Time time; has_year && absl::ParseTime(format, ToAbsl(text), &time, nullptr))
      return absl::ToUnixMillis(time);
  return UsageError(StrCat("\"", text, "\" is not a time"),
                    "Write RFC 3339, as in 2024-05-01T12:00:00Z.");
}

}  // namespace varve::cli
