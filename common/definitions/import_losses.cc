#include "common/definitions/import_losses.h"

#include <algorithm>
#include <map>
#include <string>

#include "common/base/text.h"
#include "common/pattern/pattern_cover.h"

namespace varve::definitions {
namespace {

// The other tags give no rights.
bool TagIncludes(std::string_view tag, std::string_view other) {
  if (tag == other) return true;
  if (other == "management" && (tag == "policymaker" || tag == "monitoring")) return true;
  return tag == "administrator" && other != "impersonator";
}

bool TagGivesRights(std::string_view tag) {
  return tag == "impersonator" || tag == "management" || TagIncludes(tag, "management");
}

// A virtual host that the import creates has no messages.
std::map<std::string, v1::PreviewPoliciesRequest> PolicyChangesByHost(const ImportPlan& plan) {
  std::map<std::string, v1::PreviewPoliciesRequest> changes;
  for (const v1::SetPolicyRequest& request : plan.missing.policies) {
    v1::PreviewPoliciesRequest& change = changes[HostName(request.policy().virtual_host())];
    v1::Policy& policy = *(request.operator_policy() ? change.add_set_operator_policies()
                                                     : change.add_set_policies());
    policy = request.policy();
    policy.clear_virtual_host();
    if (request.keep_unknown_keys()) change.set_keep_unknown_keys(true);
  }
  for (const v1::SetPolicyRequest& request : plan.leftover_policies) {
    v1::PreviewPoliciesRequest& change = changes[HostName(request.policy().virtual_host())];
    *(request.operator_policy() ? change.add_delete_operator_policies()
                                : change.add_delete_policies()) = request.policy().name();
  }
  for (const std::string& host : plan.new_hosts) changes.erase(host);
  return changes;
}

}  // namespace

absl::StatusOr<std::vector<Omission>> LossesOfImport(ClusterCalls& calls, const ImportPlan& plan) {
  std::vector<Omission> losses;
  for (auto& [host, change] : PolicyChangesByHost(plan)) {
    change.set_virtual_host(host);
    const auto preview = calls.Call<v1::PreviewPoliciesReply>(change);
    if (ReasonOf(preview.status()) == Reason::UNSUPPORTED_FEATURE) {
      losses.push_back({"virtual host", "", host,
                        "the broker is too old to preview policies, so queues may lose messages"});
      continue;
    }
    if (!preview.ok())
      return AddContext(preview.status(), Describe("the policies of virtual host", "", host));
    for (const v1::PolicyEffect& effect : preview->queues())
      if (effect.dropped() + effect.at_risk() > 0)
        losses.push_back({"queue", host, effect.queue(), effect.description()});
    for (const std::string& loss : preview->unlisted_losses())
      losses.push_back({"virtual host", "", host, loss});
  }
  losses.insert(losses.end(), plan.lost_rights.begin(), plan.lost_rights.end());
  return losses;
}

void NoteLostTags(const v1::User& former, const v1::AlterUserRequest& change, ImportPlan& plan) {
  if (!change.has_set_tags()) return;
  for (const std::string& tag : former.tags()) {
    const auto includes = [&tag](const std::string& other) { return TagIncludes(other, tag); };
    if (TagGivesRights(tag) && std::ranges::none_of(change.set_tags().tags(), includes))
      plan.lost_rights.push_back({"user", "", former.name(), "it loses the tag " + tag});
  }
}

void NoteNarrowerPatterns(const v1::Permission& former, const v1::Permission& wanted,
                          ImportPlan& plan) {
  const std::string on =
      wanted.has_exchange() ? " on exchange " + QuoteText(wanted.exchange()) : "";
  const auto compare = [&](std::string_view right, const std::string& was, const std::string& is) {
    if (SurelyCovers(is, was)) return;
    plan.lost_rights.push_back({"user", HostName(wanted.virtual_host()), wanted.user(),
                                StrCat("its pattern for ", right, on, " changes from ",
                                       QuoteText(was), " to ", QuoteText(is))});
  };
  compare("configure", former.configure(), wanted.configure());
  compare("write", former.write(), wanted.write());
  compare("read", former.read(), wanted.read());
}

}  // namespace varve::definitions
