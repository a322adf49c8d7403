#include "server/listeners/peer/peer_codec.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/error_outcome.h"
#include "server/listeners/grpc/convert/status_codec.h"

namespace varve::server {
namespace {

namespace pb = varve::internal::v1;

// What the reason says as well; all else is a detail of this error.
constexpr char kOutcome[] = "outcome";
constexpr char kRetryable[] = "retryable";
constexpr char kErrorInfoUrl[] = "type.googleapis.com/google.rpc.ErrorInfo";

template <class Tag>
std::string BytesOf(const Id128<Tag>& id) {
  return id.empty() ? std::string() : std::string(id.view());
}

// Empty stays empty.
template <class Tag>
absl::Status ReadId(const std::string& bytes, std::string_view field, Id128<Tag>* out) {
  if (bytes.empty() || out->Read(bytes)) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, field, " has ", bytes.size(), " bytes, not 16");
}

absl::Status ReadAddress(const std::string& text, std::string_view field, std::string* out) {
  if (text.size() > kMaxPeerAddressBytes)
    return MakeError(Reason::INVALID_REQUEST, field, " is longer than ", kMaxPeerAddressBytes,
                     " bytes");
  *out = text;
  return absl::OkStatus();
}

void WriteReplica(const ReplicaId& in, pb::Replica* out) {
  out->set_node(in.node.value());
  out->set_epoch(in.epoch.value());
}

void WriteLoadReport(const LoadReport& in, pb::LoadReport* out) {
  out->set_node(in.node.value());
  out->set_directory_id(BytesOf(in.directory));
  out->set_total_bytes(in.total_bytes);
  out->set_free_bytes(in.free_bytes);
  out->set_first(in.first);
  out->set_last(in.last);
  for (const ReplicaLoad& replica : in.replicas) {
    out->add_group_ids(replica.group.value());
    out->add_bytes(replica.bytes);
    out->add_traffic_bytes(replica.traffic_bytes);
    if (!replica.end) continue;
    pb::ReplicaEnd* end = out->add_ends();
    end->set_position(static_cast<uint32_t>(out->group_ids_size() - 1));
    end->set_epoch(replica.end->epoch.value());
    end->set_last_term(replica.end->last_term.value());
    end->set_last_index(replica.end->last_index.value());
    end->set_next_offset(replica.end->next_offset.value());
    end->set_suspect(replica.end->suspect);
    end->set_damaged(replica.end->damaged);
  }
}

absl::StatusOr<LoadReport> ReadLoadReport(const pb::LoadReport& in) {
  const int count = in.group_ids_size();
  if (count > static_cast<int>(kMaxReplicaLoads) || in.bytes_size() != count ||
      in.traffic_bytes_size() != count)
    return MakeError(Reason::INVALID_REQUEST, "the lists of a load report must have the same ",
                     "length, which is at most ", kMaxReplicaLoads);
  LoadReport out{NodeId(in.node()), {}, in.total_bytes(), in.free_bytes(), in.first(), in.last()};
  VARVE_RETURN_IF_ERROR(ReadId(in.directory_id(), "load.directory_id", &out.directory));
  for (int i = 0; i < count; ++i)
    out.replicas.push_back({GroupId(in.group_ids(i)), in.bytes(i), in.traffic_bytes(i)});
  for (const pb::ReplicaEnd& end : in.ends()) {
    if (end.position() >= out.replicas.size())
      return MakeError(Reason::INVALID_REQUEST, "a log end belongs to no replica of the report");
    out.replicas[end.position()].end =
        ReplicaEnd{ReplicaEpoch(end.epoch()), Term(end.last_term()), Index(end.last_index()),
                   Offset(end.next_offset()), end.suspect(),         end.damaged()};
  }
  return out;
}

void ToProto(const BrokerInfo& in, pb::Broker* out) {
  out->set_node(in.node.value());
  out->set_directory_id(BytesOf(in.directory));
  out->set_client_address(in.client_address);
  out->set_peer_address(in.peer_address);
  out->set_kafka_address(in.kafka_address);
  out->set_max_feature_level(in.max_feature_level);
  out->set_rack(in.rack);
  out->set_machine(in.machine);
  out->set_external_grpc_address(in.external.grpc);
  out->set_external_kafka_address(in.external.kafka);
}

absl::StatusOr<BrokerInfo> ReadBroker(const pb::Broker& in) {
  BrokerInfo out;
  if (in.node() == 0) return MakeError(Reason::INVALID_REQUEST, "broker.node is missing");
  out.node = NodeId(in.node());
  VARVE_RETURN_IF_ERROR(ReadId(in.directory_id(), "broker.directory_id", &out.directory));
  VARVE_RETURN_IF_ERROR(
      ReadAddress(in.client_address(), "broker.client_address", &out.client_address));
  VARVE_RETURN_IF_ERROR(ReadAddress(in.peer_address(), "broker.peer_address", &out.peer_address));
  VARVE_RETURN_IF_ERROR(
      ReadAddress(in.kafka_address(), "broker.kafka_address", &out.kafka_address));
  VARVE_RETURN_IF_ERROR(ReadAddress(in.rack(), "broker.rack", &out.rack));
  VARVE_RETURN_IF_ERROR(ReadAddress(in.machine(), "broker.machine", &out.machine));
  VARVE_RETURN_IF_ERROR(
      ReadAddress(in.external_grpc_address(), "broker.external_grpc_address", &out.external.grpc));
  VARVE_RETURN_IF_ERROR(ReadAddress(in.external_kafka_address(), "broker.external_kafka_address",
                                    &out.external.kafka));
  out.max_feature_level = std::max(in.max_feature_level(), kBaseFeatureLevel);
  return out;
}

template <class Brokers>
absl::Status ReadBrokers(const Brokers& in, std::vector<BrokerInfo>* out) {
  if (in.size() > kMaxPeerBrokers)
    return MakeError(Reason::INVALID_REQUEST, "brokers has ", in.size(), " items, at most ",
                     kMaxPeerBrokers, " are allowed");
  out->reserve(static_cast<size_t>(in.size()));
  for (const pb::Broker& broker : in) {
    VARVE_ASSIGN_OR_RETURN(BrokerInfo read, ReadBroker(broker));
    out->push_back(std::move(read));
  }
  return absl::OkStatus();
}

Reason ReasonFor(grpc::StatusCode code) {
  switch (code) {
    case grpc::StatusCode::UNAVAILABLE:
      return Reason::UNAVAILABLE;
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return Reason::DEADLINE_EXCEEDED;
    case grpc::StatusCode::CANCELLED:
      return Reason::CANCELLED;
    case grpc::StatusCode::RESOURCE_EXHAUSTED:
      return Reason::OVERLOADED;
    case grpc::StatusCode::UNIMPLEMENTED:
      return Reason::UNSUPPORTED_FEATURE;
    default:
      return Reason::INTERNAL;
  }
}

}  // namespace

