#include "client/cli/groups/redrive_topics.h"

#include <algorithm>
#include <vector>

#include "client/cli/core/cli_error.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/redrive_topic.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// No default of the cluster may refuse or delete a record here.
std::vector<TopicSetting> RedriveTopicSettings() {
  return {{"cleanup.policy", "delete"},      {"retention.ms", "-1"},
          {"retention.bytes", "-1"},         {"compression.type", "producer"},
          {"max.message.bytes", "33554432"}, {"value.format", "none"}};
}

bool MemberReads(const GroupMember& member, const std::string& topic) {
  const auto has_topic = [&](const std::vector<TopicPartition>& partitions) {
    return std::ranges::count(partitions, topic, &TopicPartition::topic) > 0;
  };
  return std::ranges::count(member.topics, topic) > 0 || has_topic(member.assigned) ||
         has_topic(member.awaited);
}

// Empty if the group takes them.
std::string WhyGroupTakesNoLetters(const GroupDescription& group, const std::string& topic) {
  const std::string quoted = QuoteText(topic);
  if (group.summary.type == "share") return "it is a share group";
  if (group.summary.members == 0) {
    if (!group.last_member_was_loop)
      return "its last member was a Kafka client, a loop of its own or a client before 0.8.0";
    const auto is_of_topic = [&](const GroupPartition& one) {
      return one.partition.topic == topic;
    };
    return std::ranges::any_of(group.partitions, is_of_topic) ? "" : "it has not read " + quoted;
  }
  if (group.summary.type != "native") return "its members are Kafka clients";
  bool is_read = false;
  for (const GroupMember& member : group.members) {
    if (!MemberReads(member, topic)) continue;
    if (!member.is_loop)
      return "its member " + QuoteText(member.member) +
             " has a loop of its own or a client before 0.8.0";
    is_read = true;
  }
  return is_read ? "" : "none of its members reads " + quoted;
}

}  // namespace

Status CheckGroupTakesLetters(const GroupDescription& group, const std::string& topic) {
  const std::string why = WhyGroupTakesNoLetters(group, topic);
  if (why.empty()) return {};
  return RefusalError(
      "INCONSISTENT_GROUP_PROTOCOL",
      "group " + QuoteText(group.summary.group) + " would not get them, because " + why,
      "Only Run and Transform get letters back, once the cluster has finished its upgrade to "
      "0.8.0. Start one for that topic, and repeat the command.");
}

Status CheckRedriveName(const std::string& name) {
  if (name.size() <= limits::kMaxTopicNameBytes) return {};
  const std::string_view topic = TopicBehindRedrive(name);
  return RefusalError("INVALID_TOPIC_NAME",
                      StrCat("a redrive requires a topic name of at most ",
                             limits::kMaxTopicNameBytes - (name.size() - topic.size()),
                             " characters, but ", QuoteText(topic), " has ", topic.size()),
                      "Use a topic with a shorter name.");
}

Status PrepareRedriveTopic(Admin& admin, const std::string& name, const TopicDescription& model,
                           uint32_t partitions) {
  Status created = admin
                       .CreateTopic({.name = name,
                                     .partitions = partitions,
                                     .replication_factor = model.replication_factor,
                                     .named_settings = RedriveTopicSettings()})
                       .status();
  if (!HasReason(created, Reason::TOPIC_EXISTS)) return created;
  const Result<TopicDescription> topic = admin.GetTopic(name);
  if (!topic.ok() || topic->partition_count >= partitions) return topic.status();
  return admin.AddPartitions(name, partitions).status();
}

Status TrimRedriveTopics(Admin& admin, const GroupDescription& group) {
  std::vector<OffsetQuery> queries;
  std::vector<int64_t> committed;
  for (const GroupPartition& one : group.partitions) {
    const std::optional<RedriveName> name = ParseRedriveName(one.partition.topic);
    if (!name || name->group_hash != RedriveHash(group.summary.group) || one.committed <= 0)
      continue;
    queries.push_back({one.partition, StartPosition::Start()});
    committed.push_back(one.committed);
  }
  if (queries.empty()) return {};
  const Result<std::vector<OffsetAnswer>> starts = admin.ListOffsets(queries);
  Status status = starts.status();
  for (size_t i = 0; status.ok() && i < queries.size(); ++i)
    if ((*starts)[i].offset < committed[i])
      status = admin.DeleteRecords(queries[i].partition, committed[i]).status();
  return status;
}

}  // namespace varve::cli
