// The keys of a policy's definition, and how they combine with the arguments of a queue.
#ifndef VARVE_SERVER_QUEUES_CORE_POLICY_KEYS_H_
#define VARVE_SERVER_QUEUES_CORE_POLICY_KEYS_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server::queues {

// RabbitMQ's names for apply-to. Empty is "all". INVALID_POLICY for any other.
absl::StatusOr<pb::QueuePolicy::Target> ParsePolicyTarget(std::string_view name);
std::string_view PolicyTargetName(pb::QueuePolicy::Target target);

// The plain name of an operator policy is this byte and the name that users see.
inline constexpr std::string_view kOperatorPolicyPrefix = "\x01";
inline bool IsOperatorPolicy(std::string_view stored) {
  return PlainName(stored).starts_with(kOperatorPolicyPrefix);
}
// The name that users see. The result points into `stored`.
inline std::string_view PolicyNameIn(std::string_view stored) {
  return PlainName(stored).substr(IsOperatorPolicy(stored) ? kOperatorPolicyPrefix.size() : 0);
}
// The plain name for a name that a user has given. INVALID_POLICY if no policy can have it.
absl::StatusOr<std::string> MakePolicyName(std::string_view name, bool operator_policy);

// INVALID_POLICY names what is wrong. Without `rabbitmq_rules`, UNSUPPORTED_FEATURE names what
// requires them.
absl::Status CheckPolicy(const pb::QueuePolicy& policy, bool keep_unknown_keys = false);
// The keys that change nothing in what the policy applies to.
std::vector<std::string> KeysWithoutEffect(const pb::QueuePolicy& policy);

// Whether queues of this type pass over the policy because of its keys. A queue without a type is
// like a classic one, but supports the keys of quorum queues that have an effect.
bool HasKeyUnsupportedBy(pb::QueueType type, const pb::FieldTable& definition);
// The stricter of the two definitions' values, key by key.
pb::FieldTable MergeOperatorPolicy(pb::FieldTable policy, const pb::FieldTable& operator_policy);

// The settings of a valid queue under a valid policy, whose definition may be empty.
QueueSettings SettingsUnderPolicy(const pb::QueueDefinition& queue, const pb::FieldTable& policy);
// Whether the policy has the key and the queue was declared without its argument.
bool OnlyPolicySets(std::string_view key, const pb::QueueDefinition& queue,
                    const pb::FieldTable& policy);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_POLICY_KEYS_H_
