#include "common/credentials/pem.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/error.h"
#include "common/base/text_file.h"

namespace varve {
namespace {

using Bio = std::unique_ptr<BIO, decltype(&BIO_free)>;

Bio ReaderOf(std::string_view text) {
  return {BIO_new_mem_buf(text.empty() ? "" : text.data(), static_cast<int>(text.size())),
          BIO_free};
}

std::string ContentsOf(const Bio& bio) {
  char* data = nullptr;
  const auto size = BIO_get_mem_data(bio.get(), &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
}

// Without a callback, OpenSSL would prompt on the terminal. `asked` is a bool.
int RefusePassphrase(char* /*buffer*/, int /*size*/, int /*writing*/, void* asked) {
  *static_cast<bool*>(asked) = true;
  return -1;
}

// Joining files leaves their byte order marks in the middle, and puts two markers on one line if a
// file lacks its final line end.
std::string NormalizePem(std::string_view file) {
  std::string plain =
      absl::StrReplaceAll(ToAbsl(file), {{"\u00a0", " "}, {ToAbsl(kByteOrderMark), ""}});
  absl::StrReplaceAll({{"----------BEGIN", "-----\n-----BEGIN"}}, &plain);
  std::string text;
  for (const absl::string_view line :
       absl::StrSplit(plain, absl::ByAnyChar("\r\n"), absl::SkipWhitespace()))
    text.append(ToStd(absl::StripAsciiWhitespace(line))).push_back('\n');
  return text;
}

std::string ConversionAdvice(std::string_view file) {
  if (file.find("BEGIN PKCS7") != std::string_view::npos)
    return "; convert this PKCS #7 file with 'openssl pkcs7 -print_certs'";
  if (file.starts_with('0') && file.find('\x06') != std::string_view::npos)
    return "; convert a DER file with 'openssl x509' or 'openssl pkey', and a PKCS #12 file with "
           "'openssl pkcs12 -nodes'";
  const absl::Status text = DecodeText(std::string(file)).status();
  return text.ok() ? "" : StrCat("; ", MessageOf(text));
}

bool HasCertificate(const std::vector<Certificate>& list, const Certificate& wanted) {
  return std::any_of(list.begin(), list.end(), [&](const Certificate& one) {
    return X509_cmp(one.get(), wanted.get()) == 0;
  });
}

bool IsValidNow(const Certificate& certificate) {
  return X509_cmp_current_time(X509_get0_notBefore(certificate.get())) < 0 &&
         X509_cmp_current_time(X509_get0_notAfter(certificate.get())) > 0;
}

bool Outlasts(const Certificate& a, const Certificate& b) {
  if (IsValidNow(a) != IsValidNow(b)) return IsValidNow(a);
  return ASN1_TIME_compare(X509_get0_notAfter(a.get()), X509_get0_notAfter(b.get())) > 0;
}

bool HasIssued(const Certificate& issuer, const Certificate& subject) {
  return X509_check_issued(issuer.get(), subject.get()) == X509_V_OK &&
         X509_verify(subject.get(), X509_get0_pubkey(issuer.get())) == 1;
}

}  // namespace

absl::StatusOr<std::vector<Certificate>> ParseCertificates(std::string_view pem) {
  const std::string text = NormalizePem(pem);
  const Bio reader = ReaderOf(text);
  std::vector<Certificate> certificates;
  bool asked = false;
  ERR_clear_error();
  while (X509* next = PEM_read_bio_X509_AUX(reader.get(), nullptr, RefusePassphrase, &asked))
    certificates.emplace_back(next, X509_free);
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string reason = TakeOpenSslError();
  if (!at_end)
    return MakeError(Reason::CONFIG_FILE_INVALID, "is cut off or damaged in certificate ",
                     certificates.size() + 1, " (", reason, ")");
  if (certificates.empty())
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "holds no certificate in PEM format (-----BEGIN CERTIFICATE-----)",
                     ConversionAdvice(pem));
  return certificates;
}

absl::StatusOr<PrivateKey> ParsePrivateKey(std::string_view pem) {
  bool asked = false;
  const std::string text = NormalizePem(pem);
  EVP_PKEY* key = PEM_read_bio_PrivateKey(ReaderOf(text).get(), nullptr, RefusePassphrase, &asked);
  ERR_clear_error();
  if (key != nullptr) return PrivateKey(key, EVP_PKEY_free);
  if (asked || text.find(",ENCRYPTED") != std::string::npos)
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "is encrypted with a passphrase; remove it with 'openssl pkey'");
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "holds no complete private key in PEM format (-----BEGIN PRIVATE KEY-----)",
                   ConversionAdvice(pem));
}

std::string ToPem(const std::vector<Certificate>& certificates) {
  const Bio writer(BIO_new(BIO_s_mem()), BIO_free);
  for (const Certificate& certificate : certificates)
    PEM_write_bio_X509(writer.get(), certificate.get());
  return ContentsOf(writer);
}

std::string ToPem(const PrivateKey& key) {
  const Bio writer(BIO_new(BIO_s_secmem()), BIO_free);
  PEM_write_bio_PrivateKey(writer.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr);
  return ContentsOf(writer);
}

std::string ToTrustedPem(const std::vector<Certificate>& authorities) {
  const Bio writer(BIO_new(BIO_s_mem()), BIO_free);
  for (Certificate authority : authorities) {
    if (!IsSelfSigned(authority) && IsValidNow(authority) &&
        PathFrom(authority, authorities).size() == 1) {
      authority.reset(X509_dup(authority.get()), X509_free);
      X509_add1_trust_object(authority.get(), OBJ_nid2obj(NID_server_auth));
    }
    PEM_write_bio_X509_AUX(writer.get(), authority.get());
  }
  return ContentsOf(writer);
}

bool IsSelfSigned(const Certificate& certificate) {
  return X509_self_signed(certificate.get(), /*verify_signature=*/0) == 1;
}

std::vector<Certificate> PathFrom(const Certificate& first, const std::vector<Certificate>& pool) {
  std::vector<Certificate> path{first};
  while (!IsSelfSigned(path.back())) {
    Certificate issuer;
    for (const Certificate& candidate : pool)
      if (HasIssued(candidate, path.back()) && !HasCertificate(path, candidate) &&
          (issuer == nullptr || Outlasts(candidate, issuer)))
        issuer = candidate;
    if (issuer == nullptr) break;
    path.push_back(issuer);
  }
  ERR_clear_error();
  return path;
}

std::vector<Certificate> ChainToPresent(const PrivateKey& key, const std::vector<Certificate>& own,
                                        const std::vector<Certificate>& authorities) {
  const auto leaf = std::find_if(own.begin(), own.end(), [&](const Certificate& one) {
    return X509_check_private_key(one.get(), key.get()) == 1;
  });
  ERR_clear_error();
  if (leaf == own.end()) return {};
  std::vector<Certificate> pool = own;
  pool.insert(pool.end(), authorities.begin(), authorities.end());
  std::vector<Certificate> chain = PathFrom(*leaf, pool);
  if (IsSelfSigned(chain.back()) && !HasCertificate(own, chain.back())) chain.pop_back();
  // The others may be cross-signed certificates, which lead to a root that the peer prefers.
  for (const Certificate& other : own)
    if (!HasCertificate(chain, other)) chain.push_back(other);
  return chain;
}

std::string TakeOpenSslError() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown error";
}

}  // namespace varve
