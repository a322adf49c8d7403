#include "varve/admin.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "client/admin/record_deletion.h"
#include "client/consumer/offset_lookup.h"
#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client_wire/cluster.pb.h"
#include "client_wire/log.pb.h"
#include "client_wire/topic.pb.h"

namespace varve {
inline namespace v0 {
namespace {

using client::Ask;
using client::Await;
using client::CallKind;
using client::ClientCore;
namespace wire = client::wire;

TopicDescription FromWire(const wire::Topic& topic) {
  TopicDescription out;
  out.name = topic.name();
  out.id = absl::BytesToHexString(topic.id());
  out.replication_factor = topic.replication_factor();
  out.settings = {topic.config().max_batch_bytes(), topic.config().segment_bytes()};
  out.created_ms = topic.created_ms();
  out.partition_count = topic.partition_count();
  out.state = topic.state();
  for (const wire::TopicSetting& setting : topic.settings())
    out.named_settings.push_back({setting.name(), setting.value(), setting.is_default()});
  for (const wire::Partition& from : topic.partitions()) {
    PartitionDescription& to = out.partitions.emplace_back();
    to.partition = from.partition();
    to.group_id = from.group_id();
    to.leader_node = from.leader_node();
    to.leader_epoch = from.leader_epoch();
    to.replica_nodes.assign(from.replica_nodes().begin(), from.replica_nodes().end());
    to.log_start = from.log_start();
    to.high_watermark = from.high_watermark();
    to.size_bytes = from.size_bytes();
  }
  return out;
}

template <class Reply>
TopicDescription TopicOf(const Reply& reply) {
  return FromWire(reply.topic());
}

// Topics, page by page.
struct Listing {
  ClientCore& core;
  const bool with_partitions;
  const MonoTime deadline;
  const std::function<void(Result<std::vector<TopicDescription>>)> tell;
  std::vector<TopicDescription> found = {};
};

void AskForPage(const std::shared_ptr<Listing>& listing, const std::string& page) {
  auto request = std::make_shared<wire::ListTopicsRequest>();
  request->set_with_partitions(listing->with_partitions);
  request->set_page_token(page);
  auto reply = std::make_shared<wire::ListTopicsReply>();
  listing->core.Call(CallKind::kRead, "/varve.v1.TopicService/ListTopics", std::move(request),
                     reply, listing->deadline,
                     [listing, reply](const Status& status, const std::string&) {
                       if (!status.ok()) return listing->tell(status);
                       for (const wire::Topic& topic : reply->topics())
                         listing->found.push_back(FromWire(topic));
                       if (reply->next_page_token().empty())
                         return listing->tell(std::move(listing->found));
                       AskForPage(listing, reply->next_page_token());
                     });
}

}  // namespace

Admin::Admin(const Client& client) : core_(client.core_) {}

Result<Admin> Admin::BoundToTopic(std::string_view id) const {
  constexpr size_t kIdDigits = 32;
  if (id.size() != kIdDigits || !std::ranges::all_of(id, absl::ascii_isxdigit))
    return client::Error(Reason::INVALID_REQUEST, "a topic's id has 32 hexadecimal digits");
  Admin bound = *this;
  bound.topic_id_ = absl::HexStringToBytes(std::string(id));
  return bound;
}

void Admin::CreateTopicAsync(const NewTopic& topic, Callback<TopicDescription> done) {
  wire::CreateTopicRequest request;
  request.set_name(topic.name);
  request.set_partitions(topic.partitions);
  request.set_replication_factor(topic.replication_factor);
  request.mutable_config()->set_max_batch_bytes(topic.settings.max_batch_bytes);
  request.mutable_config()->set_segment_bytes(topic.settings.segment_bytes);
  request.set_validate_only(topic.validate_only);
  client::SettingsToWire(topic.named_settings, request.mutable_settings());
  Ask<wire::CreateTopicReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/CreateTopic",
                              std::move(request), std::move(done), TopicOf<wire::CreateTopicReply>);
}

void Admin::GetTopicAsync(std::string_view name, Callback<TopicDescription> done) {
  wire::GetTopicRequest request;
  request.set_name(std::string(name));
  Ask<wire::GetTopicReply>(*core_, CallKind::kRead, "/varve.v1.TopicService/GetTopic",
                           std::move(request), std::move(done), TopicOf<wire::GetTopicReply>);
}

void Admin::ListTopicsAsync(bool with_partitions, Callback<std::vector<TopicDescription>> done) {
  AskForPage(
      std::make_shared<Listing>(Listing{*core_, with_partitions, client::CallDeadline(*core_),
                                        client::TellOnce(*core_, std::move(done))}),
      "");
}

void Admin::DeleteTopicAsync(std::string_view name, StatusCallback done) {
  wire::DeleteTopicRequest request;
  request.set_name(std::string(name));
  request.set_id(topic_id_);
  Ask<wire::DeleteTopicReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/DeleteTopic",
                              std::move(request), std::move(done));
}

