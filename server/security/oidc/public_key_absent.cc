// For systems without libcjose. Such a broker refuses to start with security.oidc.issuer.
#include "server/security/oidc/public_key.h"

namespace varve::server {

bool PublicKey::Supported() { return false; }

std::shared_ptr<const PublicKey> PublicKey::Import(const std::string& /*jwk*/) { return nullptr; }

}  // namespace varve::server
