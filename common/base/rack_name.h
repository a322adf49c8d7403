// The rule for the name of a rack.
#ifndef VARVE_COMMON_BASE_RACK_NAME_H_
#define VARVE_COMMON_BASE_RACK_NAME_H_

#include <algorithm>
#include <cstddef>
#include <string_view>

namespace varve {

inline constexpr size_t kMaxRackBytes = 255;

// At most kMaxRackBytes printable ASCII characters. The empty name means no rack.
inline bool IsRackName(std::string_view name) {
  return name.size() <= kMaxRackBytes &&
         std::all_of(name.begin(), name.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_RACK_NAME_H_
