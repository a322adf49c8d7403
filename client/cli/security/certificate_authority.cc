#include "client/cli/security/certificate_authority.h"

#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <re2/re2.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <utility>

#include "absl/strings/ascii.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/command.h"
#include "common/base/host_port.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/credentials/certificate_user.h"

namespace varve::cli {
namespace {

using client::BioHandle;
using client::CertificateHandle;
using client::KeyHandle;

Status OpensslFailure() {
  const char* reason = ERR_reason_error_string(ERR_peek_last_error());
  return LocalError(std::string("OpenSSL cannot make the certificate: ") +
                        (reason != nullptr ? reason : "unknown error"),
                    0, "Check the names, and this system's OpenSSL configuration.");
}

bool IsDnsName(std::string_view host) {
  if (host.starts_with("*.")) host.remove_prefix(2);
  return !host.empty() && host.size() <= 253 && !host.starts_with('.') && !host.starts_with('-') &&
         !host.ends_with('.') && host.find("..") == std::string_view::npos &&
         host.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-_") ==
             std::string_view::npos &&
         host.find_first_not_of("0123456789.") != std::string_view::npos;
}

bool AddNamePart(X509* certificate, const char* part, const std::string& text) {
  return X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), part, MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(text.data()),
                                    static_cast<int>(text.size()), -1, 0) == 1;
}

bool AddExtension(X509* certificate, X509* issuer, int id, const std::string& value) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const client::OpensslHandle<X509_EXTENSION, X509_EXTENSION_free> extension(
      X509V3_EXT_conf_nid(nullptr, &context, id, value.c_str()));
  return extension != nullptr && X509_add_ext(certificate, extension.get(), -1) == 1;
}

bool SetRandomSerial(X509* certificate) {
  const client::OpensslHandle<BIGNUM, BN_free> serial(BN_new());
  return serial != nullptr &&
         BN_rand(serial.get(), 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) == 1 &&
         BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate)) != nullptr;
}

bool SetValidity(X509* certificate, const X509* authority, uint32_t days) {
  if (X509_time_adj_ex(X509_getm_notBefore(certificate), 0, -3600, nullptr) == nullptr ||
      X509_time_adj_ex(X509_getm_notAfter(certificate), static_cast<int>(days), 0, nullptr) ==
          nullptr)
    return false;
  if (ASN1_TIME_compare(X509_get0_notAfter(certificate), X509_get0_notAfter(authority)) <= 0)
    return true;
  return X509_set1_notAfter(certificate, X509_get0_notAfter(authority)) == 1;
}

// The CA may be an intermediate one, which the hosts trust without its root.
bool Verifies(X509* authority, X509* leaf, int purpose) {
  const client::OpensslHandle<X509_STORE, X509_STORE_free> store(X509_STORE_new());
  const client::OpensslHandle<X509_STORE_CTX, X509_STORE_CTX_free> context(X509_STORE_CTX_new());
  return store != nullptr && context != nullptr &&
         X509_STORE_add_cert(store.get(), authority) == 1 &&
         X509_STORE_set_flags(store.get(), X509_V_FLAG_PARTIAL_CHAIN) == 1 &&
         X509_STORE_CTX_init(context.get(), store.get(), leaf, nullptr) == 1 &&
         X509_STORE_CTX_set_purpose(context.get(), purpose) == 1 &&
         X509_verify_cert(context.get()) == 1;
}

KeyHandle NewKey() { return KeyHandle(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256")); }

std::string TextOf(BIO* memory) {
  std::string text(BIO_ctrl_pending(memory), '\0');
  BIO_read(memory, text.data(), static_cast<int>(text.size()));
  return text;
}

Result<IssuedCertificate> ToPem(X509* certificate, EVP_PKEY* key) {
  const BioHandle certificate_pem(BIO_new(BIO_s_mem()));
  const BioHandle key_pem(BIO_new(BIO_s_mem()));
  std::tm expiry{};
  if (certificate == nullptr || PEM_write_bio_X509(certificate_pem.get(), certificate) != 1 ||
      PEM_write_bio_PrivateKey(key_pem.get(), key, nullptr, nullptr, 0, nullptr, nullptr) != 1 ||
      ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &expiry) != 1)
    return OpensslFailure();
  return IssuedCertificate{TextOf(certificate_pem.get()), TextOf(key_pem.get()),
                           int64_t{::timegm(&expiry)} * 1000};
}

}  // namespace

