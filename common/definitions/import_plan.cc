#include "common/definitions/import_plan.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "common/base/text.h"
#include "common/definitions/access_plan.h"

namespace varve::definitions {
namespace {

// A virtual host and a name in it.
using HostedName = std::pair<std::string, std::string>;

HostedName NameOf(const v1::CreateExchangeRequest& request) {
  return {request.exchange().virtual_host(), request.exchange().name()};
}
HostedName NameOf(const v1::CreateQueueRequest& request) {
  return {request.virtual_host(), request.queue()};
}
HostedName NameOf(const v1::SetPolicyRequest& request) {
  return {request.policy().virtual_host(), request.policy().name()};
}

void MoveToDefaultHost(v1::CreateExchangeRequest& request) {
  request.mutable_exchange()->clear_virtual_host();
}
void MoveToDefaultHost(v1::CreateQueueRequest& request) { request.clear_virtual_host(); }
void MoveToDefaultHost(v1::SetPolicyRequest& request) {
  request.mutable_policy()->clear_virtual_host();
}

std::string KeyOf(const v1::SetPolicyRequest& request) {
  return StrCat(request.operator_policy(), "\n", HostName(request.policy().virtual_host()), "\n",
                request.policy().name());
}

// The operator policy that docs/guides/moving-from-rabbitmq.md gives RabbitMQ during a move.
bool IsPolicyOfMove(const v1::SetPolicyRequest& request) {
  const auto& definition = request.policy().definition();
  return request.operator_policy() && request.policy().name() == "move" && definition.size() == 1 &&
         definition.contains("delivery-limit") && definition.at("delivery-limit").integer() == -1;
}

// Whether the request would change the virtual host.
bool Changes(const v1::CreateVirtualHostRequest& request, const v1::VirtualHost& host) {
  const v1::VirtualHostSettings current = RequestFor(host).settings();
  v1::VirtualHostSettings wanted = current;
  if (request.settings().has_tags()) wanted.clear_tags();
  wanted.MergeFrom(request.settings());
  return wanted.SerializeAsString() != current.SerializeAsString();
}

bool IsPredeclaredExchange(std::string_view name) {
  return name.empty() || name == "amq.direct" || name == "amq.fanout" || name == "amq.topic" ||
         name == "amq.headers" || name == "amq.match";
}

// Each step moves the entities that must be created from `wanted_` to the plan.
class ImportPlanner {
 public:
  ImportPlanner(ClusterCalls& calls, Definitions wanted)
      : calls_(calls), wanted_(std::move(wanted)) {
    plan_.missing.omissions = std::move(wanted_.omissions);
    for (const v1::CreateVirtualHostRequest& request : wanted_.virtual_hosts)
      defined_hosts_.insert(request.virtual_host());
    for (const v1::SetPolicyRequest& request : wanted_.policies)
      defined_hosts_.insert(HostName(request.policy().virtual_host()));
  }

  absl::Status PlanVirtualHosts();
  absl::Status PlanExchanges();
  absl::Status PlanQueues();
  absl::Status PlanBindings();
  absl::Status PlanPolicies();
  absl::Status PlanUsers();
  ImportPlan Take() { return std::move(plan_); }

