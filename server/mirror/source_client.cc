#include "server/mirror/source_client.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "common/base/text.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/kafka_protocol/wire/list_offsets.h"
#include "server/kafka_protocol/wire/metadata.h"

namespace varve::server::mirror {
namespace {

constexpr size_t kMaxSourceBrokers = 1'000;
// Kafka before 2.4 lists stale leader epochs throughout a reassignment (KAFKA-9212).
constexpr int16_t kReliableEpochsMetadataVersion = 9;
// Below this version, the broker delays a throttled response itself (KIP-219).
constexpr int16_t kClientThrottlesFetchVersion = 8;

absl::StatusOr<SourceMetadata> ReadSourceMetadata(const kafka::wire::MetadataResponse& response,
                                                  int16_t version) {
  SourceMetadata out{.cluster_id = EscapeText(response.cluster_id.value_or(""), 100)};
  std::map<int32_t, std::string> addresses;
  for (const auto& broker : response.brokers)
    addresses[broker.node_id] = FormatHostPort(EscapeText(broker.host, 255), broker.port);
  if (addresses.empty() || addresses.size() > kMaxSourceBrokers)
    return MakeError(Reason::SOURCE_FAILED, "the source lists ", addresses.size(), " brokers");
  for (const auto& [node, address] : addresses) out.brokers.push_back(address);
  for (const auto& topic : response.topics) {
    // A valid name stays as it is.
    const std::string name = EscapeText(topic.name.value_or(""), 300);
    const bool holds_offsets = name == "__consumer_offsets";
    out.has_offsets_topic = out.has_offsets_topic || holds_offsets;
    if (topic.is_internal || holds_offsets) continue;
    if (name.starts_with("__")) {
      out.left_out.push_back(name);
      continue;
    }
    SourceTopic& known = out.topics[name] = {topic.topic_id, topic.error_code, {}};
    known.partitions.resize(topic.partitions.size());
    for (const auto& partition : topic.partitions) {
      const auto number = static_cast<uint32_t>(partition.partition_index);
      if (number >= known.partitions.size() || !known.partitions[number].name.first.empty())
        return MakeError(Reason::SOURCE_FAILED, "the source misnumbers the partitions of ", name);
      const auto leader = addresses.find(partition.leader_id);
      known.partitions[number] = {
          {name, number},
          topic.topic_id,
          leader == addresses.end() ? "" : leader->second,
          version < kReliableEpochsMetadataVersion ? -1 : partition.leader_epoch};
    }
  }
  return out;
}

kafka::wire::FetchRequest FetchRequestFor(const std::vector<FetchFrom>& partitions,
                                          size_t max_bytes, Nanos max_wait) {
  kafka::wire::FetchRequest request;
  request.max_wait_ms = static_cast<int32_t>(max_wait / kMillisecond);
  request.min_bytes = 1;
  request.max_bytes = static_cast<int32_t>(max_bytes);
  request.isolation_level = 1;
  std::map<std::string_view, size_t> places;
  for (const auto& [route, offset, partition_bytes] : partitions) {
    const auto [place, fresh] = places.try_emplace(route.name.first, request.topics.size());
    if (fresh) request.topics.push_back({route.name.first, route.topic_id});
    auto& out = request.topics[place->second].partitions.emplace_back();
    out.partition = static_cast<int32_t>(route.name.second);
    out.current_leader_epoch = route.leader_epoch;
    out.fetch_offset = offset.value();
    out.partition_max_bytes = static_cast<int32_t>(std::min(max_bytes, partition_bytes));
  }
  return request;
}

FetchedPartition ReadFetchedPartition(const kafka::wire::FetchResponse::PartitionData& in,
                                      bool throttled) {
  FetchedPartition out{.error = in.error_code, .throttled = throttled};
  out.records.high_watermark = Offset(std::max<int64_t>(in.high_watermark, 0));
  out.log_start = Offset(std::max<int64_t>(in.log_start_offset, -1));
  out.last_stable =
      in.last_stable_offset < 0 ? out.records.high_watermark : Offset(in.last_stable_offset);
  if (!in.records.chunks.empty()) out.records.bytes = in.records.chunks.front();
  if (in.aborted_transactions)
    for (const auto& aborted : *in.aborted_transactions)
      out.records.aborted.push_back({aborted.first_offset, aborted.producer_id});
  return out;
}

void ReadListedOffsets(const kafka::wire::ListOffsetsResponse& response, SourceOffsets* out) {
  for (const auto& topic : response.topics) {
    for (const auto& partition : topic.partitions) {
      if (partition.error_code == kafka::ErrorCode::NONE && partition.offset >= 0) {
        out->offsets[{topic.name, partition.partition_index}] = Offset(partition.offset);
      } else {
        out->status.Update(MakeError(Reason::SOURCE_FAILED, "the source gave no offset for ",
                                     EscapeText(topic.name, 300), "/", partition.partition_index,
                                     ": ", DescribeSourceError(partition.error_code)));
      }
    }
  }
}

}  // namespace

SourceClient::SourceClient(const SourceParts& parts, std::vector<std::string> servers,
                           std::string credentials)
    : parts_(parts),
      servers_(std::move(servers)),
      credentials_(std::move(credentials)),
      candidates_(servers_) {}

int16_t SourceClient::NewestVersion(const kafka::ApiInfo& api) const {
  const auto offered = versions_.find(api.key);
  return offered == versions_.end() ? int16_t{-1} : offered->second.second;
}

AsyncOr<SourceLogin> SourceClient::LoadLogin() {
  if (credentials_.empty()) co_return SourceLogin();
  const Future<absl::StatusOr<SourceLogin>> loaded(parts_.runtime);
  parts_.blocking.Post([load = parts_.load_login, name = credentials_, done = loaded.Setter()] {
    done(load(name));
  });
  VARVE_CO_ASSIGN_OR_RETURN(SourceLogin login, co_await loaded);
  for (const std::string& server : servers_)
    if (std::ranges::count(login.servers, absl::AsciiStrToLower(server)) == 0)
      co_return MakeError(Reason::SOURCE_FAILED, "bootstrap.servers in ", credentials_,
                          ".properties does not list ", server);
  co_return login;
}

Async<absl::Status> SourceClient::TryCall(const std::string& address, const Exchange& exchange) {
  std::erase_if(idle_, [](const auto& one) { return !one.second->reusable(); });
  std::unique_ptr<SourceConnection> connection;
  if (auto idle = idle_.extract(address); !idle.empty()) connection = std::move(idle.mapped());
  if (connection == nullptr) {
    VARVE_CO_ASSIGN_OR_RETURN(const SourceLogin login, co_await LoadLogin());
    connection = std::make_unique<SourceConnection>(parts_);
    VARVE_CO_RETURN_IF_ERROR(co_await connection->Open(address, login));
  }
  VARVE_CO_RETURN_IF_ERROR(co_await connection->Call(exchange));
  versions_ = connection->versions();
  idle_.emplace(address, std::move(connection));
  co_return absl::OkStatus();
}

Async<absl::Status> SourceClient::Call(const std::string& address, const Exchange& exchange) {
  const absl::Status status = co_await TryCall(address, exchange);
  if (status.ok()) co_return status;
  idle_.erase(address);  // They have probably failed too.
  co_return MakeError(Reason::SOURCE_FAILED, "source broker ", address, ": ",
                      EscapeText(MessageOf(status), 500));
}

AsyncOr<SourceMetadata> SourceClient::Metadata(std::optional<std::vector<std::string>> topics) {
  kafka::wire::MetadataRequest request;
  request.allow_auto_topic_creation = false;
  if (topics) {
    request.topics.emplace();
    for (const std::string& name : *topics) request.topics->push_back({{}, name});
  }
  absl::Status failure;
  for (size_t left = candidates_.size(); left > 0; --left, ++preferred_) {
    const std::string address = candidates_[preferred_ % candidates_.size()];
    const auto response = co_await Ask(address, request, 4, 12);
    absl::StatusOr<SourceMetadata> metadata =
        response.ok()
            ? ReadSourceMetadata(*response, NewestVersion(kafka::wire::MetadataRequest::kApi))
            : response.status();
    failure.Update(metadata.status());
    if (!metadata.ok()) continue;
    answering_ = address;
    candidates_ = servers_;
    for (const std::string& broker : metadata->brokers)
      if (std::ranges::count(servers_, broker) == 0) candidates_.push_back(broker);
    co_return metadata;
  }
  co_return failure;
}

AsyncOr<kafka::wire::DescribeAclsResponse> SourceClient::AllAcls() {
  constexpr int8_t kAny = 1;
  kafka::wire::DescribeAclsRequest request;
  request.resource_type_filter = request.pattern_type_filter = request.operation =
      request.permission_type = kAny;
  return Ask(answering_, request, 1, 3);
}

Async<SourceOffsets> SourceClient::ListOffsets(std::vector<SourceRoute> routes, Bound bound) {
  SourceOffsets out;
  std::map<std::string, kafka::wire::ListOffsetsRequest> requests;
  std::ranges::sort(routes, {}, &SourceRoute::name);
  for (const SourceRoute& route : routes) {
    if (route.address.empty()) continue;
    kafka::wire::ListOffsetsRequest& request = requests[route.address];
    request.replica_id = -1;
    if (request.topics.empty() || request.topics.back().name != route.name.first)
      request.topics.push_back({route.name.first});
    request.topics.back().partitions.push_back(
        {static_cast<int32_t>(route.name.second), route.leader_epoch, static_cast<int64_t>(bound)});
  }
  std::vector<AsyncOr<kafka::wire::ListOffsetsResponse>> calls;
  calls.reserve(requests.size());
  for (auto& [address, request] : requests) calls.push_back(Ask(address, std::move(request), 1, 7));
  for (const auto& call : calls) {
    const auto response = co_await call;
    out.status.Update(response.status());
    if (response.ok()) ReadListedOffsets(*response, &out);
  }
  for (const SourceRoute& route : routes)
    if (out.status.ok() && !out.offsets.contains(route.name))
      out.status = MakeError(Reason::SOURCE_FAILED, route.name.first, "/", route.name.second,
                             " has no leader at the source");
  co_return out;
}

AsyncOr<FetchedPartitions> SourceClient::Fetch(std::vector<FetchFrom> partitions, size_t max_bytes,
                                               Nanos max_wait) {
  const kafka::wire::FetchRequest request = FetchRequestFor(partitions, max_bytes, max_wait);
  std::map<TopicId, std::string> names;
  for (const auto& topic : request.topics) names[topic.topic_id] = topic.topic;
  // From version 13 on, a topic is named by its id, so a recreated one cannot be mistaken for it.
  const int16_t newest = names.contains(TopicId{}) ? 12 : 13;
  const std::string& address = partitions.front().route.address;
  VARVE_CO_ASSIGN_OR_RETURN(const auto response, co_await Ask(address, request, 5, newest));
  if (response.error_code != kafka::ErrorCode::NONE)
    co_return MakeError(Reason::SOURCE_FAILED, "source broker ", address, " refused a fetch with ",
                        DescribeSourceError(response.error_code));
  FetchedPartitions out;
  for (const auto& topic : response.responses) {
    const std::string& name = topic.topic.empty() ? names[topic.topic_id] : topic.topic;
    for (const auto& partition : topic.partitions)
      out[{name, partition.partition_index}] =
          ReadFetchedPartition(partition, response.throttle_time_ms > 0);
  }
  // A broker that enforces a quota answers at once, and expects the client to pause.
  if (response.throttle_time_ms > 0 &&
      NewestVersion(kafka::wire::FetchRequest::kApi) >= kClientThrottlesFetchVersion)
    co_await Sleep(parts_.runtime,
                   std::min(response.throttle_time_ms * kMillisecond, 30 * kSecond));
  co_return out;
}

}  // namespace varve::server::mirror
