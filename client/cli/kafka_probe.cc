#include "client/cli/kafka_probe.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <future>
#include <map>
#include <memory>
#include <string_view>
#include <system_error>
#include <utility>

#include "common/base/condition.h"
#include "common/base/host_port.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

using ProbeDeadline = std::chrono::steady_clock::time_point;

bool AwaitSocket(int socket, int16_t events, ProbeDeadline deadline) {
  const auto left =
      std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now());
  pollfd wanted{socket, events, 0};
  return left.count() > 0 && ::poll(&wanted, 1, static_cast<int>(left.count())) > 0;
}

// Returns what went wrong, or nothing.
std::string AskApiVersions(int socket, const addrinfo& address, ProbeDeadline deadline) {
  // ApiVersions version 0 with the correlation id "varv" and no client id.
  constexpr std::string_view kRequest("\0\0\0\x0a\0\x12\0\0varv\xff\xff", 14);
  const auto last_error = [] { return std::generic_category().message(errno); };
  if (::connect(socket, address.ai_addr, address.ai_addrlen) != 0 && errno != EINPROGRESS)
    return last_error();
  if (!AwaitSocket(socket, POLLOUT, deadline)) return "the connection timed out";
  if (::send(socket, kRequest.data(), kRequest.size(), MSG_NOSIGNAL) < 0) return last_error();
  char header[8];
  for (size_t have = 0; have < sizeof header;) {
    if (!AwaitSocket(socket, POLLIN, deadline)) return "it accepts connections but does not answer";
    const ssize_t got = ::recv(socket, header + have, sizeof header - have, 0);
    if (got <= 0) return "it closed the connection";
    have += static_cast<size_t>(got);
  }
  return std::string_view(header + 4, 4) == "varv" ? "" : "it does not speak the Kafka protocol";
}

std::string ProbeKafka(const HostPort& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const std::string port = std::to_string(address.port);
  if (const int error = ::getaddrinfo(address.host.c_str(), port.c_str(), &hints, &found))
    return StrCat("the name does not resolve: ", ::gai_strerror(error));
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, ::freeaddrinfo);
  const ProbeDeadline deadline = std::chrono::steady_clock::now() + std::chrono::seconds(3);
  std::string problem = "this machine cannot open a socket for it";
  for (const addrinfo* each = found; each != nullptr && !problem.empty(); each = each->ai_next) {
    const int socket = ::socket(each->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (socket < 0) continue;
    problem = AskApiVersions(socket, *each, deadline);
    ::close(socket);
  }
  return problem;
}

Condition KafkaCondition(const BrokerStatus& broker, const std::string& problem) {
  const ConditionInfo& info = InfoOf(ConditionCode::kKafkaUnreachable);
  return {.code = std::string(info.name),
          .severity = std::string(NameOf(info.severity)),
          .cause = StrCat("node ", broker.node, " advertises ", broker.kafka_address,
                          " to Kafka clients: ", problem),
          .advice = std::string(info.advice),
          .node = broker.node};
}

}  // namespace

std::vector<std::string> ProbeKafkaAddresses(ClusterStatus& cluster) {
  std::vector<std::string> notes;
  std::map<std::string, uint32_t> owners;
  std::vector<std::pair<const BrokerStatus*, std::future<std::string>>> probes;
  for (const BrokerStatus& broker : cluster.brokers) {
    const auto kafka = ParseHostPort(broker.kafka_address);
    if (!broker.status.ok() || !kafka.ok()) continue;
    const auto grpc = ParseHostPort(broker.address);
    if (IsLoopback(kafka->host) && grpc.ok() && !IsLoopback(grpc->host)) {
      notes.push_back(StrCat("node ", broker.node,
                             " serves Kafka clients on its own machine only (",
                             broker.kafka_address, "); see the setting kafka.address"));
    } else if (const auto [owner, first] = owners.emplace(broker.kafka_address, broker.node);
               !first) {
      cluster.conditions.push_back(
          KafkaCondition(broker, StrCat("node ", owner->second, " has the same address")));
    } else {
      probes.emplace_back(&broker, std::async(std::launch::async, ProbeKafka, *kafka));
    }
  }
  for (auto& [broker, probe] : probes)
    if (const std::string problem = probe.get(); !problem.empty())
      cluster.conditions.push_back(KafkaCondition(*broker, problem));
  return notes;
}

}  // namespace varve::cli
