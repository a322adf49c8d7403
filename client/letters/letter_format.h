// The headers of a dead letter, and of its copy in a redrive topic. They are stored, and the Python
// package reads and writes the same ones. docs/internals/groups.md describes them.
#ifndef VARVE_CLIENT_LETTERS_LETTER_FORMAT_H_
#define VARVE_CLIENT_LETTERS_LETTER_FORMAT_H_

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "varve/record.h"

namespace varve::client {

// The topic, partition, offset and timestamp of the record when it first failed.
inline constexpr std::array<std::string_view, 4> kOriginHeaders{
    "varve-topic", "varve-partition", "varve-offset", "varve-timestamp-ms"};
inline constexpr std::string_view kErrorHeader = "varve-error";
inline constexpr std::string_view kGroupHeader = "varve-group";
// A RecordPlace. A letter has it if the group has read a record that already had an origin. It is
// also the last header of each copy in a redrive topic.
inline constexpr std::string_view kSourceHeader = "varve-source";
// The RecordPlace of the letter, in its copy. It tells a handler that the old offset is no
// duplicate.
inline constexpr std::string_view kRedrivenHeader = "varve-redriven";

// The value of the last header of that name.
inline std::optional<std::string_view> LastHeader(const ReadRecord& record, std::string_view name) {
  std::optional<std::string_view> value;
  for (const HeaderView& header : record.headers)
    if (header.key == name) value = header.value;
  return value;
}

// Where a group has read a record. The topic is a view.
struct RecordPlace {
  std::string_view topic;
  uint32_t partition = 0;
  int64_t offset = 0;
  int64_t timestamp_ms = 0;

  static std::optional<RecordPlace> FromFields(const std::array<std::string_view, 4>& fields) {
    RecordPlace place{fields[0]};
    const auto read = [](std::string_view text, auto* number) {
      const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
      return error == std::errc() && end == text.data() + text.size();
    };
    const bool valid = !place.topic.empty() && read(fields[1], &place.partition) &&
                       read(fields[2], &place.offset) && read(fields[3], &place.timestamp_ms);
    return valid ? std::optional(place) : std::nullopt;
  }
  // Reads the four fields, which single spaces separate.
  static std::optional<RecordPlace> Parse(std::string_view text) {
    std::array<std::string_view, 4> fields;
    for (std::string_view& field : fields) {
      field = text.substr(0, text.find(' '));
      text.remove_prefix(std::min(field.size() + 1, text.size()));
    }
    return text.empty() ? FromFields(fields) : std::nullopt;
  }
  [[nodiscard]] std::string ToString() const {
    return std::string(topic) + " " + std::to_string(partition) + " " + std::to_string(offset) +
           " " + std::to_string(timestamp_ms);
  }
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_LETTERS_LETTER_FORMAT_H_
