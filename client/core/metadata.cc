#include "client/core/metadata.h"

#include <charconv>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/core/client_core.h"
#include "client/core/status_mapping.h"
#include "client_wire/cluster.pb.h"
#include "client_wire/topic.pb.h"
#include "common/base/limits.h"

namespace varve::client {
namespace {

void ReadSettings(const wire::Topic& topic, TopicInfo& info) {
  bool deletes = false;
  for (const wire::TopicSetting& setting : topic.settings()) {
    const std::string& name = setting.name();
    const std::string& value = setting.value();
    if (name == "cleanup.policy") {
      info.compacted = value.find("compact") != std::string::npos;
      deletes = value.find("delete") != std::string::npos;
    } else if (name == "delete.retention.ms") {
      std::from_chars(value.data(), value.data() + value.size(), info.delete_retention_ms);
    } else if ((name == "retention.ms" || name == "retention.bytes") && value != "-1") {
      info.retention = StrCat(name, "=", value);
    }
  }
  if (!deletes) info.retention.clear();
}

}  // namespace

// One refresh: the topic and the brokers' addresses, asked at the same time.
struct Metadata::Question {
  std::string topic;
  std::vector<Done> done;
  int answers_missing = 2;
  Status status;
  std::string answered_by;  // the address that answered GetCluster
  std::shared_ptr<wire::GetTopicReply> topic_reply = std::make_shared<wire::GetTopicReply>();
  std::shared_ptr<wire::GetClusterReply> cluster_reply = std::make_shared<wire::GetClusterReply>();
};

Status TopicReplaced(const std::string& topic) {
  return Error(Reason::UNKNOWN_TOPIC, "topic \"", topic,
               "\" was deleted, and a new topic was created with the same name");
}

Status CheckLeader(const TopicInfo& topic, uint32_t partition) {
  if (partition < topic.leaders.size() && !topic.leaders[partition].empty()) return {};
  return Error(Reason::LEADER_UNKNOWN, "partition ", partition, " of topic \"", topic.name,
               "\" has no leader");
}

void Metadata::Refresh(const std::string& topic, Done done) {
  if (Status status = CheckUtf8("the topic name", topic); !status.ok())
    return core_.executor().Post([status, done = std::move(done)] { done(status, nullptr); });
  std::shared_ptr<Question>& question = under_way_[topic];
  if (question != nullptr) {
    question->done.push_back(std::move(done));
    return;
  }
  // A broker that is cut off from its cluster answers for ever as it did last.
  if (std::exchange(doubted_, false)) core_.AskSomebodyElse("");
  question = std::make_shared<Question>();
  question->topic = topic;
  question->done.push_back(std::move(done));
  const MonoTime deadline = core_.Now() + ToNanos(core_.options().request_timeout);
  auto request = std::make_shared<wire::GetTopicRequest>();
  request->set_name(topic);
  const auto answer = [this, question](const Status& status, const std::string&) {
    if (!status.ok() && question->status.ok()) question->status = status;
    if (--question->answers_missing == 0) Merge(question);
  };
  const std::shared_ptr<Question> keep = question;
  core_.Call(CallKind::kRead, "/varve.v1.TopicService/GetTopic", request, keep->topic_reply,
             deadline, answer);
  core_.Call(CallKind::kRead, "/varve.v1.ClusterService/GetCluster",
             std::make_shared<wire::GetClusterRequest>(), keep->cluster_reply, deadline,
             [keep, answer](const Status& status, const std::string& address) {
               keep->answered_by = address;
               answer(status, address);
             });
}

// An address can pass to a broker of another cluster, where this client's offsets and producer ids
// mean something else.
Status Metadata::CheckCluster(const Question& question) {
  const std::string& id = question.cluster_reply->cluster_id();
  if (id.find_first_not_of('\0') == std::string::npos) return {};  // still bootstrapping
  if (cluster_id_.empty() && question.status.ok()) cluster_id_ = id;
  if (cluster_id_.empty() || id == cluster_id_) {
    foreign_since_.reset();
    return {};
  }
  // If no broker of the first cluster answers any more, it was replaced, as by a restore.
  constexpr Nanos kForeignClusterPatience = 10 * kSecond;
  if (!foreign_since_) foreign_since_ = core_.Now();
  const bool replaced = core_.Now() - *foreign_since_ >= kForeignClusterPatience;
  core_.AskSomebodyElse(question.answered_by);
  return WithOutcome(
      Error(replaced ? Reason::FOREIGN_CLUSTER : Reason::UNAVAILABLE, "the broker at ",
            question.answered_by, " belongs to cluster ", absl::BytesToHexString(id),
            ", but this client was connected to cluster ", absl::BytesToHexString(cluster_id_),
            "; restart the client to use the new cluster"),
      RequestOutcome::kNotApplied);
}

void Metadata::Merge(const std::shared_ptr<Question>& question) {
  under_way_.erase(question->topic);
  if (Status foreign = CheckCluster(*question); !foreign.ok()) question->status = foreign;
  std::shared_ptr<const TopicInfo> info;
  const wire::Topic& topic = question->topic_reply->topic();
  if (question->status.ok() &&
      static_cast<uint32_t>(topic.partitions_size()) > limits::kMaxPartitionsPerTopic) {
    question->status = Error(Reason::INTERNAL, "the broker reported ", topic.partitions_size(),
                             " partitions of topic \"", question->topic, "\"");
  }
  if (question->status.ok()) {
    std::map<uint32_t, std::string> addresses;
    for (const wire::Broker& broker : question->cluster_reply->brokers()) {
      addresses[broker.node()] = broker.address();
    }
    auto fresh = std::make_shared<TopicInfo>();
    fresh->name = question->topic;
    fresh->id = topic.id();
    fresh->max_batch_bytes = topic.config().max_batch_bytes();
    ReadSettings(topic, *fresh);
    const std::shared_ptr<const TopicInfo> known = Find(question->topic);
    fresh->ever_compacted =
        fresh->compacted || (known != nullptr && known->id == fresh->id && known->ever_compacted);
    for (const wire::Partition& partition : topic.partitions()) {
      std::string leader;
      if (partition.leader_node() != 0) {
        leader = addresses[partition.leader_node()];
        // Any broker serves or says who does.
        if (leader.empty()) leader = question->answered_by;
      }
      fresh->leaders.push_back(std::move(leader));
      fresh->leader_nodes.push_back(partition.leader_node());
    }
    info = fresh;
    topics_[question->topic] = info;
  }
  for (const Done& done : question->done) done(question->status, info);
}

std::shared_ptr<const TopicInfo> Metadata::Find(const std::string& topic) const {
  const auto at = topics_.find(topic);
  return at == topics_.end() ? nullptr : at->second;
}

void Metadata::NoteLeader(const std::string& topic, uint32_t partition,
                          const std::string& address) {
  if (address.empty()) doubted_ = true;
  const auto at = topics_.find(topic);
  if (at == topics_.end() || partition >= at->second->leaders.size()) return;
  auto changed = std::make_shared<TopicInfo>(*at->second);
  changed->leaders[partition] = address;
  at->second = changed;
}

void Metadata::ForgetLeader(const std::string& topic, uint32_t partition) {
  NoteLeader(topic, partition, "");
}

}  // namespace varve::client
