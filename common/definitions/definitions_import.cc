#include "common/definitions/definitions_import.h"

#include <algorithm>
#include <functional>
#include <map>
#include <tuple>
#include <utility>

#include "common/definitions/access_plan.h"
#include "common/definitions/import_losses.h"
#include "common/definitions/import_plan.h"
#include "common/definitions/revoked_access.h"

namespace varve::definitions {
namespace {

// The opposite of each request. Queues and exchanges that clients have begun to use stay.
v1::DeleteVirtualHostRequest OppositeOf(const v1::CreateVirtualHostRequest& creation) {
  v1::DeleteVirtualHostRequest request;
  request.set_virtual_host(creation.virtual_host());
  return request;
}
v1::DeleteExchangeRequest OppositeOf(const v1::CreateExchangeRequest& creation) {
  v1::DeleteExchangeRequest request;
  request.set_virtual_host(creation.exchange().virtual_host());
  request.set_exchange(creation.exchange().name());
  request.set_if_unused(true);
  return request;
}
v1::DeleteQueueRequest OppositeOf(const v1::CreateQueueRequest& creation) {
  v1::DeleteQueueRequest request;
  request.set_virtual_host(creation.virtual_host());
  *request.mutable_required_features() = creation.required_features();
  request.set_queue(creation.queue());
  request.set_if_unused(true);
  request.set_if_empty(true);
  return request;
}
v1::DeleteBindingRequest OppositeOf(const v1::CreateBindingRequest& creation) {
  v1::DeleteBindingRequest request;
  *request.mutable_binding() = creation.binding();
  return request;
}
v1::DeletePolicyRequest OppositeOf(const v1::SetPolicyRequest& creation) {
  v1::DeletePolicyRequest request;
  request.set_virtual_host(creation.policy().virtual_host());
  request.set_policy(creation.policy().name());
  if (creation.operator_policy()) SelectOperatorPolicy(request);
  return request;
}
v1::DeleteUserRequest OppositeOf(const v1::CreateUserRequest& creation) {
  v1::DeleteUserRequest request;
  request.set_user(creation.user());
  request.set_imported(true);
  return request;
}

// Creates entities, and remembers how to delete them again.
class Installation {
 public:
  explicit Installation(ClusterCalls& calls) : calls_(calls) {}

  template <class Reply, class Request>
  absl::Status Create(const std::vector<Request>& requests) {
    for (size_t first = 0; first < requests.size(); first += kCallsAtOnce)
      VARVE_RETURN_IF_ERROR(CreateBatch<Reply>(
          std::span(requests).subspan(first, std::min(kCallsAtOnce, requests.size() - first))));
    return absl::OkStatus();
  }
  // Changes an entity that exists. `former` brings its settings back.
  template <class Request>
  absl::Status Replace(const Request& request, const Request& former) {
    const absl::Status status = calls_.Perform(request);
    if (status.ok() || InfoOf(ReasonOf(status)).outcome != Outcome::NOT_APPLIED)
      undo_.emplace_back([this, former] { return calls_.Perform(former); });
    return AddContext(status, Describe(request));
  }
  // A policy that has taken effect, or still may, can have dropped messages, and other queues may
  // rely on it. From then on nothing is undone.
  absl::Status ChangePolicies(const google::protobuf::Message& request) {
    absl::Status status = calls_.Perform(request);
    if (status.ok() || InfoOf(ReasonOf(status)).outcome != Outcome::NOT_APPLIED) {
      in_doubt_ = true;
      undo_.clear();
    }
    return status;
  }
  // The importer may need these rights itself. They are undone with their virtual hosts.
  absl::Status GrantInNewHosts(const ImportPlan& plan) {
    return InstallPermissionsOfNewHosts(calls_, plan);
  }
  // Stops at the first failure, so that no virtual host is deleted with a queue that is in use.
  absl::Status Undo() {
    for (; !undo_.empty(); undo_.pop_back()) VARVE_RETURN_IF_ERROR(undo_.back()());
    return absl::OkStatus();
  }
  // Whether something may have taken effect that Undo does not take back.
  [[nodiscard]] bool in_doubt() const { return in_doubt_; }

