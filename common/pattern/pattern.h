// Pattern: a regular expression as RabbitMQ evaluates it, for permissions, policies and listings.
#ifndef VARVE_COMMON_PATTERN_PATTERN_H_
#define VARVE_COMMON_PATTERN_PATTERN_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"

namespace varve {

// A compiled PCRE2 expression that searches the bytes of a name, like Erlang's re:run. It is not
// anchored, and the empty expression matches every name. It is immutable: copies share the
// compiled code, and any thread may match.
class Pattern {
 public:
  static constexpr size_t kMaxBytes = 16 * 1024;
  // The backtracking steps that one search may take, over all of its starting positions.
  static constexpr uint32_t kMatchLimit = 1'000'000;

  enum class Case : uint8_t { kSensitive, kIgnored };
  enum class Result : uint8_t { kNoMatch, kMatch, kLimitExceeded };

  // Fails with INVALID_PATTERN. The message has the cause and its offset, but not the expression.
  static absl::StatusOr<Pattern> Compile(std::string_view expression,
                                         Case letter_case = Case::kSensitive);

  [[nodiscard]] Result Search(std::string_view name) const;
  // A search that exceeds the limit does not match, as in RabbitMQ.
  [[nodiscard]] bool Matches(std::string_view name) const { return Search(name) == Result::kMatch; }

 private:
  struct Code;
  explicit Pattern(std::shared_ptr<const Code> code) : code_(std::move(code)) {}

  std::shared_ptr<const Code> code_;
};

}  // namespace varve

#endif  // VARVE_COMMON_PATTERN_PATTERN_H_
