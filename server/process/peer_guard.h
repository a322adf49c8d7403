// PeerGuard: keeps the secrets of the peer port in step with the metadata and with their files.
// docs/internals/peer_protocol.md, "Authentication".
#ifndef VARVE_SERVER_PROCESS_PEER_GUARD_H_
#define VARVE_SERVER_PROCESS_PEER_GUARD_H_

#include <condition_variable>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "absl/status/statusor.h"
#include "common/env/file_system.h"
#include "server/listeners/peer/peer_secrets.h"

namespace varve::server {

class Broker;
class Config;

// The cluster's secret comes from the metadata. The file peer-secret in the data directory repeats
// it, and says whether proofs are required, so both are known before the metadata is. They also
// outlast a quarantine of the directory. Its methods are for the thread that runs the process.
class PeerGuard {
 public:
  // CONFIG_FILE_INVALID if peer.secret_file cannot be read or holds too short a secret.
  static absl::Status CheckFiles(const Config& config, FileSystem& files);
  // Makes the same checks. `files` must outlive the result.
  static absl::StatusOr<std::unique_ptr<PeerGuard>> Open(const Config& config, FileSystem& files);

  [[nodiscard]] PeerSecrets& secrets() { return secrets_; }
  // Call it before this broker answers calls as the founder of a new cluster.
  void CloseNewCluster();
  // Follows the broker's metadata on a thread of its own. `founder`: the metadata begins here.
  void Start(Broker& broker, bool founder);
  // Must be called before the broker stops. Idempotent.
  void Stop();

 private:
  PeerGuard(const Config& config, FileSystem& files);
  absl::Status Load();
  void Run(const std::stop_token& stop, Broker& broker, bool founder);
  void ReviewClusterSecret(Broker& broker);
  void ReviewJoinSecret(Broker& broker, bool founder);
  void Save();

  FileSystem& files_;
  const std::string data_dir_;
  const bool joins_by_password_;  // The join secret is the administrator's password.
  const std::string join_path_;   // Empty without a join secret.
  PeerSecrets secrets_;

  // After Start, these belong to the thread.
  std::string cluster_secret_;
  std::string join_secret_;
  std::optional<std::string> accepted_;  // What PeerSecrets::SetJoinSecret was given.
  uint64_t checked_revision_ = 0;        // Of the users, when `accepted_` was decided.
  std::string saved_;                    // The text of the file peer-secret.
  bool announced_ = false;               // The log says that proofs are required.
  bool save_failed_ = false;

  std::mutex mutex_;
  std::condition_variable_any wake_;
  bool users_changed_ = false;  // Guarded by mutex_.
  std::jthread thread_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PEER_GUARD_H_