void Admin::AlterTopicAsync(std::string_view name, const std::vector<TopicSetting>& set,
                            const std::vector<std::string>& unset, bool validate_only,
                            Callback<TopicDescription> done) {
  wire::AlterTopicRequest request;
  request.set_name(std::string(name));
  request.set_id(topic_id_);
  client::SettingsToWire(set, request.mutable_set());
  for (const std::string& setting : unset) request.add_unset(setting);
  request.set_validate_only(validate_only);
  Ask<wire::AlterTopicReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/AlterTopic",
                             std::move(request), std::move(done), TopicOf<wire::AlterTopicReply>);
}

void Admin::SetReplicationAsync(std::string_view name, uint32_t replication_factor,
                                Callback<TopicDescription> done) {
  wire::AlterTopicRequest request;
  request.set_name(std::string(name));
  request.set_id(topic_id_);
  request.set_replication_factor(replication_factor);
  Ask<wire::AlterTopicReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/AlterTopic",
                             std::move(request), std::move(done), TopicOf<wire::AlterTopicReply>);
}

void Admin::AddPartitionsAsync(std::string_view name, uint32_t partitions, bool validate_only,
                               Callback<TopicDescription> done) {
  wire::AddPartitionsRequest request;
  request.set_name(std::string(name));
  request.set_id(topic_id_);
  request.set_partitions(partitions);
  request.set_validate_only(validate_only);
  Ask<wire::AddPartitionsReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/AddPartitions",
                                std::move(request), std::move(done),
                                TopicOf<wire::AddPartitionsReply>);
}

void Admin::MovePartitionAsync(const TopicPartition& partition, const std::vector<uint32_t>& nodes,
                               StatusCallback done) {
  wire::MovePartitionRequest request;
  request.set_topic(partition.topic);
  request.set_partition(partition.partition);
  for (const uint32_t node : nodes) request.add_replica_nodes(node);
  Ask<wire::MovePartitionReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/MovePartition",
                                std::move(request), std::move(done));
}

void Admin::RecoverPartitionAsync(const TopicPartition& partition, StatusCallback done) {
  wire::MovePartitionRequest request;
  request.set_topic(partition.topic);
  request.set_partition(partition.partition);
  request.set_accept_loss(true);
  Ask<wire::MovePartitionReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/MovePartition",
                                std::move(request), std::move(done));
}

void Admin::TransferLeaderAsync(const TopicPartition& partition, uint32_t node,
                                StatusCallback done) {
  wire::TransferLeaderRequest request;
  request.set_topic(partition.topic);
  request.set_partition(partition.partition);
  request.set_to_node(node);
  Ask<wire::TransferLeaderReply>(*core_, CallKind::kWrite, "/varve.v1.TopicService/TransferLeader",
                                 std::move(request), std::move(done));
}

