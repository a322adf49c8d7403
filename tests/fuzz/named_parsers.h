// Lets one fuzzer serve several small parsers of text.
#ifndef VARVE_TESTS_FUZZ_NAMED_PARSERS_H_
#define VARVE_TESTS_FUZZ_NAMED_PARSERS_H_

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace varve {

struct NamedParser {
  std::string_view name;
  void (*check)(const std::string& text);
};

// The input's first line names a parser, which gets the rest.
inline void CheckNamedParser(std::span<const NamedParser> parsers, const uint8_t* data,
                             size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const size_t line_end = input.find('\n');
  if (line_end == std::string_view::npos) return;
  for (const NamedParser& parser : parsers)
    if (parser.name == input.substr(0, line_end))
      parser.check(std::string(input.substr(line_end + 1)));
}

}  // namespace varve

#endif  // VARVE_TESTS_FUZZ_NAMED_PARSERS_H_
