// The operations of a QueueChannel on queues, exchanges and bindings.
#ifndef VARVE_SERVER_QUEUES_SERVICE_QUEUE_OPERATIONS_H_
#define VARVE_SERVER_QUEUES_SERVICE_QUEUE_OPERATIONS_H_

#include <cstdint>
#include <string>
#include <vector>

#include "server/queues/service/client_connection.h"

// They keep no state in the channel. Each authorises its request and calls its reply once, perhaps
// within the call. They run on the connection's shard.
namespace varve::server::queueing {

// UNSUPPORTED_FEATURE if a request is for kept dead letters, and the cluster cannot serve that yet.
absl::Status CheckLevelForKept(const ChannelScope& scope, bool kept);

void DeclareQueue(const ScopeRef& scope, DeclareQueueRequest request,
                  QueueReply<DeclareQueueReply> reply);
void DeleteQueue(const ScopeRef& scope, DeleteQueueRequest request, QueueReply<uint64_t> reply);
void PurgeQueue(const ScopeRef& scope, std::string queue, QueueReply<uint64_t> reply);
void PurgeKept(const ScopeRef& scope, std::string queue, QueueReply<uint64_t> reply);
void PeekQueue(const ScopeRef& scope, PeekRequest request,
               QueueReply<std::vector<ChannelDelivery>> reply);
// These two also work while @queues does not exist. The second is in queue_listing.cc.
void DescribeQueue(const ScopeRef& scope, std::string queue, QueueReply<DescribeQueueReply> reply);
void ListQueues(const ScopeRef& scope, ListQueuesRequest request,
                QueueReply<ListQueuesReply> reply);

// policy_operations.cc. All but a SetPolicy that changes something work without @queues.
void SetPolicy(const ScopeRef& scope, SetPolicyRequest request, QueueReply<bool> reply);
void DeletePolicy(const ScopeRef& scope, std::string name, QueueReply<bool> reply);
void PreviewPolicies(const ScopeRef& scope, PreviewPoliciesRequest request,
                     QueueReply<v1::PreviewPoliciesReply> reply);
void ListPolicies(const ScopeRef& scope, ListPoliciesRequest request,
                  QueueReply<std::vector<pb::QueuePolicy>> reply);

// queue_redrive.cc
void RedriveQueue(const ScopeRef& scope, RedriveRequest request, QueueReply<RedriveReply> reply);

// exchange_operations.cc
void DeclareExchange(const ScopeRef& scope, DeclareExchangeRequest request, QueueDone done);
void CreateExchange(const ScopeRef& scope, CreateExchangeRequest request, QueueReply<bool> reply);
void DeleteExchange(const ScopeRef& scope, DeleteExchangeRequest request, QueueDone done);
void Bind(const ScopeRef& scope, BindingSpec binding, QueueDone done);
void Unbind(const ScopeRef& scope, BindingSpec binding, QueueDone done);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_QUEUE_OPERATIONS_H_