void Admin::RemoveBrokerAsync(uint32_t node, uint32_t replacement_node, StatusCallback done) {
  wire::SetBrokerDutyRequest request;
  request.set_node(node);
  request.set_leave(true);
  request.set_replacement_node(replacement_node);
  Ask<wire::SetBrokerDutyReply>(*core_, CallKind::kWrite, "/varve.v1.ClusterService/SetBrokerDuty",
                                std::move(request), std::move(done));
}

void Admin::KeepBrokerAsync(uint32_t node, StatusCallback done) {
  wire::SetBrokerDutyRequest request;
  request.set_node(node);
  Ask<wire::SetBrokerDutyReply>(*core_, CallKind::kWrite, "/varve.v1.ClusterService/SetBrokerDuty",
                                std::move(request), std::move(done));
}

void Admin::DeleteRecordsAsync(const TopicPartition& partition, int64_t before,
                               Callback<int64_t> done) {
  client::DeleteRecordsAtLeader(*core_, partition, topic_id_, before, std::move(done));
}

void Admin::DeleteAllRecordsAsync(const TopicPartition& partition, Callback<int64_t> done) {
  client::DeleteRecordsAtLeader(*core_, partition, topic_id_, std::nullopt, std::move(done));
}

void Admin::CountClockJumpsAsAgeAsync(Callback<std::string> done) {
  wire::ConfirmClockRequest request;
  request.set_count_as_age(true);
  request.add_required_features("count_as_age");
  Ask<wire::ConfirmClockReply>(
      *core_, CallKind::kWrite, "/varve.v1.ClusterService/ConfirmClock", request, std::move(done),
      [](const wire::ConfirmClockReply& reply) { return reply.paused_because(); });
}

void Admin::ConfirmClockAsync(Callback<std::string> done) {
  Ask<wire::ConfirmClockReply>(
      *core_, CallKind::kWrite, "/varve.v1.ClusterService/ConfirmClock",
      wire::ConfirmClockRequest(), std::move(done),
      [](const wire::ConfirmClockReply& reply) { return reply.paused_because(); });
}

void Admin::ListOffsetsAsync(const std::vector<OffsetQuery>& queries,
                             Callback<std::vector<OffsetAnswer>> done, ReadIsolation isolation) {
  client::LookUpOffsets(*core_, queries, isolation, core_->options().request_timeout,
                        std::move(done));
}

void Admin::DescribeProducerAsync(const TopicPartition& partition, int64_t producer_id,
                                  Callback<ProducerDescription> done) {
  wire::DescribeProducerRequest request;
  request.set_topic(partition.topic);
  request.set_partition(partition.partition);
  request.set_producer_id(producer_id);
  Ask<wire::DescribeProducerReply>(
      *core_, CallKind::kRead, "/varve.v1.LogService/DescribeProducer", std::move(request),
      std::move(done), [](const wire::DescribeProducerReply& reply) {
        ProducerDescription out{reply.known(), reply.producer_epoch(), {}};
        for (const wire::RememberedBatch& batch : reply.batches()) {
          out.batches.push_back({batch.first_sequence(), batch.last_sequence(), batch.base_offset(),
                                 batch.append_time_ms()});
        }
        return out;
      });
}

void Admin::GetFeaturesAsync(Callback<Features> done) {
  Ask<wire::GetFeaturesReply>(*core_, CallKind::kRead, "/varve.v1.ClusterService/GetFeatures",
                              wire::GetFeaturesRequest(), std::move(done),
                              [](const wire::GetFeaturesReply& reply) {
                                return Features{reply.version(),
                                                {reply.features().begin(), reply.features().end()},
                                                reply.max_request_bytes(),
                                                reply.max_batch_bytes()};
                              });
}

void Admin::GetClusterAsync(Callback<ClusterDescription> done) {
  Ask<wire::GetClusterReply>(
      *core_, CallKind::kRead, "/varve.v1.ClusterService/GetCluster", wire::GetClusterRequest(),
      std::move(done), [](const wire::GetClusterReply& reply) {
        ClusterDescription out{absl::BytesToHexString(reply.cluster_id()),
                               reply.controller_node(),
                               reply.answering_node(),
                               {}};
        for (const wire::Broker& broker : reply.brokers()) {
          out.brokers.push_back({broker.node(), broker.address(), broker.leaving(),
                                 broker.replacement_node(), broker.replicas()});
        }
        return out;
      });
}

