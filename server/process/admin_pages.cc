#include "server/process/admin_pages.h"

#include <nlohmann/json.hpp>

#include <chrono>
#include <future>
#include <map>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/units.h"
#include "server/listeners/http/metrics/metrics_page.h"
#include "server/partition/log/client_errors.h"
#include "server/process/metrics_source.h"
#include "server/process/replica_sync_probe.h"

namespace varve::server {
namespace {

HttpResponse Unavailable(std::string_view why) {
  return {.status = 503, .body = StrCat(why, "\n")};
}

HttpResponse Metrics(MetricsSource& source) {
  return {.content_type = kMetricsContentType, .body = RenderMetrics(source.Collect())};
}

HttpResponse Health(AdminView& view) {
  if (Broker* broker = view.broker.load(std::memory_order_acquire))
    if (const absl::Status health = broker->health(); !health.ok())
      return Unavailable(StrCat(InfoOf(ReasonOf(health)).name, ": ",
                                MessageOf(WithoutDirectories(health, broker->directory().path()))));
  return {.body = "ok\n"};
}

HttpResponse Ready(AdminView& view) {
  Broker* broker = view.broker.load(std::memory_order_acquire);
  if (view.draining.load(std::memory_order_acquire)) return Unavailable("draining");
  if (broker == nullptr || !broker->ready()) return Unavailable("starting");
  HttpResponse response = Health(view);
  if (const absl::Status why = broker->gate().CheckCurrent(); !why.ok() && response.status == 200)
    response = Unavailable(MessageOf(why));
  if (const std::string why = DescribeShortage(view); !why.empty() && response.status == 200)
    response = Unavailable(why);
  if (const std::string why = broker->partitions().clock_watch().Off(); !why.empty())
    response.body += StrCat("records are refused: ", why, "\n");
  if (const std::string why = broker->partitions().clock_watch().Check(); !why.empty())
    response.body += StrCat("deletion by age is paused: ", why, "\n");
  return response;
}

struct ReadyProbes {
  ReplicaSyncProbe in_sync{ReplicaSyncProbe::Question::kInSync};
  ReplicaSyncProbe caught_up{ReplicaSyncProbe::Question::kCaughtUp};
};

// Earlier releases ignore an unknown key, so one probe serves the chart with every image.
HttpResponse ReadyPage(AdminView& view, ReadyProbes& probes, const HttpQuery& query) {
  HttpResponse response = Ready(view);
  const auto replicas = query.find("replicas"), caught_up = query.find("caught-up");
  if (replicas != query.end() && replicas->second != "in-sync")
    return {.status = 400, .body = "the only value of replicas is in-sync\n"};
  if (caught_up != query.end() && caught_up->second != "true")
    return {.status = 400, .body = "the only value of caught-up is true\n"};
  if (response.status != 200) {
    probes.caught_up.Reset();
    return response;
  }
  Broker* broker = view.broker.load(std::memory_order_acquire);
  if (broker == nullptr) return Unavailable("draining");
  std::string problem;
  if (caught_up != query.end()) problem = probes.caught_up.FindProblem(*broker);
  if (replicas != query.end() && problem.empty()) problem = probes.in_sync.FindProblem(*broker);
  return problem.empty() ? response : Unavailable(problem);
}

struct FoldView {
  storage::FoldPosition position;
  uint64_t hash = 0;
};

// Position and hash of one moment: the fold may move between the two calls.
absl::StatusOr<std::optional<FoldView>> LookAtFold(storage::StateStore& store, GroupId group) {
  constexpr int kTries = 20;
  for (int i = 0; i < kTries; ++i) {
    VARVE_ASSIGN_OR_RETURN(const auto before, store.FindFold(group));
    if (!before) return std::nullopt;
    VARVE_ASSIGN_OR_RETURN(const uint64_t hash,
                           store.HashFold(group, storage::StateStore::Hashed::kContent));
    VARVE_ASSIGN_OR_RETURN(const auto after, store.FindFold(group));
    if (after && after->position == before->position && after->generation == before->generation)
      return FoldView{before->position, hash};
  }
  return MakeError(Reason::OVERLOADED, "the state machine changes faster than it can be hashed");
}

HttpResponse Fold(AdminView& view, const HttpQuery& query) {
  Broker* broker = view.broker.load(std::memory_order_acquire);
  if (broker == nullptr || !broker->ready()) return Unavailable("starting");
  uint64_t number = kMetadataGroup.value();
  if (const auto given = query.find("group"); given != query.end()) {
    const std::optional<uint64_t> parsed = units::ParseCount(given->second);
    if (!parsed) return {.status = 400, .body = "group is not a number\n"};
    number = *parsed;
  }
  const auto fold = LookAtFold(broker->state_store(), GroupId(number));
  if (!fold.ok()) return Unavailable(MessageOf(fold.status()));
  if (!*fold)
    return {.status = 404,
            .body = StrCat("group ", number, " has no state machine on this broker\n")};
  const nlohmann::ordered_json json = {
      {"group", number},
      {"applied", (*fold)->position.applied.value()},
      {"term", (*fold)->position.term.value()},
      // A text: not every reader keeps 64 bits of a number.
      {"hash", StrCat(absl::Hex((*fold)->hash, absl::kZeroPad16))}};
  return {.content_type = "application/json", .body = json.dump() + "\n"};
}

// The other brokers as this one sees them.
HttpResponse Peers(AdminView& view) {
  using Seen = std::pair<std::vector<raft::PeerState>, raft::PeerHubStats>;
  constexpr std::chrono::seconds kPatience{2};
  Broker* broker = view.broker.load(std::memory_order_acquire);
  if (broker == nullptr) return Unavailable("starting");
  if (broker->peers() == nullptr)
    return {.status = 404, .body = "this broker has no peers: peer.address is not set\n"};
  const auto promise = std::make_shared<std::promise<Seen>>();
  broker->peers()->hub().Describe([promise](auto states, const raft::PeerHubStats& stats) {
    promise->set_value({std::move(states), stats});
  });
  std::future<Seen> future = promise->get_future();
  if (future.wait_for(kPatience) != std::future_status::ready) return Unavailable("busy");
  const auto [states, stats] = future.get();
  const MonoTime now = RealClock().Now();
  nlohmann::ordered_json json = {{"node", broker->directory().identity().node.value()},
                                 {"peers", nlohmann::ordered_json::array()}};
  for (const raft::PeerState& peer : states) {
    nlohmann::ordered_json row = {{"node", peer.node.value()}, {"live", peer.live}};
    if (const auto known = broker->cluster_view().FindBroker(peer.node))
      row["address"] = known->peer_address;
    if (peer.last_heard) {
      row["silent_ms"] = (now - *peer.last_heard) / kMillisecond;
      row["process_epoch"] = peer.process_epoch;
      row["clock_ahead_ms"] = peer.clock_ahead_ms;
    }
    json["peers"].push_back(std::move(row));
  }
  json["packets_out"] = stats.packets_out;
  json["bytes_out"] = stats.bytes_out;
  json["messages_out"] = stats.messages_out;
  json["messages_dropped"] = stats.messages_dropped;
  json["packets_in"] = stats.packets_in;
  json["bytes_in"] = stats.bytes_in;
  json["packets_refused"] = stats.packets_refused;
  return {.content_type = "application/json", .body = json.dump() + "\n"};
}

}  // namespace

std::string DescribeShortage(const AdminView& view) {
  if (view.shortage != nullptr && view.shortage->waiting())
    return "storage waits for a file descriptor or for memory";
  return view.connections.WhyNotAccepting();
}

void AdminView::Ports::Set(const std::string& amqp_address, int http_port, int grpc_port,
                           const std::string& kafka_address) {
  amqp = ParseHostPort(amqp_address).value_or(HostPort{}).port;
  http = http_port;
  grpc = grpc_port;
  kafka = ParseHostPort(kafka_address).value_or(HostPort{}).port;
}

void DescribeProcess(const AdminView& view, BrokerSight* sight) {
  Broker* broker = view.broker.load(std::memory_order_acquire);
  if (broker == nullptr) return;
  if (!broker->ready())
    sight->not_ready = view.draining.load() ? "the broker is stopping" : "the broker is starting";
  const absl::StatusOr<SpaceInfo> space = view.files.Space(view.data_dir);
  if (!space.ok()) return;
  const auto log_bytes = [broker] {
    uint64_t bytes = 0;
    for (const storage::LogStats& log : broker->directory().log_stats()) bytes += log.bytes;
    return bytes;
  };
  JudgeDiskSpace(space->free_bytes, space->total_bytes, log_bytes, sight);
}

std::map<std::string, HttpHandler> AdminPages(AdminView& view) {
  return {
      {"/metrics", [source = std::make_shared<MetricsSource>(view)](
                       const HttpQuery&) { return Metrics(*source); }},
      {"/healthz", [&view](const HttpQuery&) { return Health(view); }},
      {"/readyz", [&view, probes = std::make_shared<ReadyProbes>()](
                      const HttpQuery& query) { return ReadyPage(view, *probes, query); }},
      {"/admin/fold", [&view](const HttpQuery& query) { return Fold(view, query); }},
      {"/admin/peers", [&view](const HttpQuery&) { return Peers(view); }},
  };
}

}  // namespace varve::server