void ToProto(const HelloRequest& in, pb::HelloRequest* out) {
  out->set_node(in.node.value());
  out->set_cluster_id(BytesOf(in.cluster));
}

absl::StatusOr<HelloRequest> FromProto(const pb::HelloRequest& in) {
  HelloRequest out;
  out.node = NodeId(in.node());
  VARVE_RETURN_IF_ERROR(ReadId(in.cluster_id(), "cluster_id", &out.cluster));
  return out;
}

void ToProto(const HelloReply& in, pb::HelloReply* out) {
  out->set_node(in.node.value());
  out->set_cluster_id(BytesOf(in.cluster));
  out->set_directory_id(BytesOf(in.directory));
  out->set_process_epoch(in.process_epoch);
  out->set_directory_empty(in.directory_empty);
  out->set_restore(in.restore);
  out->set_checks_directories(in.checks_directories);
  out->set_recovery_number(in.recovery_number);
  out->set_controller_node(in.controller.value());
  for (const BrokerInfo& broker : in.brokers) ToProto(broker, out->add_brokers());
}

absl::StatusOr<HelloReply> FromProto(const pb::HelloReply& in) {
  HelloReply out;
  out.node = NodeId(in.node());
  VARVE_RETURN_IF_ERROR(ReadId(in.cluster_id(), "cluster_id", &out.cluster));
  VARVE_RETURN_IF_ERROR(ReadId(in.directory_id(), "directory_id", &out.directory));
  out.process_epoch = in.process_epoch();
  out.directory_empty = in.directory_empty();
  out.restore = in.restore();
  out.checks_directories = in.checks_directories();
  out.recovery_number = in.recovery_number();
  out.controller = NodeId(in.controller_node());
  VARVE_RETURN_IF_ERROR(ReadBrokers(in.brokers(), &out.brokers));
  return out;
}

void ToProto(const JoinRequest& in, pb::JoinRequest* out) {
  ToProto(in.broker, out->mutable_broker());
  if (!in.metadata) return;
  pb::MetadataReplicaState* state = out->mutable_metadata();
  state->set_recovery_number(in.metadata->recovery_number);
  state->set_commit_index(in.metadata->commit_index.value());
  state->set_commit_term(in.metadata->commit_term.value());
  state->set_last_index(in.metadata->last_index.value());
  state->set_last_term(in.metadata->last_term.value());
}

absl::StatusOr<JoinRequest> FromProto(const pb::JoinRequest& in) {
  JoinRequest out;
  VARVE_ASSIGN_OR_RETURN(out.broker, ReadBroker(in.broker()));
  if (in.has_metadata()) {
    const pb::MetadataReplicaState& state = in.metadata();
    out.metadata = {state.recovery_number(), Index(state.commit_index()), Term(state.commit_term()),
                    Index(state.last_index()), Term(state.last_term())};
  }
  return out;
}

