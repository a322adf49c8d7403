// The life of a group's redrive topics, and whether the group would read them.
#ifndef VARVE_CLIENT_CLI_GROUPS_REDRIVE_TOPICS_H_
#define VARVE_CLIENT_CLI_GROUPS_REDRIVE_TOPICS_H_

#include <cstdint>
#include <string>

#include "varve/admin.h"

namespace varve::cli {

// Refuses unless each partition of the topic is held by Run or Transform, or will be at the group's
// next start.
Status CheckGroupTakesLetters(const GroupDescription& group, const std::string& topic);
// Refuses a topic whose name leaves no space for the prefix of a redrive topic.
Status CheckRedriveName(const std::string& name);

// Creates the topic, or adds the partitions that it lacks. `model` gives the replication factor.
Status PrepareRedriveTopic(Admin& admin, const std::string& name, const TopicDescription& model,
                           uint32_t partitions);
// Deletes the copies that the group has committed.
Status TrimRedriveTopics(Admin& admin, const GroupDescription& group);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_REDRIVE_TOPICS_H_
