#include "server/security/oidc/public_key.h"

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/params.h>
#include <openssl/rsa.h>

#include <string>
#include <utility>

#include "absl/strings/escaping.h"
#include "common/base/strings.h"
#include "server/security/oidc/jwt.h"

namespace varve::server {
namespace {

constexpr int kMinModulusBytes = 2048 / 8;
constexpr int kMaxModulusBytes = 8192 / 8;

struct EcdsaCurve {
  const char* name;
  std::string_view algorithm;
  size_t number_bytes;  // of a coordinate, and of each half of a signature
};
constexpr EcdsaCurve kEcdsaCurves[] = {
    {"P-256", "ES256", 32}, {"P-384", "ES384", 48}, {"P-521", "ES512", 66}};

const EcdsaCurve* FindCurve(std::string_view name) {
  for (const EcdsaCurve& curve : kEcdsaCurves)
    if (name == curve.name) return &curve;
  return nullptr;
}

template <class Object>
using Owned = std::unique_ptr<Object, void (*)(Object*)>;

const unsigned char* UnsignedBytes(std::string_view bytes) {
  return reinterpret_cast<const unsigned char*>(bytes.data());
}

// Empty if `text` is malformed. Some providers pad the numbers of their keys.
std::string FromBase64Url(std::string_view text) {
  while (text.ends_with('=')) text.remove_suffix(1);
  std::string bytes;
  if (!IsBase64Url(text) || !absl::WebSafeBase64Unescape(ToAbsl(text), &bytes)) return {};
  return bytes;
}

Owned<BIGNUM> BigNumber(std::string_view bytes) {
  return {BN_bin2bn(UnsignedBytes(bytes), static_cast<int>(bytes.size()), nullptr), BN_free};
}

// Null if OpenSSL refuses the parameters, as it does a point that is not on its curve.
Owned<EVP_PKEY> KeyFromParameters(const char* type, OSSL_PARAM* parameters) {
  const Owned<EVP_PKEY_CTX> context(EVP_PKEY_CTX_new_from_name(nullptr, type, nullptr),
                                    EVP_PKEY_CTX_free);
  EVP_PKEY* made = nullptr;
  const bool valid = context != nullptr && parameters != nullptr &&
                     EVP_PKEY_fromdata_init(context.get()) == 1 &&
                     EVP_PKEY_fromdata(context.get(), &made, EVP_PKEY_PUBLIC_KEY, parameters) == 1;
  ERR_clear_error();
  Owned<EVP_PKEY> key(made, EVP_PKEY_free);
  if (!valid) key.reset();
  return key;
}

bool PassesPublicCheck(EVP_PKEY* key) {
  const Owned<EVP_PKEY_CTX> context(EVP_PKEY_CTX_new_from_pkey(nullptr, key, nullptr),
                                    EVP_PKEY_CTX_free);
  const bool passes = context != nullptr && EVP_PKEY_public_check(context.get()) == 1;
  ERR_clear_error();
  return passes;
}

// Anybody can sign for such an Edwards point, and OpenSSL accepts it. The points of order 1, 2 and
// 4 have y * y = 0 or 1. Ed25519 also has points of order 8, with x * x = -y * y, for which the
// curve's equation becomes (121665 * y * y - 243332) * y * y + 121666 = 0. Also true without
// memory.
bool HasSmallOrder(std::string_view point, bool ed448) {
  std::string big_endian(point.rbegin(), point.rend());
  big_endian.front() &= 0x7f;  // The top bit is the sign of x.
  // The primes are 2^448 - 2^224 - 1 and 2^255 - 19.
  const Owned<BIGNUM> prime =
      BigNumber(ed448 ? std::string(27, '\xff') + '\xfe' + std::string(28, '\xff')
                      : '\x7f' + std::string(30, '\xff') + '\xed');
  const Owned<BIGNUM> square = BigNumber(big_endian);
  const Owned<BN_CTX> context(BN_CTX_new(), BN_CTX_free);
  if (prime == nullptr || square == nullptr || context == nullptr ||
      BN_mod_sqr(square.get(), square.get(), prime.get(), context.get()) != 1 ||
      BN_num_bits(square.get()) <= 1)
    return true;
  if (ed448) return false;
  const Owned<BIGNUM> sum(BN_dup(square.get()), BN_free);
  return sum == nullptr || BN_mul_word(sum.get(), 121665) != 1 ||
         BN_sub_word(sum.get(), 243332) != 1 ||
         BN_mod_mul(sum.get(), sum.get(), square.get(), prime.get(), context.get()) != 1 ||
         BN_add_word(sum.get(), 121666) != 1 || BN_cmp(sum.get(), prime.get()) == 0;
}

const EVP_MD* DigestOfAlgorithm(std::string_view algorithm) {
  if (algorithm.ends_with("S256")) return EVP_sha256();
  if (algorithm.ends_with("S384")) return EVP_sha384();
  if (algorithm.ends_with("S512")) return EVP_sha512();
  return nullptr;  // EdDSA has its own.
}

// RFC 7518 fixes the parameters: MGF1 with the same hash, and a salt as long as the hash.
bool UsePss(EVP_PKEY_CTX* context, const EVP_MD* digest) {
  return EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_PSS_PADDING) > 0 &&
         EVP_PKEY_CTX_set_rsa_mgf1_md(context, digest) > 0 &&
         EVP_PKEY_CTX_set_rsa_pss_saltlen(context, RSA_PSS_SALTLEN_DIGEST) > 0;
}

bool VerifyWithKey(EVP_PKEY* key, std::string_view algorithm, std::string_view message,
                   std::string_view signature) {
  const EVP_MD* const digest = DigestOfAlgorithm(algorithm);
  const Owned<EVP_MD_CTX> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  EVP_PKEY_CTX* key_context = nullptr;  // `context` owns it.
  if (context == nullptr ||
      EVP_DigestVerifyInit(context.get(), &key_context, digest, nullptr, key) != 1)
    return false;
  if (algorithm.starts_with("PS") && !UsePss(key_context, digest)) return false;
  return EVP_DigestVerify(context.get(), UnsignedBytes(signature), signature.size(),
                          UnsignedBytes(message), message.size()) == 1;
}

// A token has the two numbers side by side, and OpenSSL takes them in DER. Empty without memory.
std::string EcdsaSignatureInDer(std::string_view signature) {
  Owned<BIGNUM> r = BigNumber(signature.substr(0, signature.size() / 2));
  Owned<BIGNUM> s = BigNumber(signature.substr(signature.size() / 2));
  const Owned<ECDSA_SIG> pair(ECDSA_SIG_new(), ECDSA_SIG_free);
  if (r == nullptr || s == nullptr || pair == nullptr) return {};
  ECDSA_SIG_set0(pair.get(), r.release(), s.release());
  const int size = i2d_ECDSA_SIG(pair.get(), nullptr);
  if (size <= 0) return {};
  std::string der(static_cast<size_t>(size), '\0');
  auto* out = reinterpret_cast<unsigned char*>(der.data());
  i2d_ECDSA_SIG(pair.get(), &out);
  return der;
}

class RsaKey final : public PublicKey {
 public:
  explicit RsaKey(Owned<EVP_PKEY> key) : key_(std::move(key)) {}

