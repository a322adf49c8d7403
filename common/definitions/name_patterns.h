// Writes the names and prefixes of ACLs as a regular expression. All functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_NAME_PATTERNS_H_
#define VARVE_COMMON_DEFINITIONS_NAME_PATTERNS_H_

#include <compare>
#include <set>
#include <string>
#include <string_view>

namespace varve::definitions {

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

// An expression that matches exactly the names of `patterns`.
std::string ToExpression(const NamePatterns& patterns);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_NAME_PATTERNS_H_
