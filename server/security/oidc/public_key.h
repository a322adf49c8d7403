// PublicKey: checks the signatures of tokens (RFC 7518 and RFC 8037).
#ifndef VARVE_SERVER_SECURITY_OIDC_PUBLIC_KEY_H_
#define VARVE_SERVER_SECURITY_OIDC_PUBLIC_KEY_H_

#include <memory>
#include <string_view>

namespace varve::server {

// The numbers of a key are in base64url, as in a JSON Web Key. Thread-safe.
class PublicKey {
 public:
  // Null unless the modulus `n` has 2,048 to 8,192 bits, rounded up to whole bytes, and the
  // numbers pass the checks of NIST SP 800-56B: `e` is odd and at least 3, and `n` is no prime
  // power and has no small factor.
  static std::shared_ptr<const PublicKey> ImportRsa(std::string_view n, std::string_view e);
  // Null unless `curve` is P-256, P-384 or P-521, and the coordinates have its size and lie on it.
  static std::shared_ptr<const PublicKey> ImportEcdsa(std::string_view curve, std::string_view x,
                                                      std::string_view y);
  // Null unless `curve` is Ed25519 or Ed448, and `x` is a key of it that is not of small order.
  static std::shared_ptr<const PublicKey> ImportEdwards(std::string_view curve, std::string_view x);

  virtual ~PublicKey() = default;
  // Also false if `algorithm` is for another type of key or another curve.
  [[nodiscard]] bool HasSigned(std::string_view token, std::string_view algorithm) const;

 private:
  [[nodiscard]] virtual bool Verify(std::string_view algorithm, std::string_view message,
                                    std::string_view signature) const = 0;
};

// ES256, ES384 or ES512. Empty unless ImportEcdsa accepts the curve.
std::string_view AlgorithmOfCurve(std::string_view curve);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_OIDC_PUBLIC_KEY_H_
