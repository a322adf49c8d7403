// The CAs that a TLS client trusts if it is given none. The paths that are compiled into OpenSSL
// and libcurl fit only the distribution that built them, and the tarball runs on any.
#ifndef VARVE_COMMON_CREDENTIALS_SYSTEM_AUTHORITIES_H_
#define VARVE_COMMON_CREDENTIALS_SYSTEM_AUTHORITIES_H_

#include <openssl/types.h>

#include <string>
#include <vector>

namespace varve {

// As in OpenSSL, both places count. SSL_CERT_FILE replaces the one, and SSL_CERT_DIR the other.
struct SystemAuthorities {
  static SystemAuthorities Find();

  void AddTo(X509_STORE* store) const;
  // The bundle and the certificates in the directories, for a library that takes only PEM text.
  [[nodiscard]] std::vector<std::string> Files() const;

  std::string bundle;       // A PEM file, or empty if it does not exist.
  std::string directories;  // Separated by colons, and prepared by `openssl rehash`.
  bool overridden = false;  // The environment names other places than the distribution's.
};

}  // namespace varve

#endif  // VARVE_COMMON_CREDENTIALS_SYSTEM_AUTHORITIES_H_
