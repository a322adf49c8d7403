#include "server/testing/local_cluster.h"

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <system_error>
#include <utility>

#include "common/base/error.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

constexpr int kMostBrokers = 5;
constexpr std::chrono::seconds kStartPatience{60};
constexpr std::string_view kSource = "the test cluster";

absl::StatusOr<Config> ResolveSettings(const std::map<std::string, std::string>& settings) {
  std::vector<GivenValue> values;
  values.reserve(settings.size());
  for (const auto& [key, text] : settings)
    values.push_back({FindSetting(key), text, std::string(kSource)});
  return Config::Resolve({std::move(values)});
}

}  // namespace

absl::StatusOr<std::unique_ptr<LocalCluster>> LocalCluster::Start(int brokers,
                                                                  std::string directory,
                                                                  const std::string& log_level) {
  if (brokers < 1 || brokers > kMostBrokers)
    return MakeError(Reason::INVALID_REQUEST, "a test cluster has 1 to ", kMostBrokers,
                     " brokers, not ", brokers);
  if (!log_level.empty() && !ResolveSettings({{"log.level", log_level}}).ok())
    return MakeError(Reason::INVALID_REQUEST, "log_level is \"", log_level, "\", allowed is ",
                     DescribeAllowed(*FindSetting("log.level")));
  ConfigureLogging("text", log_level.empty() ? "off" : log_level);
  std::unique_ptr<LocalCluster> cluster(new LocalCluster());
  VARVE_RETURN_IF_ERROR(cluster->OpenDirectory(std::move(directory)));
  const auto is_there = [&cluster](size_t member) {
    std::error_code ignored;
    return std::filesystem::exists(cluster->DirectoryOf(member), ignored);
  };
  const auto last = static_cast<size_t>(brokers) - 1;
  if (is_there(last + 1) || is_there(0) != is_there(last))
    return MakeError(Reason::INVALID_REQUEST, cluster->directory_, " has not the data of ", brokers,
                     " brokers");
  VARVE_RETURN_IF_ERROR(cluster->AddMembers(brokers));
  VARVE_RETURN_IF_ERROR(cluster->StartAll());
  return cluster;
}

LocalCluster::~LocalCluster() {
  for (Member& member : members_)
    if (member.broker != nullptr) member.broker->RequestStop();
  for (Member& member : members_)
    if (member.broker != nullptr && !member.broker->AwaitStopped().ok())
      LocalBroker::Abandon(std::move(member.broker));
  members_.clear();
  std::error_code ignored;
  if (temporary_) std::filesystem::remove_all(directory_, ignored);
}

absl::Status LocalCluster::OpenDirectory(std::string directory) {
  std::error_code error;
  if (!directory.empty()) {
    std::filesystem::create_directories(directory, error);
  } else {
    directory = std::filesystem::temp_directory_path(error) / "varve-testing-XXXXXX";
    if (!error && ::mkdtemp(directory.data()) == nullptr)
      error = std::error_code(errno, std::generic_category());
    temporary_ = !error;
  }
  directory_ = std::move(directory);
  if (!error) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "cannot create the directory ", directory_, ": ",
                   error.message());
}

absl::Status LocalCluster::AddMembers(int brokers) {
  for (int i = 0; i < brokers; ++i) {
    VARVE_ASSIGN_OR_RETURN(ReservedPort client_port, ReservedPort::Take());
    VARVE_ASSIGN_OR_RETURN(ReservedPort peer_port, ReservedPort::Take());
    addresses_.push_back(client_port.address());
    members_.push_back({std::move(client_port), std::move(peer_port)});
  }
  return absl::OkStatus();
}

std::string LocalCluster::DirectoryOf(size_t member) const {
  return StrCat(directory_, "/broker-", member + 1);
}

absl::StatusOr<Config> LocalCluster::ConfigOf(size_t member) const {
  std::map<std::string, std::string> settings = {
      {"data_dir", DirectoryOf(member)},
      {"node_id", StrCat(member + 1)},
      {"grpc.address", addresses_[member]},
      {"http.address", "127.0.0.1:0"},
      {"kafka.address", "off"},
      {"amqp.address", "off"},
      {"drain_timeout", "1s"},
      // Little of everything: a test has little data, and other tests run beside it.
      {"shards", "1"},
      {"journal.file_bytes", "8MiB"},
      {"storage.reserve_bytes", "1MiB"},
      {"storage.scrub_period", "0s"},
  };
  if (members_.size() > 1) {
    std::string nodes;
    for (size_t i = 0; i < members_.size(); ++i)
      nodes += StrCat(i == 0 ? "" : ", ", i + 1, "@", members_[i].peer_port.address());
    settings["peer.address"] = members_[member].peer_port.address();
    settings["bootstrap.nodes"] = nodes;
  }
  return ResolveSettings(settings);
}

absl::Status LocalCluster::CheckNumber(int broker) const {
  if (broker >= 1 && static_cast<size_t>(broker) <= members_.size()) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "there is no broker ", broker, ", they are 1 to ",
                   members_.size());
}

absl::Status LocalCluster::StartAll() {
  for (size_t i = 0; i < members_.size(); ++i) VARVE_RETURN_IF_ERROR(Begin(i));
  const auto deadline = std::chrono::steady_clock::now() + kStartPatience;
  absl::Status result;
  for (Member& member : members_)
    if (absl::Status status = AwaitReady(member, deadline); result.ok()) result = std::move(status);
  return result;
}

absl::Status LocalCluster::Begin(size_t member) {
  VARVE_ASSIGN_OR_RETURN(Config config, ConfigOf(member));
  members_[member].broker = std::make_unique<LocalBroker>(std::move(config), faults_);
  return absl::OkStatus();
}

absl::Status LocalCluster::AwaitReady(Member& member,
                                      std::chrono::steady_clock::time_point deadline) {
  absl::Status status = member.broker->AwaitReady(deadline);
  if (!status.ok()) LocalBroker::Abandon(std::move(member.broker));
  return status;
}

absl::Status LocalCluster::StartBroker(int broker) {
  std::lock_guard lock(mutex_);
  VARVE_RETURN_IF_ERROR(CheckNumber(broker));
  Member& member = members_[broker - 1];
  if (member.broker != nullptr) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(Begin(broker - 1));
  return AwaitReady(member, std::chrono::steady_clock::now() + kStartPatience);
}

absl::Status LocalCluster::StopBroker(int broker, bool abruptly) {
  std::lock_guard lock(mutex_);
  VARVE_RETURN_IF_ERROR(CheckNumber(broker));
  Member& member = members_[broker - 1];
  if (member.broker == nullptr) return absl::OkStatus();
  member.broker->RequestStop(abruptly);
  absl::Status status = member.broker->AwaitStopped();
  if (!status.ok()) LocalBroker::Abandon(std::move(member.broker));
  member.broker.reset();
  return status;
}

}  // namespace varve::server
