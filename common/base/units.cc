#include "common/base/units.h"

#include <algorithm>
#include <charconv>
#include <span>

#include "common/base/strings.h"

namespace varve::units {
namespace {

struct Unit {
  std::string_view name;
  int64_t factor;
};

// Formatting takes the first unit that divides the value, so the preferred names come first.
constexpr Unit kByteUnits[] = {
    {"TiB", 1LL << 40},
    {"GiB", 1LL << 30},
    {"MiB", 1LL << 20},
    {"KiB", 1LL << 10},
    {"B", 1},
    {"", 1},
    {"Ti", 1LL << 40},
    {"Gi", 1LL << 30},
    {"Mi", 1LL << 20},
    {"Ki", 1LL << 10},
    {"TB", 1'000'000'000'000},
    {"GB", 1'000'000'000},
    {"MB", 1'000'000},
    {"kB", 1000},
    {"KB", 1000},
};
constexpr Unit kTimeUnits[] = {
    {"d", 86'400'000'000'000},
    {"h", 3'600'000'000'000},
    {"m", 60'000'000'000},
    {"s", 1'000'000'000},
    {"ms", 1'000'000},
    {"us", 1'000},
    {"ns", 1},
};

constexpr std::string_view kDecimalDigits = "0123456789";

std::string_view TakePrefix(std::string_view& text, size_t length) {
  const std::string_view prefix = text.substr(0, length);
  text.remove_prefix(prefix.size());
  return prefix;
}

// Takes one number and its unit, such as "1.5 GiB", off the front of `text`. The product is
// rounded to the nearest integer if `round` is set, and down otherwise.
std::optional<uint64_t> TakeQuantity(std::string_view& text, std::span<const Unit> units,
                                     bool round) {
  const std::string_view whole = TakePrefix(text, text.find_first_not_of(kDecimalDigits));
  std::string_view fraction;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    fraction = TakePrefix(text, text.find_first_not_of(kDecimalDigits));
  }
  if (whole.empty() && fraction.empty()) return std::nullopt;
  if (text.starts_with(' ')) text.remove_prefix(1);
  const std::string_view name = TakePrefix(text, text.find_first_of("0123456789."));
  const auto unit = std::find_if(units.begin(), units.end(),
                                 [name](const Unit& known) { return known.name == name; });
  const std::optional<uint64_t> count = whole.empty() ? 0 : ParseCount(whole);
  if (unit == units.end() || !count) return std::nullopt;
  const auto factor = static_cast<uint64_t>(unit->factor);
  // Long multiplication from the last digit gives floor(fraction * 2 * factor) exactly.
  uint64_t halves = 0;
  for (auto digit = fraction.rbegin(); digit != fraction.rend(); ++digit)
    halves = (static_cast<uint64_t>(*digit - '0') * 2 * factor + halves) / 10;
  const uint64_t part = (halves + (round ? 1 : 0)) / 2;
  if (*count > (UINT64_MAX - part) / factor) return std::nullopt;
  return *count * factor + part;
}

std::string FormatWithUnit(int64_t value, std::span<const Unit> units) {
  for (const Unit& unit : units)
    if (value != 0 && value % unit.factor == 0) return StrCat(value / unit.factor, unit.name);
  return StrCat(value);
}

}  // namespace

std::optional<uint64_t> ParseBytes(std::string_view text) {
  if (const std::optional<uint64_t> plain = ParseCount(text)) return plain;
  const std::optional<uint64_t> bytes = TakeQuantity(text, kByteUnits, /*round=*/false);
  // Callers keep sizes in signed fields as well.
  if (!bytes || !text.empty() || *bytes > uint64_t{INT64_MAX}) return std::nullopt;
  return bytes;
}

std::optional<int64_t> ParseDuration(std::string_view text) {
  if (text == "0") return 0;
  uint64_t total = 0;
  do {
    const std::optional<uint64_t> part = TakeQuantity(text, kTimeUnits, /*round=*/true);
    if (!part || *part > uint64_t{INT64_MAX} - total) return std::nullopt;
    total += *part;
  } while (!text.empty());
  return static_cast<int64_t>(total);
}

std::optional<uint64_t> ParseCount(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

std::string FormatBytes(int64_t bytes) { return FormatWithUnit(bytes, kByteUnits); }
std::string FormatDuration(int64_t nanos) { return FormatWithUnit(nanos, kTimeUnits); }

}  // namespace varve::units