struct CertificateAuthority::Subject {
  std::string common_name;
  std::string unit;
  std::vector<std::pair<int, std::string>> extensions;  // in OpenSSL's configuration syntax
};

// Without a certificate of its own yet, the CA signs that one.
CertificateHandle CertificateAuthority::Sign(const Subject& subject, EVP_PKEY* key,
                                             uint32_t days) const {
  CertificateHandle owner(X509_new());
  X509* const made = owner.get();
  X509* const issuer = certificate_ != nullptr ? certificate_.get() : made;
  bool good = made != nullptr && key != nullptr && X509_set_version(made, X509_VERSION_3) == 1 &&
              SetRandomSerial(made) && SetValidity(made, issuer, days) &&
              X509_set_pubkey(made, key) == 1 &&
              (subject.unit.empty() || AddNamePart(made, "OU", subject.unit)) &&
              AddNamePart(made, "CN", subject.common_name) &&
              X509_set_issuer_name(made, X509_get_subject_name(issuer)) == 1 &&
              AddExtension(made, issuer, NID_subject_key_identifier, "hash");
  if (issuer != made)
    good = good && AddExtension(made, issuer, NID_authority_key_identifier, "keyid,issuer");
  for (const auto& [id, value] : subject.extensions)
    good = good && AddExtension(made, issuer, id, value);
  if (!good || X509_sign(made, key_.get(), EVP_sha256()) <= 0) owner.reset();
  return owner;
}

Result<CertificateAuthority> CertificateAuthority::Create(uint32_t days) {
  CertificateAuthority authority;
  authority.key_ = NewKey();
  // The number tells the CAs of two clusters apart in a trust store and in error messages.
  uint32_t number = 0;
  if (RAND_bytes(reinterpret_cast<unsigned char*>(&number), sizeof number) != 1)
    return OpensslFailure();
  const Subject subject{"varve CA " + std::to_string(number),
                        "",
                        {{NID_basic_constraints, "critical,CA:TRUE,pathlen:0"},
                         {NID_key_usage, "critical,keyCertSign,cRLSign"}}};
  authority.certificate_ = authority.Sign(subject, authority.key_.get(), days);
  if (authority.certificate_ == nullptr) return OpensslFailure();
  return authority;
}

Result<CertificateAuthority> CertificateAuthority::FromPem(std::string_view certificate,
                                                           std::string_view key) {
  CertificateAuthority authority;
  authority.certificate_ = client::NextCertificate(client::BioOver(certificate).get());
  authority.key_ = client::NextPrivateKey(client::BioOver(key).get());
  const auto refuse = [](const char* problem) {
    return UsageError(problem, "Use the directory that 'varve tls init' made, or make a new one.");
  };
  X509* const own = authority.certificate_.get();
  if (own == nullptr || X509_check_ca(own) == 0) return refuse("ca.crt holds no CA certificate");
  if (authority.key_ == nullptr) return refuse("ca.key holds no unencrypted private key");
  if (X509_check_private_key(own, authority.key_.get()) != 1)
    return refuse("ca.key does not match ca.crt");
  if (X509_cmp_current_time(X509_get0_notAfter(own)) <= 0) return refuse("the CA has expired");
  return authority;
}

Result<IssuedCertificate> CertificateAuthority::Own() const {
  return ToPem(certificate_.get(), key_.get());
}

Result<IssuedCertificate> CertificateAuthority::Issue(const Subject& subject, uint32_t days) const {
  Subject leaf = subject;
  leaf.extensions.emplace_back(NID_basic_constraints, "critical,CA:FALSE");
  leaf.extensions.emplace_back(NID_key_usage, "critical,digitalSignature");
  const auto now = std::chrono::duration_cast<std::chrono::milliseconds>(
      std::chrono::system_clock::now().time_since_epoch());
  leaf.extensions.emplace_back(NID_netscape_comment, StrCat(kIssuedComment, now.count()));
  const KeyHandle key = NewKey();
  return ToPem(Sign(leaf, key.get(), days).get(), key.get());
}

