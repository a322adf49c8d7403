#include "server/net/tls/tls_contexts.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/net/tls/certificates.h"

namespace varve::server {
namespace {

// A client's chain is held before it is verified. OpenSSL's default is 100 KiB.
constexpr int kMaxClientChainBytes = 32 << 10;
// Java refuses a handshake message of more than 32 KiB.
constexpr int kMaxAuthorityNameBytes = 24 << 10;

struct ParsedFiles {
  std::vector<Certificate> own;    // of tls.cert
  std::vector<Certificate> chain;  // as it is sent
  PrivateKey key;
  std::vector<Certificate> authorities;
  std::shared_ptr<X509_STORE> trusted;
};

absl::Status InvalidFile(std::string_view setting, const std::string& path, std::string_view what) {
  return MakeError(Reason::CONFIG_FILE_INVALID, setting, " ", path, " ", what);
}

// A context may outlive its store, so it owns a copy of the policy.
int NamingPolicyIndex() {
  static const int index = SSL_CTX_get_ex_new_index(
      0, nullptr, nullptr, nullptr, [](void*, void* policy, CRYPTO_EX_DATA*, int, int64_t, void*) {
        delete static_cast<NamingPolicy*>(policy);
      });
  return index;
}

int VerifyBroker(int verified, X509_STORE_CTX* check) {
  if (verified != 1 || X509_STORE_CTX_get_error_depth(check) != 0) return verified;
  const auto* session =
      static_cast<SSL*>(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx()));
  if (HasUnit(*X509_STORE_CTX_get0_cert(check), BrokerUnitOf(session))) return 1;
  X509_STORE_CTX_set_error(check, X509_V_ERR_APPLICATION_VERIFICATION);
  return 0;
}

int SelectHttp2(SSL* /*session*/, const unsigned char** chosen, unsigned char* chosen_size,
                const unsigned char* offered, unsigned offered_size, void* /*argument*/) {
  for (unsigned at = 0; at + 2 < offered_size; at += 1U + offered[at]) {
    if (offered[at] != 2 || offered[at + 1] != 'h' || offered[at + 2] != '2') continue;
    *chosen = offered + at + 1;
    *chosen_size = 2;
    return SSL_TLSEXT_ERR_OK;
  }
  return SSL_TLSEXT_ERR_ALERT_FATAL;
}

// A direct connection between brokers offers its protocol first; see
// server/net/streams/link_opening.h.
int SelectPeerProtocol(SSL* session, const unsigned char** chosen, unsigned char* chosen_size,
                       const unsigned char* offered, unsigned offered_size, void* argument) {
  const std::string_view list(reinterpret_cast<const char*>(offered), offered_size);
  if (list.empty() || offered[0] >= offered_size || !list.substr(1).starts_with("varve-"))
    return SelectHttp2(session, chosen, chosen_size, offered, offered_size, argument);
  *chosen = offered + 1;
  *chosen_size = offered[0];
  return SSL_TLSEXT_ERR_OK;
}

absl::StatusOr<ParsedFiles> ParseFiles(const TlsOptions& options, const TlsPem& files) {
  auto chain = ParseCertificates(files.certificate_chain);
  if (!chain.ok())
    return InvalidFile(options.cert_setting, options.cert_file, MessageOf(chain.status()));
  auto key = ParsePrivateKey(files.private_key);
  if (!key.ok()) return InvalidFile(options.key_setting, options.key_file, MessageOf(key.status()));
  ParsedFiles parsed{
      *std::move(chain), {}, *std::move(key), {}, {X509_STORE_new(), X509_STORE_free}};
  if (!options.ca_file.empty()) {
    auto authorities = ParseCertificates(files.ca);
    if (!authorities.ok())
      return InvalidFile(options.ca_setting, options.ca_file, MessageOf(authorities.status()));
    parsed.authorities = *std::move(authorities);
  }
  parsed.chain = ChainToPresent(parsed.key, parsed.own, parsed.authorities);
  if (parsed.chain.empty())
    return InvalidFile(options.key_setting, options.key_file,
                       StrCat("is not the key of any certificate in ", options.cert_file));
  // An issuing CA is trusted without its root, which would admit the root's other CAs too.
  X509_STORE_set_flags(parsed.trusted.get(), X509_V_FLAG_PARTIAL_CHAIN);
  for (const Certificate& authority : parsed.authorities)
    X509_STORE_add_cert(parsed.trusted.get(), authority.get());
  return parsed;
}

// Verifies the broker's own certificate, whatever its dates.
absl::Status VerifyOwnChain(const ParsedFiles& files, int purpose) {
  const std::shared_ptr<STACK_OF(X509)> sent(sk_X509_new_null(),
                                             [](STACK_OF(X509) * stack) { sk_X509_free(stack); });
  for (const Certificate& certificate : files.chain) sk_X509_push(sent.get(), certificate.get());
  const std::shared_ptr<X509_STORE_CTX> check(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  X509_STORE_CTX_init(check.get(), files.trusted.get(), files.chain.front().get(), sent.get());
  X509_STORE_CTX_set_flags(check.get(), X509_V_FLAG_NO_CHECK_TIME);
  X509_STORE_CTX_set_purpose(check.get(), purpose);
  if (X509_verify_cert(check.get()) == 1) return absl::OkStatus();
  ERR_clear_error();
  const int error = X509_STORE_CTX_get_error(check.get());
  if (error == X509_V_ERR_INVALID_PURPOSE)
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "needs the extended key usages serverAuth and clientAuth, because brokers "
                     "connect to each other");
  return MakeError(Reason::CONFIG_FILE_INVALID, "is not signed by a CA in tls.ca (",
                   X509_verify_cert_error_string(error), "), so other brokers would refuse it");
}

absl::Status CheckForPeers(const TlsOptions& options, const ParsedFiles& files) {
  absl::Status status =
      CheckBrokerCertificate(*files.chain.front(), options.broker_unit, options.peer_host);
  for (const int purpose : {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT})
    status.Update(VerifyOwnChain(files, purpose));
  return status.ok() ? status
                     : InvalidFile(options.cert_setting, options.cert_file, MessageOf(status));
}

ExpiringCertificate DescribeCertificate(const TlsOptions& options, const ParsedFiles& files,
                                        const Certificate& certificate) {
  const bool own = std::find(files.own.begin(), files.own.end(), certificate) != files.own.end();
  std::string place = own ? StrCat(options.cert_setting, " ", options.cert_file)
                          : StrCat(options.ca_setting, " ", options.ca_file);
  if (certificate != files.chain.front())
    place = StrCat("the CA ", QuoteText(SubjectOf(*certificate)), " in ", place);
  return {std::move(place), ExpiryOf(*certificate)};
}

absl::Status CheckDates(const TlsOptions& options, const ParsedFiles& files) {
  for (const Certificate& certificate : files.chain) {
    const auto [what, expiry] = DescribeCertificate(options, files, certificate);
    if (X509_cmp_current_time(X509_get0_notAfter(certificate.get())) < 0)
      return MakeError(Reason::CONFIG_FILE_INVALID, what, " expired on ", FormatUnixTime(expiry));
    if (X509_cmp_current_time(X509_get0_notBefore(certificate.get())) > 0)
      return MakeError(Reason::CONFIG_FILE_INVALID, what, " is not valid yet");
  }
  return absl::OkStatus();
}

int VerifyModeOf(const TlsOptions& options, TlsPort port) {
  constexpr int kDemand = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  if (port == TlsPort::kPeer) return kDemand;
  if (options.client_certificates == ClientCertificates::kRequired)
    return port == TlsPort::kHttp ? SSL_VERIFY_PEER : kDemand;
  if (options.client_certificates == ClientCertificates::kNone || options.ca_file.empty())
    return SSL_VERIFY_NONE;
  return SSL_VERIFY_PEER;
}

void SetProtocolRules(SSL_CTX* context) {
  // Debian's default, whatever openssl.cnf says: RSA keys have 2048 bits or more, and no SHA-1.
  SSL_CTX_set_security_level(context, std::max(2, SSL_CTX_get_security_level(context)));
  SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION);
  SSL_CTX_set_cipher_list(context, "ECDHE+AES128+AESGCM:ECDHE+AESGCM:ECDHE+CHACHA20");
  SSL_CTX_set_ciphersuites(
      context, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256");
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                                   SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
  // A resumed session would skip the check of a certificate that has expired since.
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
  SSL_CTX_set_max_cert_list(context, kMaxClientChainBytes);
}

// Java clients and browsers choose their certificate by these names. A partial list would hide
// valid certificates, so a list that is too long is left out.
void NameAuthorities(SSL_CTX* context, const std::vector<Certificate>& authorities) {
  int bytes = 0;
  for (const Certificate& authority : authorities)
    bytes += 2 + i2d_X509_NAME(X509_get_subject_name(authority.get()), nullptr);
  if (bytes > kMaxAuthorityNameBytes) return;
  for (const Certificate& authority : authorities) SSL_CTX_add_client_CA(context, authority.get());
}

absl::StatusOr<std::shared_ptr<SSL_CTX>> MakeContext(const TlsOptions& options,
                                                     const UserRules& rules,
                                                     const ParsedFiles& files, TlsPort port) {
  std::shared_ptr<SSL_CTX> owner(SSL_CTX_new(TLS_server_method()), SSL_CTX_free);
  SSL_CTX* context = owner.get();
  if (context == nullptr)
    return MakeError(Reason::CONFIG_FILE_INVALID, "OpenSSL cannot start: ", TakeOpenSslError());
  SetProtocolRules(context);
  bool ok = SSL_CTX_use_certificate(context, files.chain.front().get()) == 1 &&
            SSL_CTX_use_PrivateKey(context, files.key.get()) == 1;
  for (size_t i = 1; ok && i < files.chain.size(); ++i)
    ok = SSL_CTX_add1_chain_cert(context, files.chain[i].get()) == 1;
  if (!ok)
    return InvalidFile(options.cert_setting, options.cert_file,
                       StrCat("cannot be used: ", TakeOpenSslError()));
  SSL_CTX_set1_cert_store(context, files.trusted.get());
  SSL_CTX_set_ex_data(
      context, NamingPolicyIndex(),
      new NamingPolicy{options.broker_unit, rules, options.login_required, options.ca_setting});
  if (port != TlsPort::kPeer) NameAuthorities(context, files.authorities);
  SSL_CTX_set_verify(context, VerifyModeOf(options, port),
                     port == TlsPort::kPeer ? VerifyBroker : nullptr);
  if (port == TlsPort::kGrpc) SSL_CTX_set_alpn_select_cb(context, SelectHttp2, nullptr);
  if (port == TlsPort::kPeer) SSL_CTX_set_alpn_select_cb(context, SelectPeerProtocol, nullptr);
  return owner;
}

bool ExpiresBefore(const Certificate& a, const Certificate& b) {
  return ExpiryOf(*a) < ExpiryOf(*b);
}

// The CAs of tls.ca above the broker's certificate, and each issuing CA with those above it, unless
// the file also has its successor. Any other root may be left over from a change of the CA.
std::vector<Certificate> WatchedAuthorities(const ParsedFiles& files) {
  const std::vector<Certificate>& all = files.authorities;
  std::vector<Certificate> watched;
  for (const Certificate& sent : files.chain) {
    const std::vector<Certificate> path = PathFrom(sent, all);
    watched.insert(watched.end(), path.begin() + 1, path.end());
  }
  for (const Certificate& authority : all) {
    const auto succeeds = [&](const Certificate& other) {
      return X509_subject_name_cmp(authority.get(), other.get()) == 0 &&
             ExpiresBefore(authority, other);
    };
    if (IsSelfSigned(authority) || std::any_of(all.begin(), all.end(), succeeds)) continue;
    const std::vector<Certificate> path = PathFrom(authority, all);
    watched.insert(watched.end(), path.begin(), path.end());
  }
  if (watched.empty() && !all.empty())
    watched.push_back(*std::max_element(all.begin(), all.end(), ExpiresBefore));
  return watched;
}

void NoteExpiries(const TlsOptions& options, const ParsedFiles& files, TlsContexts& contexts) {
  Certificate first = *std::min_element(files.own.begin(), files.own.end(), ExpiresBefore);
  contexts.certificate_expiry = ExpiryOf(*first);
  if (const std::vector<Certificate> watched = WatchedAuthorities(files); !watched.empty()) {
    const Certificate& authority = *std::min_element(watched.begin(), watched.end(), ExpiresBefore);
    contexts.ca_expiry = ExpiryOf(*authority);
    if (ExpiresBefore(authority, first)) first = authority;
  }
  contexts.first_to_expire = DescribeCertificate(options, files, first);
}

}  // namespace

