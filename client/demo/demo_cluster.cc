#include "client/demo/demo_cluster.h"

#include <signal.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <utility>

#include "common/base/error.h"

namespace varve::demo {
namespace {

namespace fs = std::filesystem;

bool IsProgram(const fs::path& path) {
  return access(path.c_str(), X_OK) == 0 && fs::is_regular_file(path);
}

}  // namespace

std::string FindVarved() {
  std::error_code error;
  const fs::path self = fs::read_symlink("/proc/self/exe", error).parent_path();
  for (const char* place : {"varved", "../../server/varved"})
    if (const fs::path path = self / place; !error && IsProgram(path))
      return path.lexically_normal().string();
  const char* path = std::getenv("PATH");
  std::string rest = path == nullptr ? "" : path;
  while (!rest.empty()) {
    const size_t colon = rest.find(':');
    const fs::path program = fs::path(rest.substr(0, colon)) / "varved";
    if (IsProgram(program)) return program.string();
    rest = colon == std::string::npos ? "" : rest.substr(colon + 1);
  }
  return "";
}

std::string DemoCluster::MakeBrokers() {
  std::string seeds;
  for (size_t i = 0; i < kBrokers; ++i) {
    absl::StatusOr<ReservedPort> port = ReservedPort::Take();
    if (!port.ok()) return std::string(MessageOf(port.status()));
    seeds += (i == 0 ? "" : ", ") + std::to_string(i + 1) + "@" + port->address();
    peer_ports_.push_back(*std::move(port));
  }
  for (size_t i = 0; i < kBrokers; ++i) {
    const std::string node = std::to_string(i + 1);
    BrokerProcessOptions options;
    options.program = varved_;
    options.data_directory = directory_ + "/node" + node;
    options.log_file = directory_ + "/node" + node + ".log";
    options.extra_flags = {"--node_id=" + node, "--peer.address=" + peer_ports_[i].address(),
                           "--bootstrap.nodes=" + seeds};
    options.own_group = true;
    brokers_[i] = std::make_unique<BrokerProcess>(std::move(options));
  }
  return {};
}

std::string DemoCluster::Start() {
  if (std::string wrong = MakeBrokers(); !wrong.empty()) return wrong;
  for (auto& broker : brokers_)
    if (std::string wrong = broker->Launch(); !wrong.empty()) return wrong;
  for (auto& broker : brokers_)
    if (std::string wrong = broker->AwaitReady(std::chrono::seconds(60)); !wrong.empty())
      return wrong;
  return {};
}

void DemoCluster::Stop() {
  for (auto& broker : brokers_) broker->Signal(SIGTERM);
  for (auto& broker : brokers_) broker->Terminate(std::chrono::seconds(10));
}

std::string DemoCluster::addresses() const {
  std::string out;
  for (size_t i = 0; i < kBrokers; ++i) out += (i == 0 ? "" : ",") + address(i);
  return out;
}

std::string DemoCluster::amqp_addresses() const {
  std::string out;
  for (const auto& broker : brokers_) out += (out.empty() ? "" : ",") + broker->amqp_address();
  return out;
}

std::string DemoCluster::kafka_addresses() const {
  std::string out;
  for (const auto& broker : brokers_) out += (out.empty() ? "" : ",") + broker->kafka_address();
  return out;
}

}  // namespace varve::demo