 private:
  template <class Reply, class Request>
  absl::Status CreateBatch(std::span<const Request> batch) {
    std::vector<std::string> creations, deletions;
    for (const Request& request : batch) creations.push_back(request.SerializeAsString());
    const std::vector<ClusterCalls::Answer> answers = calls_.CallAll(MethodOf(batch[0]), creations);
    absl::Status status;
    for (size_t i = 0; i < batch.size(); ++i) {
      const absl::StatusOr<Reply> reply = ClusterCalls::Parse<Reply>(answers[i]);
      bool created = reply.ok();
      // A client may have declared the entity since the plan was made.
      if constexpr (requires { reply->created(); }) created = created && reply->created();
      if (created) deletions.push_back(OppositeOf(batch[i]).SerializeAsString());
      if (reply.ok()) continue;
      status.Update(AddContext(reply.status(), Describe(batch[i])));
      in_doubt_ = in_doubt_ || InfoOf(ReasonOf(reply.status())).outcome != Outcome::NOT_APPLIED;
    }
    undo_.emplace_back([this, method = MethodOf(OppositeOf(batch[0])), all = std::move(deletions)] {
      // An auto-delete exchange has gone with its last binding.
      for (const ClusterCalls::Answer& answer : calls_.CallAll(method, all))
        if (!answer.ok() && !absl::IsNotFound(answer.status())) return answer.status();
      return absl::OkStatus();
    });
    return status;
  }

