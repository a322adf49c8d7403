#include "server/queues/core/partition_policies.h"

#include <set>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/queues/core/stored_keys.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

absl::Status PartitionPolicies::Restore(const Row& row) {
  if (row.key == Key(KeyKind::kPolicy)) {
    pb::QueuePolicyVersionValue stored;
    if (!stored.ParseFromString(row.value)) return BadRecord(row.key);
    version_ = stored.version();
    return absl::OkStatus();
  }
  pb::QueuePolicy policy;
  if (!policy.ParseFromString(row.value)) return BadRecord(row.key);
  set_.Put(std::move(policy));
  return absl::OkStatus();
}

absl::StatusOr<std::vector<PolicyRef>> PartitionPolicies::Apply(
    const pb::QueueSetPolicies& update) {
  std::vector<PolicyRef> added;
  if (update.version() <= version_) return added;
  if (update.has_base_version() && update.base_version() != version_)
    return MakeError(Reason::QUEUE_PRECONDITION_FAILED, "the partition has version ", version_,
                     " of the policies, not ", update.base_version());
  if (!update.has_base_version()) RemoveAllBut(update);
  for (const std::string& name : update.removed()) Remove(name);
  for (const pb::QueuePolicy& policy : update.policies()) {
    if (set_.Contains(policy)) continue;
    step_.Put(Key(KeyKind::kPolicy) + policy.name(), policy);
    added.push_back(set_.Put(policy));
  }
  version_ = update.version();
  pb::QueuePolicyVersionValue stored;
  stored.set_version(version_);
  step_.Put(Key(KeyKind::kPolicy), stored);
  return added;
}

void PartitionPolicies::Remove(std::string_view name) {
  step_.Delete(Key(KeyKind::kPolicy).append(name));
  set_.Erase(name);
}

void PartitionPolicies::RemoveAllBut(const pb::QueueSetPolicies& update) {
  std::set<std::string> gone;
  for (const auto& [name, policy] : set_.by_name()) gone.insert(name);
  for (const pb::QueuePolicy& policy : update.policies()) gone.erase(policy.name());
  for (const std::string& name : gone) Remove(name);
}

}  // namespace varve::server::queues
