#include "server/process/peer_guard.h"

#include <pthread.h>

#include <chrono>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/credentials/password_file.h"
#include "server/broker/broker.h"
#include "server/cluster/catalogue.h"
#include "server/config/config.h"
#include "server/process/logging.h"
#include "server/security/broker_security.h"
#include "server/security/crypto.h"
#include "server/security/scram.h"
#include "server/security/security_changes.h"

namespace varve::server {
namespace {

constexpr std::chrono::milliseconds kPeerGuardInterval{250};
constexpr size_t kMinPeerSecretBytes = 16;
constexpr std::string_view kPeerSecretFile = "peer-secret";
constexpr std::string_view kProofsRequiredLine = "\nrequired\n";

absl::StatusOr<std::string> ReadJoinSecret(FileSystem& files, const std::string& path,
                                           bool is_password) {
  const std::string setting =
      StrCat(is_password ? "security.admin_password_file " : "peer.secret_file ", QuoteText(path));
  const absl::StatusOr<std::string> text = ReadWholeFile(files, path, kMaxPasswordFileBytes);
  if (!text.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, setting,
                     " cannot be read: ", MessageOf(text.status()));
  const absl::StatusOr<PasswordFile> file = ParsePasswordFile(*text);
  if (!file.ok())
    return MakeError(Reason::CONFIG_FILE_INVALID, "the ", is_password ? "password" : "secret",
                     " from ", setting, " ", MessageOf(file.status()));
  if (!is_password && file->password.size() < kMinPeerSecretBytes)
    return MakeError(Reason::CONFIG_FILE_INVALID, "the secret from ", setting, " has fewer than ",
                     kMinPeerSecretBytes, " characters; make one with 'openssl rand -hex 32'");
  return file->password;
}

// A password that was replaced or removed must not go on admitting brokers.
bool AdministersWith(const SecurityData& data, const std::string& password) {
  if (data.CountSuperUsers() == 0) return true;
  const UserValue* admin = data.FindUser("admin");
  return admin != nullptr && admin->super_user() && IsPasswordOf(*admin, password);
}

// Every cluster gets its secret before it needs one, so a broker that is down while the cluster is
// secured can come back. Only the controller's proposal counts.
void ProposeClusterSecret(Broker& broker) {
  broker.partitions().ShardOf(kMetadataGroup).Post([&broker] {
    SecurityChange change;
    change.set_secret(SecretRandomBytes(32));
    if (Controller* controller = broker.controller())
      controller->ChangeSecurity({change.SerializeAsString()}, [](const auto&) {});
  });
}

void LogRefusedPeer(const std::string& host) {
  static LineBudget budget({.burst = 5, .interval = 60 * kSecond});
  if (const std::optional<uint64_t> omitted = budget.Take(RealClock().Now()))
    Log(LogLevel::kWarn, "peers", "refused a broker that did not prove the cluster's secret",
        {{"address", host}, {"omitted", *omitted}});
}

}  // namespace

PeerGuard::PeerGuard(const Config& config, FileSystem& files)
    : files_(files),
      data_dir_(config.Text("data_dir")),
      joins_by_password_(config.Text("peer.secret_file").empty()),
      join_path_(
          config.Text(joins_by_password_ ? "security.admin_password_file" : "peer.secret_file")),
      secrets_(RealClock(), LogRefusedPeer) {}

absl::Status PeerGuard::CheckFiles(const Config& config, FileSystem& files) {
  const std::string& path = config.Text("peer.secret_file");
  if (path.empty()) return absl::OkStatus();
  return ReadJoinSecret(files, path, /*is_password=*/false).status();
}

absl::StatusOr<std::unique_ptr<PeerGuard>> PeerGuard::Open(const Config& config,
                                                           FileSystem& files) {
  std::unique_ptr<PeerGuard> guard(new PeerGuard(config, files));
  VARVE_RETURN_IF_ERROR(guard->Load());
  return guard;
}

// The metadata replaces a file that is damaged. In an empty directory the file is a copy, or is
// left from another cluster, so it is only offered.
absl::Status PeerGuard::Load() {
  if (!join_path_.empty()) {
    VARVE_ASSIGN_OR_RETURN(join_secret_, ReadJoinSecret(files_, join_path_, joins_by_password_));
  }
  saved_ = ReadWholeFile(files_, JoinPath(data_dir_, kPeerSecretFile), kMaxPasswordFileBytes)
               .value_or("");
  const std::string kept = ParsePasswordFile(saved_).value_or(PasswordFile()).password;
  const auto glance = storage::GlanceAtDirectory(files_, data_dir_);
  if (kept.empty() || (glance.ok() && glance->empty)) {
    secrets_.SetOfferedSecrets({kept, join_secret_});
    return absl::OkStatus();
  }
  cluster_secret_ = kept;
  secrets_.SetClusterSecret(kept);
  secrets_.SetRequired(saved_.ends_with(kProofsRequiredLine));
  return absl::OkStatus();
}

void PeerGuard::CloseNewCluster() {
  if (!join_path_.empty()) secrets_.SetRequired(true);
}

void PeerGuard::Start(Broker& broker, bool founder) {
  thread_ = std::jthread(
      [this, &broker, founder](const std::stop_token& stop) { Run(stop, broker, founder); });
}

void PeerGuard::Stop() { thread_ = {}; }

void PeerGuard::Run(const std::stop_token& stop, Broker& broker, bool founder) {
  ::pthread_setname_np(::pthread_self(), "peer-guard");
  const std::unique_ptr<Registration> watch = broker.security().Watch([this] {
    const std::lock_guard lock(mutex_);
    users_changed_ = true;
    wake_.notify_one();
  });
  while (!stop.stop_requested()) {
    ReviewClusterSecret(broker);
    ReviewJoinSecret(broker, founder);
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, stop, kPeerGuardInterval,
                   [this] { return std::exchange(users_changed_, false); });
  }
  ReviewClusterSecret(broker);
}