void ToProto(const JoinReply& in, pb::JoinReply* out) {
  out->set_cluster_id(BytesOf(in.cluster));
  out->set_metadata_epoch(in.metadata_epoch.value());
  out->set_metadata_commit(in.metadata_commit.value());
  out->set_recovery_number(in.recovery_number);
  for (const BrokerInfo& broker : in.brokers) ToProto(broker, out->add_brokers());
}

absl::StatusOr<JoinReply> FromProto(const pb::JoinReply& in) {
  JoinReply out;
  VARVE_RETURN_IF_ERROR(ReadId(in.cluster_id(), "cluster_id", &out.cluster));
  out.metadata_epoch = ReplicaEpoch(in.metadata_epoch());
  out.metadata_commit = Index(in.metadata_commit());
  out.recovery_number = in.recovery_number();
  VARVE_RETURN_IF_ERROR(ReadBrokers(in.brokers(), &out.brokers));
  return out;
}

void ToProto(const ReportRequest& in, pb::ReportRequest* out) {
  for (const ReplicaReport& report : in.reports) {
    pb::ReplicaReport* to = out->add_reports();
    to->set_kind(static_cast<pb::ReplicaReport::Kind>(report.kind));
    to->set_group_id(report.group.value());
    for (const ReplicaId& replica : report.replicas) WriteReplica(replica, to->add_replicas());
  }
  if (in.load) WriteLoadReport(*in.load, out->mutable_load());
}

absl::StatusOr<ReportRequest> FromProto(const pb::ReportRequest& in) {
  if (in.reports_size() > kMaxPeerReports)
    return MakeError(Reason::INVALID_REQUEST, "reports has ", in.reports_size(), " items, at most ",
                     kMaxPeerReports, " are allowed");
  ReportRequest out;
  out.reports.reserve(static_cast<size_t>(in.reports_size()));
  for (const pb::ReplicaReport& report : in.reports()) {
    if (report.kind() < pb::ReplicaReport::KIND_GOAL_REACHED ||
        report.kind() > pb::ReplicaReport::KIND_REMOVED)
      return MakeError(Reason::INVALID_REQUEST, "reports.kind is ", static_cast<int>(report.kind()),
                       ", which this broker does not know");
    if (report.replicas_size() < 1 || report.replicas_size() > kMaxReportedReplicas)
      return MakeError(Reason::INVALID_REQUEST, "reports.replicas has ", report.replicas_size(),
                       " items; it must have 1 to ", kMaxReportedReplicas);
    if (report.group_id() == 0)
      return MakeError(Reason::INVALID_REQUEST, "a report's group_id must be given");
    ReplicaReport& read = out.reports.emplace_back();
    read.kind = static_cast<ReplicaReport::Kind>(report.kind());
    read.group = GroupId(report.group_id());
    for (const pb::Replica& replica : report.replicas()) {
      if (replica.node() == 0 || replica.epoch() == 0)
        return MakeError(Reason::INVALID_REQUEST,
                         "a reported replica's node and epoch must be given");
      read.replicas.push_back({NodeId(replica.node()), ReplicaEpoch(replica.epoch())});
    }
  }
  if (in.has_load()) {
    VARVE_ASSIGN_OR_RETURN(out.load, ReadLoadReport(in.load()));
  }
  return out;
}

void ToProto(const ReportReply& in, pb::ReportReply* out) {
  out->set_wants_all_loads(in.wants_all_loads);
}
absl::StatusOr<ReportReply> FromProto(const pb::ReportReply& in) {
  return ReportReply{in.wants_all_loads()};
}

void ToProto(const TransferRequest& in, pb::TransferRequest* out) {
  out->set_group_id(in.group.value());
  out->set_to_node(in.to.value());
  out->set_requester(static_cast<uint32_t>(in.requester));
}

absl::StatusOr<TransferRequest> FromProto(const pb::TransferRequest& in) {
  if (in.group_id() == 0 || in.to_node() == 0)
    return MakeError(Reason::INVALID_REQUEST, "group_id and to_node must be given");
  TransferRequest out{GroupId(in.group_id()), NodeId(in.to_node())};
  if (in.requester() <= static_cast<uint32_t>(TransferRequest::Requester::kOperator))
    out.requester = static_cast<TransferRequest::Requester>(in.requester());
  return out;
}

void ToProto(const TransferReply& /*in*/, pb::TransferReply* /*out*/) {}
absl::StatusOr<TransferReply> FromProto(const pb::TransferReply& /*in*/) { return TransferReply{}; }

