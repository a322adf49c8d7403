// Queues, exchanges, bindings and policies in RabbitMQ's JSON. Definitions files and the management
// API use the same members. All functions are thread-safe.
#ifndef VARVE_COMMON_DEFINITIONS_ENTITIES_H_
#define VARVE_COMMON_DEFINITIONS_ENTITIES_H_

#include <string>
#include <string_view>

#include "common/definitions/fields.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/queue_admin.pb.h"

namespace varve::definitions {

// The release of RabbitMQ whose formats these are.
inline constexpr char kRabbitMqVersion[] = "4.2.0";

// Something that an import or an export leaves out or changes.
struct Omission {
  std::string kind;          // such as "queue"
  std::string virtual_host;  // empty: it belongs to none
  std::string name;
  std::string reason;
  // An import has not fallen short: the entry is left out for safety or on request, or has no use.
  bool intended = false;
};
Json ToJson(const Omission& omission);
// Such as: queue "jobs" in virtual host "/".
std::string Describe(std::string_view kind, std::string_view virtual_host, std::string_view name);

// The API may write "/" as an empty string.
inline std::string HostName(const std::string& virtual_host) {
  return virtual_host.empty() ? "/" : virtual_host;
}

// Where an entity is, which a request has in its path and a file in its entry.
struct EntityName {
  std::string virtual_host;
  std::string name;
};
// `durable` is the default, which is true in a file and false in a request.
v1::CreateQueueRequest ReadQueue(const EntityName& name, bool durable, Fields& fields);
v1::CreateExchangeRequest ReadExchange(const EntityName& name, bool durable, Fields& fields);
v1::SetPolicyRequest ReadPolicy(const EntityName& name, Fields& fields);
// The settings are members of `fields` or of its "metadata". As in RabbitMQ, a missing description
// or list of tags is empty, and a missing default queue type keeps its value.
v1::CreateVirtualHostRequest ReadVirtualHost(const std::string& name, Fields& fields);
// Makes a SetPolicyRequest or a DeletePolicyRequest concern an operator policy.
template <class Request>
void SelectOperatorPolicy(Request& request) {
  request.set_operator_policy(true);
  request.add_required_features("operator_policies");
}
// The request that gives a virtual host these settings.
v1::CreateVirtualHostRequest RequestFor(const v1::VirtualHost& host);

// The members that define the entity.
Json ToJson(const v1::VirtualHost& host);
Json ToJson(const v1::Queue& queue);
Json ToJson(const v1::Exchange& exchange);
Json ToJson(const v1::Binding& binding);
Json ToJson(const v1::Policy& policy);

// Whether a key of a policy, or after "x-" a queue argument, has an effect in both brokers.
bool IsSharedSetting(std::string_view key);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_ENTITIES_H_
