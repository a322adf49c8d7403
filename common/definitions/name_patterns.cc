#include "common/definitions/name_patterns.h"

namespace varve::definitions {
namespace {

bool HasPrefixOf(const NamePatterns& patterns, std::string_view text) {
  for (size_t size = 0; size <= text.size(); ++size)
    if (patterns.contains({std::string(text.substr(0, size)), true})) return true;
  return false;
}

}  // namespace

bool Covers(const NamePatterns& patterns, const NamePattern& pattern) {
  return patterns.contains(pattern) || HasPrefixOf(patterns, pattern.text);
}

NamePatterns Intersection(const NamePatterns& a, const NamePatterns& b) {
  NamePatterns both;
  for (const NamePattern& pattern : a)
    if (Covers(b, pattern)) both.insert(pattern);
  for (const NamePattern& pattern : b)
    if (Covers(a, pattern)) both.insert(pattern);
  return both;
}

std::string ToExpression(const NamePatterns& patterns) {
  if (patterns.contains({"", true})) return ".*";
  std::string expression;
  for (const NamePattern& pattern : patterns) {
    expression += expression.empty() ? "^" : "|^";
    for (const char byte : pattern.text) {
      if (std::string_view("\\^$.|?*+()[]{}").find(byte) != std::string_view::npos)
        expression += '\\';
      expression += byte;
    }
    expression += pattern.prefix ? ".*" : "$";
  }
  return expression;
}

}  // namespace varve::definitions