 private:
  // Asks the cluster whether each request would create something, and passes the outcome to `use`.
  template <class Reply, class Request, class Use>
  absl::Status Validate(std::span<Request> requests, const Use& use);
  // Whether a trial has failed because the queue or exchange exists with other settings.
  [[nodiscard]] bool IsMismatch(const HostedName& name, const absl::Status& trial) const {
    return ReasonOf(trial) == Reason::QUEUE_MISMATCH ||
           (ReasonOf(trial) == Reason::QUEUE_PRECONDITION_FAILED && old_exchanges_.contains(name));
  }
  // Whether a trial in "/" has succeeded, or has failed only for what that virtual host contains.
  [[nodiscard]] bool IsValidElsewhere(const std::string& name, const absl::Status& trial) const {
    return trial.ok() || IsMismatch({"/", name}, trial) ||
           ReasonOf(trial) == Reason::QUEUE_LOCKED || ReasonOf(trial) == Reason::PERMISSION_DENIED;
  }
  absl::Status CheckHost(const std::string& virtual_host) const;
  absl::Status CheckEnds(const v1::Binding& binding);
  absl::StatusOr<std::map<std::string, v1::Policy>> ReviewCurrentPolicies();
  absl::Status KeepIfDifferent(const std::string& kind, const HostedName& name,
                               const absl::Status& trial);
  void Omit(std::string kind, const HostedName& name, std::string reason) {
    plan_.missing.omissions.push_back(
        {std::move(kind), name.first, name.second, std::move(reason)});
  }

