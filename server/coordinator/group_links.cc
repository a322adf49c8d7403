#include "server/coordinator/group_links.h"

#include <utility>

#include "common/base/error.h"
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
  const auto leader = view_.LeaderOf(kFirstGroupsPartition + call.coordinator());
  const auto broker = leader && leader->node != self_ && client_ != nullptr
                          ? view_.FindBroker(leader->node)
                          : std::nullopt;
  if (!broker) return CallGroupsHere(host_, std::move(call), std::move(reply));
  GroupPeerRequest request{call.SerializeAsString(), call.kind() == GroupCall::KIND_WRITE_WINDOWS};
  client_->Call(broker->peer_address, ForwardRequest(std::move(request)), kGroupCallTimeout,
                [reply = std::move(reply)](const absl::StatusOr<ForwardReply>& got) mutable {
                  if (!got.ok()) return reply(got.status());
                  GroupAnswer answer;
                  if (answer.ParseFromString(got->encoded_result)) return reply(std::move(answer));
                  reply(MakeError(Reason::INTERNAL, "a coordinator's answer is malformed"));
                });
}

void ServeGroupCall(PartitionHost& host, const GroupPeerRequest& request,
                    Reply<ForwardReply> reply) {
  GroupCall call;
  if (!call.ParseFromString(request.call) || call.coordinator() >= kGroupsPartitions)
    return host.requests().Post([reply = std::move(reply)]() mutable {
      reply(MakeError(Reason::INVALID_REQUEST, "the call to a group coordinator is malformed"));
    });
  CallGroupsHere(host, std::move(call),
                 [reply = std::move(reply)](const absl::StatusOr<GroupAnswer>& answer) mutable {
                   if (!answer.ok()) return reply(answer.status());
                   reply(ForwardReply{{}, {}, {}, answer->SerializeAsString()});
                 });
}

}  // namespace varve::server