  ClusterCalls& calls_;
  std::vector<std::function<absl::Status()>> undo_;
  bool in_doubt_ = false;
};

// The protection from deletion comes with the last step of the import, so that Undo can delete a
// new virtual host.
absl::Status InstallVirtualHosts(const ImportPlan& plan, Installation& installation) {
  std::vector<v1::CreateVirtualHostRequest> created;
  for (const v1::CreateVirtualHostRequest& request : plan.missing.virtual_hosts) {
    const auto former = plan.former_hosts.find(request.virtual_host());
    if (former != plan.former_hosts.end()) {
      VARVE_RETURN_IF_ERROR(installation.Replace(request, former->second));
    } else {
      created.emplace_back(request).mutable_settings()->clear_protected_from_deletion();
    }
  }
  return installation.Create<v1::CreateVirtualHostReply>(created);
}

absl::Status ProtectVirtualHosts(const ImportPlan& plan, Installation& installation) {
  for (const v1::CreateVirtualHostRequest& request : plan.missing.virtual_hosts) {
    if (!request.settings().protected_from_deletion()) continue;
    v1::CreateVirtualHostRequest unprotected = request;
    unprotected.mutable_settings()->set_protected_from_deletion(false);
    VARVE_RETURN_IF_ERROR(installation.Replace(request, unprotected));
  }
  return absl::OkStatus();
}

// Policies come before operator policies, and within each kind the one that wins comes first.
std::tuple<bool, int64_t, std::string> RankOf(const v1::SetPolicyRequest& request) {
  return {request.operator_policy(), -int64_t{request.policy().priority()},
          request.policy().name()};
}

// They change in one step, because a mixture of old and new ones could drop a queue's messages.
absl::Status InstallPoliciesOfHost(const std::string& host,
                                   std::vector<v1::SetPolicyRequest> policies,
                                   Installation& installation) {
  std::ranges::sort(policies, {}, RankOf);
  v1::SetPolicyRequest all = policies.front();
  for (const v1::SetPolicyRequest& other : std::span(policies).subspan(1))
    *(other.operator_policy() ? all.add_with_operator_policies() : all.add_with_policies()) =
        other.policy();
  if (policies.size() > 1) all.add_required_features("policies_together");
  return AddContext(installation.ChangePolicies(all),
                    Describe("the policies of virtual host", "", host));
}

absl::Status InstallPolicies(const ImportPlan& plan, Installation& installation) {
  std::map<std::string, std::vector<v1::SetPolicyRequest>> by_host;
  for (const v1::SetPolicyRequest& request : plan.missing.policies)
    by_host[HostName(request.policy().virtual_host())].push_back(request);
  for (auto& [host, policies] : by_host)
    VARVE_RETURN_IF_ERROR(InstallPoliciesOfHost(host, std::move(policies), installation));
  // Leftovers go from the lowest up, so that none of them takes over the queues of another.
  std::vector<v1::SetPolicyRequest> leftovers = plan.leftover_policies;
  std::ranges::sort(leftovers, std::greater(), RankOf);
  std::ranges::stable_sort(leftovers, {}, &v1::SetPolicyRequest::operator_policy);
  for (const v1::SetPolicyRequest& policy : leftovers)
    VARVE_RETURN_IF_ERROR(
        AddContext(installation.ChangePolicies(OppositeOf(policy)), Describe(policy)));
  return absl::OkStatus();
}

// Policies come last, because one may drop messages of existing queues, which nothing can undo.
absl::Status Install(const ImportPlan& plan, Installation& installation) {
  const Definitions& missing = plan.missing;
  VARVE_RETURN_IF_ERROR(InstallVirtualHosts(plan, installation));
  VARVE_RETURN_IF_ERROR(installation.Create<v1::CreateUserReply>(missing.users));
  VARVE_RETURN_IF_ERROR(installation.GrantInNewHosts(plan));
  VARVE_RETURN_IF_ERROR(installation.Create<v1::CreateExchangeReply>(missing.exchanges));
  VARVE_RETURN_IF_ERROR(installation.Create<v1::CreateQueueReply>(missing.queues));
  VARVE_RETURN_IF_ERROR(installation.Create<v1::CreateBindingReply>(missing.bindings));
  VARVE_RETURN_IF_ERROR(InstallPolicies(plan, installation));
  return ProtectVirtualHosts(plan, installation);
}

absl::Status InstallOrUndo(ClusterCalls& calls, const ImportPlan& plan) {
  Installation installation(calls);
  absl::Status status = Install(plan, installation);
  if (status.ok()) return status;
  const absl::Status undone = installation.Undo();
  if (undone.ok() && !installation.in_doubt())
    return MakeError(ReasonOf(status), MessageOf(status), "; the import was undone");
  return MakeError(ReasonOf(status), MessageOf(status), "; part of the import may remain",
                   undone.ok() ? "" : StrCat(" (", MessageOf(undone), ")"),
                   ", and importing again adds the rest");
}

absl::StatusOr<ImportPlan> PlanOfFile(ClusterCalls& calls, std::string file,
                                      const ImportOptions& options) {
  VARVE_ASSIGN_OR_RETURN(Definitions definitions,
                         ReadDefinitions(std::move(file), options.virtual_host));
  VARVE_RETURN_IF_ERROR(LeaveOutRevokedAccess(calls, options.regrant, definitions));
  return PlanImport(calls, std::move(definitions));
}

ImportReport ReportOf(ImportPlan plan, std::vector<Omission> losses, bool dry_run) {
  const Definitions& missing = plan.missing;
  ImportReport report{.dry_run = dry_run,
                      .omissions = std::move(plan.missing.omissions),
                      .warnings = std::move(plan.warnings),
                      .losses = std::move(losses)};
  const auto count = [&](const std::string& kind, size_t written, size_t changed = 0) {
    report.counts.push_back({kind, written - changed, plan.existing[kind], changed});
  };
  count("virtual_hosts", missing.virtual_hosts.size(), plan.former_hosts.size());
  count("users", missing.users.size() + plan.users_with_new_tags, plan.users_with_new_tags);
  count("permissions", missing.permissions.size(), plan.replaced_permissions);
  count("limits", missing.limits.size(), plan.replaced_limits);
  count("exchanges", missing.exchanges.size());
  count("queues", missing.queues.size());
  count("bindings", missing.bindings.size());
  count("policies", missing.policies.size(), plan.hosts_of_replaced_policies.size());
  return report;
}

}  // namespace

Json ToJson(const ImportReport& report) {
  Json json = {{"dry_run", report.dry_run},
               {"not_carried_over", Json::array()},
               {"warnings", Json::array()}};
  for (const ImportReport::Count& count : report.counts) {
    json["created"][count.kind] = count.created;
    json["existing"][count.kind] = count.existing;
    json["changed"][count.kind] = count.changed;
  }
  for (const Omission& omission : report.omissions)
    json["not_carried_over"].push_back(ToJson(omission));
  for (const Omission& warning : report.warnings) json["warnings"].push_back(ToJson(warning));
  for (const Omission& loss : report.losses) json["losses"].push_back(ToJson(loss));
  return json;
}

absl::StatusOr<ImportReport> ImportDefinitions(ClusterCalls& calls, std::string file,
                                               const ImportOptions& options) {
  absl::StatusOr<ImportPlan> plan = PlanOfFile(calls, std::move(file), options);
  absl::StatusOr<std::vector<Omission>> losses = std::vector<Omission>();
  if (plan.ok() && options.confirm) losses = LossesOfImport(calls, *plan);
  if (const absl::Status checked = plan.ok() ? losses.status() : plan.status(); !checked.ok())
    return MakeError(ReasonOf(checked), MessageOf(checked), "; nothing was changed");
  if (!options.dry_run && !losses->empty()) VARVE_RETURN_IF_ERROR(options.confirm(*losses));
  if (!options.dry_run) VARVE_RETURN_IF_ERROR(InstallOrUndo(calls, *plan));
  const absl::Status access = options.dry_run ? absl::OkStatus() : InstallAccess(calls, *plan);
  if (!access.ok())
    return MakeError(ReasonOf(access), MessageOf(access),
                     "; part of the import remains, and importing again adds the rest");
  return ReportOf(*std::move(plan), *std::move(losses), options.dry_run);
}

}  // namespace varve::definitions
