// Requests and replies for the brokers' dynamic settings and for the metadata quorum.
#ifndef VARVE_SERVER_API_CLUSTER_ADMIN_MESSAGES_H_
#define VARVE_SERVER_API_CLUSTER_ADMIN_MESSAGES_H_

#include <string>
#include <vector>
#include "server/api/messages.h"

namespace varve::server {

// The defaults of topic settings have Kafka's broker names here, such as log.retention.ms.
struct AlterBrokerSettingsRequest {
  NodeId node;  // 0: the defaults of all brokers
  std::vector<TopicSetting> set = {};
  std::vector<std::string> unset = {};
  bool validate_only = false;
  std::vector<std::string> required_features = {};
  // As in AlterTopicRequest.
  bool kafka_ranges = false;
  std::vector<TopicSetting> append = {};
  std::vector<TopicSetting> subtract = {};
  Author author = {};
};
struct AlterBrokerSettingsReply {};

// These use the names of topic settings. The fields mean what proto/varve/v1/topic.proto says.
struct GetTopicDefaultsRequest {
  std::vector<std::string> required_features = {};
};
struct AlterTopicDefaultsRequest {
  std::vector<TopicSetting> set = {};
  std::vector<std::string> unset = {};
  bool validate_only = false;
  std::vector<std::string> required_features = {};
};
struct ShortenedTopic {
  std::string topic;
  std::string effect;
};
struct TopicDefaultsReply {
  std::vector<TopicSetting> settings;
  std::vector<ShortenedTopic> shortened = {};
  uint64_t shortened_total = 0;
};

struct DescribeQuorumRequest {
  std::vector<std::string> required_features = {};
};
// A replica of the metadata log, as the controller sees it. A time of -1 is unknown.
struct QuorumReplica {
  NodeId node;
  DirectoryId directory;
  std::string peer_address;
  bool votes = false;
  Index match;
  WallTime last_heard;
  WallTime last_caught_up;
};
struct DescribeQuorumReply {
  NodeId leader;
  Term term;
  Index commit;
  std::vector<QuorumReplica> replicas = {};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_CLUSTER_ADMIN_MESSAGES_H_