 private:
  [[nodiscard]] bool Verify(std::string_view algorithm, std::string_view message,
                            std::string_view signature) const override {
    return (algorithm.starts_with("RS") || algorithm.starts_with("PS")) &&
           DigestOfAlgorithm(algorithm) != nullptr &&
           std::cmp_equal(signature.size(), EVP_PKEY_get_size(key_.get())) &&
           VerifyWithKey(key_.get(), algorithm, message, signature);
  }

  const Owned<EVP_PKEY> key_;
};

class EcdsaKey final : public PublicKey {
 public:
  EcdsaKey(Owned<EVP_PKEY> key, const EcdsaCurve& curve) : key_(std::move(key)), curve_(curve) {}

 private:
  [[nodiscard]] bool Verify(std::string_view algorithm, std::string_view message,
                            std::string_view signature) const override {
    return algorithm == curve_.algorithm && signature.size() == 2 * curve_.number_bytes &&
           VerifyWithKey(key_.get(), algorithm, message, EcdsaSignatureInDer(signature));
  }

  const Owned<EVP_PKEY> key_;
  const EcdsaCurve curve_;
};

class EdwardsKey final : public PublicKey {
 public:
  EdwardsKey(Owned<EVP_PKEY> key, std::string_view curve) : key_(std::move(key)), curve_(curve) {}