  ClusterCalls& calls_;
  Definitions wanted_;
  ImportPlan plan_;
  std::set<std::string> old_hosts_;
  std::set<std::string> defined_hosts_;  // which the definitions list, or give policies
  std::set<HostedName> old_exchanges_;
  // Whether each known exchange or queue will exist after the import.
  std::map<HostedName, bool> exchanges_, queues_;
};

absl::Status ImportPlanner::CheckHost(const std::string& virtual_host) const {
  if (old_hosts_.contains(virtual_host) || plan_.new_hosts.contains(virtual_host))
    return absl::OkStatus();
  return NeitherDefinedNorPresent("virtual host " + QuoteText(virtual_host));
}

template <class Reply, class Request, class Use>
absl::Status ImportPlanner::Validate(std::span<Request> requests, const Use& use) {
  while (!requests.empty()) {
    const std::span<Request> batch = requests.first(std::min(requests.size(), kCallsAtOnce));
    requests = requests.subspan(batch.size());
    std::vector<std::string> trials;
    for (Request trial : batch) {
      VARVE_RETURN_IF_ERROR(AddContext(CheckHost(NameOf(trial).first), Describe(trial)));
      trial.set_validate_only(true);
      // Only the definition itself can be wrong in a new virtual host, and "/" can check that.
      if (plan_.new_hosts.contains(NameOf(trial).first)) MoveToDefaultHost(trial);
      trials.push_back(trial.SerializeAsString());
    }
    const std::vector<ClusterCalls::Answer> answers = calls_.CallAll(MethodOf(batch[0]), trials);
    for (size_t i = 0; i < batch.size(); ++i) {
      const absl::StatusOr<Reply> reply = ClusterCalls::Parse<Reply>(answers[i]);
      const bool valid_there = plan_.new_hosts.contains(NameOf(batch[i]).first) &&
                               IsValidElsewhere(NameOf(batch[i]).second, reply.status());
      const bool creates = valid_there || (reply.ok() && reply->created());
      const absl::Status used =
          use(batch[i], valid_there ? absl::OkStatus() : reply.status(), creates);
      if (!used.ok()) return AddContext(used, Describe(batch[i]));
    }
  }
  return absl::OkStatus();
}

absl::Status ImportPlanner::PlanVirtualHosts() {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls_.Call<v1::ListVirtualHostsReply>(v1::ListVirtualHostsRequest()));
  std::map<std::string, const v1::VirtualHost*> current;
  for (const v1::VirtualHost& host : listed.virtual_hosts()) {
    old_hosts_.insert(host.name());
    current[host.name()] = &host;
  }
  for (v1::CreateVirtualHostRequest& request : wanted_.virtual_hosts) {
    const auto found = current.find(request.virtual_host());
    if (found != current.end()) {
      ++plan_.existing["virtual_hosts"];
      if (!Changes(request, *found->second)) continue;
      request.add_required_features("virtual_host_settings");
      plan_.former_hosts[request.virtual_host()] = RequestFor(*found->second);
    }
    v1::CreateVirtualHostRequest trial = request;
    trial.set_validate_only(true);
    const auto reply = calls_.Call<v1::CreateVirtualHostReply>(trial);
    if (!reply.ok()) return AddContext(reply.status(), Describe(request));
    (reply->created() ? plan_.new_hosts : old_hosts_).insert(request.virtual_host());
    if (reply->created() || found != current.end())
      plan_.missing.virtual_hosts.push_back(std::move(request));
  }
  return absl::OkStatus();
}

absl::Status ImportPlanner::KeepIfDifferent(const std::string& kind, const HostedName& name,
                                            const absl::Status& trial) {
  if (!IsMismatch(name, trial)) return trial;
  Omit(kind, name,
       StrCat("It exists with other settings, and keeps them: ", MessageOf(trial), "."));
  return absl::OkStatus();
}

absl::Status ImportPlanner::PlanExchanges() {
  if (wanted_.exchanges.empty() && wanted_.bindings.empty()) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(VisitAllPages<v1::ListExchangesReply>(
      calls_, ListingOf<v1::ListExchangesRequest>(""), [&](const v1::ListExchangesReply& page) {
        for (const v1::Exchange& exchange : page.exchanges())
          old_exchanges_.emplace(HostName(exchange.virtual_host()), exchange.name());
      }));
  std::erase_if(wanted_.exchanges, [&](const v1::CreateExchangeRequest& request) {
    const std::string& name = request.exchange().name();
    if (IsPredeclaredExchange(name)) return true;
    if (!name.starts_with("amq.") && !name.starts_with("varve.topic.")) return false;
    Omit("exchange", NameOf(request), "It is left out, because its name is reserved.");
    exchanges_[NameOf(request)] = false;
    return true;
  });
  const auto use = [&](v1::CreateExchangeRequest& request, const absl::Status& status,
                       bool creates) {
    exchanges_[NameOf(request)] = status.ok() || IsMismatch(NameOf(request), status);
    const std::string& type = request.exchange().type();
    // The types of plugins begin with "x-". Any other unknown type is a mistake in the file.
    if (ReasonOf(status) == Reason::INVALID_EXCHANGE_TYPE && type.starts_with("x-")) {
      Omit("exchange", NameOf(request),
           StrCat("It is left out: ", EscapeText(MessageOf(status), 512), "."));
      return absl::OkStatus();
    }
    if (!creates) {
      ++plan_.existing["exchanges"];
      return KeepIfDifferent("exchange", NameOf(request), status);
    }
    plan_.missing.exchanges.push_back(std::move(request));
    return status;
  };
  return Validate<v1::CreateExchangeReply>(std::span(wanted_.exchanges), use);
}

absl::Status ImportPlanner::PlanQueues() {
  std::erase_if(wanted_.queues, [&](const v1::CreateQueueRequest& request) {
    const auto type = request.arguments().find("x-queue-type");
    const bool stream = type != request.arguments().end() && type->second.text() == "stream";
    const bool left_out = stream || request.queue().starts_with("amq.");
    queues_[NameOf(request)] = !left_out;
    if (left_out)
      Omit("queue", NameOf(request),
           stream ? "It is left out, because it is a stream. Use a topic instead."
                  : "It is left out, because only the broker gives names that begin with amq.");
    return left_out;
  });
  const auto use = [&](v1::CreateQueueRequest& request, const absl::Status& status, bool creates) {
    if (!creates) {
      ++plan_.existing["queues"];
      return KeepIfDifferent("queue", NameOf(request), status);
    }
    if (request.auto_delete() && !request.arguments().contains("x-expires"))
      plan_.warnings.push_back({"queue", request.virtual_host(), request.queue(),
                                "It is auto-delete, and collects messages until a consumer has "
                                "come and gone. Delete it if no client will use this name."});
    plan_.missing.queues.push_back(std::move(request));
    return status;
  };
  return Validate<v1::CreateQueueReply>(std::span(wanted_.queues), use);
}

// Looks up the ends that the definitions do not have. Afterwards both are known.
absl::Status ImportPlanner::CheckEnds(const v1::Binding& binding) {
  const std::string& host = binding.virtual_host();
  VARVE_RETURN_IF_ERROR(CheckHost(host));
  const auto check_exchange = [&](const std::string& name) {
    if (name.empty()) return MakeError(Reason::INVALID_REQUEST, "it names the default exchange");
    if (name.starts_with("amq.") || name.starts_with("varve.topic."))
      exchanges_.try_emplace({host, name},
                             !name.starts_with("amq.") || IsPredeclaredExchange(name));
    if (exchanges_.contains({host, name})) return absl::OkStatus();
    return NeitherDefinedNorPresent("exchange " + QuoteText(name));
  };
  VARVE_RETURN_IF_ERROR(check_exchange(binding.source()));
  const std::string& name = binding.destination();
  if (binding.to_exchange()) return check_exchange(name);
  // RabbitMQ exports the bindings of some queues that it does not export, such as exclusive ones.
  if (queues_.contains({host, name})) return absl::OkStatus();
  v1::DescribeQueueRequest request;
  request.set_virtual_host(host);
  request.set_queue(name);
  absl::Status found = plan_.new_hosts.contains(host) ? MakeError(Reason::UNKNOWN_QUEUE, "")
                                                      : calls_.Perform(request);
  queues_[{host, name}] = found.ok();
  return ReasonOf(found) == Reason::UNKNOWN_QUEUE ? absl::OkStatus() : found;
}

absl::Status ImportPlanner::PlanBindings() {
  if (wanted_.bindings.empty()) return absl::OkStatus();
  for (const HostedName& name : old_exchanges_) exchanges_.try_emplace(name, true);
  std::map<std::string, v1::CreateBindingRequest*> missing;
  for (v1::CreateBindingRequest& request : wanted_.bindings) {
    const v1::Binding& binding = request.binding();
    if (const absl::Status ends = CheckEnds(binding); !ends.ok())
      return AddContext(ends, Describe(request));
    const HostedName source{binding.virtual_host(), binding.source()};
    const HostedName destination{binding.virtual_host(), binding.destination()};
    if (exchanges_.at(source) && (binding.to_exchange() ? exchanges_ : queues_).at(destination)) {
      missing.emplace(Dump(ToJson(binding)), &request);
      continue;
    }
    Omit("binding from", source,
         StrCat("The binding to ", QuoteText(binding.destination()), " with the key ",
                QuoteText(binding.routing_key()), " is left out with one of its ends."));
  }
  VARVE_RETURN_IF_ERROR(VisitAllPages<v1::ListBindingsReply>(
      calls_, ListingOf<v1::ListBindingsRequest>(""), [&](const v1::ListBindingsReply& page) {
        for (const v1::Binding& binding : page.bindings())
          plan_.existing["bindings"] += missing.erase(Dump(ToJson(binding)));
      }));
  for (const auto& [key, request] : missing) plan_.missing.bindings.push_back(std::move(*request));
  return absl::OkStatus();
}

// Returns the cluster's policies by KeyOf, and notes those that the definitions lack.
absl::StatusOr<std::map<std::string, v1::Policy>> ImportPlanner::ReviewCurrentPolicies() {
  std::map<std::string, v1::Policy> current;
  const auto listed = calls_.Call<v1::ListPoliciesReply>(ListingOf<v1::ListPoliciesRequest>(""));
  if (wanted_.policies.empty() && ReasonOf(listed.status()) == Reason::PERMISSION_DENIED)
    return current;
  VARVE_RETURN_IF_ERROR(listed.status());
  std::set<std::string> keys, hosts_with_policies;
  for (const v1::SetPolicyRequest& request : wanted_.policies) {
    keys.insert(KeyOf(request));
    hosts_with_policies.insert(HostName(request.policy().virtual_host()));
  }
  for (const bool is_operator : {false, true}) {
    for (const v1::Policy& policy :
         is_operator ? listed->operator_policies() : listed->policies()) {
      v1::SetPolicyRequest request;
      *request.mutable_policy() = policy;
      request.set_operator_policy(is_operator);
      current[KeyOf(request)] = policy;
      const std::string host = HostName(policy.virtual_host());
      if (policy.name().starts_with("varve.import.") && hosts_with_policies.contains(host)) {
        plan_.leftover_policies.push_back(request);
      } else if (defined_hosts_.contains(host) && !keys.contains(KeyOf(request))) {
        plan_.warnings.push_back(
            {is_operator ? "operator policy" : "policy", host, policy.name(),
             "The definitions lack it, and it stays in effect until you delete it."});
      }
    }
  }
  return current;
}

absl::Status ImportPlanner::PlanPolicies() {
  VARVE_ASSIGN_OR_RETURN(const auto current, ReviewCurrentPolicies());
  std::erase_if(wanted_.policies, [&](const v1::SetPolicyRequest& request) {
    if (IsPolicyOfMove(request)) {
      Omit("operator policy", NameOf(request),
           "It is left out, because it only lifts RabbitMQ's delivery limits during the move.");
      plan_.missing.omissions.back().intended = true;
      return true;
    }
    const auto found = current.find(KeyOf(request));
    if (found == current.end()) return false;
    ++plan_.existing["policies"];
    if (ToJson(found->second) == ToJson(request.policy())) return true;
    plan_.hosts_of_replaced_policies.insert(HostName(request.policy().virtual_host()));
    return false;
  });
  const auto use = [&](v1::SetPolicyRequest& request, const absl::Status& status, bool) {
    plan_.missing.policies.push_back(request);
    return status;
  };
  return Validate<v1::SetPolicyReply>(std::span(wanted_.policies), use);
}

absl::Status ImportPlanner::PlanUsers() {
  std::set<std::string> hosts = old_hosts_;
  hosts.insert(plan_.new_hosts.begin(), plan_.new_hosts.end());
  return PlanAccess(calls_, hosts, wanted_, plan_);
}

}  // namespace

