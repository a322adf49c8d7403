// How the TLS layer tells the authenticator whom a verified certificate names, and how old it is.
#ifndef VARVE_COMMON_CREDENTIALS_CERTIFICATE_USER_H_
#define VARVE_COMMON_CREDENTIALS_CERTIFICATE_USER_H_

#include <charconv>
#include <cstdint>
#include <string>
#include <string_view>

namespace varve {

// A listener passes the result of the handshake on as one string: an encoded CertificateClaim, or
// this prefix and the error message for the client. No user's name has a colon.
inline constexpr std::string_view kNoCertificateUser = ":";

// `varve tls` backdates a certificate for the sake of slow clocks, so it writes the real time of
// issue into the certificate's comment: this prefix and the Unix time in milliseconds.
inline constexpr std::string_view kIssuedComment = "varve issued at ";

struct CertificateClaim {
  std::string_view user;
  int64_t issued_ms = 0;  // 0: unknown, which counts as older than everything

  [[nodiscard]] std::string Encode() const {
    return std::string(user).append(":").append(std::to_string(issued_ms));
  }
  // The result is a view into `text`.
  static CertificateClaim Decode(std::string_view text) {
    const size_t colon = text.rfind(':');
    CertificateClaim claim{text.substr(0, colon)};
    if (colon != std::string_view::npos)
      std::from_chars(text.data() + colon + 1, text.data() + text.size(), claim.issued_ms);
    return claim;
  }
};

}  // namespace varve

#endif  // VARVE_COMMON_CREDENTIALS_CERTIFICATE_USER_H_
