#include "common/base/types.h"

#include <charconv>

#include "absl/strings/escaping.h"

namespace varve {

std::string FormatId128(const std::array<uint8_t, 16>& bytes) {
  std::string text =
      absl::BytesToHexString({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  for (const size_t dash : {8u, 13u, 18u, 23u}) text.insert(dash, 1, '-');
  return text;
}

bool ParseId128(std::string_view text, std::array<uint8_t, 16>* out) {
  std::string digits(text);
  std::erase(digits, '-');
  std::array<uint8_t, 16> bytes{};
  if (digits.size() != 2 * bytes.size()) return false;
  for (size_t i = 0; i < bytes.size(); ++i)
    std::from_chars(digits.data() + 2 * i, digits.data() + 2 * i + 2, bytes[i], 16);
  // An id has one spelling, so this also refuses other characters and misplaced dashes.
  if (FormatId128(bytes) != text) return false;
  *out = bytes;
  return true;
}

}  // namespace varve
