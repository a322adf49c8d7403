// LocalCluster: brokers of one cluster within this process, each on addresses that it keeps.
#ifndef VARVE_SERVER_TESTING_LOCAL_CLUSTER_H_
#define VARVE_SERVER_TESTING_LOCAL_CLUSTER_H_

#include <chrono>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/env/reserved_port.h"
#include "server/config/config.h"
#include "server/listeners/grpc/answer_faults.h"
#include "server/testing/local_broker.h"

namespace varve::server {

// Thread-safe. Brokers count from 1, as their nodes do.
class LocalCluster {
 public:
  // `directory` empty: a temporary one, removed at the end. `log_level` empty: no messages.
  static absl::StatusOr<std::unique_ptr<LocalCluster>> Start(int brokers, std::string directory,
                                                             const std::string& log_level);
  ~LocalCluster();

  [[nodiscard]] const std::vector<std::string>& addresses() const { return addresses_; }
  absl::Status StartBroker(int broker);
  // `abruptly`: as BrokerProcess has it.
  absl::Status StopBroker(int broker, bool abruptly = false);
  // What becomes of the next answers of all brokers.
  [[nodiscard]] AnswerFaults& faults() { return *faults_; }

 private:
  struct Member {
    ReservedPort client_port;
    ReservedPort peer_port;
    std::unique_ptr<LocalBroker> broker;  // null while it does not run
  };

  LocalCluster() = default;
  absl::Status OpenDirectory(std::string directory);
  absl::Status AddMembers(int brokers);
  [[nodiscard]] std::string DirectoryOf(size_t member) const;
  [[nodiscard]] absl::StatusOr<Config> ConfigOf(size_t member) const;
  [[nodiscard]] absl::Status CheckNumber(int broker) const;
  absl::Status StartAll();
  absl::Status Begin(size_t member);
  // Abandons the broker on failure.
  static absl::Status AwaitReady(Member& member, std::chrono::steady_clock::time_point deadline);

  const std::shared_ptr<AnswerFaults> faults_ = std::make_shared<AnswerFaults>();
  std::mutex mutex_;
  std::string directory_;
  bool temporary_ = false;
  std::vector<Member> members_;
  std::vector<std::string> addresses_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_TESTING_LOCAL_CLUSTER_H_