absl::StatusOr<TlsContexts> MakeTlsContexts(const TlsOptions& options, const TlsPem& files) {
  VARVE_ASSIGN_OR_RETURN(const ParsedFiles parsed, ParseFiles(options, files));
  if (!options.peer_host.empty()) VARVE_RETURN_IF_ERROR(CheckForPeers(options, parsed));
  VARVE_ASSIGN_OR_RETURN(const UserRules rules,
                         UserRules::Parse(options.user_rules, options.rules_setting));
  TlsContexts contexts;
  for (size_t port = 0; port < contexts.by_port.size(); ++port) {
    VARVE_ASSIGN_OR_RETURN(contexts.by_port[port],
                           MakeContext(options, rules, parsed, static_cast<TlsPort>(port)));
  }
  contexts.pem = std::make_shared<const TlsPem>(
      TlsPem{ToPem(parsed.chain), ToPem(parsed.key), ToTrustedPem(parsed.authorities)});
  NoteExpiries(options, parsed, contexts);
  contexts.validity = CheckDates(options, parsed);
  return contexts;
}

const NamingPolicy& NamingPolicyOf(const SSL* session) {
  return *static_cast<NamingPolicy*>(
      SSL_CTX_get_ex_data(SSL_get_SSL_CTX(session), NamingPolicyIndex()));
}

std::string_view BrokerUnitOf(const SSL* session) { return NamingPolicyOf(session).broker_unit; }

}  // namespace varve::server
