// CreateTopics, DeleteTopics and CreatePartitions.
#include <string>
#include <utility>

#include "server/api/broker_service.h"
#include "server/api/topology.h"
#include "server/cluster/topic_entry.h"
#include "server/cluster/topic_settings.h"
#include "server/kafka_protocol/wire/create_partitions.h"
#include "server/kafka_protocol/wire/create_topics.h"
#include "server/kafka_protocol/wire/delete_topics.h"
#include "server/listeners/kafka/admin_apis.h"

namespace varve::server::kafka {
namespace {

using CreatableTopic = wire::CreateTopicsRequest::CreatableTopic;
using CreatedTopic = wire::CreateTopicsResponse::CreatableTopicResult;
using DeletableTopic = wire::DeleteTopicsRequest::DeleteTopicState;
using DeletedTopic = wire::DeleteTopicsResponse::DeletableTopicResult;
using GrowableTopic = wire::CreatePartitionsRequest::CreatePartitionsTopic;
using GrownTopic = wire::CreatePartitionsResponse::CreatePartitionsTopicResult;

constexpr char kRepeatedTopic[] = "the request names this topic more than once";

// Each of these returns false after it has put the refusal into `result`.
bool ReadManualAssignments(const CreatableTopic& topic, ControllerCall* out, CreatedTopic* result) {
  if (topic.num_partitions != -1 || topic.replication_factor != -1) {
    SetAdminError(ErrorCode::INVALID_REQUEST,
                  "with replica assignments, the partition count and replication factor must be -1",
                  result);
    return false;
  }
  auto& lists = *out->mutable_kafka()->mutable_assignments();
  for (size_t i = 0; i < topic.assignments.size(); ++i) lists.Add();
  for (const auto& assignment : topic.assignments) {
    const int32_t index = assignment.partition_index;
    if (index < 0 || index >= lists.size() || !lists[index].nodes().empty()) {
      SetAdminError(ErrorCode::INVALID_REPLICA_ASSIGNMENT,
                    "the assigned partitions must be numbered from 0, each once", result);
      return false;
    }
    *lists[index].mutable_nodes() = NodesOfBrokerIds(assignment.broker_ids);
  }
  return true;
}

bool ReadCreatableTopic(const CreatableTopic& topic, ControllerCall* out, CreatedTopic* result) {
  v1::CreateTopicRequest& request = *out->mutable_create_topic();
  for (const auto& config : topic.configs) {
    if (!config.value) {
      SetAdminError(ErrorCode::INVALID_CONFIG,
                    StrCat("the setting ", QuotedSetting(config.name), " has no value"), result);
      return false;
    }
    AddSetting(config.name, *config.value, request.mutable_settings());
  }
  if (!topic.assignments.empty()) return ReadManualAssignments(topic, out, result);
  if (topic.replication_factor == 0 || topic.replication_factor < -1) {
    SetAdminError(ErrorCode::INVALID_REPLICATION_FACTOR,
                  "the replication factor must be positive, or -1 for the default", result);
    return false;
  }
  if (topic.num_partitions == 0 || topic.num_partitions < -1) {
    SetAdminError(ErrorCode::INVALID_PARTITIONS,
                  "the partition count must be positive, or -1 for the default", result);
    return false;
  }
  if (topic.num_partitions > 0) request.set_partitions(static_cast<uint32_t>(topic.num_partitions));
  if (topic.replication_factor > 0)
    request.set_replication_factor(static_cast<uint32_t>(topic.replication_factor));
  return true;
}

// Kafka reports that a topic exists before it looks at the rest of the request.
void PreferTopicExists(const Call& call, CreatedTopic* result) {
  if (call.Allows(Operation::kDescribe, {Resource::Kind::kTopic, result->name}) &&
      call.services().topology.FindTopic(result->name).ok())
    SetAdminError(ErrorCode::TOPIC_ALREADY_EXISTS, "the topic already exists", result);
}

void DescribeCreatedTopic(const Call& call, const TopicEntry& topic, CreatedTopic* result) {
  result->topic_id = topic.id;
  if (!call.Allows(Operation::kDescribeConfigs, {Resource::Kind::kTopic, result->name})) {
    result->topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    return;
  }
  result->num_partitions = static_cast<int32_t>(topic.partitions.size());
  result->replication_factor = static_cast<int16_t>(topic.replication_factor);
  auto& configs = result->configs.emplace();
  for (const TopicSetting& setting : DescribeKafkaTopicConfig(topic.config))
    configs.push_back(
        {.name = setting.name, .value = setting.value, .config_source = ConfigSourceOf(setting)});
}

// Kafka's users choose two replicas to survive the loss of a broker, and a majority needs three for
// that. Only the controller knows whether the cluster has three brokers that are not leaving.
void CreateSurvivingALoss(const CallPtr& call, const RequestContext& context, ControllerCall create,
                          Reply<TopicRef> reply) {
  BrokerService& broker = call->services().broker;
  if (create.create_topic().replication_factor() != 2 ||
      !call->settings().Flag(ClusterSetting::kRaiseTwoReplicas))
    return broker.CallController(context, std::move(create), call->Then(std::move(reply)));
  ControllerCall raised = create;
  raised.mutable_create_topic()->set_replication_factor(3);
  auto answered = [call, &broker, context, create = std::move(create),
                   reply = std::move(reply)](absl::StatusOr<TopicRef> info) mutable {
    if (ReasonOf(info.status()) != Reason::INVALID_REPLICATION) return reply(std::move(info));
    broker.CallController(context, std::move(create), call->Then(std::move(reply)));
  };
  broker.CallController(context, std::move(raised), call->Then(std::move(answered)));
}

void HandleCreateTopics(const CallPtr& call, wire::CreateTopicsRequest request) {
  auto repeated = RemoveRepeated(&request.topics, [](const auto& topic) { return topic.name; });
  const auto run = [call, repeated = std::move(repeated), validate_only = request.validate_only,
                    context = ControllerContext(*call, request.timeout_ms)](
                       const CreatableTopic& topic, CreatedTopic* result, Task done) {
    result->name = topic.name;
    ControllerCall create;
    create.mutable_create_topic()->set_name(topic.name);
    create.mutable_create_topic()->set_partitions(
        static_cast<uint32_t>(call->settings().Number(ClusterSetting::kAutoCreatePartitions)));
    create.mutable_create_topic()->set_validate_only(validate_only);
    create.mutable_kafka()->set_kafka_ranges(true);
    if (repeated.contains(topic.name))
      SetAdminError(ErrorCode::INVALID_REQUEST, kRepeatedTopic, result);
    if (result->error_code != ErrorCode::NONE) return done();
    if (!ReadCreatableTopic(topic, &create, result)) {
      PreferTopicExists(*call, result);
      return done();
    }
    const ErrorCode bad_replicas = topic.assignments.empty()
                                       ? ErrorCode::INVALID_REPLICATION_FACTOR
                                       : ErrorCode::INVALID_REPLICA_ASSIGNMENT;
    auto created = [call, result, bad_replicas,
                    done = std::move(done)](const absl::StatusOr<TopicRef>& info) mutable {
      SetAdminStatus(*call, info.status(), result,
                     {{Reason::INVALID_REPLICATION, bad_replicas},
                      {Reason::UNKNOWN_BROKER, bad_replicas},
                      {Reason::UNSUPPORTED_FEATURE, ErrorCode::POLICY_VIOLATION}});
      if (info.ok()) DescribeCreatedTopic(*call, **info, result);
      done();
    };
    CreateSurvivingALoss(call, context, std::move(create), std::move(created));
  };
  RespondPerItem(call, std::move(request.topics), &wire::CreateTopicsResponse::topics, run);
}

// Fills in the name or the id that the request left out, unless the client may not delete the
// topic.
bool ResolveDeletableTopic(const Call& call, const DeletableTopic& topic, DeletedTopic* result) {
  const Topology& topology = call.services().topology;
  if (topic.name.has_value() == !topic.topic_id.empty()) {
    SetAdminError(ErrorCode::INVALID_REQUEST, "a topic must be given either by name or by id",
                  result);
  } else if (topic.name) {
    const absl::Status allowed = call.Authorize({Resource::Kind::kTopic, *topic.name});
    if (!allowed.ok())
      SetAdminStatus(call, allowed, result);
    else if (const auto found = topology.FindTopic(*topic.name); found.ok())
      result->topic_id = found->id;
  } else if (const auto found = topology.FindTopicById(topic.topic_id)) {
    const ErrorCode denied = call.AuthorizeTopic(found->name);
    if (denied != ErrorCode::NONE)
      SetAdminError(denied, "this user may not delete the topic", result);
    else
      result->name = found->name;
  } else {
    SetAdminError(ErrorCode::UNKNOWN_TOPIC_ID, "no topic has this id", result);
  }
  return result->error_code == ErrorCode::NONE;
}

void HandleDeleteTopics(const CallPtr& call, wire::DeleteTopicsRequest request) {
  for (std::string& name : request.topic_names) request.topics.push_back({std::move(name), {}});
  const auto key_of = [](const DeletableTopic& topic) {
    return std::pair(topic.name, topic.topic_id);
  };
  auto repeated = RemoveRepeated(&request.topics, key_of);
  const auto run = [call, key_of, repeated = std::move(repeated),
                    context = ControllerContext(*call, request.timeout_ms)](
                       const DeletableTopic& topic, DeletedTopic* result, Task done) {
    result->name = topic.name;
    result->topic_id = topic.topic_id;
    if (repeated.contains(key_of(topic)))
      SetAdminError(ErrorCode::INVALID_REQUEST, kRepeatedTopic, result);
    if (!ResolveDeletableTopic(*call, topic, result)) return done();
    ControllerCall remove;
    remove.mutable_delete_topic()->set_name(result->name.value_or(""));
    if (!topic.name) remove.mutable_delete_topic()->set_id(std::string(topic.topic_id.view()));
    const ErrorCode unknown =
        topic.name ? ErrorCode::UNKNOWN_TOPIC_OR_PARTITION : ErrorCode::UNKNOWN_TOPIC_ID;
    auto deleted = [call, result, unknown,
                    done = std::move(done)](const absl::StatusOr<TopicRef>& reply) mutable {
      SetAdminStatus(*call, reply.status(), result,
                     {{Reason::UNKNOWN_TOPIC, unknown}, {Reason::INVALID_TOPIC_NAME, unknown}});
      done();
    };
    call->services().broker.CallController(context, std::move(remove),
                                           call->Then(std::move(deleted)));
  };
  RespondPerItem(call, std::move(request.topics), &wire::DeleteTopicsResponse::responses, run);
}

void HandleCreatePartitions(const CallPtr& call, wire::CreatePartitionsRequest request) {
  auto repeated = RemoveRepeated(&request.topics, [](const auto& topic) { return topic.name; });
  const auto run = [call, repeated = std::move(repeated), validate_only = request.validate_only,
                    context = ControllerContext(*call, request.timeout_ms)](
                       const GrowableTopic& topic, GrownTopic* result, Task done) {
    result->name = topic.name;
    if (repeated.contains(topic.name)) {
      SetAdminError(ErrorCode::INVALID_REQUEST, kRepeatedTopic, result);
      return done();
    }
    ControllerCall add;
    add.mutable_add_partitions()->set_name(topic.name);
    add.mutable_add_partitions()->set_partitions(
        topic.count > 0 ? static_cast<uint32_t>(topic.count) : 0);
    add.mutable_add_partitions()->set_validate_only(validate_only);
    if (topic.assignments)
      for (const auto& assignment : *topic.assignments)
        *add.mutable_kafka()->add_assignments()->mutable_nodes() =
            NodesOfBrokerIds(assignment.broker_ids);
    auto added = [call, result,
                  done = std::move(done)](const absl::StatusOr<TopicRef>& info) mutable {
      SetAdminStatus(*call, info.status(), result,
                     {{Reason::INVALID_REPLICATION, ErrorCode::INVALID_REPLICA_ASSIGNMENT},
                      {Reason::UNKNOWN_BROKER, ErrorCode::INVALID_REPLICA_ASSIGNMENT}});
      done();
    };
    call->services().broker.CallController(context, std::move(add), call->Then(std::move(added)));
  };
  RespondPerItem(call, std::move(request.topics), &wire::CreatePartitionsResponse::results, run);
}

}  // namespace

void AddTopicAdminApis(ApiTable& table) {
  table.Add<wire::CreateTopicsRequest>(2, 7, HandleCreateTopics);
  table.Add<wire::DeleteTopicsRequest>(1, 6, HandleDeleteTopics);
  table.Add<wire::CreatePartitionsRequest>(0, 3, HandleCreatePartitions);
}

}  // namespace varve::server::kafka
