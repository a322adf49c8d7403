#include "server/net/tls/certificates.h"

#include <openssl/x509v3.h>

#include <ctime>

#include "absl/strings/numbers.h"
#include "absl/time/time.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/credentials/certificate_user.h"

namespace varve::server {

int64_t ExpiryOf(const X509& certificate) {
  std::tm time{};
  return ASN1_TIME_to_tm(X509_get0_notAfter(&certificate), &time) == 1 ? ::timegm(&time) : 0;
}

int64_t IssueTimeOf(const X509& certificate) {
  auto* comment = static_cast<ASN1_IA5STRING*>(
      X509_get_ext_d2i(&certificate, NID_netscape_comment, nullptr, nullptr));
  std::string text;
  if (comment != nullptr)
    text.assign(reinterpret_cast<const char*>(ASN1_STRING_get0_data(comment)),
                static_cast<size_t>(ASN1_STRING_length(comment)));
  ASN1_IA5STRING_free(comment);
  if (int64_t noted = 0; text.starts_with(kIssuedComment) &&
                         absl::SimpleAtoi(text.substr(kIssuedComment.size()), &noted))
    return noted;
  std::tm time{};
  if (ASN1_TIME_to_tm(X509_get0_notBefore(&certificate), &time) != 1) return 0;
  return int64_t{::timegm(&time)} * 1000;
}

std::string FormatUnixTime(int64_t seconds) {
  return absl::FormatTime("%Y-%m-%d %H:%M:%S UTC", absl::FromUnixSeconds(seconds),
                          absl::UTCTimeZone());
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

std::string SubjectOf(const X509& certificate) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> writer(BIO_new(BIO_s_mem()), BIO_free);
  X509_NAME_print_ex(writer.get(), X509_get_subject_name(&certificate), 0,
                     XN_FLAG_RFC2253 & ~ASN1_STRFLGS_ESC_MSB);
  char* data = nullptr;
  const auto size = BIO_get_mem_data(writer.get(), &data);
  return size > 0 ? std::string(data, static_cast<size_t>(size)) : std::string();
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

}  // namespace varve::server
