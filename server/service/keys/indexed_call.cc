#include "server/service/keys/indexed_call.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"

namespace varve::server {
namespace {

// A call that waits longer is answered with the cause. The broker that has forwarded it, or else
// the client, tries again, and so notices a new leader.
constexpr Nanos kLongestIndexWait = 2 * kSecond;

absl::StatusOr<IndexedCallRef> MakeIndexedCall(const LocalServiceParts& parts,
                                               const RequestContext& context,
                                               const IndexedRequest& request,
                                               const Throttle& throttle) {
  VARVE_RETURN_IF_ERROR(CheckNotInternal(request.topic));
  const TopicRef topic = parts.catalogue.Find(request.topic);
  if (!topic) return UnknownTopic(request.topic);
  if (!IsIndexed(topic->config))
    return MakeError(Reason::INVALID_CONFIG, "topic \"", topic->name,
                     "\" has no index of its keys; turn it on with: varve topic alter ",
                     topic->name, " --set key.index=true");
  if (request.partition_count != 0 && request.partition_count != topic->partitions.size())
    return TopicIsGrowing(topic->name);
  const MonoTime now = parts.clock.Now();
  return std::make_shared<const IndexedCall>(
      IndexedCall{parts, topic, Requester(context),
                  context.client ? context.client : std::make_shared<ClientShare>(),
                  now + std::min(kLongestIndexWait, (context.deadline - now) / 4 * 3), throttle,
                  parts.metrics.TopicsOf(request.api).Of(topic->name)});
}

}  // namespace

absl::Status TopicIsGrowing(std::string_view topic) {
  return MakeError(Reason::LEADER_UNKNOWN, "topic \"", topic,
                   "\" has got more partitions, and not all brokers know them yet");
}

KeyQuery IndexedCall::NewQuery() const {
  return {.give_up = give_up, .workers = &parts.workers, .client = client};
}

void IndexedCall::WithReplica(uint32_t partition,
                              absl::AnyInvocable<void(absl::StatusOr<IndexedReplica*>)> use) const {
  const GroupId group = topic->partitions[partition].group;
  parts.host.With(
      group, [&host = parts.host, group, use = std::move(use)](Partition* found) mutable {
        if (found == nullptr) return use(host.WhyMissing(group));
        if (!found->serving()) return use(found->WhyNotServing());
        if (found->indexed() == nullptr)
          return use(
              MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader has no index of the keys yet"));
        use(found->indexed());
      });
}

void BeginIndexedCall(const LocalServiceParts& parts, const RequestContext& context,
                      IndexedRequest request,
                      absl::AnyInvocable<void(absl::StatusOr<IndexedCallRef>)> begin) {
  const Throttle throttle(parts.gate, context, *RowOf(request.rpc).policy.traffic);
  if (throttle.rate() == 0 || throttle.Pause() == 0)
    return begin(MakeIndexedCall(parts, context, request, throttle));
  // The wait may be long, so the caller's rights are checked again.
  auto start = [&parts, context, request, throttle,
                begin = std::move(begin)](absl::Status status) mutable {
    RequestScope scope;
    for (const Resource& resource : scope.AddTopic(request.topic).resources)
      if (status.ok()) status = parts.gate.AdmitResource(context, request.rpc, resource);
    status.ok() ? begin(MakeIndexedCall(parts, context, request, throttle)) : begin(status);
  };
  Throttle::WaitingCall call{parts.clock.Now(), context.deadline, kMaxThrottle, request.answered,
                             std::move(start)};
  Executor& home = parts.host.requests();
  home.Post([throttle, &clock = parts.clock, &home, call = std::move(call)]() mutable {
    throttle.AwaitTurnOfCall(clock, home, std::move(call));
  });
}

}  // namespace varve::server
