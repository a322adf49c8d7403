#include "server/groups/pattern_cost.h"

#include <algorithm>

namespace varve::server {
namespace {

constexpr size_t kUnicodeClassCost = 100;

// `counts` follows an opening brace.
size_t RepetitionCost(std::string_view counts) {
  size_t largest = 0;
  size_t number = 0;
  for (const char c : counts) {
    if (c != ',' && (c < '0' || c > '9')) break;
    number = c == ',' ? 0 : std::min(number * 10 + static_cast<size_t>(c - '0'), kMaxPatternCost);
    largest = std::max(largest, number);
  }
  return largest;
}

}  // namespace

// Characters that are escaped or inside a class count as well: the estimate may be too high.
size_t PatternCost(std::string_view pattern) {
  size_t cost = 0;
  for (size_t at = 0; at < pattern.size(); ++at) {
    const char c = pattern[at];
    if (c == '*' || c == '+' || c == '?') ++cost;
    if (c == '{') cost += RepetitionCost(pattern.substr(at + 1));
    if (c == '\\' && at + 1 < pattern.size() && (pattern[at + 1] == 'p' || pattern[at + 1] == 'P'))
      cost += kUnicodeClassCost;
  }
  return cost;
}

}  // namespace varve::server
