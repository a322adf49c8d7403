// The keys of a policy's definition, and how they combine with the arguments of a queue.
#ifndef VARVE_SERVER_QUEUES_CORE_POLICIES_POLICY_KEYS_H_
#define VARVE_SERVER_QUEUES_CORE_POLICIES_POLICY_KEYS_H_

#include <string_view>

#include "absl/status/statusor.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server::queues {

// RabbitMQ's names for apply-to. Empty is "all". INVALID_POLICY for any other.
absl::StatusOr<pb::QueuePolicy::Target> ParsePolicyTarget(std::string_view name);
std::string_view PolicyTargetName(pb::QueuePolicy::Target target);

// INVALID_POLICY names what is wrong, including a key that would have no effect.
absl::Status CheckPolicy(const pb::QueuePolicy& policy);

// The settings of a valid queue under a valid policy, whose definition may be empty.
QueueSettings SettingsUnderPolicy(const pb::QueueDefinition& queue, const pb::FieldTable& policy);
// Whether the policy has the key and the queue was declared without its argument.
bool OnlyPolicySets(std::string_view key, const pb::QueueDefinition& queue,
                    const pb::FieldTable& policy);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_POLICIES_POLICY_KEYS_H_
