// Sizes, durations and counts as people write them, for the broker and the command line.
#ifndef VARVE_COMMON_BASE_UNITS_H_
#define VARVE_COMMON_BASE_UNITS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace varve::units {

// The parsers are exact, and return nullopt for a text that is malformed, negative or too large.

// Bytes: "512", "64MiB", "1.5 GiB", "512Mi", "4kB". KiB to TiB and Ki to Ti are powers of 1024, kB
// (or KB) to TB powers of 1000. A bare "M" or "G" is refused, since other tools disagree about its
// meaning. A fraction of a byte is dropped.
std::optional<uint64_t> ParseBytes(std::string_view text);
// Nanoseconds: "500ms", "1.5 s", "1h30m", with ns, us, ms, s, m, h and d. Only "0" needs no unit.
std::optional<int64_t> ParseDuration(std::string_view text);
// Decimal digits alone.
std::optional<uint64_t> ParseCount(std::string_view text);

// With the largest unit that divides the value: "64MiB", "1500ms".
std::string FormatBytes(int64_t bytes);
std::string FormatDuration(int64_t nanos);

}  // namespace varve::units

#endif  // VARVE_COMMON_BASE_UNITS_H_
