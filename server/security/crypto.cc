#include "server/security/crypto.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>

#include "absl/strings/escaping.h"
#include "common/base/check.h"
#include "common/base/strings.h"

namespace varve::server {
namespace {

// Fetched once, because OpenSSL otherwise looks the algorithm up under a lock at every use.
const EVP_MD* AlgorithmOf(ScramMechanism mechanism) {
  static const EVP_MD* const kSha256 = EVP_MD_fetch(nullptr, "SHA256", nullptr);
  static const EVP_MD* const kSha512 = EVP_MD_fetch(nullptr, "SHA512", nullptr);
  return mechanism == ScramMechanism::kSha256 ? kSha256 : kSha512;
}

// OpenSSL gives a null pointer a meaning of its own, so an empty view must not yield one.
const unsigned char* InputBytes(std::string_view text) {
  return reinterpret_cast<const unsigned char*>(text.empty() ? "" : text.data());
}
unsigned char* OutputBytes(std::string& text) {
  return reinterpret_cast<unsigned char*>(text.data());
}

}  // namespace

size_t DigestBytes(ScramMechanism mechanism) {
  return mechanism == ScramMechanism::kSha256 ? 32 : 64;
}

std::string Digest(ScramMechanism mechanism, std::string_view data) {
  std::string out(DigestBytes(mechanism), '\0');
  const int done = EVP_Digest(InputBytes(data), data.size(), OutputBytes(out), nullptr,
                              AlgorithmOf(mechanism), nullptr);
  VARVE_CHECK(done == 1, "OpenSSL cannot compute a digest");
  return out;
}

std::string Hmac(ScramMechanism mechanism, std::string_view key, std::string_view data) {
  std::string out(DigestBytes(mechanism), '\0');
  const unsigned char* done =
      HMAC(AlgorithmOf(mechanism), InputBytes(key), static_cast<int>(key.size()), InputBytes(data),
           data.size(), OutputBytes(out), nullptr);
  VARVE_CHECK(done != nullptr, "OpenSSL cannot compute an HMAC");
  return out;
}

std::string SaltPassword(ScramMechanism mechanism, std::string_view password, std::string_view salt,
                         uint32_t iterations) {
  std::string out(DigestBytes(mechanism), '\0');
  const int done = PKCS5_PBKDF2_HMAC(
      reinterpret_cast<const char*>(InputBytes(password)), static_cast<int>(password.size()),
      InputBytes(salt), static_cast<int>(salt.size()), static_cast<int>(iterations),
      AlgorithmOf(mechanism), static_cast<int>(out.size()), OutputBytes(out));
  VARVE_CHECK(done == 1, "OpenSSL cannot compute PBKDF2");
  return out;
}

bool SecretsEqual(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(InputBytes(a), InputBytes(b), a.size()) == 0;
}

std::string SecretRandomBytes(size_t count) {
  std::string out(count, '\0');
  const int done = RAND_bytes(OutputBytes(out), static_cast<int>(count));
  VARVE_CHECK(done == 1, "OpenSSL has no source of randomness");
  return out;
}

std::string ToBase64(std::string_view bytes) { return absl::Base64Escape(ToAbsl(bytes)); }

std::optional<std::string> FromBase64(std::string_view text) {
  std::string bytes;
  if (!absl::Base64Unescape(ToAbsl(text), &bytes) || ToBase64(bytes) != text) return std::nullopt;
  return bytes;
}

std::string IpAddressBytes(std::string_view text) {
  constexpr size_t kLongestAddress = 45;
  if (text.empty() || text.size() > kLongestAddress ||
      text.find_first_not_of("0123456789abcdefABCDEF.:") != std::string_view::npos)
    return {};
  ASN1_OCTET_STRING* parsed = a2i_IPADDRESS(std::string(text).c_str());
  if (parsed == nullptr) {
    ERR_clear_error();
    return {};
  }
  std::string bytes(reinterpret_cast<const char*>(ASN1_STRING_get0_data(parsed)),
                    static_cast<size_t>(ASN1_STRING_length(parsed)));
  ASN1_OCTET_STRING_free(parsed);
  constexpr std::string_view kMappedPrefix("\0\0\0\0\0\0\0\0\0\0\xff\xff", 12);
  if (bytes.starts_with(kMappedPrefix)) bytes.erase(0, kMappedPrefix.size());
  return bytes;
}

}  // namespace varve::server
