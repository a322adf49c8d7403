#include "server/controller/entity_values.h"

#include <algorithm>
#include <array>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/cluster/stored_settings.h"
#include "server/cluster/topic_defaults.h"
#include "varve/state/v1/metadata.pb.h"

namespace varve::server {
namespace {

namespace state = varve::state::v1;

// By state::MoveReason.
constexpr std::array kStoredMoveReasons = {MoveReason::kOther,   MoveReason::kDeadBroker,
                                           MoveReason::kLeaving, MoveReason::kRack,
                                           MoveReason::kDisk,    MoveReason::kBalance};

template <class Message>
absl::Status ParseValue(std::string_view bytes, const char* what, Message* out) {
  if (out->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return absl::OkStatus();
  return MakeError(Reason::DATA_LOSS, "a ", what, " of the metadata partition does not parse (",
                   bytes.size(), " bytes)");
}

void Write(ReplicaId replica, state::ReplicaPlacement* out) {
  out->set_node(replica.node.value());
  out->set_replica_epoch(replica.epoch.value());
}

void Write(const PlacedReplica& placed, state::ReplicaPlacement* out) {
  Write(placed.replica, out);
  out->set_broker_epoch(placed.broker_epoch.value());
}

ReplicaId Read(const state::ReplicaPlacement& in) {
  return {NodeId(in.node()), ReplicaEpoch(in.replica_epoch())};
}

// What older records leave out: the epochs began with those of the brokers.
template <class Placements>
std::vector<PlacedReplica> ReadPlaced(const Placements& placements) {
  std::vector<PlacedReplica> out;
  for (const auto& placement : placements) {
    const ReplicaId replica = Read(placement);
    const bool told = placement.broker_epoch() != 0;
    out.push_back({replica, told ? ReplicaEpoch(placement.broker_epoch()) : replica.epoch});
  }
  return out;
}

template <class Placements>
std::vector<ReplicaId> ReadReplicas(const Placements& placements) {
  std::vector<ReplicaId> out;
  for (const auto& placement : placements) out.push_back(Read(placement));
  return out;
}

absl::StatusOr<DirectoryId> ReadDirectoryId(NodeId node, const std::string& bytes) {
  if (DirectoryId id; id.Read(bytes)) return id;
  return MakeError(Reason::DATA_LOSS, "a directory id of broker ", node, " has ", bytes.size(),
                   " bytes");
}

}  // namespace

EntityChange TopicChange(const TopicEntry& topic) {
  const TopicConfig config = OwnSettings(topic.config);
  state::TopicValue value;
  value.set_name(topic.name);
  value.set_id(StoredId(topic.id));
  value.set_partitions(static_cast<uint32_t>(topic.partitions.size()));
  value.set_replication_factor(topic.replication_factor);
  value.set_max_batch_bytes(config.max_batch_bytes);
  value.set_segment_bytes(config.segment_bytes);
  value.set_created_ms(topic.created.value());
  value.set_restored_ms(topic.restored.value());
  if (config.segment_ms) value.set_segment_ms(*config.segment_ms);
  if (config.retention_ms) value.set_retention_ms(*config.retention_ms);
  if (config.retention_bytes) value.set_retention_bytes(*config.retention_bytes);
  if (config.cleanup_policy) value.set_cleanup_policy(*config.cleanup_policy);
  if (config.delete_retention_ms) value.set_delete_retention_ms(*config.delete_retention_ms);
  if (config.min_compaction_lag_ms) value.set_min_compaction_lag_ms(*config.min_compaction_lag_ms);
  if (config.timestamp_type) value.set_timestamp_type(*config.timestamp_type);
  if (config.min_insync_replicas) value.set_min_insync_replicas(*config.min_insync_replicas);
  for (const auto& [name, text] : config.texts) {
    state::StoredSetting* setting = value.add_settings();
    setting->set_name(name);
    setting->set_value(text);
  }
  if (config.value_format) value.set_value_format(*config.value_format);
  value.set_promised_replication_factor(topic.promised_replication_factor);
  value.set_wanted_replication_factor(topic.wanted_replication_factor);
  for (const uint32_t count : topic.earlier_partition_counts)
    value.add_earlier_partition_counts(count);
  if (topic.mirror != nullptr) *value.mutable_mirror() = *topic.mirror;
  return {TopicKey(std::string(kNamespace), topic.id), value.SerializeAsString()};
}

EntityKey ClusterSettingsKey() { return BrokerSettingKey(NodeId{}, "cluster.settings"); }

bool IsClusterSettingsKey(const EntityKey& key) {
  return key.type == EntityType::kBrokerSetting && key.setting == ClusterSettingsKey().setting;
}

EntityChange ClusterSettingsChange(const StoredSettings& settings) {
  return {ClusterSettingsKey(), settings.Encode()};
}

EntityKey TopicDefaultsKey() { return BrokerSettingKey(NodeId{}, "topic.defaults"); }

bool IsTopicDefaultsKey(const EntityKey& key) {
  return key.type == EntityType::kBrokerSetting && key.setting == TopicDefaultsKey().setting;
}

EntityChange TopicDefaultsChange(const TopicConfig& defaults) {
  if (defaults == TopicConfig{}) return {TopicDefaultsKey(), std::nullopt};
  TopicEntry carrier;
  carrier.config = defaults;
  return {TopicDefaultsKey(), TopicChange(carrier).value};
}

absl::StatusOr<TopicConfig> ReadTopicDefaults(std::string_view value) {
  VARVE_ASSIGN_OR_RETURN(const auto carrier, ReadTopicValue({}, value));
  return carrier->config;
}

EntityChange PartitionChange(TopicId topic, PartitionId partition,
                             const PartitionPlacement& placement) {
  state::PartitionValue value;
  value.set_group_id(placement.group.value());
  for (const PlacedReplica& placed : placement.replicas) Write(placed, value.add_replicas());
  value.set_created_ms(placement.created.value());
  value.set_last_replica_epoch(placement.last_epoch.value());
  for (const ReplicaId& replica : placement.founders) Write(replica, value.add_founders());
  for (const PlacedReplica& placed : placement.leaving) Write(placed, value.add_leaving());
  for (const NodeId node : placement.moved_from) value.add_moved_from(node.value());
  if (placement.pinned.has_value()) value.set_pinned(*placement.pinned);
  value.set_abandoned_through(placement.abandoned_through.value());
  value.set_recovery_term(placement.recovery_term.value());
  for (const auto& [from, to] : placement.gaps.gaps())
    for (const Offset bound : {from, to}) value.add_gaps(bound.value());
  value.set_move_reason(static_cast<state::MoveReason>(
      std::ranges::find(kStoredMoveReasons, placement.move_reason) - kStoredMoveReasons.begin()));
  return {PartitionKey(std::string(kNamespace), topic, partition), value.SerializeAsString()};
}

EntityChange RemovedGroupChange(GroupId group, const std::vector<ReplicaId>& replicas,
                                WallTime now) {
  state::RemovedGroupValue value;
  for (const ReplicaId& replica : replicas) Write(replica, value.add_replicas());
  value.set_removed_ms(now.value());
  return {RemovedGroupKey(group), value.SerializeAsString()};
}

EntityChange BrokerChange(const BrokerRecord& broker) {
  state::BrokerValue value;
  value.set_directory_id(StoredId(broker.info.directory));
  value.set_client_address(broker.info.client_address);
  value.set_peer_address(broker.info.peer_address);
  value.set_metadata_epoch(broker.metadata_epoch.value());
  value.set_joined_ms(broker.joined.value());
  value.set_duty(static_cast<state::BrokerDuty>(broker.duty));
  value.set_replacement_node(broker.replacement.value());
  value.set_kafka_address(broker.info.kafka_address);
  value.set_max_feature_level(broker.info.max_feature_level);
  value.set_rack(broker.info.rack);
  value.set_machine(broker.info.machine);
  value.set_external_grpc_address(broker.info.external.grpc);
  value.set_external_kafka_address(broker.info.external.kafka);
  value.set_maintenance(broker.maintenance);
  if (broker.maintenance) value.set_maintenance_order(broker.maintenance_order);
  for (const DirectoryId& retired : broker.retired_directories)
    value.add_retired_directories(StoredId(retired));
  return {BrokerKey(broker.info.node), value.SerializeAsString()};
}

EntityChange FeatureLevelChange(uint32_t level) {
  state::FeatureLevelValue value;
  value.set_level(level);
  return {FeatureLevelKey(), value.SerializeAsString()};
}

absl::StatusOr<uint32_t> ReadFeatureLevelValue(std::string_view value) {
  state::FeatureLevelValue in;
  VARVE_RETURN_IF_ERROR(ParseValue(value, "feature level value", &in));
  return in.level();
}

absl::StatusOr<std::shared_ptr<TopicEntry>> ReadTopicValue(TopicId id, std::string_view value) {
  state::TopicValue in;
  VARVE_RETURN_IF_ERROR(ParseValue(value, "topic value", &in));
  if (in.partitions() > limits::kMaxPartitionsPerTopic)
    return MakeError(Reason::DATA_LOSS, "topic value claims ", in.partitions(),
                     " partitions, more than ", limits::kMaxPartitionsPerTopic);
  auto topic = std::make_shared<TopicEntry>();
  topic->name = in.name();
  topic->id = id;
  topic->replication_factor = in.replication_factor();
  topic->config.max_batch_bytes = in.max_batch_bytes();
  topic->config.segment_bytes = in.segment_bytes();
  if (in.has_segment_ms()) topic->config.segment_ms = in.segment_ms();
  if (in.has_retention_ms()) topic->config.retention_ms = in.retention_ms();
  if (in.has_retention_bytes()) topic->config.retention_bytes = in.retention_bytes();
  if (in.has_cleanup_policy()) topic->config.cleanup_policy = in.cleanup_policy();
  if (in.has_delete_retention_ms()) topic->config.delete_retention_ms = in.delete_retention_ms();
  if (in.has_min_compaction_lag_ms())
    topic->config.min_compaction_lag_ms = in.min_compaction_lag_ms();
  if (in.has_timestamp_type()) topic->config.timestamp_type = in.timestamp_type();
  if (in.has_min_insync_replicas()) topic->config.min_insync_replicas = in.min_insync_replicas();
  for (const state::StoredSetting& setting : in.settings())
    topic->config.texts[setting.name()] = setting.value();
  if (in.has_value_format()) topic->config.value_format = in.value_format();
  topic->promised_replication_factor = in.promised_replication_factor();
  topic->wanted_replication_factor = in.wanted_replication_factor();
  for (const uint32_t count : in.earlier_partition_counts())
    if (count != 0) topic->earlier_partition_counts.push_back(count);
  if (in.has_mirror()) topic->mirror = std::make_shared<state::TopicMirror>(in.mirror());
  topic->mirrored = in.has_mirror() && !in.mirror().promoted();
  topic->created = WallTime(in.created_ms());
  topic->restored = WallTime(in.restored_ms());
  topic->partitions.resize(in.partitions());
  return topic;
}

absl::StatusOr<PartitionPlacement> ReadPartitionValue(std::string_view value) {
  state::PartitionValue in;
  VARVE_RETURN_IF_ERROR(ParseValue(value, "partition value", &in));
  PartitionPlacement out;
  out.group = GroupId(in.group_id());
  out.created = WallTime(in.created_ms());
  out.last_epoch = ReplicaEpoch(in.last_replica_epoch());
  out.replicas = ReadPlaced(in.replicas());
  out.leaving = ReadPlaced(in.leaving());
  for (const PlacedReplica& placed : out.replicas)
    out.last_epoch = std::max(out.last_epoch, placed.replica.epoch);
  for (const uint32_t node : in.moved_from()) out.moved_from.emplace_back(node);
  if (in.has_pinned()) out.pinned = in.pinned();
  out.abandoned_through = ReplicaEpoch(in.abandoned_through());
  out.recovery_term = std::min(Term(in.recovery_term()), kMaxTerm);
  for (int i = 1; i < in.gaps_size(); i += 2)
    out.gaps.Add({Offset(in.gaps(i - 1)), Offset(in.gaps(i))});
  if (const auto reason = static_cast<size_t>(in.move_reason()); reason < kStoredMoveReasons.size())
    out.move_reason = kStoredMoveReasons[reason];
  out.founders = in.founders().empty() ? out.goal() : ReadReplicas(in.founders());
  return out;
}

absl::StatusOr<std::vector<ReplicaId>> ReadRemovedGroupValue(std::string_view value) {
  state::RemovedGroupValue in;
  VARVE_RETURN_IF_ERROR(ParseValue(value, "removed group value", &in));
  return ReadReplicas(in.replicas());
}

absl::StatusOr<BrokerRecord> ReadBrokerValue(NodeId node, std::string_view value) {
  state::BrokerValue in;
  VARVE_RETURN_IF_ERROR(ParseValue(value, "broker value", &in));
  BrokerRecord out;
  out.info = {node, {}, in.client_address(), in.peer_address(), in.kafka_address()};
  out.info.max_feature_level = std::max(in.max_feature_level(), kBaseFeatureLevel);
  out.info.rack = in.rack();
  out.info.machine = in.machine();
  out.info.external = {in.external_grpc_address(), in.external_kafka_address()};
  VARVE_ASSIGN_OR_RETURN(out.info.directory, ReadDirectoryId(node, in.directory_id()));
  for (const std::string& retired : in.retired_directories()) {
    VARVE_ASSIGN_OR_RETURN(out.retired_directories.emplace_back(), ReadDirectoryId(node, retired));
  }
  out.maintenance = in.maintenance();
  out.maintenance_order = in.maintenance_order();
  out.metadata_epoch = ReplicaEpoch(in.metadata_epoch());
  out.joined = WallTime(in.joined_ms());
  // A duty that a newer version gave is none that brings replicas here.
  out.duty = in.duty() == state::BROKER_DUTY_ACTIVE ? BrokerDuty::kActive
             : in.duty() == state::BROKER_DUTY_LEFT ? BrokerDuty::kLeft
                                                    : BrokerDuty::kLeaving;
  out.replacement = NodeId(in.replacement_node());
  return out;
}

}  // namespace varve::server
