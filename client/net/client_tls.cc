#include "client/net/client_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <cerrno>
#include <cstdio>
#include <system_error>
#include <vector>

#include "client/net/openssl_handle.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr size_t kMaxPemFileBytes = 4 << 20;

absl::Status BadPemFile(std::string_view what, const std::string& path, std::string_view problem) {
  ERR_clear_error();
  return MakeError(Reason::INVALID_CONFIG, "the ", what, " file ", QuoteText(path), " ", problem);
}

std::shared_ptr<SSL_CTX> NewClientContext() {
  std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_client_method()), SSL_CTX_free);
  if (context != nullptr) SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION);
  return context;
}

std::vector<CertificateHandle> CertificatesIn(std::string_view pem) {
  std::vector<CertificateHandle> certificates;
  const BioHandle bio = BioOver(pem);
  while (CertificateHandle next = NextCertificate(bio.get()))
    certificates.push_back(std::move(next));
  ERR_clear_error();  // the end of the text counts as an error
  return certificates;
}

absl::Status LoadAuthorities(ClientTls& tls) {
  SSL_CTX_set_verify(tls.context.get(), SSL_VERIFY_PEER, nullptr);
  X509_STORE* store = SSL_CTX_get_cert_store(tls.context.get());
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  if (tls.ca_file.empty()) {
    SSL_CTX_set_default_verify_paths(tls.context.get());
    return absl::OkStatus();
  }
  VARVE_ASSIGN_OR_RETURN(tls.ca_pem, ReadPemFile("CA", tls.ca_file));
  const std::vector<CertificateHandle> authorities = CertificatesIn(tls.ca_pem);
  if (authorities.empty()) return BadPemFile("CA", tls.ca_file, "holds no PEM certificate");
  for (const CertificateHandle& authority : authorities)
    X509_STORE_add_cert(store, authority.get());
  return absl::OkStatus();
}

absl::Status LoadIdentity(const SecurityOptions& options, ClientTls& tls) {
  VARVE_ASSIGN_OR_RETURN(tls.certificate_pem, ReadPemFile("certificate", options.tls_cert));
  VARVE_ASSIGN_OR_RETURN(tls.key_pem, ReadPemFile("key", options.tls_key));
  const std::vector<CertificateHandle> chain = CertificatesIn(tls.certificate_pem);
  if (chain.empty()) return BadPemFile("certificate", options.tls_cert, "holds no PEM certificate");
  const KeyHandle key = NextPrivateKey(BioOver(tls.key_pem).get());
  if (key == nullptr) {
    return BadPemFile("key", options.tls_key,
                      tls.key_pem.find("ENCRYPTED") != std::string::npos
                          ? "is encrypted; decrypt it with 'openssl pkey'"
                          : "holds no PEM private key");
  }
  if (X509_check_private_key(chain[0].get(), key.get()) != 1) {
    return BadPemFile("key", options.tls_key,
                      StrCat("does not match the certificate ", QuoteText(options.tls_cert)));
  }
  SSL_CTX* context = tls.context.get();
  bool usable = SSL_CTX_use_certificate(context, chain[0].get()) == 1 &&
                SSL_CTX_use_PrivateKey(context, key.get()) == 1;
  for (size_t i = 1; i < chain.size(); ++i)
    usable = usable && SSL_CTX_add1_chain_cert(context, chain[i].get()) == 1;
  if (usable) return absl::OkStatus();
  return BadPemFile("certificate", options.tls_cert, "has a key or signature that is too weak");
}

}  // namespace

absl::StatusOr<std::string> ReadPemFile(const std::string& what, const std::string& path) {
  // Errors quote the path, so a key that was given in its place must not get that far.
  if (path.find("-----BEGIN") != std::string::npos)
    return MakeError(Reason::INVALID_CONFIG, "the ", what, " must be a file name, not PEM text");
  const auto unreadable = [&] {
    return BadPemFile(what, path,
                      StrCat("cannot be read: ", std::generic_category().message(errno)));
  };
  const auto close = [](FILE* open) { std::fclose(open); };
  const std::unique_ptr<FILE, decltype(close)> file(std::fopen(path.c_str(), "rbe"), close);
  if (file == nullptr) return unreadable();
  std::string text;
  char chunk[4096];
  while (const size_t got = std::fread(chunk, 1, sizeof chunk, file.get())) {
    text.append(chunk, got);
    if (text.size() > kMaxPemFileBytes) return BadPemFile(what, path, "is larger than 4 MiB");
  }
  if (std::ferror(file.get()) != 0) return unreadable();
  if (text.starts_with("\xef\xbb\xbf")) text.erase(0, 3);
  return text;
}

absl::StatusOr<std::shared_ptr<const ClientTls>> ClientTls::Load(const SecurityOptions& options) {
  if (!options.UsesTls()) return std::shared_ptr<const ClientTls>();
  if (options.tls_cert.empty() != options.tls_key.empty())
    return MakeError(Reason::INVALID_CONFIG, "a client certificate and its key must both be given");
  auto tls = std::make_shared<ClientTls>();
  tls->ca_file = options.tls_ca;
  tls->server_name = options.tls_server_name;
  tls->context = NewClientContext();
  if (tls->context == nullptr) return MakeError(Reason::INTERNAL, "OpenSSL cannot be initialized");
  VARVE_RETURN_IF_ERROR(LoadAuthorities(*tls));
  if (!options.tls_cert.empty()) VARVE_RETURN_IF_ERROR(LoadIdentity(options, *tls));
  return std::shared_ptr<const ClientTls>(std::move(tls));
}

std::shared_ptr<const ClientTls> ClientTls::Unverified() {
  auto tls = std::make_shared<ClientTls>();
  tls->context = NewClientContext();
  return tls;
}

}  // namespace varve::client