// --- The same, waiting

Result<TopicDescription> Admin::CreateTopic(const NewTopic& topic) {
  return Await(*core_, *this, &Admin::CreateTopicAsync, topic);
}
Result<TopicDescription> Admin::GetTopic(std::string_view name) {
  return Await(*core_, *this, &Admin::GetTopicAsync, name);
}
Result<std::vector<TopicDescription>> Admin::ListTopics(bool with_partitions) {
  return Await(*core_, *this, &Admin::ListTopicsAsync, with_partitions);
}
Status Admin::DeleteTopic(std::string_view name) {
  return Await(*core_, *this, &Admin::DeleteTopicAsync, name);
}
Result<TopicDescription> Admin::AlterTopic(std::string_view name,
                                           const std::vector<TopicSetting>& set,
                                           const std::vector<std::string>& unset,
                                           bool validate_only) {
  return Await(*core_, *this, &Admin::AlterTopicAsync, name, set, unset, validate_only);
}
Result<TopicDescription> Admin::SetReplication(std::string_view name, uint32_t factor) {
  return Await(*core_, *this, &Admin::SetReplicationAsync, name, factor);
}
Result<TopicDescription> Admin::AddPartitions(std::string_view name, uint32_t partitions,
                                              bool validate_only) {
  return Await(*core_, *this, &Admin::AddPartitionsAsync, name, partitions, validate_only);
}
Status Admin::MovePartition(const TopicPartition& partition, const std::vector<uint32_t>& nodes) {
  return Await(*core_, *this, &Admin::MovePartitionAsync, partition, nodes);
}
Status Admin::RecoverPartition(const TopicPartition& partition) {
  return Await(*core_, *this, &Admin::RecoverPartitionAsync, partition);
}
Status Admin::TransferLeader(const TopicPartition& partition, uint32_t node) {
  return Await(*core_, *this, &Admin::TransferLeaderAsync, partition, node);
}
Status Admin::RemoveBroker(uint32_t node, uint32_t replacement_node) {
  return Await(*core_, *this, &Admin::RemoveBrokerAsync, node, replacement_node);
}
Status Admin::KeepBroker(uint32_t node) {
  return Await(*core_, *this, &Admin::KeepBrokerAsync, node);
}
Result<int64_t> Admin::DeleteRecords(const TopicPartition& partition, int64_t before) {
  return Await(*core_, *this, &Admin::DeleteRecordsAsync, partition, before);
}
Result<int64_t> Admin::DeleteAllRecords(const TopicPartition& partition) {
  return Await(*core_, *this, &Admin::DeleteAllRecordsAsync, partition);
}
Result<std::string> Admin::CountClockJumpsAsAge() {
  return Await(*core_, *this, &Admin::CountClockJumpsAsAgeAsync);
}
Result<std::string> Admin::ConfirmClock() {
  return Await(*core_, *this, &Admin::ConfirmClockAsync);
}
Result<std::vector<OffsetAnswer>> Admin::ListOffsets(const std::vector<OffsetQuery>& queries,
                                                     ReadIsolation isolation) {
  return client::LookUpOffsets(core_, queries, isolation, core_->options().request_timeout);
}
Result<ProducerDescription> Admin::DescribeProducer(const TopicPartition& partition,
                                                    int64_t producer_id) {
  return Await(*core_, *this, &Admin::DescribeProducerAsync, partition, producer_id);
}
Result<Features> Admin::GetFeatures() { return Await(*core_, *this, &Admin::GetFeaturesAsync); }
Result<ClusterDescription> Admin::GetCluster() {
  return Await(*core_, *this, &Admin::GetClusterAsync);
}

}  // namespace v0
}  // namespace varve
