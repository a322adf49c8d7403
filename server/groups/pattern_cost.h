// The cost of a subscription's pattern, estimated before RE2 sees it.
#ifndef VARVE_SERVER_GROUPS_PATTERN_COST_H_
#define VARVE_SERVER_GROUPS_PATTERN_COST_H_

#include <cstddef>
#include <string_view>

namespace varve::server {

// Patterns are compiled and matched on a shard. RE2's memory limit applies to the compiled program
// only: before that, 60 KB of Unicode classes take it 600 MB and several seconds.
inline constexpr size_t kMaxPatternCost = 2'000;

// Each of the operators *, + and ? costs 1, a counted repetition its larger count, and a Unicode
// class (\p or \P) 100. Literal text and alternatives are free.
size_t PatternCost(std::string_view pattern);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_PATTERN_COST_H_
