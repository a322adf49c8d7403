// DescribeShareGroupOffsets, AlterShareGroupOffsets and DeleteShareGroupOffsets.
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "server/api/share_group_service.h"
#include "server/api/topology.h"
#include "server/kafka_protocol/wire/alter_share_group_offsets.h"
#include "server/kafka_protocol/wire/delete_share_group_offsets.h"
#include "server/kafka_protocol/wire/describe_share_group_offsets.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/api_table.h"

namespace varve::server::kafka {
namespace {

using AskedShareGroup =
    wire::DescribeShareGroupOffsetsRequest::DescribeShareGroupOffsetsRequestGroup;
using ShareGroupOffsets =
    wire::DescribeShareGroupOffsetsResponse::DescribeShareGroupOffsetsResponseGroup;
using SharePartitionOffset =
    wire::DescribeShareGroupOffsetsResponse::DescribeShareGroupOffsetsResponsePartition;

// A lag of -1 is unknown, as while the partition's leader does not answer.
SharePartitionOffset ShareOffsetOf(int32_t index, const DescribedPartition* window) {
  SharePartitionOffset out;
  out.partition_index = index;
  out.start_offset = -1;
  if (window == nullptr || !window->committed.committed) return out;
  out.start_offset = window->committed.committed->offset.value();
  out.leader_epoch = static_cast<int32_t>(window->committed.committed->leader_epoch);
  out.lag = window->lag_records.value_or(-1);
  return out;
}

void AddAllShareOffsets(const std::vector<DescribedPartition>& windows, ShareGroupOffsets* out) {
  for (const DescribedPartition& window : windows) {
    const FetchedOffset& named = window.committed;
    if (out->topics.empty() || out->topics.back().topic_id != named.id)
      out->topics.push_back({named.topic, named.id, {}});
    out->topics.back().partitions.push_back(
        ShareOffsetOf(static_cast<int32_t>(named.partition.value()), &window));
  }
}

void AddAskedShareOffsets(const Call& call, const AskedShareGroup& asked,
                          const std::vector<DescribedPartition>& windows, ShareGroupOffsets* out) {
  std::map<std::pair<std::string_view, int64_t>, const DescribedPartition*> by_name;
  for (const DescribedPartition& window : windows)
    by_name[{window.committed.topic, window.committed.partition.value()}] = &window;
  for (const auto& topic : *asked.topics) {
    auto& to = out->topics.emplace_back();
    to.topic_name = topic.topic_name;
    const ErrorCode denial = call.AuthorizeTopic(topic.topic_name);
    if (const auto found = call.services().topology.FindTopic(topic.topic_name);
        found.ok() && denial == ErrorCode::NONE)
      to.topic_id = found->id;
    for (const int32_t index : topic.partitions) {
      // The service has left out the windows of the topics that are denied.
      const auto window = by_name.find({topic.topic_name, index});
      to.partitions.push_back(
          ShareOffsetOf(index, window == by_name.end() ? nullptr : window->second));
      to.partitions.back().error_code = denial;
    }
  }
}

void SetShareGroupStatus(const Call& call, const absl::Status& status, auto* out) {
  SetAdminStatus(call, status, out, {{Reason::INVALID_REQUEST, ErrorCode::INVALID_GROUP_ID}});
}

// As in Kafka, a group that is missing or of another type has no offsets, which is no error.
void HandleDescribeShareGroupOffsets(const CallPtr& call,
                                     wire::DescribeShareGroupOffsetsRequest request) {
  RemoveRepeated(&request.groups, [](const AskedShareGroup& group) { return group.group_id; });
  const auto run = [call](const AskedShareGroup& asked, ShareGroupOffsets* out, Task done) {
    out->group_id = asked.group_id;
    call->services().groups.DescribeGroup(
        call->Context(), {asked.group_id, {}},
        call->Then([call, &asked, out,
                    done = std::move(done)](absl::StatusOr<DescribeGroupReply> group) mutable {
          if (group.ok() ? group->summary.type != GroupType::kShare
                         : ReasonOf(group.status()) == Reason::UNKNOWN_GROUP)
            group = DescribeGroupReply{};
          SetShareGroupStatus(*call, group.status(), out);
          if (group.ok() && asked.topics)
            AddAskedShareOffsets(*call, asked, group->partitions, out);
          if (group.ok() && !asked.topics) AddAllShareOffsets(group->partitions, out);
          done();
        }));
  };
  RespondPerItem(call, std::move(request.groups), &wire::DescribeShareGroupOffsetsResponse::groups,
                 run);
}

// Responds with the error, and returns true, if the whole request has failed.
template <class Response>
bool RefuseShareChange(Call& call, const absl::Status& status) {
  if (status.ok()) return false;
  Response response;
  SetAdminStatus(call, status, &response);
  call.Respond(std::move(response));
  return true;
}

// Kafka reports an impossible name as an unknown topic.
void SetShareResult(const Call& call, const absl::Status& status, auto* out) {
  SetAdminStatus(call, status, out,
                 {{Reason::INVALID_TOPIC_NAME, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION}});
}

// In both handlers, the entries of denied topics get their error first. The service's results then
// fill the entries without an error, in order.
void HandleAlterShareGroupOffsets(const CallPtr& call,
                                  const wire::AlterShareGroupOffsetsRequest& request) {
  using Response = wire::AlterShareGroupOffsetsResponse;
  if (RefuseShareChange<Response>(*call,
                                  call->Authorize({Resource::Kind::kGroup, request.group_id})))
    return;
  Response response;
  AlterShareOffsetsRequest alter{request.group_id, {}};
  for (const auto& topic : request.topics) {
    auto& out = response.responses.emplace_back();
    out.topic_name = topic.topic_name;
    const ErrorCode denial = call->AuthorizeTopic(topic.topic_name);
    // The name is copied for each partition. One that is cut is still too long for a topic.
    const std::string name = topic.topic_name.substr(0, limits::kMaxTopicNameBytes + 1);
    for (const auto& one : topic.partitions) {
      out.partitions.push_back({one.partition_index, denial, std::nullopt});
      if (denial != ErrorCode::NONE) continue;
      alter.offsets.push_back({name, PartitionAt(one.partition_index), Offset(one.start_offset)});
    }
  }
  if (alter.offsets.empty()) return call->Respond(std::move(response));
  call->services().groups.share().AlterOffsets(
      call->Context(), std::move(alter),
      call->Then([call, response = std::move(response)](
                     const absl::StatusOr<ShareOffsetsReply>& reply) mutable {
        if (RefuseShareChange<Response>(*call, reply.status())) return;
        auto result = reply->results.begin();
        for (auto& topic : response.responses) {
          for (auto& out : topic.partitions) {
            if (out.error_code != ErrorCode::NONE) continue;
            if (!result->topic.empty()) topic.topic_id = result->topic;
            SetShareResult(*call, (result++)->status, &out);
          }
        }
        call->Respond(std::move(response));
      }));
}

void HandleDeleteShareGroupOffsets(const CallPtr& call,
                                   const wire::DeleteShareGroupOffsetsRequest& request) {
  using Response = wire::DeleteShareGroupOffsetsResponse;
  if (RefuseShareChange<Response>(*call,
                                  call->Authorize({Resource::Kind::kGroup, request.group_id})))
    return;
  Response response;
  DeleteShareOffsetsRequest deletion{request.group_id, {}};
  for (const auto& topic : request.topics) {
    auto& out = response.responses.emplace_back();
    out.topic_name = topic.topic_name;
    out.error_code = call->AuthorizeTopic(topic.topic_name);
    if (out.error_code == ErrorCode::NONE) deletion.topics.push_back(topic.topic_name);
  }
  if (deletion.topics.empty()) return call->Respond(std::move(response));
  call->services().groups.share().DeleteOffsets(
      call->Context(), std::move(deletion),
      call->Then([call, response = std::move(response)](
                     const absl::StatusOr<ShareOffsetsReply>& reply) mutable {
        if (RefuseShareChange<Response>(*call, reply.status())) return;
        auto result = reply->results.begin();
        for (auto& out : response.responses) {
          if (out.error_code != ErrorCode::NONE) continue;
          if (result->status.ok()) out.topic_id = result->topic;
          SetShareResult(*call, (result++)->status, &out);
        }
        call->Respond(std::move(response));
      }));
}

}  // namespace

void AddShareOffsetApis(ApiTable& table) {
  table.Add<wire::DescribeShareGroupOffsetsRequest>(0, 1, HandleDescribeShareGroupOffsets);
  table.Add<wire::AlterShareGroupOffsetsRequest>(0, 0, HandleAlterShareGroupOffsets);
  table.Add<wire::DeleteShareGroupOffsetsRequest>(0, 0, HandleDeleteShareGroupOffsets);
}

}  // namespace varve::server::kafka
