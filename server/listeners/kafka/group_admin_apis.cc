// The Kafka APIs that list, describe and delete groups. A native group appears as a group of the
// consumer protocol, which it resembles.
#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "common/base/strings.h"
#include "server/api/group_service.h"
#include "server/groups/consumer_blobs.h"
#include "server/kafka_protocol/wire/consumer_group_describe.h"
#include "server/kafka_protocol/wire/delete_groups.h"
#include "server/kafka_protocol/wire/describe_groups.h"
#include "server/kafka_protocol/wire/list_groups.h"
#include "server/kafka_protocol/wire/share_group_describe.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/encoded_rows.h"
#include "varve/v1/group.pb.h"

namespace varve::server::kafka {
namespace {

// An empty group counts as what it was last. One that never had members is classic, as in Kafka.
bool IsClassicGroup(const GroupSummary& group) {
  if (group.type != GroupType::kNone) return group.type == GroupType::kClassic;
  return !group.classic.protocol_type.empty() || !group.was_assigned;
}

std::string KafkaGroupType(const GroupSummary& group) {
  if (group.type == GroupType::kShare) return "share";
  return IsClassicGroup(group) ? "classic" : "consumer";
}

// Kafka reports a group whose type does not suit the request as missing.
absl::Status WrongGroupType(const GroupSummary& group) {
  return MakeError(Reason::UNKNOWN_GROUP, "the group is a ", KafkaGroupType(group), " group");
}

std::string KafkaProtocolType(const GroupSummary& group) {
  return IsClassicGroup(group) ? group.classic.protocol_type : KafkaGroupType(group);
}

std::string KafkaGroupState(const GroupSummary& group) {
  if (group.members == 0) return "Empty";
  if (group.stable || group.type == GroupType::kShare) return "Stable";
  if (!IsClassicGroup(group)) return "Reconciling";
  return group.classic.state == ClassicState::kCompletingRebalance ? "CompletingRebalance"
                                                                   : "PreparingRebalance";
}

std::string KafkaAssignorName(Assignor assignor) {
  return assignor == Assignor::kRange ? "range" : "uniform";
}

// Kafka prints a Java InetAddress.
std::string KafkaClientHost(const DescribedMember& member) {
  return member.kafka.client_host.empty() ? "" : "/" + member.kafka.client_host;
}

std::optional<std::string> NullIfEmpty(std::string text) {
  return text.empty() ? std::nullopt : std::optional(std::move(text));
}

// The service says INVALID_REQUEST for a name that no group can have.
ErrorCode GroupAdminError(const Call& call, const absl::Status& status) {
  return call.Error(status, {{Reason::INVALID_REQUEST, ErrorCode::INVALID_GROUP_ID}});
}

// Calls `method` for each distinct name, and responds with what `fill(reply, &entry)` makes of the
// replies. `entries` is the response's list, whose elements have a group_id.
template <class Response, class Entry, class Request, class Answer, class Fill>
void AskEachGroup(const CallPtr& call, std::vector<std::string> names,
                  std::vector<Entry> Response::*entries,
                  void (GroupService::*method)(RequestContext, Request, Reply<Answer>),
                  Request prototype, Fill fill) {
  RemoveRepeated(&names, [](const std::string& name) { return name; });
  const auto run = [=](const std::string& name, Entry* entry, Task done) {
    Request request = prototype;
    entry->group_id = name;
    if constexpr (requires { request.set_group(name); })
      request.set_group(name);
    else
      request.group = name;
    auto answered = [entry, fill, done = std::move(done)](absl::StatusOr<Answer> reply) mutable {
      fill(std::move(reply), entry);
      done();
    };
    (call->services().groups.*method)(call->Context(), std::move(request),
                                      call->Then(std::move(answered)));
  };
  RespondPerItem(call, std::move(names), entries, run);
}

// --- ListGroups

struct GroupListing {
  wire::ListGroupsRequest request;
  EncodedRows rows;
};

// Keeps the filter's values that can match, so that its size does not multiply the work.
void ReduceGroupFilter(std::vector<std::string>* filter) {
  if (filter->empty()) return;
  std::vector<std::string> reduced = {""};  // matches nothing
  for (const char* known : {"Empty", "Stable", "Reconciling", "PreparingRebalance",
                            "CompletingRebalance", "classic", "consumer", "share"})
    if (std::any_of(filter->begin(), filter->end(), [known](const std::string& value) {
          return absl::EqualsIgnoreCase(value, known);
        }))
      reduced.emplace_back(known);
  *filter = std::move(reduced);
}

bool PassesGroupFilter(const std::vector<std::string>& filter, const std::string& value) {
  return filter.empty() || std::find(filter.begin(), filter.end(), value) != filter.end();
}

void ListGroupsFrom(const CallPtr& call, const std::shared_ptr<GroupListing>& listing,
                    std::string page_token) {
  v1::ListGroupsRequest request;
  request.set_page_token(std::move(page_token));
  call->services().groups.ListGroups(
      call->Context(), std::move(request),
      call->Then([call, listing](absl::StatusOr<ListGroupsReply> reply) {
        if (!reply.ok()) {
          // The client has not asked for a coordinator, so it must retry at this broker.
          wire::ListGroupsResponse failed;
          failed.error_code = call->Error(reply.status());
          if (failed.error_code == ErrorCode::NOT_COORDINATOR)
            failed.error_code = ErrorCode::COORDINATOR_NOT_AVAILABLE;
          return call->Respond(std::move(failed));
        }
        std::vector<wire::ListGroupsResponse::ListedGroup> rows;
        for (const GroupSummary& group : reply->groups) {
          const std::string state = KafkaGroupState(group);
          const std::string type = KafkaGroupType(group);
          if (PassesGroupFilter(listing->request.states_filter, state) &&
              PassesGroupFilter(listing->request.types_filter, type))
            rows.push_back({group.group, KafkaProtocolType(group), state, type});
        }
        ErrorCode error = listing->rows.Add(*call, wire::kListGroupsApi, std::move(rows));
        if (error == ErrorCode::NONE && !reply->next_page_token.empty())
          return ListGroupsFrom(call, listing, std::move(reply->next_page_token));
        call->RespondWith([&](Encoder& out) {
          if (call->version() >= 1) out.Integer(0, sizeof(int32_t));  // throttle_time_ms
          Visit(out, error);
          listing->rows.MoveTo(out);
          out.EndStruct();
        });
      }));
}

void HandleListGroups(const CallPtr& call, wire::ListGroupsRequest request) {
  ReduceGroupFilter(&request.states_filter);
  ReduceGroupFilter(&request.types_filter);
  ListGroupsFrom(call, std::make_shared<GroupListing>(GroupListing{std::move(request), {}}), "");
}

// --- DescribeGroups

// Tools that know only this API can show the members of the other kinds of group, too.
void AddConsumerBlobs(DescribedMember* member) {
  PartitionsByTopic assigned;
  for (const TopicPartitions& topic : member->assigned)
    for (const PartitionId partition : topic.partitions)
      if (!topic.topic.empty()) assigned[topic.topic].insert(partition.value());
  member->classic_metadata = WriteSubscribedTopics(member->subscription.topics);
  member->classic_assignment = WriteAssignedPartitions(assigned);
}

// As in Kafka, the protocol and the blobs of a classic group are shown only while it is stable.
void DescribeAsClassic(DescribeGroupReply group,
                       wire::DescribeGroupsResponse::DescribedGroup* out) {
  const GroupSummary& summary = group.summary;
  const bool classic = IsClassicGroup(summary);
  out->group_state = KafkaGroupState(summary);
  if (!classic && !summary.stable) out->group_state = "PreparingRebalance";
  out->protocol_type = KafkaProtocolType(summary);
  if (summary.stable && summary.members > 0)
    out->protocol_data = classic ? summary.classic.protocol : KafkaAssignorName(group.assignor);
  for (DescribedMember& member : group.members) {
    if (!classic) AddConsumerBlobs(&member);
    if (classic && !summary.stable) member.classic_metadata.clear();
    out->members.push_back({member.member, NullIfEmpty(member.kafka.instance_id), member.client_id,
                            KafkaClientHost(member), std::move(member.classic_metadata),
                            std::move(member.classic_assignment)});
  }
}

void HandleDescribeGroups(const CallPtr& call, wire::DescribeGroupsRequest request) {
  const bool with_operations = request.include_authorized_operations;
  AskEachGroup(call, std::move(request.groups), &wire::DescribeGroupsResponse::groups,
               &GroupService::DescribeGroup, DescribeGroupRequest{"", {}, /*members_only=*/true},
               [call, with_operations](absl::StatusOr<DescribeGroupReply> reply, auto* out) {
                 if (with_operations)
                   out->authorized_operations =
                       call->AuthorizedOperations({Resource::Kind::kGroup, out->group_id});
                 if (reply.ok() && reply->summary.type == GroupType::kShare)
                   reply = WrongGroupType(reply->summary);
                 if (reply.ok()) return DescribeAsClassic(*std::move(reply), out);
                 const bool unknown = ReasonOf(reply.status()) == Reason::UNKNOWN_GROUP;
                 if (unknown) out->group_state = "Dead";
                 if (unknown && call->version() < 6) return;
                 out->error_code = GroupAdminError(*call, reply.status());
                 out->error_message = ErrorMessage(reply.status());
               });
}

// --- ConsumerGroupDescribe and ShareGroupDescribe

template <class Assignment>
Assignment UnionOfPartitions(const std::vector<TopicPartitions>& first,
                             const std::vector<TopicPartitions>& second) {
  std::map<std::pair<std::string, TopicId>, std::set<int32_t>> all;
  for (const auto* topics : {&first, &second})
    for (const TopicPartitions& topic : *topics)
      for (const PartitionId partition : topic.partitions)
        if (!topic.topic.empty())
          all[{topic.topic, *topic.id}].insert(static_cast<int32_t>(partition.value()));
  Assignment out;
  for (const auto& [topic, partitions] : all)
    out.topic_partitions.push_back(
        {topic.second, topic.first, {partitions.begin(), partitions.end()}});
  return out;
}

// Fills in the fields that both responses have.
template <class Described>
void DescribeAssignedGroup(const DescribeGroupReply& group, Described* out) {
  out->group_state = KafkaGroupState(group.summary);
  out->group_epoch = out->assignment_epoch = static_cast<int32_t>(group.epoch.value());
  for (const DescribedMember& member : group.members) {
    auto& to = out->members.emplace_back();
    to.member_id = member.member;
    to.rack_id = NullIfEmpty(member.kafka.rack);
    to.member_epoch = member.kafka.away ? -2 : static_cast<int32_t>(member.epoch.value());
    to.client_id = member.client_id;
    to.client_host = KafkaClientHost(member);
    to.subscribed_topic_names.assign(member.subscription.topics.begin(),
                                     member.subscription.topics.end());
    to.assignment = UnionOfPartitions<decltype(to.assignment)>(member.assigned, {});
  }
}

absl::Status DescribeAs(const DescribeGroupReply& group,
                        wire::ConsumerGroupDescribeResponse::DescribedGroup* out) {
  if (KafkaGroupType(group.summary) != "consumer") return WrongGroupType(group.summary);
  DescribeAssignedGroup(group, out);
  out->assignor_name = KafkaAssignorName(group.assignor);
  for (size_t i = 0; i < group.members.size(); ++i) {
    const DescribedMember& member = group.members[i];
    auto& to = out->members[i];
    to.instance_id = NullIfEmpty(member.kafka.instance_id);
    to.subscribed_topic_regex = NullIfEmpty(member.subscription.pattern);
    to.target_assignment =
        UnionOfPartitions<decltype(to.target_assignment)>(member.assigned, member.awaited);
    to.member_type = member.kafka.classic_protocols.empty() ? 1 : 0;  // consumer or classic
  }
  return absl::OkStatus();
}

absl::Status DescribeAs(const DescribeGroupReply& group,
                        wire::ShareGroupDescribeResponse::DescribedGroup* out) {
  if (group.summary.type != GroupType::kShare) return WrongGroupType(group.summary);
  DescribeAssignedGroup(group, out);
  out->assignor_name = "simple";
  return absl::OkStatus();
}

// After GROUP_ID_NOT_FOUND from ConsumerGroupDescribe, a client tries DescribeGroups.
template <class Request>
void HandleDescribeOfOneType(const CallPtr& call, Request request) {
  const bool with_operations = request.include_authorized_operations;
  AskEachGroup(call, std::move(request.group_ids), &Request::Response::groups,
               &GroupService::DescribeGroup, DescribeGroupRequest{"", {}, /*members_only=*/true},
               [call, with_operations](const absl::StatusOr<DescribeGroupReply>& reply, auto* out) {
                 if (with_operations)
                   out->authorized_operations =
                       call->AuthorizedOperations({Resource::Kind::kGroup, out->group_id});
                 const absl::Status status = reply.ok() ? DescribeAs(*reply, out) : reply.status();
                 out->error_code = GroupAdminError(*call, status);
                 out->error_message = ErrorMessage(status);
               });
}

void HandleDeleteGroups(const CallPtr& call, wire::DeleteGroupsRequest request) {
  AskEachGroup(call, std::move(request.groups_names), &wire::DeleteGroupsResponse::results,
               &GroupService::DeleteGroup, v1::DeleteGroupRequest{},
               [call](const absl::StatusOr<v1::DeleteGroupReply>& reply, auto* out) {
                 out->error_code = GroupAdminError(*call, reply.status());
               });
}

}  // namespace

void AddGroupAdminApis(ApiTable& table) {
  table.Add<wire::ListGroupsRequest>(0, 5, HandleListGroups);
  table.Add<wire::DescribeGroupsRequest>(0, 6, HandleDescribeGroups);
  table.Add<wire::ConsumerGroupDescribeRequest>(
      0, 1, HandleDescribeOfOneType<wire::ConsumerGroupDescribeRequest>);
  table.Add<wire::ShareGroupDescribeRequest>(
      1, 1, HandleDescribeOfOneType<wire::ShareGroupDescribeRequest>);
  table.Add<wire::DeleteGroupsRequest>(0, 2, HandleDeleteGroups);
}

}  // namespace varve::server::kafka
