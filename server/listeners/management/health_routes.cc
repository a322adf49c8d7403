// /api/health/checks and /api/aliveness-test
#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "absl/time/clock.h"
#include "common/base/units.h"
#include "common/pattern/pattern.h"
#include "server/listeners/management/nodes.h"
#include "varve/v1/cluster.pb.h"

namespace varve::server::management {
namespace {

HttpResponse CheckAnswer(std::string_view failure) {
  if (failure.empty()) return JsonAnswer({{"status", "ok"}});
  return JsonAnswer({{"status", "failed"}, {"reason", failure}}, 503);
}

template <bool kOnlyThis>
HttpResult CheckAlarms(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const std::vector<Json> nodes, DescribeNodes(*call.cluster, kOnlyThis));
  for (const Json& node : nodes)
    if (node.value("disk_free_alarm", false))
      return CheckAnswer(StrCat("the disk of ", node.value("name", ""), " is full"));
  return CheckAnswer("");
}

// A listing needs an answer from the leader of every queue.
HttpResult CheckQueueLeaders(ApiCall& call) {
  auto request = ListingOf<v1::ListQueuesRequest>(call.virtual_host());
  request.set_page_size(1);
  absl::Status listed = call.cluster->Perform(request);
  if (!listed.ok() && ErrorAnswer(listed).status != 503) return listed;
  return CheckAnswer(MessageOf(listed));
}

// All queues share the leaders, so the pattern changes nothing.
template <bool kOneHost>
HttpResult CheckLeadersOfPattern(ApiCall& call) {
  VARVE_RETURN_IF_ERROR(Pattern::Compile(call.names.back()).status());
  call.names.resize(kOneHost ? 1 : 0);
  return CheckQueueLeaders(call);
}

template <bool kWithRoom>
HttpResult CheckServing(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json self, DescribeReadiness(*call.cluster));
  if (!self.value("serving", false))
    return CheckAnswer("the broker is starting or stopping, or its disk has failed");
  return CheckAnswer(kWithRoom && self.value("connections_full", false)
                         ? "the broker has reached max_connections"
                         : "");
}

HttpResult CheckPort(ApiCall& call) {
  const std::optional<uint64_t> port = units::ParseCount(call.names[0]);
  if (!port) return MakeError(Reason::INVALID_REQUEST, "Invalid port");
  VARVE_ASSIGN_OR_RETURN(const Json self, DescribeReadiness(*call.cluster));
  Json ports = Json::array();
  for (const Json& listener : self.value("listeners", Json::array())) {
    if (listener["port"] == *port) return JsonAnswer({{"status", "ok"}, {"port", *port}});
    ports.push_back(listener["port"]);
  }
  return JsonAnswer({{"status", "failed"},
                     {"reason", "No active listener"},
                     {"missing", *port},
                     {"ports", ports}},
                    503);
}

std::string ListenerProtocol(absl::string_view given) {
  constexpr std::pair<std::string_view, std::string_view> kOtherNames[] = {
      {"amqp091", "amqp"},    {"amqp0.9.1", "amqp"},     {"amqp0-9-1", "amqp"},
      {"amqp0_9_1", "amqp"},  {"amqps", "amqp/ssl"},     {"http_api", "http"},
      {"management", "http"}, {"management_ui", "http"}, {"ui", "http"}};
  std::string name = absl::AsciiStrToLower(given);
  for (const auto& [other, protocol] : kOtherNames)
    if (name == other) return std::string(protocol);
  return name;
}

HttpResult CheckProtocols(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const Json self, DescribeReadiness(*call.cluster));
  std::set<std::string> served, missing;
  for (const Json& listener : self.value("listeners", Json::array()))
    served.insert(listener.value("protocol", ""));
  for (const absl::string_view wanted : absl::StrSplit(call.names[0], ','))
    if (!served.contains(ListenerProtocol(wanted))) missing.insert(ListenerProtocol(wanted));
  if (missing.empty()) return JsonAnswer({{"status", "ok"}, {"protocols", served}});
  return JsonAnswer({{"status", "failed"},
                     {"reason", "No active listener"},
                     {"missing", missing},
                     {"protocols", served}},
                    503);
}