void PeerGuard::ReviewClusterSecret(Broker& broker) {
  BrokerSecurity& security = broker.security();
  // Until then the metadata may show an earlier state, which must not open the port.
  const bool current = security.store().open();
  const auto [seed, has_super_user] = security.store().Read(
      [](const SecurityData& data) { return std::pair(data.secret, data.CountSuperUsers() > 0); });
  if (!seed.empty()) {
    // The seed is the data here, because logins show what it gives as a key (DecoyVerifier).
    std::string secret = ToBase64(Hmac(ScramMechanism::kSha256, "varve peer secret", seed));
    if (std::exchange(cluster_secret_, secret) != secret) secrets_.SetClusterSecret(secret);
  }
  // Below this level, brokers that cannot prove anything may be members.
  const bool provable = broker.catalogue().feature_level() >= kFeatureLevel13;
  const bool needed = provable && (has_super_user || !join_path_.empty() ||
                                   security.RequiresLogin({.external = true}));
  if (needed ? !seed.empty() : current) secrets_.SetRequired(needed);
  if (!provable) return;
  if (seed.empty()) return ProposeClusterSecret(broker);
  Save();
  if (std::exchange(announced_, secrets_.required()) != secrets_.required())
    Log(LogLevel::kInfo, "peers",
        announced_ ? "other brokers must prove a certificate or the cluster's secret"
                   : "other brokers need no secret any more, because the cluster needs no logins");
}

// A file that cannot be read at the moment keeps its last secret.
void PeerGuard::ReviewJoinSecret(Broker& broker, bool founder) {
  if (!join_path_.empty()) {
    const auto read = ReadJoinSecret(files_, join_path_, joins_by_password_);
    if (read.ok() && std::exchange(join_secret_, *read) != *read) checked_revision_ = 0;
  }
  const SecurityStore& store = broker.security().store();
  const bool is_password = joins_by_password_ && !join_path_.empty();
  if (is_password && !store.open() && !founder) return;
  const uint64_t revision = store.revision();
  if (std::exchange(checked_revision_, revision) == revision) return;
  const bool valid = !is_password || store.Read([this](const SecurityData& data) {
    return AdministersWith(data, join_secret_);
  });
  const std::string accepted = valid ? join_secret_ : "";
  if (std::exchange(accepted_, accepted) != accepted) secrets_.SetJoinSecret(accepted);
}

void PeerGuard::Save() {
  const std::string text =
      StrCat(cluster_secret_, secrets_.required() ? kProofsRequiredLine : "\n");
  if (text == saved_) return;
  const absl::Status status = ReplaceFile(files_, JoinPath(data_dir_, kPeerSecretFile), text);
  if (status.ok()) saved_ = text;
  if (!std::exchange(save_failed_, !status.ok()) && !status.ok())
    Log(LogLevel::kWarn, "peers", "the cluster's secret cannot be saved; trying again",
        {{"because", MessageOf(status)}});
}

}  // namespace varve::server
