// Translates between RabbitMQ's regular expressions and the names and prefixes of ACLs. All
// functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_NAME_PATTERNS_H_
#define VARVE_COMMON_DEFINITIONS_NAME_PATTERNS_H_

#include <compare>
#include <cstddef>
#include <set>
#include <string>
#include <string_view>

namespace varve::definitions {

inline constexpr size_t kMaxExpressionBytes = 4096;
// The alternatives of one expression, with its groups multiplied out.
inline constexpr size_t kMaxAlternatives = 250;

// One name, or all names that begin with a prefix. The empty prefix covers every name.
struct NamePattern {
  std::string text;
  bool prefix = false;

  auto operator<=>(const NamePattern&) const = default;
};
using NamePatterns = std::set<NamePattern>;

// Whether `patterns` has one that covers every name of `pattern`.
bool Covers(const NamePatterns& patterns, const NamePattern& pattern);
// The names that both sets cover.
NamePatterns Intersection(const NamePatterns& a, const NamePatterns& b);

struct TranslatedExpression {
  NamePatterns patterns;  // They never cover a name that the expression does not match.
  bool exact = true;      // false: the expression may match further names.
};
// `expression` is a PCRE pattern that may match any part of a name. As in RabbitMQ, the empty one
// matches nothing.
TranslatedExpression TranslateExpression(std::string_view expression);
// An expression that matches exactly the names of `patterns`.
std::string ToExpression(const NamePatterns& patterns);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_NAME_PATTERNS_H_
