#include "client/net/handshake_failure.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <ctime>

#include "client/net/openssl_handle.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr size_t kMaxShownNameBytes = 300;

std::string DateText(const ASN1_TIME* time) {
  std::tm parts{};
  char text[32];
  if (ASN1_TIME_to_tm(time, &parts) != 1) return "an invalid date";
  return {text, std::strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S UTC", &parts)};
}

std::string IssuerText(const X509* certificate) {
  char text[kMaxShownNameBytes] = "";
  X509_NAME_oneline(X509_get_issuer_name(certificate), text, static_cast<int>(sizeof text));
  return QuoteText(text);
}

std::string HostNamesText(const X509* certificate) {
  const OpensslHandle<GENERAL_NAMES, GENERAL_NAMES_free> names(static_cast<GENERAL_NAMES*>(
      X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::string text;
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS && name->type != GEN_IPADD) continue;
    const ASN1_STRING* value = name->type == GEN_DNS ? name->d.dNSName : name->d.iPAddress;
    const auto* bytes = reinterpret_cast<const char*>(ASN1_STRING_get0_data(value));
    const auto size = static_cast<size_t>(ASN1_STRING_length(value));
    char address[INET6_ADDRSTRLEN] = "";
    if (name->type == GEN_IPADD && (size == 4 || size == 16))
      ::inet_ntop(size == 4 ? AF_INET : AF_INET6, bytes, address, sizeof address);
    if (!text.empty()) text += ", ";
    text += name->type == GEN_DNS ? std::string_view(bytes, size) : std::string_view(address);
  }
  return text.empty() ? "no host name" : EscapeText(text, kMaxShownNameBytes);
}

std::string ServerCertificateProblem(int64_t result, const X509* leaf, const ClientTls& tls,
                                     const std::string& server_name) {
  switch (result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      if (X509_cmp_current_time(X509_get0_notAfter(leaf)) > 0)
        return "its certificate is signed by a CA that has expired";
      return StrCat("its certificate expired on ", DateText(X509_get0_notAfter(leaf)));
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return "its certificate or its CA is not valid yet; check this machine's clock";
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return StrCat("its certificate is for ", HostNamesText(leaf), ", not for the host name ",
                    QuoteText(server_name));
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return StrCat("its certificate is signed by an unknown CA, ", IssuerText(leaf),
                    ", which is not in ",
                    tls.ca_file.empty() ? "this system's trust store" : QuoteText(tls.ca_file));
    default:
      return StrCat("its certificate is not acceptable: ", X509_verify_cert_error_string(result));
  }
}

// Empty unless `reason` is an alert that the same client would get again.
std::string_view AlertProblem(int reason, bool has_certificate) {
  constexpr std::string_view kRequired = "it requires a client certificate";
  switch (reason) {
    case SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED:
      return kRequired;
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return "the client certificate has expired";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
      return "the client certificate is signed by a CA that the broker does not trust";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
      return has_certificate ? "it refuses the client certificate; its log says why" : kRequired;
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
      return "it refuses the TLS handshake: it requires another client certificate or cipher";
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
    case SSL_R_UNSUPPORTED_PROTOCOL:
      return "it speaks neither TLS 1.2 nor TLS 1.3";
    case SSL_R_TLSV1_ALERT_NO_APPLICATION_PROTOCOL:
      return "this port speaks TLS, but not gRPC";
    default:
      return "";
  }
}

}  // namespace

absl::Status HandshakeFailure(const SSL* session, uint64_t error, const ClientTls& tls,
                              const std::string& server_name) {
  const int64_t verified = SSL_get_verify_result(session);
  // Unlike SSL_get0_peer_certificate, the chain is kept when its verification fails.
  STACK_OF(X509)* chain = SSL_get_peer_cert_chain(session);
  if (verified != X509_V_OK && sk_X509_num(chain) > 0) {
    return MakeErrorText(
        Reason::TLS_FAILED,
        ServerCertificateProblem(verified, sk_X509_value(chain, 0), tls, server_name));
  }
  const std::string_view alert = AlertProblem(ERR_GET_REASON(error), !tls.certificate_pem.empty());
  if (!alert.empty()) return MakeErrorText(Reason::TLS_FAILED, alert);
  const char* text = ERR_reason_error_string(error);
  return MakeError(Reason::UNAVAILABLE, "TLS failed: ", text != nullptr ? text : "unknown error");
}

}  // namespace varve::client