Result<IssuedCertificate> CertificateAuthority::IssueBroker(const std::vector<std::string>& hosts,
                                                            uint32_t days) const {
  std::string names;
  for (const std::string& host : hosts) {
    if (!names.empty()) names += ',';
    names += (IsIpAddress(host) ? "IP:" : "DNS:") + host;
  }
  return Issue({hosts.front().substr(0, kMaxCommonName),
                "varve-broker",
                {{NID_ext_key_usage, "serverAuth,clientAuth"}, {NID_subject_alt_name, names}}},
               days);
}

Result<IssuedCertificate> CertificateAuthority::IssueUser(const std::string& user,
                                                          uint32_t days) const {
  const auto characters =
      std::count_if(user.begin(), user.end(), [](char c) { return (c & 0xc0) != 0x80; });
  if (static_cast<size_t>(characters) > kMaxCommonName) {
    return UsageError("a certificate cannot name a user of more than 64 characters",
                      "Choose a shorter name, or log in with a password.");
  }
  return Issue({user, "", {{NID_ext_key_usage, "clientAuth"}}}, days);
}

std::optional<IssuedCertificate> CertificateAuthority::RecogniseBroker(
    std::string_view certificate, std::string_view key,
    const std::vector<std::string>& hosts) const {
  const CertificateHandle leaf = client::NextCertificate(client::BioOver(certificate).get());
  const KeyHandle leaf_key = client::NextPrivateKey(client::BioOver(key).get());
  if (leaf == nullptr || leaf_key == nullptr ||
      !Verifies(certificate_.get(), leaf.get(), X509_PURPOSE_SSL_SERVER) ||
      !Verifies(certificate_.get(), leaf.get(), X509_PURPOSE_SSL_CLIENT) ||
      X509_check_private_key(leaf.get(), leaf_key.get()) != 1)
    return std::nullopt;
  const client::OpensslHandle<GENERAL_NAMES, GENERAL_NAMES_free> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(leaf.get(), NID_subject_alt_name, nullptr, nullptr)));
  const auto is_named = [&leaf](const std::string& host) {
    return (IsIpAddress(host)
                ? X509_check_ip_asc(leaf.get(), host.c_str(), 0)
                : X509_check_host(leaf.get(), host.data(), host.size(), 0, nullptr)) == 1;
  };
  if (std::cmp_not_equal(sk_GENERAL_NAME_num(names.get()), hosts.size()) ||
      !std::ranges::all_of(hosts, is_named))
    return std::nullopt;
  const Result<IssuedCertificate> pair = ToPem(leaf.get(), leaf_key.get());
  return pair.ok() ? std::optional(*pair) : std::nullopt;
}

Result<std::vector<std::string>> ParseHosts(std::string_view list) {
  std::vector<std::string> hosts;
  for (const std::string_view typed : SplitList(list)) {
    std::string host(
        typed.starts_with('[') && typed.ends_with(']') ? typed.substr(1, typed.size() - 2) : typed);
    absl::AsciiStrToLower(&host);
    if (host.ends_with('.')) host.pop_back();
    if (!IsIpAddress(host) && !IsDnsName(host)) {
      return UsageError(QuoteText(typed) + " is neither a host name nor an IP address",
                        "Write it in ASCII, without a scheme or port, such as db1.example.com.");
    }
    if (IsWildcard(host)) {
      return UsageError("clients cannot connect to " + host,
                        "Give the names or addresses under which they reach the broker.");
    }
    if (std::find(hosts.begin(), hosts.end(), host) == hosts.end()) hosts.push_back(host);
  }
  return hosts;
}

Status CheckHostIsVerifiable(const std::string& host) {
  if (IsIpAddress(host) ||
      RE2::FullMatch(host + ".", R"((\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+)"))
    return {};
  return UsageError("Java's clients cannot verify a certificate for " + host,
                    "Use a name without an underscore, whose parts have at most 63 characters and "
                    "neither begin nor end with a hyphen.");
}

}  // namespace varve::cli
