#include "server/net/tls/certificate_store.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <mutex>
#include <system_error>
#include <utility>

#include "common/base/error.h"
#include "server/net/listening_socket.h"
#include "server/net/tls/certificates.h"
#include "server/net/tls/tls_contexts.h"

namespace varve::server {
namespace {

constexpr size_t kMaxPemFileBytes = 1 << 20;
// Files that are replaced one after the other do not match for a moment. That is not reported.
constexpr int kReloadsBeforeReport = 3;
constexpr int kRefusalsLoggedPerSecond = 5;

absl::StatusOr<std::string> ReadPemFile(std::string_view setting, const std::string& path) {
  const auto fail = [&](std::string_view why) {
    return MakeError(Reason::CONFIG_FILE_INVALID, setting, " ", path, " cannot be read: ", why);
  };
  // Opening a named pipe must not wait for its writer.
  const UniqueFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  struct stat info {};
  if (!file.valid() || ::fstat(file.get(), &info) != 0)
    return fail(std::generic_category().message(errno));
  if (!S_ISREG(info.st_mode)) return fail("it is not a regular file");
  std::string contents;
  std::array<char, 8192> block;
  while (const ssize_t got = ::read(file.get(), block.data(), block.size())) {
    if (got < 0) return fail(std::generic_category().message(errno));
    contents.append(block.data(), static_cast<size_t>(got));
    if (contents.size() > kMaxPemFileBytes) return fail("it is larger than 1 MiB");
  }
  return contents;
}

absl::StatusOr<TlsPem> ReadPemFiles(const TlsOptions& options) {
  TlsPem files;
  VARVE_ASSIGN_OR_RETURN(files.certificate_chain,
                         ReadPemFile(options.cert_setting, options.cert_file));
  VARVE_ASSIGN_OR_RETURN(files.private_key, ReadPemFile(options.key_setting, options.key_file));
  if (options.ca_file.empty()) return files;
  VARVE_ASSIGN_OR_RETURN(files.ca, ReadPemFile(options.ca_setting, options.ca_file));
  return files;
}

// It compares contents and not time stamps, so it notices a swapped symbolic link as well.
class FileCertificateStore final : public CertificateStore {
 public:
  FileCertificateStore(TlsOptions options, Logger log, TlsPem files, TlsContexts contexts)
      : options_(std::move(options)),
        log_(std::move(log)),
        in_use_(std::move(files)),
        contexts_(std::move(contexts)) {}

  [[nodiscard]] const TlsOptions& options() const override { return options_; }
  [[nodiscard]] std::shared_ptr<SSL_CTX> Context(TlsPort port) const override {
    const std::lock_guard lock(mutex_);
    return contexts_.by_port[static_cast<size_t>(port)];
  }
  [[nodiscard]] std::shared_ptr<const TlsPem> Pem() const override {
    const std::lock_guard lock(mutex_);
    return contexts_.pem;
  }
  [[nodiscard]] TlsReport Report() const override {
    const std::lock_guard lock(mutex_);
    return {contexts_.certificate_expiry, contexts_.ca_expiry, reload_error_, reloads_, refusals_};
  }
  void NoteRefusal(std::string_view listener, std::string_view client,
                   std::string_view cause) override;
  void Reload() override;
  void ReloadNow() override;
  [[nodiscard]] ExpiringCertificate FirstToExpire() const override {
    const std::lock_guard lock(mutex_);
    return contexts_.first_to_expire;
  }

 private:
  absl::Status UseChangedFiles(bool known_complete);
  // Returns whether the error is another than before.
  bool SetReloadError(std::string_view error) {
    const std::lock_guard lock(mutex_);
    return std::exchange(reload_error_, std::string(error)) != error;
  }

  const TlsOptions options_;
  const Logger log_;
  // Only Reload and ReloadNow touch these three.
  TlsPem in_use_;
  TlsPem last_seen_;
  int failures_ = 0;  // in a row

  mutable std::mutex mutex_;  // guards the rest
  TlsContexts contexts_;
  std::string reload_error_;
  uint64_t reloads_ = 0;
  uint64_t refusals_ = 0;
  std::chrono::steady_clock::time_point log_period_end_;
  int logged_in_period_ = 0;
};

void FileCertificateStore::NoteRefusal(std::string_view listener, std::string_view client,
                                       std::string_view cause) {
  {
    const std::lock_guard lock(mutex_);
    ++refusals_;
    if (const auto now = std::chrono::steady_clock::now(); now >= log_period_end_) {
      log_period_end_ = now + std::chrono::seconds(1);
      logged_in_period_ = 0;
    }
    if (++logged_in_period_ > kRefusalsLoggedPerSecond) return;
  }
  log_(true, StrCat("the ", listener, " port refused a connection from ", client, ": ", cause));
}

absl::Status FileCertificateStore::UseChangedFiles(bool known_complete) {
  VARVE_ASSIGN_OR_RETURN(const TlsPem files, ReadPemFiles(options_));
  const bool settled = std::exchange(last_seen_, files) == files;
  if (files == in_use_) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(TlsContexts contexts, MakeTlsContexts(options_, files));
  VARVE_RETURN_IF_ERROR(contexts.validity);
  // A file that is still being written may be valid and yet lack its last certificates.
  if (!settled && !known_complete) return absl::OkStatus();
  in_use_ = files;
  const int64_t expiry = contexts.certificate_expiry;
  {
    const std::lock_guard lock(mutex_);
    std::swap(contexts_, contexts);
    ++reloads_;
  }
  log_(false,
       StrCat("reloaded the TLS files; the certificate expires on ", FormatUnixTime(expiry)));
  return absl::OkStatus();
}

void FileCertificateStore::Reload() {
  const absl::Status status = UseChangedFiles(/*known_complete=*/false);
  if (status.ok()) {
    failures_ = 0;
    if (SetReloadError("")) log_(false, "the TLS files are valid again");
  } else if (++failures_ >= kReloadsBeforeReport && SetReloadError(MessageOf(status))) {
    log_(true, StrCat(MessageOf(status), "; the previous TLS files stay in use"));
  }
}

void FileCertificateStore::ReloadNow() {
  const absl::Status status = UseChangedFiles(/*known_complete=*/true);
  if (status.ok()) {
    failures_ = 0;
    SetReloadError("");
    log_(false,
         "reload complete: the current TLS files are in use; changed settings need a restart");
  } else {
    SetReloadError(MessageOf(status));
    log_(true,
         StrCat("reload failed: ", MessageOf(status), "; the previous TLS files stay in use"));
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<CertificateStore>> CertificateStore::Open(TlsOptions options,
                                                                         Logger log) {
  VARVE_ASSIGN_OR_RETURN(TlsPem files, ReadPemFiles(options));
  VARVE_ASSIGN_OR_RETURN(TlsContexts contexts, MakeTlsContexts(options, files));
  // The broker starts all the same: its clock may be wrong, or a new file may be on its way.
  if (!contexts.validity.ok())
    log(true, StrCat(MessageOf(contexts.validity), ", so clients and brokers will refuse it"));
  return std::unique_ptr<CertificateStore>(std::make_unique<FileCertificateStore>(
      std::move(options), std::move(log), std::move(files), std::move(contexts)));
}

}  // namespace varve::server
