#include "client/net/client_tls.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <system_error>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/credentials/local_file.h"
#include "common/credentials/pem.h"
#include "common/credentials/system_authorities.h"

namespace varve::client {

struct TlsFileTexts {
  std::string ca;
  std::string certificate;
  std::string key;
  bool operator==(const TlsFileTexts&) const = default;
};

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

// Empty text leaves the choice to gRPC, which searches the same bundles and parses them only once.
// It has variables of its own, and does not know OpenSSL's.
absl::StatusOr<std::string> SystemPemForGrpc(const SystemAuthorities& system) {
  std::string pem;
  if (!system.overridden || std::getenv("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH") != nullptr ||
      std::getenv("GRPC_SYSTEM_SSL_ROOTS_DIR") != nullptr)
    return pem;
  for (const std::string& file : system.Files()) {
    // Like OpenSSL, it passes over a dangling link. A directory usually repeats the bundle.
    const std::string text = ReadPemFile("CA", file).value_or("");
    if (pem.find(text) == std::string::npos) pem += text + "\n";
  }
  if (!pem.empty()) return pem;
  return MakeError(Reason::INVALID_CONFIG, "SSL_CERT_FILE and SSL_CERT_DIR lead to no readable CA");
}

absl::StatusOr<std::vector<Certificate>> LoadAuthorities(const TlsFileTexts& files,
                                                         ClientTls& tls) {
  SSL_CTX_set_verify(tls.context.get(), SSL_VERIFY_PEER, nullptr);
  X509_STORE* store = SSL_CTX_get_cert_store(tls.context.get());
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  if (tls.ca_file.empty()) {
    const SystemAuthorities system = SystemAuthorities::Find();
    system.AddTo(store);
    VARVE_ASSIGN_OR_RETURN(tls.ca_pem, SystemPemForGrpc(system));
    return std::vector<Certificate>();
  }
  auto authorities = ParseCertificates(files.ca);
  if (!authorities.ok()) return BadPemFile("CA", tls.ca_file, MessageOf(authorities.status()));
  for (const Certificate& authority : *authorities) X509_STORE_add_cert(store, authority.get());
  tls.ca_pem = ToTrustedPem(*authorities);
  return authorities;
}

absl::Status LoadIdentity(const SecurityOptions& options, const TlsFileTexts& files,
                          const std::vector<Certificate>& authorities, ClientTls& tls) {
  const auto own = ParseCertificates(files.certificate);
  if (!own.ok()) return BadPemFile("certificate", options.tls_cert, MessageOf(own.status()));
  const auto key = ParsePrivateKey(files.key);
  if (!key.ok()) return BadPemFile("key", options.tls_key, MessageOf(key.status()));
  const std::vector<Certificate> chain = ChainToPresent(*key, *own, authorities);
  if (chain.empty()) {
    return BadPemFile("key", options.tls_key,
                      StrCat("does not match the certificate ", QuoteText(options.tls_cert)));
  }
  tls.certificate_pem = ToPem(chain);
  tls.key_pem = ToPem(*key);
  SSL_CTX* context = tls.context.get();
  bool usable = SSL_CTX_use_certificate(context, chain[0].get()) == 1 &&
                SSL_CTX_use_PrivateKey(context, key->get()) == 1;
  for (size_t i = 1; i < chain.size(); ++i)
    usable = usable && SSL_CTX_add1_chain_cert(context, chain[i].get()) == 1;
  if (usable) return absl::OkStatus();
  return BadPemFile("certificate", options.tls_cert, "has a key or signature that is too weak");
}

absl::StatusOr<std::shared_ptr<ClientTls>> MakeClientTls(const SecurityOptions& options,
                                                         const TlsFileTexts& files) {
  auto tls = std::make_shared<ClientTls>();
  tls->ca_file = options.tls_ca;
  tls->server_name = options.tls_server_name;
  tls->context = NewClientContext();
  if (tls->context == nullptr) return MakeError(Reason::INTERNAL, "OpenSSL cannot be initialized");
  VARVE_ASSIGN_OR_RETURN(const auto authorities, LoadAuthorities(files, *tls));
  if (!options.tls_cert.empty())
    VARVE_RETURN_IF_ERROR(LoadIdentity(options, files, authorities, *tls));
  return tls;
}

}  // namespace

