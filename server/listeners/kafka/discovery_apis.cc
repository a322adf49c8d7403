// The Kafka APIs with which a client learns what the broker supports and where to send requests.
#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "server/api/broker_service.h"
#include "server/api/controller_call.h"
#include "server/kafka_protocol/wire/api_versions.h"
#include "server/kafka_protocol/wire/find_coordinator.h"
#include "server/listeners/kafka/api_table.h"
#include "server/listeners/kafka/client_redirect.h"
#include "server/listeners/kafka/endpoints.h"
#include "server/listeners/kafka/offset_commit_watch.h"

namespace varve::server::kafka {
namespace {

// KIP-511: letters and digits, with '-' and '.' allowed between them.
bool IsSoftwareLabel(std::string_view text) {
  const auto is_alnum = [](char c) { return absl::ascii_isalnum(static_cast<unsigned char>(c)); };
  return !text.empty() && is_alnum(text.front()) && is_alnum(text.back()) &&
         std::all_of(text.begin(), text.end(),
                     [&](char c) { return is_alnum(c) || c == '-' || c == '.'; });
}

void HandleApiVersions(const ApiTable& table, Call& call, const wire::ApiVersionsRequest& request) {
  wire::ApiVersionsResponse response;
  if (call.version() >= 3 && !(IsSoftwareLabel(request.client_software_name) &&
                               IsSoftwareLabel(request.client_software_version))) {
    response.error_code = ErrorCode::INVALID_REQUEST;
    return call.Respond(std::move(response));
  }
  for (const auto& [key, row] : table.rows())
    response.api_keys.push_back({key, row.min_version, row.max_version});
  call.ConnectionState<OffsetCommitWatch>()->NoteSoftware(request.client_software_name);
  for (const Feature& feature : table.features()) {
    // Clients older than version 4 fail on a feature whose minimum level is 0.
    if (call.version() >= 4)
      response.supported_features.push_back({feature.name, 0, feature.level});
    response.finalized_features.push_back({feature.name, feature.level, feature.level});
    // Levels never decrease, so their sum grows with every change, as clients require.
    response.finalized_features_epoch =
        std::max<int64_t>(response.finalized_features_epoch, 0) + feature.level;
  }
  call.Respond(std::move(response));
}

absl::StatusOr<NodeId> CoordinatorNode(const Call& call, int8_t key_type, std::string_view key) {
  if (key_type != 0 && key_type != 1)
    return MakeError(Reason::INVALID_REQUEST, "coordinator type ", int{key_type},
                     " is not supported, only groups (0) and transactions (1)");
  return call.services().topology.FindCoordinator(static_cast<CoordinatorType>(key_type), key);
}

absl::StatusOr<NodeId> AuthorizedCoordinator(const Call& call, int8_t key_type,
                                             std::string_view key) {
  if (key_type == 0 || key_type == 1)
    VARVE_RETURN_IF_ERROR(call.Authorize(
        {key_type == 0 ? Resource::Kind::kGroup : Resource::Kind::kTransactionalId, key}));
  return CoordinatorNode(call, key_type, key);
}

void RespondCoordinators(Call& call, const wire::FindCoordinatorRequest& request,
                         const absl::Status& admitted) {
  const Endpoints endpoints(call);
  wire::FindCoordinatorResponse response;
  for (const std::string& key : request.coordinator_keys) {
    auto& found = response.coordinators.emplace_back();
    found = {.key = key, .node_id = -1, .port = -1};
    const auto node = admitted.ok() ? AuthorizedCoordinator(call, request.key_type, key) : admitted;
    const auto endpoint = endpoints.reachable().find(node.value_or(NodeId{}));
    if (endpoint != endpoints.reachable().end()) {
      found.node_id = BrokerId(*node);
      found.host = endpoint->second.host;
      found.port = endpoint->second.port;
      continue;
    }
    const Reason reason = ReasonOf(node.status());
    found.error_code = reason == Reason::INVALID_REQUEST || reason == Reason::PERMISSION_DENIED
                           ? call.Error(node.status())
                           : ErrorCode::COORDINATOR_NOT_AVAILABLE;
    found.error_message = node.ok() ? StrCat("broker ", *node, " has no Kafka listener")
                                    : ErrorMessage(node.status());
  }
  const bool all_found = std::none_of(
      response.coordinators.begin(), response.coordinators.end(),
      [](const auto& one) { return one.error_code == ErrorCode::COORDINATOR_NOT_AVAILABLE; });
  call.ConnectionState<ClientRedirect>()->NoteCoordinator(call, endpoints, all_found);
  if (call.version() < 4) {
    const auto& only = response.coordinators.front();
    response.error_code = only.error_code;
    response.error_message = only.error_message;
    response.node_id = only.node_id;
    response.host = only.host;
    response.port = only.port;
  }
  call.Respond(std::move(response));
}

void HandleFindCoordinator(const CallPtr& call, wire::FindCoordinatorRequest request) {
  if (call->version() < 4) request.coordinator_keys = {request.key};
  if (request.key_type == static_cast<int8_t>(CoordinatorType::kTransaction))
    call->ConnectionState<OffsetCommitWatch>()->NoteTransactional();
  Topology& topology = call->services().topology;
  const absl::Status admitted = topology.Admit(call->Context());
  if (!admitted.ok() ||
      ReasonOf(CoordinatorNode(*call, request.key_type, "").status()) != Reason::UNKNOWN_TOPIC)
    return RespondCoordinators(*call, request, admitted);
  // The first request in a cluster creates the coordinators. Waiting spares the client a retry.
  const auto type = static_cast<CoordinatorType>(request.key_type);
  call->services().broker.CallController(
      call->Context(2 * kSecond), EnsureTopicCall(topology.CoordinatorTopic(type)),
      call->Then([call, request = std::move(request)](const auto& /*created*/) {
        RespondCoordinators(*call, request, absl::OkStatus());
      }));
}

}  // namespace

void AddDiscoveryApis(ApiTable& table) {
  table.Add<wire::ApiVersionsRequest>(
      0, 4, [&table](const CallPtr& call, const wire::ApiVersionsRequest& request) {
        HandleApiVersions(table, *call, request);
      });
  table.Add<wire::FindCoordinatorRequest>(0, 6, HandleFindCoordinator);
}

}  // namespace varve::server::kafka
