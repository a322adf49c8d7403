// The operations of AdminMethods, in the form that the helpers of the tests take.
#ifndef VARVE_TESTS_SUPPORT_SERVER_ADMIN_CALLS_H_
#define VARVE_TESTS_SUPPORT_SERVER_ADMIN_CALLS_H_

#include <optional>
#include <string>
#include <vector>

#include "server/api/admin_methods.h"
#include "server/api/controller_call.h"
#include "server/api/message_fields.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

inline constexpr auto kCreateTopicCall =
    &BrokerService::CallAdmin<v1::CreateTopicRequest, v1::CreateTopicReply>;
inline constexpr auto kAlterTopicCall =
    &BrokerService::CallAdmin<v1::AlterTopicRequest, v1::AlterTopicReply>;
inline constexpr auto kAddPartitionsCall =
    &BrokerService::CallAdmin<v1::AddPartitionsRequest, v1::AddPartitionsReply>;
inline constexpr auto kDeleteTopicCall =
    &BrokerService::CallAdmin<v1::DeleteTopicRequest, v1::DeleteTopicReply>;
inline constexpr auto kMovePartitionCall =
    &BrokerService::CallAdmin<v1::MovePartitionRequest, v1::MovePartitionReply>;
inline constexpr auto kTransferLeaderCall =
    &BrokerService::CallAdmin<v1::TransferLeaderRequest, v1::TransferLeaderReply>;
inline constexpr auto kSetBrokerDutyCall =
    &BrokerService::CallAdmin<v1::SetBrokerDutyRequest, v1::SetBrokerDutyReply>;
inline constexpr auto kCompactTopicCall =
    &BrokerService::CallAdmin<v1::CompactTopicRequest, v1::CompactTopicReply>;
inline constexpr auto kGetTopicCall =
    &BrokerService::CallAdmin<v1::GetTopicRequest, v1::GetTopicReply>;
inline constexpr auto kListTopicsCall =
    &BrokerService::CallAdmin<v1::ListTopicsRequest, v1::ListTopicsReply>;
inline constexpr auto kAlterTopicDefaultsCall =
    &BrokerService::CallAdmin<v1::AlterTopicDefaultsRequest, v1::AlterTopicDefaultsReply>;
inline constexpr auto kGetClusterCall =
    &BrokerService::CallAdmin<v1::GetClusterRequest, v1::GetClusterReply>;
inline constexpr auto kConfirmClockCall =
    &BrokerService::CallAdmin<v1::ConfirmClockRequest, v1::ConfirmClockReply>;
inline constexpr auto kGetClusterSettingsCall =
    &BrokerService::CallAdmin<v1::GetClusterSettingsRequest, v1::GetClusterSettingsReply>;
inline constexpr auto kAlterClusterSettingsCall =
    &BrokerService::CallAdmin<v1::AlterClusterSettingsRequest, v1::AlterClusterSettingsReply>;
inline constexpr auto kRebalanceCall =
    &BrokerService::CallAdmin<v1::RebalanceRequest, v1::RebalanceReply>;
inline constexpr auto kPinCall =
    &BrokerService::CallAdmin<v1::PinPartitionsRequest, v1::PinPartitionsReply>;
inline constexpr auto kDeleteRecordsCall =
    &BrokerService::CallAdmin<v1::DeleteRecordsRequest, v1::DeleteRecordsReply>;
inline constexpr auto kDescribeBrokerCall =
    &BrokerService::CallAdmin<v1::DescribeBrokerRequest, v1::DescribeBrokerReply>;
inline constexpr auto kDescribePartitionsCall =
    &BrokerService::CallAdmin<v1::DescribePartitionsRequest, v1::DescribePartitionsReply>;
inline constexpr auto kDescribeProducerCall =
    &BrokerService::CallAdmin<v1::DescribeProducerRequest, v1::DescribeProducerReply>;

inline SettingMessages MessagesOf(const std::vector<TopicSetting>& settings) {
  SettingMessages messages;
  for (const TopicSetting& setting : settings) AddSetting(setting.name, setting.value, &messages);
  return messages;
}

template <class Request>
Request NamingTopic(std::string_view name) {
  Request request;
  request.set_name(std::string(name));
  return request;
}
inline constexpr auto kDeletionOf = NamingTopic<v1::DeleteTopicRequest>;
inline constexpr auto kLookUpOf = NamingTopic<v1::GetTopicRequest>;
inline constexpr auto kCompactionOf = NamingTopic<v1::CompactTopicRequest>;

inline v1::CreateTopicRequest CreationOf(std::string_view name, uint32_t partitions = 0,
                                         uint32_t replicas = 0,
                                         const std::vector<TopicSetting>& settings = {}) {
  auto request = NamingTopic<v1::CreateTopicRequest>(name);
  request.set_partitions(partitions);
  request.set_replication_factor(replicas);
  *request.mutable_settings() = MessagesOf(settings);
  return request;
}

inline v1::AlterTopicRequest AlterationOf(std::string_view name,
                                          const std::vector<TopicSetting>& set = {},
                                          uint32_t replicas = 0) {
  auto request = NamingTopic<v1::AlterTopicRequest>(name);
  *request.mutable_set() = MessagesOf(set);
  request.set_replication_factor(replicas);
  return request;
}

