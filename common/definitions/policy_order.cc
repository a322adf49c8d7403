#include "common/definitions/policy_order.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/strings.h"
#include "common/base/text.h"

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

// Adds `copies` so that they outrank all other rivals, and among themselves keep their order.
absl::Status AddTemporaries(PolicyList copies, RivalPolicies& rivals,
                            std::vector<PolicyStep>& steps) {
  int32_t top = INT32_MIN;
  for (const v1::SetPolicyRequest& left : rivals.temporary)
    top = std::max(top, left.policy().priority());
  for (const auto* policies : {&rivals.current, &rivals.changed})
    for (const auto& [name, policy] : *policies) top = std::max(top, policy.policy().priority());
  size_t number = 100'000;  // Names of equal length keep the order.
  for (v1::SetPolicyRequest& copy : copies) {
    if (top == INT32_MAX)
      return MakeError(Reason::INVALID_POLICY, "the policies of virtual host ",
                       QuoteText(HostName(copy.policy().virtual_host())),
                       " cannot change together while one has the priority ", top,
                       "; lower it first");
    std::string name = StrCat(kTemporaryPolicyPrefix, top + 1, ".", number++);
    // By this ending, the broker gives the copy the matching rules of the policy that stays.
    if (!rivals.changed.contains(copy.policy().name()))
      name += StrCat(".of.", Crc32c(copy.policy().name()));
    copy.mutable_policy()->set_name(name);
    copy.mutable_policy()->set_priority(top + 1);
    steps.push_back({std::nullopt, copy});
    rivals.temporary.push_back(std::move(copy));
  }
  return absl::OkStatus();
}

// The final policies by rank, down to the lowest changed one.
PolicyList FinalPolicies(const RivalPolicies& rivals) {
  PolicyList copies;
  for (const auto& [name, policy] : rivals.current)
    if (!rivals.changed.contains(name)) copies.push_back(policy);
  for (const auto& [name, policy] : rivals.changed) copies.push_back(policy);
  std::ranges::sort(copies, {}, RankOf);
  while (!copies.empty() && !rivals.changed.contains(copies.back().policy().name()))
    copies.pop_back();
  return copies;
}

// Empty if the policy does not set it.
std::string_view OverflowOf(const v1::SetPolicyRequest& request) {
  const auto& definition = request.policy().definition();
  const auto found = definition.find("overflow");
  return found == definition.end() ? std::string_view() : found->second.text();
}

bool RejectsPublishes(const v1::SetPolicyRequest& request) {
  return OverflowOf(request).starts_with("reject-publish");
}

bool AnySetsOverflow(const std::map<std::string, v1::SetPolicyRequest>& policies) {
  return std::ranges::any_of(policies,
                             [](const auto& each) { return !OverflowOf(each.second).empty(); });
}

// An operator policy that reaches the same queues and removes none of their messages.
v1::SetPolicyRequest WithoutLimits(v1::SetPolicyRequest request) {
  const bool rejects = RejectsPublishes(request);
  auto& definition = *request.mutable_policy()->mutable_definition();
  for (const char* key : {"message-ttl", "expires", "max-length-bytes"}) definition.erase(key);
  if (!rejects) definition.erase("overflow");
  definition["max-length"].set_integer(INT64_MAX);  // A definition needs a key.
  // This key also selects the queue types.
  if (definition.contains("delivery-limit")) definition["delivery-limit"].set_integer(-1);
  return request;
}

// A queue can be longer than its limit while it rejects publishes, and the limit and the overflow
// may come from different kinds of policy. No order of the two kinds then suits every queue. These
// take the operator policies' place meanwhile: they have no limits, and make a queue reject
// publishes if its old or its new operator policy does.
PolicyList OperatorPlaceholders(const RivalPolicies& rivals) {
  PolicyList placeholders;
  for (const auto* policies : {&rivals.current, &rivals.changed})
    for (const auto& [name, policy] : *policies)
      if (rivals.changed.contains(name) || RejectsPublishes(policy))
        placeholders.push_back(WithoutLimits(policy));
  std::stable_partition(placeholders.begin(), placeholders.end(), RejectsPublishes);
  return placeholders;
}

// Policies that are added from the highest down give each queue its final one at once. A replaced
// policy, however, may leave a queue to a lower one, and no order prevents that if two policies
// exchange their queues. Temporary copies then hold the queues while the originals change. A queue
// that ends without a policy has no copy, so the originals change from the lowest up.
absl::Status AddPolicySteps(RivalPolicies& rivals, std::vector<PolicyStep>& steps) {
  PolicyList added, replaced;
  for (const auto& [name, policy] : rivals.changed)
    (rivals.current.contains(name) ? replaced : added).push_back(policy);
  if (!replaced.empty() && rivals.changed.size() > 1)
    VARVE_RETURN_IF_ERROR(AddTemporaries(FinalPolicies(rivals), rivals, steps));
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
  return absl::OkStatus();
}

// The policies go first, so that a new operator limit finds the new dead-letter exchange.
absl::Status AddHostSteps(RivalPolicies& policies, RivalPolicies& operators,
                          std::vector<PolicyStep>& steps) {
  if (!policies.changed.empty() && !operators.changed.empty() &&
      (AnySetsOverflow(policies.current) || AnySetsOverflow(policies.changed) ||
       AnySetsOverflow(operators.current) || AnySetsOverflow(operators.changed)))
    VARVE_RETURN_IF_ERROR(AddTemporaries(OperatorPlaceholders(operators), operators, steps));
  VARVE_RETURN_IF_ERROR(AddPolicySteps(policies, steps));
  return AddPolicySteps(operators, steps);
}

}  // namespace

absl::StatusOr<std::vector<PolicyStep>> OrderPolicyChanges(
    ClusterCalls& calls, const PolicyList& changes, const std::set<std::string>& virtual_hosts) {
  struct Host {
    RivalPolicies policies, operator_policies;
  };
  std::map<std::string, Host> hosts;
  const auto rivals_of = [&hosts](const v1::SetPolicyRequest& request) -> RivalPolicies& {
    Host& host = hosts[HostName(request.policy().virtual_host())];
    return request.operator_policy() ? host.operator_policies : host.policies;
  };
  for (const v1::SetPolicyRequest& request : changes)
    rivals_of(request).changed[request.policy().name()] = request;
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
  std::vector<PolicyStep> steps;
  for (auto& [name, host] : hosts) {
    // Temporary policies elsewhere may be all that protects the queues until their file is
    // imported.
    if (!virtual_hosts.contains(name)) continue;
    VARVE_RETURN_IF_ERROR(AddHostSteps(host.policies, host.operator_policies, steps));
  }
  return steps;
}

}  // namespace varve::definitions
