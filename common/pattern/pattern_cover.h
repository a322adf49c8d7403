// Compares two of RabbitMQ's permission patterns.
#ifndef VARVE_COMMON_PATTERN_PATTERN_COVER_H_
#define VARVE_COMMON_PATTERN_PATTERN_COVER_H_

#include <string>

namespace varve {

// Whether `wider` matches every name that `pattern` matches. Regular expressions cannot be compared
// in general, so it is false unless that is plain from their texts.
inline bool SurelyCovers(const std::string& wider, const std::string& pattern) {
  return wider == pattern || pattern.empty() || pattern == "^$" || wider == ".*" ||
         wider == "^.*" || wider == "^.*$" || wider.starts_with(pattern + "|");
}

}  // namespace varve

#endif  // VARVE_COMMON_PATTERN_PATTERN_COVER_H_