inline v1::AddPartitionsRequest AdditionOf(std::string_view name, uint32_t partitions) {
  auto request = NamingTopic<v1::AddPartitionsRequest>(name);
  request.set_partitions(partitions);
  return request;
}

inline v1::MovePartitionRequest MoveRequestOf(const std::string& topic, PartitionId partition,
                                              const std::vector<NodeId>& nodes = {}) {
  v1::MovePartitionRequest request;
  request.set_topic(topic);
  request.set_partition(partition.value());
  for (const NodeId node : nodes) request.add_replica_nodes(node.value());
  return request;
}

inline v1::TransferLeaderRequest TransferRequestOf(const std::string& topic, PartitionId partition,
                                                   NodeId to) {
  v1::TransferLeaderRequest request;
  request.set_topic(topic);
  request.set_partition(partition.value());
  request.set_to_node(to.value());
  return request;
}

// Without `before`, it trims to the high watermark.
inline v1::DeleteRecordsRequest TrimRequestOf(const std::string& topic,
                                              std::optional<Offset> before,
                                              PartitionId partition = {}) {
  v1::DeleteRecordsRequest request;
  v1::DeleteRecordsItem* item = request.add_items();
  item->set_topic(topic);
  item->set_partition(partition.value());
  before ? item->set_offset(before->value()) : item->set_high_watermark(true);
  return request;
}

// The error of the whole call, or else that of one item.
template <class Message>
absl::Status ItemStatusOf(const absl::StatusOr<Message>& reply, int item = 0) {
  return reply.ok() ? DecodeStatus(reply->results().at(item).error()) : reply.status();
}

inline v1::DescribeProducerRequest ProducerLookUpOf(const std::string& topic, int64_t producer) {
  v1::DescribeProducerRequest request;
  request.set_topic(topic);
  request.set_producer_id(producer);
  return request;
}

struct ReplicaSelection {
  std::string topic = {};
  uint32_t page_size = 0;
  std::string page_token = {};
  bool metadata = false;
};

inline v1::DescribePartitionsRequest ReplicaLookUpOf(const ReplicaSelection& selection) {
  v1::DescribePartitionsRequest request;
  request.set_topic(selection.topic);
  request.set_page_size(selection.page_size);
  request.set_page_token(selection.page_token);
  request.set_metadata(selection.metadata);
  return request;
}

// Reads the conditions or the notes of a DescribeBrokerReply.
inline std::vector<Condition> ReadConditions(
    const google::protobuf::RepeatedPtrField<v1::Condition>& messages) {
  std::vector<Condition> conditions;
  for (const v1::Condition& in : messages) {
    conditions.push_back({ConditionNamed(in.code()).value(),
                          static_cast<Nanos>(in.age_ms()) * kMillisecond, in.cause(),
                          NodeId(in.node()), GroupId(in.group_id()), in.topic(),
                          PartitionId(in.partition())});
    for (const uint32_t node : in.awaited_nodes()) conditions.back().awaited.emplace_back(node);
  }
  return conditions;
}

// Adds the replicas of one more partition.
inline void AddAssignment(const std::vector<NodeId>& nodes, ControllerCall* call) {
  internal::v1::NodeList* list = call->mutable_kafka()->add_assignments();
  for (const NodeId node : nodes) list->add_nodes(node.value());
}

struct DutyArguments {
  NodeId node = {};
  bool leave = false;
  NodeId replacement = {};
  std::optional<bool> maintenance = {};
  bool finalize_upgrade = false;
};

inline v1::SetBrokerDutyRequest DutyRequestOf(const DutyArguments& arguments) {
  v1::SetBrokerDutyRequest request;
  request.set_node(arguments.node.value());
  request.set_leave(arguments.leave);
  request.set_replacement_node(arguments.replacement.value());
  if (arguments.maintenance) request.set_maintenance(*arguments.maintenance);
  request.set_finalize_upgrade(arguments.finalize_upgrade);
  return request;
}

inline v1::GetClusterRequest ClusterFromController() {
  v1::GetClusterRequest request;
  request.set_from_controller(true);
  return request;
}

struct RebalanceArguments {
  bool dry_run = false;
  v1::RebalanceAction action = v1::REBALANCE_ACTION_START;
  std::optional<uint64_t> rate = {};
  std::optional<uint32_t> max_disk_use = {};
};

inline v1::RebalanceRequest RebalanceRequestOf(const RebalanceArguments& arguments) {
  v1::RebalanceRequest request;
  request.set_dry_run(arguments.dry_run);
  request.set_action(arguments.action);
  if (arguments.rate) request.set_rate(*arguments.rate);
  if (arguments.max_disk_use) request.set_max_disk_use(*arguments.max_disk_use);
  return request;
}

inline v1::PinPartitionsRequest PinRequestOf(const std::string& topic, bool release = false) {
  v1::PinPartitionsRequest request;
  request.set_topic(topic);
  request.set_release(release);
  return request;
}

inline v1::AlterClusterSettingsRequest SettingChangeOf(const std::string& name,
                                                       const std::string& value) {
  v1::AlterClusterSettingsRequest request;
  v1::AlterClusterSettingsRequest::Value& added = *request.add_set();
  added.set_name(name);
  added.set_value(value);
  return request;
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SUPPORT_SERVER_ADMIN_CALLS_H_
