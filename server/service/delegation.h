// Work that the broker goes on doing for a user after the request that began it.
#ifndef VARVE_SERVER_SERVICE_DELEGATION_H_
#define VARVE_SERVER_SERVICE_DELEGATION_H_

#include <string>

#include "server/api/access.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/api/token_login.h"

namespace varve::server {

// The name to store with such work, for Security::AllowsUser. It includes the groups of a token,
// and is empty for a caller that has no ACLs.
inline std::string DelegatingUser(const Gate& gate, const Identity& caller) {
  const bool is_user =
      !IsExemptFromAcls(gate.security(), caller) && caller.method != LoginMethod::kInternal;
  return is_user ? UserWithGroups(caller) : "";
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_DELEGATION_H_
