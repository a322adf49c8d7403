// Controller: what the cluster remembers of its object store, and topics whose logs were filled
// from a backup before the metadata names them.
#include <utility>

#include "common/base/error.h"
#include "server/cluster/topic_defaults.h"
#include "server/controller/controller.h"

namespace varve::server {

absl::StatusOr<std::string> Controller::ReadObjectStore(Term term) const {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  if (log_.deciding_in() != term)
    return MakeError(Reason::NOT_LEADER, "the controller has changed");
  return fold_.object_store();
}

void Controller::WriteObjectStore(Term term, std::string value, Done done) {
  if (const auto before = ReadObjectStore(term); !before.ok()) return done(before.status());
  ProposeAndFold({{ObjectStoreKey(), std::move(value)}}, std::move(done));
}

absl::Status Controller::CheckNewTopic(const TopicEntry& topic) const {
  VARVE_RETURN_IF_ERROR(CheckDeciding());
  CreateTopicRequest request;
  request.name = topic.name;
  request.config = KeepingValues(topic.config, catalogue_.topic_defaults());
  request.partitions = static_cast<uint32_t>(topic.partitions.size());
  return CheckCreate(&request).status();
}

void Controller::ReserveGroups(const TopicEntry& topic, Reply<GroupId> reply) {
  if (absl::Status status = CheckNewTopic(topic); !status.ok()) return reply(std::move(status));
  const GroupId first = std::exchange(next_group_, next_group_ + topic.partitions.size());
  ProposeAndFold({ClusterChange(next_group_)},
                 [first, reply = std::move(reply)](absl::Status status) mutable {
                   if (!status.ok()) return reply(std::move(status));
                   reply(first);
                 });
}

void Controller::AdoptTopic(const TopicEntry& topic, TopicDone done) {
  if (absl::Status status = CheckNewTopic(topic); !status.ok()) return done(std::move(status));
  // Today's defaults may be what deleted the records that are being restored.
  TopicEntry adopted = topic;
  adopted.config = KeepingValues(topic.config, catalogue_.topic_defaults());
  adopted.mirror = nullptr;  // A topic that is restored alone belongs to no mirror.
  std::vector<EntityChange> changes = {TopicChange(adopted)};
  for (uint32_t i = 0; i < topic.partitions.size(); ++i)
    changes.push_back(PartitionChange(topic.id, PartitionId(i), topic.partitions[i]));
  ProposeCreation(topic.id, topic.name, static_cast<uint32_t>(topic.partitions.size()), changes,
                  std::move(done));
}

}  // namespace varve::server
