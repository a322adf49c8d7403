#include "server/coordinator/group_links.h"

#include <utility>

#include "common/base/error.h"
#include "server/cluster/internal_topics.h"
#include "server/coordinator/group_coordinator.h"
#include "server/groups/group_call.h"

namespace varve::server {
namespace {

constexpr Nanos kGroupCallTimeout = 4 * kSecond;

void CallGroupsHere(PartitionHost& host, GroupCall call, Reply<GroupAnswer> reply) {
  const GroupId at = kFirstGroupsPartition + call.coordinator();
  host.With(at, [&host, at, call = std::move(call),
                 reply = std::move(reply)](Partition* /*partition*/) mutable {
    auto* coordinator = static_cast<GroupCoordinator*>(host.FindCoordinator(at));
    if (coordinator == nullptr) return reply(host.WhyMissing(at));
    const size_t bytes = call.ByteSizeLong() + call.windows().size() * kOffsetBytes;
    coordinator->Ask<GroupAnswer>(
        bytes,
        [call = std::move(call)](GroupCore& core, const GroupTimes& times) {
          return AnswerGroupCall(core, times, call);
        },
        std::move(reply));
  });
}

}  // namespace

void GroupLinks::Call(GroupCall call, Reply<GroupAnswer> reply) const {
  const GroupId log = kFirstGroupsPartition + call.coordinator();
  CallLeader(log, std::move(call), kGroupCallTimeout,
             std::bind_front(CallGroupsHere, std::ref(host_)), std::move(reply));
}

void GroupLinks::CallLeader(GroupId log, GroupCall call, Nanos timeout,
                            const GroupCallHandler& here, Reply<GroupAnswer> reply) const {
  const auto leader = view_.LeaderOf(log);
  const auto broker = leader && leader->node != self_ && client_ != nullptr
                          ? view_.FindBroker(leader->node)
                          : std::nullopt;
  if (!broker) return here(std::move(call), std::move(reply));
  GroupPeerRequest request{call.SerializeAsString(), call.kind() == GroupCall::KIND_WRITE_WINDOWS};
  client_->Call(broker->peer_address, ForwardRequest(std::move(request)), timeout,
                [reply = std::move(reply)](const absl::StatusOr<ForwardReply>& got) mutable {
                  if (!got.ok()) return reply(got.status());
                  GroupAnswer answer;
                  if (answer.ParseFromString(got->encoded_result)) return reply(std::move(answer));
                  reply(MakeError(Reason::INTERNAL, "a coordinator's answer is malformed"));
                });
}

void ServeGroupCall(PartitionHost& host, const GroupCallHandler& dead_letters,
                    const GroupPeerRequest& request, Reply<ForwardReply> reply) {
  GroupCall call;
  if (!call.ParseFromString(request.call) || call.coordinator() >= kGroupsPartitions)
    return host.requests().Post([reply = std::move(reply)]() mutable {
      reply(MakeError(Reason::INVALID_REQUEST, "the call to a group coordinator is malformed"));
    });
  Reply<GroupAnswer> encode =
      [reply = std::move(reply)](const absl::StatusOr<GroupAnswer>& answer) mutable {
        if (!answer.ok()) return reply(answer.status());
        reply(ForwardReply{{}, {}, {}, answer->SerializeAsString()});
      };
  if (call.kind() == GroupCall::KIND_APPEND_DEAD_LETTERS && dead_letters)
    return dead_letters(std::move(call), std::move(encode));
  CallGroupsHere(host, std::move(call), std::move(encode));
}

}  // namespace varve::server
