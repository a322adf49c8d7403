#include "server/process/kafka_port.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/process/logging.h"

namespace varve::server {
namespace {

constexpr size_t kMaxKafkaThreads = 8;

// Returns null if the broker goes on without Kafka.
absl::StatusOr<std::unique_ptr<Acceptor>> BindKafka(
    const Config& config, const std::shared_ptr<ConnectionBudget>& budget) {
  AcceptorOptions options{.name = "kafka",
                          .address = config.Text("kafka.address"),
                          .budget = budget,
                          .unacknowledged_timeout = std::chrono::seconds(60)};
  absl::StatusOr<std::unique_ptr<Acceptor>> acceptor = Acceptor::Listen(options);
  if (acceptor.ok()) return acceptor;
  if (!config.IsDefault("kafka.address")) return AddContext(acceptor.status(), "kafka.address");
  // Clients reach a cluster's other brokers through the one that has the default port, and they
  // need every leader.
  const bool takes_free_port =
      !config.Text("peer.address").empty() && config.Text("kafka.advertise").empty();
  Log(LogLevel::kWarn, "kafka",
      StrCat(MessageOf(acceptor.status()), "; this broker ",
             takes_free_port ? "serves Kafka on a free port" : "does not serve Kafka",
             ". Set kafka.address to another port, or to off"));
  if (!takes_free_port) return nullptr;
  options.address = "127.0.0.1:0";
  return Acceptor::Listen(options);
}

std::string AdvertisedKafkaAddress(const Config& config, int port) {
  if (const std::string& given = config.Text("kafka.advertise"); !given.empty()) return given;
  const std::string host = config.Address("kafka.address").host;
  if (!IsWildcard(host)) return FormatHostPort(host, port);
  if (config.Text("advertise").empty()) return "";
  return FormatHostPort(config.Address("advertise").host, port);
}

}  // namespace

absl::StatusOr<KafkaPort> OpenKafkaPort(const Config& config, Services services, size_t shards,
                                        const std::shared_ptr<ConnectionBudget>& budget) {
  KafkaPort port;
  if (config.IsOff("kafka.address")) return port;
  VARVE_ASSIGN_OR_RETURN(std::unique_ptr<Acceptor> acceptor, BindKafka(config, budget));
  if (acceptor == nullptr) return port;
  port.address = FormatHostPort(config.Address("kafka.address").host, acceptor->port());
  port.advertised = AdvertisedKafkaAddress(config, acceptor->port());
  kafka::ListenerOptions options;
  options.advertised_address = port.advertised;
  options.handlers.auto_create_topics = config.Flag("kafka.auto_create_topics");
  options.handlers.auto_create_partitions =
      static_cast<uint32_t>(config.Number("kafka.auto_create_partitions"));
  options.threads = std::min(shards, kMaxKafkaThreads);
  options.idle_timeout = config.Number("kafka.idle_timeout");
  options.report = [](std::string_view client, std::string_view why) {
    Log(LogLevel::kWarn, "kafka", StrCat("closed a connection: ", why), {{"client", client}});
  };
  port.listener = kafka::Listener::Start(std::move(acceptor), services, std::move(options));
  return port;
}

}  // namespace varve::server
