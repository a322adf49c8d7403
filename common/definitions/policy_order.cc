#include "common/definitions/policy_order.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/strings.h"

namespace varve::definitions {
namespace {

constexpr std::string_view kTemporaryPolicyPrefix = "varve.import.";

using PolicyList = std::vector<v1::SetPolicyRequest>;

// The policies that compete for a queue: those of one virtual host, or its operator policies.
struct RivalPolicies {
  std::map<std::string, v1::SetPolicyRequest> current, changed;
  PolicyList temporary;
};

// The lower value wins.
std::pair<int64_t, std::string> RankOf(const v1::SetPolicyRequest& request) {
  return {-int64_t{request.policy().priority()}, request.policy().name()};
}

// Copies of the final policies, down to the lowest changed one, that outrank all others. None if no
// priority is left for them.
PolicyList TemporaryCopies(const RivalPolicies& rivals) {
  PolicyList copies;
  int32_t top = INT32_MIN;
  for (const v1::SetPolicyRequest& left : rivals.temporary)
    top = std::max(top, left.policy().priority());
  for (const auto& [name, policy] : rivals.current) {
    top = std::max(top, policy.policy().priority());
    if (!rivals.changed.contains(name)) copies.push_back(policy);
  }
  for (const auto& [name, policy] : rivals.changed) {
    top = std::max(top, policy.policy().priority());
    copies.push_back(policy);
  }
  if (top == INT32_MAX) return {};
  std::ranges::sort(copies, {}, RankOf);
  while (!copies.empty() && !rivals.changed.contains(copies.back().policy().name()))
    copies.pop_back();
  size_t number = 100'000;  // Names of equal length keep the order.
  for (v1::SetPolicyRequest& copy : copies) {
    copy.mutable_policy()->set_name(StrCat(kTemporaryPolicyPrefix, top + 1, ".", number++));
    copy.mutable_policy()->set_priority(top + 1);
  }
  return copies;
}

// Policies that are added from the highest down give each queue its final one at once. A replaced
// policy, however, may leave a queue to a lower one, and no order prevents that if two policies
// exchange their queues. Temporary copies then hold the queues while the originals change. A queue
// that ends without a policy has no copy, so the originals change from the lowest up.
void AddPolicySteps(RivalPolicies& rivals, std::vector<PolicyStep>& steps) {
  PolicyList added, replaced;
  for (const auto& [name, policy] : rivals.changed)
    (rivals.current.contains(name) ? replaced : added).push_back(policy);
  if (!replaced.empty() && rivals.changed.size() > 1) {
    for (v1::SetPolicyRequest& copy : TemporaryCopies(rivals)) {
      steps.push_back({std::nullopt, copy});
      rivals.temporary.push_back(std::move(copy));
    }
  }
  std::ranges::sort(added, {}, RankOf);
  for (const v1::SetPolicyRequest& policy : added) steps.push_back({std::nullopt, policy});
  const auto former = [&rivals](const v1::SetPolicyRequest& policy) -> const v1::SetPolicyRequest& {
    return rivals.current.at(policy.policy().name());
  };
  std::ranges::sort(replaced, std::greater(),
                    [&](const auto& each) { return RankOf(former(each)); });
  for (const v1::SetPolicyRequest& policy : replaced) steps.push_back({former(policy), policy});
  std::ranges::sort(rivals.temporary, std::greater(), RankOf);
  for (const v1::SetPolicyRequest& copy : rivals.temporary) steps.push_back({copy, std::nullopt});
}

}  // namespace

absl::StatusOr<std::vector<PolicyStep>> OrderPolicyChanges(
    ClusterCalls& calls, const PolicyList& changes, const std::set<std::string>& virtual_hosts) {
  struct Host {
    RivalPolicies policies, operator_policies;
    bool operator_sets_overflow = false;
  };
  std::map<std::string, Host> hosts;
  const auto rivals_of = [&hosts](const v1::SetPolicyRequest& request) -> RivalPolicies& {
    Host& host = hosts[HostName(request.policy().virtual_host())];
    return request.operator_policy() ? host.operator_policies : host.policies;
  };
  for (const v1::SetPolicyRequest& request : changes) {
    rivals_of(request).changed[request.policy().name()] = request;
    if (request.operator_policy() && request.policy().definition().contains("overflow"))
      hosts[HostName(request.policy().virtual_host())].operator_sets_overflow = true;
  }
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls.Call<v1::ListPoliciesReply>(ListingOf<v1::ListPoliciesRequest>("")));
  for (const bool is_operator : {false, true}) {
    for (const v1::Policy& policy : is_operator ? listed.operator_policies() : listed.policies()) {
      v1::SetPolicyRequest request;
      *request.mutable_policy() = policy;
      request.set_keep_unknown_keys(true);
      if (is_operator) SelectOperatorPolicy(request);
      if (policy.name().starts_with(kTemporaryPolicyPrefix)) {
        rivals_of(request).temporary.push_back(request);
      } else {
        rivals_of(request).current[policy.name()] = request;
      }
    }
  }
  // What becomes of the messages beyond a limit must be settled before the limit arrives.
  std::vector<PolicyStep> steps;
  for (auto& [name, host] : hosts) {
    // Temporary policies elsewhere may be all that protects the queues until their file is
    // imported.
    if (!virtual_hosts.contains(name)) continue;
    AddPolicySteps(host.operator_sets_overflow ? host.operator_policies : host.policies, steps);
    AddPolicySteps(host.operator_sets_overflow ? host.policies : host.operator_policies, steps);
  }
  return steps;
}

}  // namespace varve::definitions
