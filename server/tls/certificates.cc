#include "server/tls/certificates.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <ctime>

#include "absl/time/time.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {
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

std::vector<std::string> SubjectValues(const X509& certificate, int attribute) {
  std::vector<std::string> values;
  const X509_NAME* subject = X509_get_subject_name(&certificate);
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, attribute, at)) >= 0;) {
    unsigned char* text = nullptr;
    const int size =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    std::string& value = values.emplace_back();
    if (size > 0) value.assign(reinterpret_cast<const char*>(text), static_cast<size_t>(size));
    OPENSSL_free(text);
  }
  return values;
}

}  // namespace

absl::StatusOr<std::vector<Certificate>> ParseCertificates(std::string_view pem) {
  const Bio reader = ReaderOf(pem);
  std::vector<Certificate> certificates;
  bool asked = false;
  ERR_clear_error();
  while (X509* next = PEM_read_bio_X509(reader.get(), nullptr, RefusePassphrase, &asked))
    certificates.emplace_back(next, X509_free);
  const bool at_end = ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
  const std::string reason = TakeOpenSslError();
  if (!at_end)
    return MakeError(Reason::CONFIG_FILE_INVALID, "is cut off or damaged in certificate ",
                     certificates.size() + 1, " (", reason, ")");
  if (certificates.empty())
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "holds no certificate in PEM format (-----BEGIN CERTIFICATE-----)");
  return certificates;
}

absl::StatusOr<PrivateKey> ParsePrivateKey(std::string_view pem) {
  bool asked = false;
  EVP_PKEY* key = PEM_read_bio_PrivateKey(ReaderOf(pem).get(), nullptr, RefusePassphrase, &asked);
  ERR_clear_error();
  if (key != nullptr) return PrivateKey(key, EVP_PKEY_free);
  if (asked)
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "is protected by a passphrase; remove it with 'openssl pkey'");
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "holds no complete private key in PEM format (-----BEGIN PRIVATE KEY-----)");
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

int64_t ExpiryOf(const X509& certificate) {
  std::tm time{};
  return ASN1_TIME_to_tm(X509_get0_notAfter(&certificate), &time) == 1 ? ::timegm(&time) : 0;
}

std::string FormatUnixTime(int64_t seconds) {
  return absl::FormatTime("%Y-%m-%d %H:%M:%S UTC", absl::FromUnixSeconds(seconds),
                          absl::UTCTimeZone());
}

std::string CommonNameOf(const X509& certificate) {
  const std::vector<std::string> names = SubjectValues(certificate, NID_commonName);
  return names.size() == 1 ? names.front() : "";
}

bool HasUnit(const X509& certificate, std::string_view unit) {
  for (const std::string& value : SubjectValues(certificate, NID_organizationalUnitName))
    if (!value.empty() && value == unit) return true;
  return false;
}

bool CoversHost(X509& certificate, const std::string& host) {
  constexpr int kNotAnAddress = -2;
  const int as_address = X509_check_ip_asc(&certificate, host.c_str(), 0);
  if (as_address != kNotAnAddress) return as_address == 1;
  const size_t size = host.size() - (host.ends_with('.') ? 1 : 0);
  return X509_check_host(&certificate, host.data(), size, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS,
                         nullptr) == 1;
}

absl::Status CheckBrokerCertificate(X509& certificate, std::string_view unit,
                                    const std::string& host) {
  if (!HasUnit(certificate, unit))
    return MakeError(Reason::PEER_REFUSED, "is not a broker's: its subject lacks OU=", unit,
                     " (tls.broker_unit)");
  if (!CoversHost(certificate, host))
    return MakeError(Reason::PEER_REFUSED, "is not valid for the host name ", EscapeText(host),
                     ", under which other brokers reach that broker");
  return absl::OkStatus();
}

std::string TakeOpenSslError() {
  const char* reason = ERR_reason_error_string(ERR_peek_error());
  ERR_clear_error();
  return reason != nullptr ? reason : "unknown error";
}

}  // namespace varve::server
