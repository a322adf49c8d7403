// The salts and iteration counts that a login shows for a name without a verifier.
#ifndef VARVE_SERVER_SECURITY_SALT_DECOYS_H_
#define VARVE_SERVER_SECURITY_SALT_DECOYS_H_

#include <string_view>

#include "server/security/security_data.h"

namespace varve::server {

// Returns a verifier that matches no password. Kafka clients choose the salts and iteration counts
// of the credentials that they create, so a fixed kind of decoy would set real users apart. Each
// name therefore imitates one user with a password: itself if it can, and otherwise one that a
// keyed hash draws. The result depends only on the replicated state, and a new user changes it for
// one in (users + 1) unknown names. It takes the same steps for every name.
ScramVerifier DecoyVerifier(const SecurityData& data, std::string_view name,
                            ScramMechanism mechanism);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SALT_DECOYS_H_
