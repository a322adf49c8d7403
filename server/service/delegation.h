// Work that the broker goes on doing for a user after the request that began it.
#ifndef VARVE_SERVER_SERVICE_DELEGATION_H_
#define VARVE_SERVER_SERVICE_DELEGATION_H_

#include <string>

#include "server/api/access.h"
#include "server/api/denial_groups.h"
#include "server/api/feature_level.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/api/token_login.h"
#include "server/cluster/catalogue.h"

namespace varve::server {

// The name to store with such work, for Security::AllowsUser. It is empty for a caller that has no
// ACLs, and while the cluster's feature level does not allow storing it. From level 6 on, it
// includes the groups of a token, and from level 9 on also those that count only for denies.
inline std::string DelegatingUser(const Catalogue& catalogue, const Gate& gate,
                                  const Identity& caller) {
  const bool is_user =
      !IsExemptFromAcls(gate.security(), caller) && caller.method != LoginMethod::kInternal;
  if (is_user && catalogue.feature_level() >= kFeatureLevel6) {
    std::string user = UserWithGroups(caller);
    if (catalogue.feature_level() >= kFeatureLevel9) return user;
    return user.substr(0, user.find("\n" + std::string(kDenialOnlyMark)));
  }
  return is_user && catalogue.feature_level() >= kDelegationFeatureLevel ? caller.user : "";
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_DELEGATION_H_
