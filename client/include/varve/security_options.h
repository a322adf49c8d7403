// SecurityOptions: how a Client encrypts its connections and logs in.
#ifndef VARVE_SECURITY_OPTIONS_H_
#define VARVE_SECURITY_OPTIONS_H_

#include <string>

#include "varve/api.h"

namespace varve {
inline namespace v0 {

// They apply to every call and stream of the Client. The defaults mean plaintext and no login.
// Client::Create reads the files, which are in PEM format. The client reads them again for each new
// connection, and keeps the previous ones while the new ones are not valid.
struct VARVE_API SecurityOptions {
  // Use TLS. Each of the tls_ fields below implies it.
  bool tls = false;
  // File with the certificate authorities that sign the brokers' certificates. Default: those of
  // the operating system.
  std::string tls_ca = {};
  // Files with a client certificate and its unencrypted key. The certificate names the
  // user, unless `user` is set.
  std::string tls_cert = {};
  std::string tls_key = {};
  // The name that every broker's certificate must have. Default: the host of the broker's address.
  std::string tls_server_name = {};

  // Without TLS, the client sends them only to loopback addresses, and fails any other call.
  std::string user = {};
  std::string password = {};
  // In place of `password`: a file whose first line is the password. The client reads it again when
  // a broker refuses the password, and repeats the request if the file has a new one.
  std::string password_file = {};

  [[nodiscard]] bool UsesTls() const {
    return tls || !tls_ca.empty() || !tls_cert.empty() || !tls_key.empty() ||
           !tls_server_name.empty();
  }
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_SECURITY_OPTIONS_H_
