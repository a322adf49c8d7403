#include "common/credentials/system_authorities.h"

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/x509.h>

#include <cstdlib>
#include <filesystem>
#include <span>
#include <system_error>

#include "absl/strings/str_split.h"

namespace varve {
namespace {

constexpr const char* kAuthorityBundles[] = {
    "/etc/ssl/certs/ca-certificates.crt",                 // Debian, Ubuntu, Alpine, Arch
    "/etc/pki/tls/certs/ca-bundle.crt",                   // RHEL, Fedora
    "/etc/ssl/ca-bundle.pem",                             // SUSE
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // Fedora without the older links
};
constexpr const char* kAuthorityDirectories[] = {"/etc/ssl/certs", "/etc/pki/tls/certs"};

bool PathExists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

std::string FirstExisting(std::span<const char* const> paths, const char* otherwise) {
  for (const char* path : paths)
    if (PathExists(path)) return path;
  return otherwise;
}

// The caller of a setuid program must not choose whom it trusts.
std::string VariableOr(const char* name, const std::string& otherwise) {
  const char* const value = OPENSSL_issetugid() != 0 ? nullptr : std::getenv(name);
  return value == nullptr || *value == '\0' ? otherwise : value;
}

// OpenSSL looks only at names such as 5ed36f99.0.
bool IsHashedName(const std::string& name) {
  constexpr size_t kDot = 8;
  return name.size() > kDot + 1 && name.find_first_not_of("0123456789abcdef") == kDot &&
         name[kDot] == '.' && name.find_last_not_of("0123456789") == kDot;
}

}  // namespace

SystemAuthorities SystemAuthorities::Find() {
  const std::string file = FirstExisting(kAuthorityBundles, X509_get_default_cert_file());
  const std::string directory = FirstExisting(kAuthorityDirectories, X509_get_default_cert_dir());
  SystemAuthorities found{VariableOr("SSL_CERT_FILE", file), VariableOr("SSL_CERT_DIR", directory)};
  found.overridden = found.bundle != file || found.directories != directory;
  if (!PathExists(found.bundle)) found.bundle.clear();
  return found;
}

void SystemAuthorities::AddTo(X509_STORE* store) const {
  if (!bundle.empty()) X509_STORE_load_file(store, bundle.c_str());
  X509_STORE_load_path(store, directories.c_str());
  ERR_clear_error();  // One place may be enough, and otherwise the handshake names the unknown CA.
}

std::vector<std::string> SystemAuthorities::Files() const {
  std::vector<std::string> files;
  if (!bundle.empty()) files.push_back(bundle);
  for (const absl::string_view directory : absl::StrSplit(directories, ':', absl::SkipEmpty())) {
    std::error_code error;
    for (std::filesystem::directory_iterator entry(std::string(directory), error), end;
         !error && entry != end; entry.increment(error)) {
      if (IsHashedName(entry->path().filename().string())) files.push_back(entry->path().string());
    }
  }
  return files;
}

}  // namespace varve
