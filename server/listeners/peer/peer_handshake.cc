#include "server/listeners/peer/peer_handshake.h"

#include <optional>
#include <string>

#include "common/base/error.h"
#include "common/base/error_detail.h"

namespace varve::server {
namespace {

constexpr char kClusterKey[] = "varve-cluster";
constexpr char kPassKey[] = "varve-pass";

using Metadata = std::multimap<grpc::string_ref, grpc::string_ref>;

// Nothing when it is absent or there twice: then the two sides could read different ones.
std::optional<std::string_view> Find(const Metadata& metadata, const char* key) {
  const auto [first, last] = metadata.equal_range(key);
  if (first == last || std::next(first) != last) return std::nullopt;
  return std::string_view(first->second.data(), first->second.size());
}

absl::Status Missing(const char* key) {
  return MakeError(Reason::INVALID_REQUEST, "the connection's metadata has no valid ",
                   std::string_view(key));
}

}  // namespace

std::string_view NameOf(raft::Lane lane) {
  return lane == raft::Lane::kControl ? "control" : "bulk";
}

absl::Status CheckProtocolVersion(uint32_t version) {
  if (version == kPeerProtocolVersion) return absl::OkStatus();
  return MakeError(Reason::UNSUPPORTED_FEATURE, "version ", version,
                   " of the protocol between brokers; this one has ", kPeerProtocolVersion);
}

absl::Status CheckCallerDirectory(const PeerHandshake& handshake,
                                  const IsRetiredDirectory& is_retired) {
  if (!is_retired || !is_retired(handshake.from, handshake.directory)) return absl::OkStatus();
  return MakeError(Reason::PEER_REFUSED, "node ", handshake.to, " knows node ", handshake.from,
                   " with another data directory");
}

void WriteCallerCluster(ClusterId cluster, grpc::ClientContext* context) {
  if (!cluster.empty()) context->AddMetadata(kClusterKey, cluster.ToString());
}

void WriteCallPass(const std::string& pass, grpc::ClientContext* context) {
  if (!pass.empty()) context->AddMetadata(kPassKey, pass);
}

std::string_view ReadCallPass(const Metadata& metadata) {
  return Find(metadata, kPassKey).value_or("");
}

absl::Status PassDemand() {
  absl::Status demand =
      MakeError(Reason::STARTING, "the cluster admits only brokers that prove its secret");
  SetErrorDetail(kPassKey, "required", &demand);
  return demand;
}

bool IsPassDemand(const absl::Status& status) {
  return !status.ok() && !ErrorDetail(kPassKey, status).empty();
}

absl::Status CheckCallerCluster(const Metadata& metadata, ClusterId ours) {
  if (ours.empty() || metadata.count(kClusterKey) == 0) return absl::OkStatus();
  const auto named = Find(metadata, kClusterKey);
  ClusterId theirs;
  if (!named || !ClusterId::Parse(*named, &theirs) || theirs.empty()) return Missing(kClusterKey);
  return CheckCallerCluster(theirs, ours);
}

absl::Status CheckCallerCluster(ClusterId theirs, ClusterId ours) {
  if (ours.empty() || theirs.empty() || theirs == ours) return absl::OkStatus();
  return MakeError(Reason::FOREIGN_CLUSTER, "the caller belongs to cluster ", theirs.ToString(),
                   ", and this broker to ", ours.ToString());
}

}  // namespace varve::server
