#include "server/net/tls/handshake.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/socket.h>

#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/credentials/certificate_user.h"
#include "server/net/tls/certificates.h"
#include "server/net/tls/tls_contexts.h"

namespace varve::server {
namespace {

std::string DescribeClientCertificate(const SSL* session, int64_t result) {
  switch (result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
      return "the client's certificate has expired, or that of a CA above it";
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return "the client's certificate is not valid yet";
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
      return StrCat("the client's certificate is not signed by a CA in ",
                    NamingPolicyOf(session).ca_setting);
    case X509_V_ERR_INVALID_PURPOSE:
      return "the client's certificate lacks the extended key usage clientAuth";
    case X509_V_ERR_APPLICATION_VERIFICATION:
      return StrCat("the client's certificate is not a broker's: its subject lacks OU=",
                    BrokerUnitOf(session));
    default:
      return StrCat("the client's certificate is not valid: ",
                    X509_verify_cert_error_string(result));
  }
}

// Empty for a reason that has no wording of ours.
std::string_view DescribeSslReason(int reason) {
  switch (reason) {
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "this port requires a client certificate, and the client sent none";
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
      return "the client does not trust the CA that signed this broker's certificate";
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
      return "the client says that this broker's certificate has expired";
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
      return "the client refused this broker's certificate; check the client's CA and the host "
             "name that it dialled";
    case SSL_R_UNSUPPORTED_PROTOCOL:
    case SSL_R_VERSION_TOO_LOW:
    case SSL_R_TLSV1_ALERT_PROTOCOL_VERSION:
      return "the client speaks neither TLS 1.2 nor TLS 1.3";
    case SSL_R_NO_SHARED_CIPHER:
      return "the client offers no cipher with ECDHE and AES-GCM or ChaCha20";
    case SSL_R_NO_APPLICATION_PROTOCOL:
      return "the client does not offer HTTP/2, which gRPC needs";
    case SSL_R_HTTP_REQUEST:
      return kPlaintextOnTlsPort;
    default:
      return {};
  }
}

}  // namespace

bool BeginsWithTls(int socket) {
  char first = 0;
  return ::recv(socket, &first, 1, MSG_PEEK | MSG_DONTWAIT) == 1 && first == SSL3_RT_HANDSHAKE;
}

bool BeginsWithTls(std::string_view first_bytes) {
  return first_bytes.starts_with(char{SSL3_RT_HANDSHAKE});
}

std::string CertificateUser(const SSL* session) {
  const X509* certificate = SSL_get0_peer_certificate(session);
  if (certificate == nullptr || SSL_get_verify_result(session) != X509_V_OK) return "";
  const NamingPolicy& policy = NamingPolicyOf(session);
  absl::StatusOr<std::string> user = policy.user_rules.UserOf(*certificate);
  if (HasUnit(*certificate, policy.broker_unit))
    user = MakeError(Reason::UNAUTHENTICATED,
                     "the client certificate names no user: OU=", policy.broker_unit,
                     " marks it as a broker's");
  if (user.ok()) return CertificateClaim{*user, IssueTimeOf(*certificate)}.Encode();
  return policy.login_required ? StrCat(kNoCertificateUser, MessageOf(user.status())) : "";
}

std::string DescribeHandshakeFailure(const SSL* session, uint64_t error) {
  if (const int64_t result = SSL_get_verify_result(session); result != X509_V_OK)
    return DescribeClientCertificate(session, result);
  const int reason = ERR_GET_LIB(error) == ERR_LIB_SSL ? ERR_GET_REASON(error) : 0;
  if (const std::string_view known = DescribeSslReason(reason); !known.empty())
    return std::string(known);
  const char* text = ERR_reason_error_string(error);
  if (error == 0 || text == nullptr || reason == SSL_R_UNEXPECTED_EOF_WHILE_READING)
    return "the client closed the connection during the TLS handshake; its own log has the reason";
  return StrCat("the TLS handshake failed: ", text);
}

}  // namespace varve::server
