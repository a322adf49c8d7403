#include "storage/format/segment_names.h"

#include <charconv>
#include <cinttypes>
#include <cstdio>

namespace varve::storage {
namespace {

constexpr size_t kNameDigits = 20;

// A start builds the names of all segments, for which snprintf is too slow.
std::string NumberedName(uint64_t first, uint64_t second, std::string_view extension) {
  std::string name(2 * kNameDigits + 1 + extension.size(), '0');
  const auto put_before = [text = name.data()](size_t end, uint64_t value) {
    for (; value != 0; value /= 10) text[--end] = static_cast<char>('0' + value % 10);
  };
  put_before(kNameDigits, first);
  name[kNameDigits] = '-';
  put_before(2 * kNameDigits + 1, second);
  extension.copy(&name[2 * kNameDigits + 1], extension.size());
  return name;
}

template <class Int>
bool ParseDigits(std::string_view text, int base, Int* out) {
  // Most of a name is padding. One zero stays, so that no sign can follow it.
  while (text.starts_with("00000")) text.remove_prefix(4);
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *out, base);
  return error == std::errc() && end == text.data() + text.size();
}

}  // namespace

std::string GroupDirectoryName(GroupId group) {
  char out[32];
  std::snprintf(out, sizeof out, "%016" PRIx64, group.value());
  return out;
}

std::optional<GroupId> ParseGroupDirectoryName(std::string_view name) {
  uint64_t value = 0;
  if (name.size() != 16 || !ParseDigits(name, 16, &value)) return std::nullopt;
  if (GroupDirectoryName(GroupId(value)) != name) return std::nullopt;
  return GroupId(value);
}

std::string SegmentFileName(Offset base_offset, FileNumber file) {
  return NumberedName(static_cast<uint64_t>(base_offset.value()), file.value(), ".log");
}
std::string IndexFileName(Offset base_offset, FileNumber file) {
  return NumberedName(static_cast<uint64_t>(base_offset.value()), file.value(), ".idx");
}

std::optional<GroupFileName> ParseGroupFileName(std::string_view name) {
  if (name.size() != 45 || name[20] != '-') return std::nullopt;
  const std::string_view extension = name.substr(41);
  if (extension != ".log" && extension != ".idx") return std::nullopt;
  int64_t base = 0;
  uint64_t file = 0;
  if (!ParseDigits(name.substr(0, 20), 10, &base) || !ParseDigits(name.substr(21, 20), 10, &file) ||
      base < 0)
    return std::nullopt;
  // A sign where a digit belongs ("-00...") is read as a number but is nobody's name.
  if (name.front() == '-') return std::nullopt;
  return GroupFileName{Offset(base), FileNumber(file),
                       extension == ".log" ? GroupFileKind::kSegment : GroupFileKind::kIndex};
}

std::string StateFileName(const SavedState& state) {
  return NumberedName(state.index.value(), state.term.value(), ".state");
}

std::optional<SavedState> ParseStateFileName(std::string_view name) {
  if (name.size() != 47 || name[20] != '-' || !name.ends_with(".state")) return std::nullopt;
  uint64_t index = 0;
  uint64_t term = 0;
  if (!ParseDigits(name.substr(0, 20), 10, &index) || !ParseDigits(name.substr(21, 20), 10, &term))
    return std::nullopt;
  const SavedState state{Index(index), Term(term)};
  if (index == 0 || StateFileName(state) != name) return std::nullopt;
  return state;
}

}  // namespace varve::storage