void ToProto(const ProducerIdsRequest& /*in*/, pb::ProducerIdsRequest* /*out*/) {}
absl::StatusOr<ProducerIdsRequest> FromProto(const pb::ProducerIdsRequest& /*in*/) {
  return ProducerIdsRequest{};
}
void ToProto(const ProducerIdBlock& in, pb::ProducerIdsReply* out) {
  out->set_first(in.first);
  out->set_end(in.end);
}
absl::StatusOr<ProducerIdBlock> FromProto(const pb::ProducerIdsReply& in) {
  if (in.first() < 0 || in.end() <= in.first())
    return MakeError(Reason::INVALID_REQUEST, "producer ids ", in.first(), " to ", in.end(),
                     " are none");
  return ProducerIdBlock{in.first(), in.end()};
}

void ToProto(const CheckLossRequest& in, pb::CheckLossRequest* out) {
  out->set_node(in.node.value());
  out->set_cluster_id(BytesOf(in.cluster));
  out->set_directory_id(BytesOf(in.directory));
}

absl::StatusOr<CheckLossRequest> FromProto(const pb::CheckLossRequest& in) {
  CheckLossRequest out;
  out.node = NodeId(in.node());
  VARVE_RETURN_IF_ERROR(ReadId(in.cluster_id(), "cluster_id", &out.cluster));
  VARVE_RETURN_IF_ERROR(ReadId(in.directory_id(), "directory_id", &out.directory));
  if (out.node == NodeId{} || out.cluster.empty() || out.directory.empty())
    return MakeError(Reason::INVALID_REQUEST, "node, cluster_id and directory_id must be given");
  return out;
}

void ToProto(const CheckLossReply& in, pb::CheckLossReply* out) {
  out->set_node(in.node.value());
  for (const GroupCopies& copies : in.groups) {
    pb::GroupCopies* to = out->add_groups();
    to->set_group_id(copies.group.value());
    to->set_epoch(copies.epoch.value());
    to->set_term(copies.term.value());
    to->set_whole(copies.whole);
    to->set_majority(copies.majority);
    for (const ReplicaId& holder : copies.holders) WriteReplica(holder, to->add_holders());
  }
  for (const BrokerInfo& broker : in.brokers) ToProto(broker, out->add_brokers());
}

absl::StatusOr<CheckLossReply> FromProto(const pb::CheckLossReply& in) {
  CheckLossReply out;
  out.node = NodeId(in.node());
  out.groups.reserve(static_cast<size_t>(in.groups_size()));
  for (const pb::GroupCopies& copies : in.groups()) {
    GroupCopies& read = out.groups.emplace_back();
    read.group = GroupId(copies.group_id());
    read.epoch = ReplicaEpoch(copies.epoch());
    read.term = Term(copies.term());
    read.whole = copies.whole();
    read.majority = copies.majority();
    for (const pb::Replica& holder : copies.holders())
      read.holders.push_back({NodeId(holder.node()), ReplicaEpoch(holder.epoch())});
  }
  VARVE_RETURN_IF_ERROR(ReadBrokers(in.brokers(), &out.brokers));
  return out;
}

grpc::Status ToPeerGrpcStatus(const absl::Status& status) {
  if (status.ok()) return grpc::Status::OK;
  const ErrorInfo& info = InfoOf(ReasonOf(status));
  pb::ErrorInfo details;
  details.set_reason(std::string(info.name));
  details.set_domain("varve");
  auto& metadata = *details.mutable_metadata();
  metadata[kOutcome] = std::string(NameOf(info.outcome));
  metadata[kRetryable] = info.retryable ? "true" : "false";
  for (const auto& [name, value] : ErrorDetails(status)) metadata[name] = value;
  pb::Status encoded;
  encoded.set_code(static_cast<int>(status.code()));
  encoded.set_message(std::string(MessageOf(status)));
  auto* any = encoded.add_details();
  any->set_type_url(kErrorInfoUrl);
  any->set_value(details.SerializeAsString());
  return {static_cast<grpc::StatusCode>(encoded.code()), encoded.message(),
          encoded.SerializeAsString()};
}

absl::Status FromPeerGrpcStatus(const grpc::Status& status) {
  if (status.ok()) return absl::OkStatus();
  Reason reason = ReasonFor(status.error_code());
  pb::Status encoded;
  pb::ErrorInfo details;
  if (!status.error_details().empty() && encoded.ParseFromString(status.error_details()) &&
      encoded.details_size() == 1 && encoded.details(0).type_url() == kErrorInfoUrl &&
      details.ParseFromString(encoded.details(0).value()))
    reason = ReasonNamed(details.reason());
  absl::Status out = MakeError(reason, status.error_message());
  for (const auto& [name, value] : details.metadata()) {
    if (name == kOutcome)
      KeepUnknownOutcome(value, &out);
    else if (name != kRetryable)
      SetErrorDetail(name, value, &out);
  }
  return out;
}

}  // namespace varve::server
