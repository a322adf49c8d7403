// What the calls by key and by id share: the topic's checks, the quota and the way to a leader.
#ifndef VARVE_SERVER_SERVICE_KEYS_INDEXED_CALL_H_
#define VARVE_SERVER_SERVICE_KEYS_INDEXED_CALL_H_

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "server/api/key_replies.h"
#include "server/api/request_scope.h"
#include "server/api/throttle.h"
#include "server/partition/index/indexed_replica.h"
#include "server/service/admin_handlers.h"

namespace varve::server {

inline constexpr auto kDescribeKeyRequest =
    [](const auto& request) -> absl::StatusOr<AdminRequest> {
  VARVE_ASSIGN_OR_RETURN(RequestScope scope, CheckKeyRequest(request));
  return AdminRequest(request, std::move(scope));
};

// One admitted call. It is immutable, and the shards share it.
struct IndexedCall {
  const LocalServiceParts& parts;
  TopicRef topic;
  Requester requester;
  ClientRef client;
  MonoTime give_up;
  Throttle throttle;
  std::shared_ptr<TopicMetrics> cells;

  [[nodiscard]] uint32_t partition_count() const {
    return static_cast<uint32_t>(topic->partitions.size());
  }
  // A query without names, with this call's limits.
  [[nodiscard]] KeyQuery NewQuery() const;
  // Runs `use` on the partition's shard. LEADER_UNKNOWN and the like say why there is no replica.
  void WithReplica(uint32_t partition,
                   absl::AnyInvocable<void(absl::StatusOr<IndexedReplica*>)> use) const;
};
using IndexedCallRef = std::shared_ptr<const IndexedCall>;

// An admitted request, as far as BeginIndexedCall needs it.
struct IndexedRequest {
  Rpc rpc;
  std::string topic;
  uint32_t partition_count;  // of its CallPart, or 0
  MetricsApi api;
  std::function<bool()> answered;
};

// Waits for the caller's quota, and checks the topic. `begin` runs on any thread, possibly within
// the call, unless the request is answered meanwhile.
void BeginIndexedCall(const LocalServiceParts& parts, const RequestContext& context,
                      IndexedRequest request,
                      absl::AnyInvocable<void(absl::StatusOr<IndexedCallRef>)> begin);

// The same for a handler, whose `begin(call, request, pending)` runs only if all is well.
template <class Request, class Answer, class Begin>
void BeginIndexedCall(const LocalServiceParts& parts, const RequestContext& context, Rpc rpc,
                      const Request& request, const PendingRef<Answer>& pending, Begin begin) {
  BeginIndexedCall(parts, context,
                   {rpc, request.topic(), request.part().partition_count(), pending->api(),
                    [pending] { return pending->answered(); }},
                   [begin, pending, kept = std::make_shared<const Request>(request)](
                       const absl::StatusOr<IndexedCallRef>& call) {
                     call.ok() ? begin(*call, kept, pending) : pending->AnswerLater(call.status());
                   });
}

// The names of a search, and the request into which they point.
template <class Request>
std::shared_ptr<const std::vector<RecordName>> NamesWithin(std::shared_ptr<const Request> request,
                                                           std::vector<RecordName> names) {
  const auto both = std::make_shared<const std::pair<decltype(request), decltype(names)>>(
      std::move(request), std::move(names));
  return {both, &both->second};
}

// The error of a call that was divided among another number of partitions than the topic has.
absl::Status TopicIsGrowing(std::string_view topic);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_KEYS_INDEXED_CALL_H_