 private:
  [[nodiscard]] bool Verify(std::string_view algorithm, std::string_view message,
                            std::string_view signature) const override {
    return (algorithm == "EdDSA" || algorithm == curve_) &&
           VerifyWithKey(key_.get(), algorithm, message, signature);
  }

  const Owned<EVP_PKEY> key_;
  const std::string curve_;
};

}  // namespace

std::string_view AlgorithmOfCurve(std::string_view curve) {
  const EcdsaCurve* const found = FindCurve(curve);
  return found == nullptr ? "" : found->algorithm;
}

std::shared_ptr<const PublicKey> PublicKey::ImportRsa(std::string_view n, std::string_view e) {
  const Owned<BIGNUM> modulus = BigNumber(FromBase64Url(n));
  const Owned<BIGNUM> exponent = BigNumber(FromBase64Url(e));
  if (modulus == nullptr || exponent == nullptr) return nullptr;
  if (BN_is_odd(exponent.get()) == 0 || BN_is_one(exponent.get()) != 0 ||
      BN_cmp(exponent.get(), modulus.get()) >= 0)
    return nullptr;
  const int bytes = BN_num_bytes(modulus.get());
  if (bytes < kMinModulusBytes || bytes > kMaxModulusBytes) return nullptr;
  const Owned<OSSL_PARAM_BLD> builder(OSSL_PARAM_BLD_new(), OSSL_PARAM_BLD_free);
  if (builder == nullptr ||
      OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_N, modulus.get()) != 1 ||
      OSSL_PARAM_BLD_push_BN(builder.get(), OSSL_PKEY_PARAM_RSA_E, exponent.get()) != 1)
    return nullptr;
  const Owned<OSSL_PARAM> parameters(OSSL_PARAM_BLD_to_param(builder.get()), OSSL_PARAM_free);
  Owned<EVP_PKEY> key = KeyFromParameters("RSA", parameters.get());
  if (key == nullptr || !PassesPublicCheck(key.get())) return nullptr;
  return std::make_shared<const RsaKey>(std::move(key));
}

std::shared_ptr<const PublicKey> PublicKey::ImportEcdsa(std::string_view curve, std::string_view x,
                                                        std::string_view y) {
  const EcdsaCurve* const found = FindCurve(curve);
  if (found == nullptr) return nullptr;
  std::string point(1, POINT_CONVERSION_UNCOMPRESSED);
  for (const std::string_view coordinate : {x, y}) {
    const std::string bytes = FromBase64Url(coordinate);
    if (bytes.size() != found->number_bytes) return nullptr;
    point += bytes;
  }
  std::string group = found->name;
  OSSL_PARAM parameters[] = {
      OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, group.data(), group.size()),
      OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point.data(), point.size()),
      OSSL_PARAM_construct_end()};
  Owned<EVP_PKEY> key = KeyFromParameters("EC", parameters);
  return key == nullptr ? nullptr : std::make_shared<const EcdsaKey>(std::move(key), *found);
}

std::shared_ptr<const PublicKey> PublicKey::ImportEdwards(std::string_view curve,
                                                          std::string_view x) {
  if (curve != "Ed25519" && curve != "Ed448") return nullptr;
  const int type = curve == "Ed448" ? EVP_PKEY_ED448 : EVP_PKEY_ED25519;
  const std::string bytes = FromBase64Url(x);
  Owned<EVP_PKEY> key(
      EVP_PKEY_new_raw_public_key(type, nullptr, UnsignedBytes(bytes), bytes.size()),
      EVP_PKEY_free);
  ERR_clear_error();
  if (key == nullptr || HasSmallOrder(bytes, type == EVP_PKEY_ED448)) return nullptr;
  return std::make_shared<const EdwardsKey>(std::move(key), curve);
}

bool PublicKey::HasSigned(std::string_view token, std::string_view algorithm) const {
  const size_t dot = token.rfind('.');
  if (dot == std::string_view::npos) return false;
  const bool valid = Verify(algorithm, token.substr(0, dot), FromBase64Url(token.substr(dot + 1)));
  ERR_clear_error();  // A TLS connection on this thread would take the error for its own.
  return valid;
}

}  // namespace varve::server