HttpResult CheckCertificateExpiry(ApiCall& call) {
  constexpr uint64_t kMostUnits = 1'000'000;
  const std::map<std::string, int64_t> days = {
      {"days", 1}, {"weeks", 7}, {"months", 30}, {"years", 365}};
  const std::optional<uint64_t> count = units::ParseCount(call.names[0]);
  const auto unit = days.find(absl::AsciiStrToLower(call.names[1]));
  if (!count || *count > kMostUnits || unit == days.end())
    return MakeError(Reason::INVALID_REQUEST, "the time must be at most ", kMostUnits,
                     " days, weeks, months or years");
  VARVE_ASSIGN_OR_RETURN(const Json self, DescribeReadiness(*call.cluster));
  const int64_t until = absl::ToUnixSeconds(
      absl::Now() + absl::Hours(24 * unit->second * static_cast<int64_t>(*count)));
  return CheckAnswer(self.value("certificate_expiry", until) < until ? "Certificates expiring"
                                                                     : "");
}

bool NeedsNodeForQuorum(const v1::PartitionStatus& partition, uint32_t node) {
  int voters = 0, others = 0;
  bool votes = false;
  for (const v1::ReplicaStatus& replica : partition.replicas()) {
    if (replica.membership() != "voter") continue;
    ++voters;
    votes = votes || replica.node() == node;
    if (replica.node() != node && replica.in_sync()) ++others;
  }
  return votes && others <= voters / 2;
}

// Only the leader of a partition knows its replicas. A partition without one is critical too.
absl::StatusOr<bool> IsCriticalFor(Backend& cluster, const std::vector<uint32_t>& nodes,
                                   uint32_t self, const std::string& topic) {
  v1::DescribePartitionsRequest request;
  request.set_topic(topic);
  std::set<uint32_t> held, safe;
  for (const Backend::Answer& answer : cluster.CallBrokers(nodes, request)) {
    const auto reply = Backend::Parse<v1::DescribePartitionsReply>(answer);
    if (MeansSilentBroker(reply.status()) || ReasonOf(reply.status()) == Reason::UNKNOWN_TOPIC)
      continue;
    VARVE_RETURN_IF_ERROR(reply.status());
    for (const v1::PartitionStatus& partition : reply->partitions()) {
      if (reply->node() == self) held.insert(partition.partition());
      if (partition.role() == "leader" && !NeedsNodeForQuorum(partition, self))
        safe.insert(partition.partition());
    }
  }
  return !std::ranges::includes(safe, held);
}

HttpResult CheckQuorum(ApiCall& call) {
  VARVE_ASSIGN_OR_RETURN(const auto cluster, GetCluster(*call.cluster));
  if (cluster.brokers_size() <= 1)
    return JsonAnswer({{"status", "ok"}, {"reason", "single node cluster"}});
  std::vector<uint32_t> nodes;
  for (const v1::Broker& broker : cluster.brokers()) nodes.push_back(broker.node());
  for (const char* topic : {"@queues", "@routes"}) {
    VARVE_ASSIGN_OR_RETURN(const bool critical,
                           IsCriticalFor(*call.cluster, nodes, cluster.answering_node(), topic));
    if (critical)
      return CheckAnswer(
          "There are queues that would lose their quorum if the target node is shut down");
  }
  return CheckAnswer("");
}

constexpr Route kHealthRoutes[] = {
    {"GET", "aliveness-test/*", CheckQueueLeaders},
    {"GET", "healthchecks/node", CheckServing<false>},
    {"GET", "health/checks/alarms", CheckAlarms<false>},
    {"GET", "health/checks/local-alarms", CheckAlarms<true>},
    {"GET", "health/checks/below-node-connection-limit", CheckServing<true>},
    {"GET", "health/checks/certificate-expiration/*/*", CheckCertificateExpiry},
    {"GET", "health/checks/is-in-service", CheckServing<false>},
    {"GET", "health/checks/metadata-store/initialized", CheckServing<false>},
    {"GET", "health/checks/metadata-store/initialized/with-data", CheckServing<false>},
    {"GET", "health/checks/node-is-quorum-critical", CheckQuorum},
    {"GET", "health/checks/port-listener/*", CheckPort},
    {"GET", "health/checks/protocol-listener/*", CheckProtocols},
    {"GET", "health/checks/quorum-queues-without-elected-leaders/all-vhosts", CheckQueueLeaders},
    {"GET", "health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/*",
     CheckLeadersOfPattern<false>},
    {"GET", "health/checks/quorum-queues-without-elected-leaders/vhost/*", CheckQueueLeaders},
    {"GET", "health/checks/quorum-queues-without-elected-leaders/vhost/*/pattern/*",
     CheckLeadersOfPattern<true>},
    {"GET", "health/checks/ready-to-serve-clients", CheckServing<true>},
    {"GET", "health/checks/virtual-hosts", CheckQueueLeaders}};

}  // namespace

std::span<const Route> HealthRoutes() { return kHealthRoutes; }

}  // namespace varve::server::management
