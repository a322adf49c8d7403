// LocalGroupService: members.
#include <algorithm>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/replaced_topic.h"
#include "server/groups/group_limits.h"
#include "server/service/delegation.h"
#include "server/service/local_group_service.h"
#include "server/service/visibility.h"

namespace varve::server {

absl::StatusOr<TopicRef> ResolveTopic(const Catalogue& catalogue, const std::string& name,
                                      const std::optional<TopicId>& id) {
  VARVE_RETURN_IF_ERROR(CheckNotInternal(name));
  TopicRef topic = catalogue.Find(name);
  if (!topic) return UnknownTopic(name);
  if (id && *id != topic->id) return ReplacedTopicError(name);
  return topic;
}

std::vector<TopicPartitions> NamePartitions(const Catalogue& catalogue,
                                            const std::vector<TopicPartition>& partitions) {
  std::vector<TopicPartitions> out;
  for (const TopicPartition& partition : partitions) {
    if (out.empty() || out.back().id != partition.topic) {
      const TopicRef topic = catalogue.FindById(partition.topic);
      out.push_back({topic ? topic->name : "", partition.topic, {}});
    }
    out.back().partitions.push_back(partition.partition);
  }
  return out;
}

namespace {

// What does not exist any more cannot be held either. By id, so that a topic of the same name that
// was created since is not taken for it.
std::set<TopicPartition> HeldOf(const Catalogue& catalogue,
                                const std::vector<TopicPartitions>& topics) {
  std::set<TopicPartition> out;
  for (const TopicPartitions& held : topics) {
    std::optional<TopicId> id = held.id;
    if (const TopicRef topic = catalogue.Find(held.topic); !id && topic) id = topic->id;
    if (!id) continue;
    for (const PartitionId partition : held.partitions) out.insert({*id, partition});
  }
  return out;
}

}  // namespace

void LocalGroupService::Heartbeat(RequestContext context, HeartbeatRequest request,
                                  Reply<HeartbeatReply> reply) {
  // A pattern may match topics that the member must not learn of.
  reply = Filtered(parts_.gate, context, std::move(reply),
                   [](const Visibility& visible, HeartbeatReply* answer) {
                     if (answer->assignment) visible.KeepTopics(&*answer->assignment);
                   });
  auto pending = Admit(context, Rpc::kHeartbeat, request, std::move(reply));
  if (!pending) return;
  MemberHeartbeat beat;
  beat.group = request.group;
  beat.member = std::move(request.member);
  beat.session = request.session;
  beat.epoch = request.epoch;
  beat.subscription = std::move(request.subscription);
  if (beat.subscription && parts_.catalogue.feature_level() < kDeadLetterFeatureLevel)
    beat.subscription->loop.reset();
  if (beat.subscription && !beat.subscription->pattern.empty()) {
    beat.subscription->user = DelegatingUser(parts_.gate, context.identity);
    if (!beat.subscription->user.empty()) beat.subscription->address = context.origin.address;
  }
  if (request.held) beat.held = HeldOf(parts_.catalogue, *request.held);
  beat.progress = request.progress;
  beat.rejoin = request.rejoin;
  beat.client_id = std::move(context.client_id);
  const uint64_t call = calls_.fetch_add(1) + 1;
  const bool connected =
      context.cancellation->Notify([this, group = beat.group, member = beat.member, call] {
        route_.IfHere(group, [group, member, call](GroupCoordinator& coordinator) {
          coordinator.Disconnected(group, member, call);
        });
      });
  if (!connected) return;  // and the answer is CANCELLED
  route_.With(std::move(request.group), std::move(pending),
              [this, beat = std::move(beat), max_wait = request.max_wait, call](
                  GroupCoordinator& coordinator, PendingRef<HeartbeatReply> answer) mutable {
                coordinator.Heartbeat(std::move(beat), max_wait, call,
                                      [this, answer](const absl::StatusOr<MemberAnswer>& got) {
                                        if (!got.ok()) return answer->Answer(got.status());
                                        HeartbeatReply out{got->epoch, {}, got->heartbeat_interval};
                                        if (got->assignment)
                                          out.assignment =
                                              NamePartitions(parts_.catalogue, *got->assignment);
                                        answer->Answer(std::move(out));
                                      });
              });
}

void LocalGroupService::LeaveGroup(RequestContext context, LeaveGroupRequest request,
                                   Reply<LeaveGroupReply> reply) {
  auto pending = Admit(context, Rpc::kLeaveGroup, request, std::move(reply));
  if (!pending) return;
  const size_t bytes = request.member.size();
  std::string group = request.group;
  route_.Ask(std::move(group), std::move(pending), bytes,
             [request = std::move(request)](
                 GroupCore& core, const GroupTimes& times) -> absl::StatusOr<LeaveGroupReply> {
               VARVE_RETURN_IF_ERROR(
                   core.Leave(times.now, request.group, request.member, request.session));
               return LeaveGroupReply{};
             });
}

}  // namespace varve::server
