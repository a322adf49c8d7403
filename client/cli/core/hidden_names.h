// Listings leave out what their caller may not describe, so counts that rest on them may be too
// low.
#ifndef VARVE_CLIENT_CLI_CORE_HIDDEN_NAMES_H_
#define VARVE_CLIENT_CLI_CORE_HIDDEN_NAMES_H_

#include <initializer_list>
#include <string_view>

#include "varve/client.h"
#include "varve/security_admin.h"

namespace varve::cli {

// Returns true, and prints a warning that begins with `consequence`, unless the user certainly sees
// every resource of these kinds. `virtual_host` is empty for "/", and "*" for all.
bool WarnOfHiddenNames(const Client& client, std::initializer_list<AclResource> kinds,
                       std::string_view virtual_host, std::string_view consequence);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_HIDDEN_NAMES_H_
