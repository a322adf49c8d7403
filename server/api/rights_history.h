// RightsHistory: when a user may last have lost a right.
#ifndef VARVE_SERVER_API_RIGHTS_HISTORY_H_
#define VARVE_SERVER_API_RIGHTS_HISTORY_H_

#include <cstdint>
#include <string_view>

namespace varve::server {

// A Security may implement it as well. With one that does not, any change may have removed a right.
// Thread-safe.
class RightsHistory {
 public:
  virtual ~RightsHistory() = default;
  // The user has lost no right after this Security::revision.
  [[nodiscard]] virtual uint64_t LastRestriction(std::string_view user) const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_RIGHTS_HISTORY_H_