// Remembers what the files held last. Thread-safe.
class TlsFileWatch {
 public:
  TlsFileWatch(SecurityOptions options, TlsFileTexts files)
      : options_(std::move(options)), seen_(std::move(files)) {
    std::error_code ignored;
    directory_ = std::filesystem::current_path(ignored);
  }

  // Files that are replaced one after the other do not match for a moment, so errors are ignored.
  std::shared_ptr<const ClientTls> Check() {
    const std::lock_guard lock(mutex_);
    const TlsFileTexts before = seen_;
    Reread(options_.tls_ca, seen_.ca);
    Reread(options_.tls_cert, seen_.certificate);
    Reread(options_.tls_key, seen_.key);
    if (seen_ == before) return renewed_;
    if (auto made = MakeClientTls(options_, seen_); made.ok()) renewed_ = *std::move(made);
    return renewed_;
  }

 private:
  // A pipe can be read only once.
  void Reread(const std::string& name, std::string& text) const {
    const std::filesystem::path path = directory_ / name;
    if (std::error_code ignored; !std::filesystem::is_regular_file(path, ignored)) return;
    if (auto read = ReadPemFile("TLS", path.string()); read.ok()) text = *std::move(read);
  }

  const SecurityOptions options_;
  std::filesystem::path directory_;  // The program may change its working directory later.
  std::mutex mutex_;
  TlsFileTexts seen_;
  std::shared_ptr<const ClientTls> renewed_;
};

absl::StatusOr<std::string> ReadPemFile(const std::string& what, const std::string& path) {
  // Errors quote the path, so a key that was given in its place must not get that far.
  if (path.find("-----BEGIN") != std::string::npos)
    return MakeError(Reason::INVALID_CONFIG, "the ", what, " must be a file name, not PEM text");
  absl::StatusOr<std::string> bytes = ReadLocalFile(path, kMaxPemFileBytes);
  if (bytes.ok()) return bytes;
  return BadPemFile(what, path, StrCat("cannot be read: ", MessageOf(bytes.status())));
}

absl::StatusOr<std::shared_ptr<const ClientTls>> ClientTls::Load(const SecurityOptions& options) {
  if (!options.UsesTls()) return std::shared_ptr<const ClientTls>();
  if (options.tls_cert.empty() != options.tls_key.empty())
    return MakeError(Reason::INVALID_CONFIG, "a client certificate and its key must both be given");
  TlsFileTexts files;
  if (!options.tls_ca.empty()) {
    VARVE_ASSIGN_OR_RETURN(files.ca, ReadPemFile("CA", options.tls_ca));
  }
  if (!options.tls_cert.empty()) {
    VARVE_ASSIGN_OR_RETURN(files.certificate, ReadPemFile("certificate", options.tls_cert));
    VARVE_ASSIGN_OR_RETURN(files.key, ReadPemFile("key", options.tls_key));
  }
  VARVE_ASSIGN_OR_RETURN(std::shared_ptr<ClientTls> tls, MakeClientTls(options, files));
  tls->watch = std::make_shared<TlsFileWatch>(options, std::move(files));
  return std::shared_ptr<const ClientTls>(std::move(tls));
}

std::shared_ptr<const ClientTls> ClientTls::Renewed() const {
  return watch == nullptr ? nullptr : watch->Check();
}

std::shared_ptr<const ClientTls> ClientTls::Unverified() {
  auto tls = std::make_shared<ClientTls>();
  tls->context = NewClientContext();
  return tls;
}

}  // namespace varve::client
