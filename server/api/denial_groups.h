// Groups that a token names elsewhere than the broker is set to look. Their denies apply, because
// the user seems to be a member. Their allows do not, because users may be able to edit that claim.
#ifndef VARVE_SERVER_API_DENIAL_GROUPS_H_
#define VARVE_SERVER_API_DENIAL_GROUPS_H_

#include <string_view>

namespace varve::server {

// Precedes "group:NAME" in TokenClaims::groups, where such groups sort last.
inline constexpr std::string_view kDenialOnlyMark = "~";

// Stands for every group, in a token that does not say which groups its user has.
inline constexpr std::string_view kUnknownGroups = "~group:";

inline bool IsDenialOnly(std::string_view principal) { return principal.starts_with("~group:"); }

// The name that ACLs use.
inline std::string_view WithoutDenialMark(std::string_view principal) {
  return IsDenialOnly(principal) ? principal.substr(kDenialOnlyMark.size()) : principal;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_API_DENIAL_GROUPS_H_