absl::StatusOr<ImportPlan> PlanImport(ClusterCalls& calls, Definitions definitions) {
  ImportPlanner planner(calls, std::move(definitions));
  VARVE_RETURN_IF_ERROR(planner.PlanVirtualHosts());
  VARVE_RETURN_IF_ERROR(planner.PlanExchanges());
  VARVE_RETURN_IF_ERROR(planner.PlanQueues());
  VARVE_RETURN_IF_ERROR(planner.PlanBindings());
  VARVE_RETURN_IF_ERROR(planner.PlanPolicies());
  VARVE_RETURN_IF_ERROR(planner.PlanUsers());
  return planner.Take();
}

absl::Status NeitherDefinedNorPresent(std::string_view what) {
  return MakeError(Reason::INVALID_REQUEST, what,
                   " is neither in the definitions nor in the cluster");
}

std::string Describe(const v1::CreateVirtualHostRequest& request) {
  return Describe("virtual host", "", request.virtual_host());
}
std::string Describe(const v1::CreateExchangeRequest& request) {
  return Describe("exchange", request.exchange().virtual_host(), request.exchange().name());
}
std::string Describe(const v1::CreateQueueRequest& request) {
  return Describe("queue", request.virtual_host(), request.queue());
}
std::string Describe(const v1::CreateBindingRequest& request) {
  const v1::Binding& binding = request.binding();
  return StrCat("binding from ", QuoteText(binding.source()), " ",
                Describe("to", binding.virtual_host(), binding.destination()));
}
std::string Describe(const v1::SetPolicyRequest& request) {
  return Describe(request.operator_policy() ? "operator policy" : "policy",
                  HostName(request.policy().virtual_host()), request.policy().name());
}
std::string Describe(const v1::CreateUserRequest& request) {
  return Describe("user", "", request.user());
}

}  // namespace varve::definitions
