#include "common/definitions/definitions_export.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>

#include "common/base/text.h"
#include "common/definitions/definitions_file.h"
#include "common/definitions/permissions.h"
#include "common/definitions/users.h"

namespace varve::definitions {
namespace {

// check-allow(vocabulary): RabbitMQ's name
constexpr char kClassicLocatorKey[] = "queue-master-locator";
constexpr char kLostTypes[] =
    "Timestamps and binary values in its arguments become numbers and text.";

size_t HashOfQueue(const std::string& virtual_host, const std::string& name) {
  return std::hash<std::string>()(StrCat(HostName(virtual_host), "\n", name));
}

// RabbitMQ has two queue types with different features, and refuses a queue that mixes them.
// Returns the arguments that it has removed.
std::vector<std::string> FitQueueType(const v1::Queue& queue, Json& arguments) {
  constexpr const char* kOnlyQuorum[] = {"x-delivery-limit", "x-dead-letter-strategy",
                                         "x-quorum-initial-group-size",
                                         "x-quorum-target-group-size"};
  const auto has = [&](const char* name) { return arguments.contains(name); };
  const bool can_be_quorum = queue.durable() && !queue.auto_delete() && !has("x-max-priority") &&
                             !has("x-queue-mode") && !has("x-queue-version");
  const bool declared_quorum = has("x-queue-type") && arguments["x-queue-type"] == "quorum";
  const auto in_policy = [&](const char* name) {
    return queue.effective_policy().contains(name + 2);
  };
  const bool needs_quorum =
      !has("x-queue-type") && (queue.type() == "quorum" || std::ranges::any_of(kOnlyQuorum, has) ||
                               std::ranges::any_of(kOnlyQuorum, in_policy));
  std::vector<std::string> removed;
  if (can_be_quorum && (declared_quorum || needs_quorum)) {
    arguments["x-queue-type"] = "quorum";
    return removed;
  }
  if (declared_quorum && arguments.erase("x-queue-type") > 0) removed.emplace_back("x-queue-type");
  for (const char* name : kOnlyQuorum)
    if (arguments.erase(name) > 0) removed.emplace_back(name);
  return removed;
}

// Whether RabbitMQ 4.2 takes the key of a policy without a plugin.
bool IsRabbitMqPolicyKey(std::string_view key) {
  constexpr std::string_view kWithoutEffect[] = {"initial-cluster-size",
                                                 "max-age",
                                                 "max-in-memory-bytes",
                                                 "max-in-memory-length",
                                                 "queue-leader-locator",
                                                 kClassicLocatorKey,
                                                 "queue-mode",
                                                 "queue-version",
                                                 "stream-filter-size-bytes",
                                                 "stream-max-segment-size-bytes",
                                                 "target-group-size"};
  return IsSharedSetting(key) || std::ranges::count(kWithoutEffect, key) > 0;
}

// Whether the permission gives the user all that the ACLs do.
bool SaysAll(const v1::Permission& permission, const std::vector<v1::Acl>& acls) {
  const bool conditional = std::ranges::any_of(acls, [](const v1::Acl& acl) {
    return acl.deny() || (!acl.host().empty() && acl.host() != "*");
  });
  return !conditional && ToJson(permission) == ToJson(SummaryOfAcls(permission, acls));
}

}  // namespace

DefinitionsExport::DefinitionsExport(ClusterCalls& calls, std::string virtual_host)
    : calls_(calls),
      virtual_host_(std::move(virtual_host)),
      exchanges_(ListingOf<v1::ListExchangesRequest>(virtual_host_)),
      queues_(ListingOf<v1::ListQueuesRequest>(virtual_host_)),
      bindings_(ListingOf<v1::ListBindingsRequest>(virtual_host_)) {}

absl::StatusOr<bool> DefinitionsExport::Append(std::string& out) {
  using Export = DefinitionsExport;
  static constexpr absl::StatusOr<bool> (Export::*kSteps[])() = {
      &Export::WriteHead,      &Export::WriteUsers,  &Export::WriteLimits,   &Export::WritePolicies,
      &Export::WriteExchanges, &Export::WriteQueues, &Export::WriteBindings, &Export::WriteEnd};
  if (step_ == std::size(kSteps)) return false;
  VARVE_ASSIGN_OR_RETURN(const bool again, (this->*kSteps[step_])());
  out += std::exchange(text_, {});
  if (!again) ++step_;
  return step_ < std::size(kSteps);
}

void DefinitionsExport::Open(const std::string& member) {
  if (member == member_) return;
  if (!member_.empty()) text_ += member_is_empty_ ? "]" : "\n  ]";
  text_ += StrCat(",\n  \"", member, "\": [");
  member_ = member;
  member_is_empty_ = true;
}

void DefinitionsExport::Write(Json entry) {
  if (!virtual_host_.empty()) entry.erase("vhost");
  text_ += std::exchange(member_is_empty_, false) ? "\n    " : ",\n    ";
  text_ += Dump(entry);
}

void DefinitionsExport::Omit(std::string kind, const std::string& virtual_host, std::string name,
                             std::string reason) {
  if (omissions_.size() < kMaxExportOmissions)
    omissions_.push_back({std::move(kind), virtual_host, std::move(name), std::move(reason)});
  else
    ++unlisted_omissions_;
}

absl::StatusOr<bool> DefinitionsExport::WriteHead() {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls_.Call<v1::ListVirtualHostsReply>(v1::ListVirtualHostsRequest()));
  const auto add = [&](std::string_view key, const std::string& value) {
    text_ += StrCat(text_.empty() ? "{" : ",", "\n  \"", key, "\": ", Dump(value));
  };
  for (const v1::VirtualHost& host : listed.virtual_hosts())
    if (host.default_queue_type() == "quorum") quorum_hosts_.insert(host.name());
  add("rabbit_version", kRabbitMqVersion);
  add("rabbitmq_version", kRabbitMqVersion);
  add("product_name", "varve");
  add("rabbitmq_definition_format", virtual_host_.empty() ? "cluster" : "single_virtual_host");
  if (!virtual_host_.empty()) {
    const auto host =
        std::ranges::find(listed.virtual_hosts(), virtual_host_, &v1::VirtualHost::name);
    if (host == listed.virtual_hosts().end())
      return MakeError(Reason::UNKNOWN_VIRTUAL_HOST, "virtual host ", QuoteText(virtual_host_),
                       " does not exist");
    add("original_vhost_name", virtual_host_);
    add("description", host->description());
    text_ += StrCat(",\n  \"metadata\": ", Dump(ToJson(*host)["metadata"]));
    return false;
  }
  Open("vhosts");
  for (const v1::VirtualHost& host : listed.virtual_hosts()) {
    virtual_hosts_.push_back(host.name());
    Write(ToJson(host));
  }
  return false;
}

absl::StatusOr<bool> DefinitionsExport::WriteUsers() {
  if (!virtual_host_.empty()) return false;
  VARVE_ASSIGN_OR_RETURN(const auto users, calls_.Call<v1::ListUsersReply>(v1::ListUsersRequest()));
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls_.Call<v1::ListLimitsReply>(v1::ListLimitsRequest()));
  const Json limits = LimitsByOwner(listed, /*of_users=*/true);
  Open("users");
  for (const v1::User& user : users.users()) {
    Write({{"name", user.name()},
           {"password_hash", ""},
           {"hashing_algorithm", "rabbit_password_hashing_sha256"},
           {"limits", limits.value(user.name(), Json::object())},
           {"tags", ShownTags(user.tags(), user.super_user())}});
    if (!user.credentials().empty())
      Omit("user", "", user.name(), "Its password is left out, so it cannot log in with one.");
  }
  VARVE_RETURN_IF_ERROR(WritePermissions(users));
  return false;
}

absl::Status DefinitionsExport::WritePermissions(const v1::ListUsersReply& users) {
  VARVE_ASSIGN_OR_RETURN(const auto acls, calls_.Call<v1::ListAclsReply>(v1::ListAclsRequest()));
  VARVE_ASSIGN_OR_RETURN(const auto stored,
                         calls_.Call<v1::ListPermissionsReply>(v1::ListPermissionsRequest()));
  std::map<std::string, std::vector<const v1::Acl*>> acls_of;
  for (const v1::Acl& acl : acls.acls()) acls_of[acl.user()].push_back(&acl);
  std::map<std::pair<std::string, std::string>, const v1::Permission*> permissions;
  Open("topic_permissions");
  for (const v1::Permission& permission : stored.permissions()) {
    if (permission.has_exchange()) Write(ToJson(permission));
    if (!permission.has_exchange())
      permissions[{permission.user(), permission.virtual_host()}] = &permission;
  }
  Open("permissions");
  for (const v1::User& user : users.users()) {
    for (const std::string& host : virtual_hosts_) {
      std::vector<v1::Acl> applying;
      for (const std::string& name : {user.name(), std::string("*")})
        for (const v1::Acl* acl : acls_of[name])
          if (AppliesIn(*acl, host)) applying.push_back(*acl);
      const auto found = permissions.find({user.name(), host});
      WritePermission(user, host, found == permissions.end() ? nullptr : found->second, applying);
    }
    acls_of.erase(user.name());
  }
  acls_of.erase("*");
  for (const auto& [name, unused] : acls_of)
    Omit("ACLs of", "", name, "They are left out, because there is no such user.");
  return absl::OkStatus();
}

void DefinitionsExport::WritePermission(const v1::User& user, const std::string& virtual_host,
                                        const v1::Permission* stored,
                                        const std::vector<v1::Acl>& acls) {
  if (stored != nullptr) {
    if (!acls.empty())
      Omit("ACLs of", virtual_host, user.name(),
           "They are left out, denies included. The export has only the user's permission.");
    return Write(ToJson(*stored));
  }
  v1::Permission permission;
  permission.set_user(user.name());
  permission.set_virtual_host(virtual_host);
  if (user.super_user()) {
    for (std::string* pattern :
         {permission.mutable_configure(), permission.mutable_write(), permission.mutable_read()})
      *pattern = ".*";
    return Write(ToJson(permission));
  }
  if (std::ranges::all_of(acls, &v1::Acl::deny)) return;
  permission = PermissionWithinAcls(permission, acls);
  Write(ToJson(permission));
  if (!SaysAll(permission, acls))
    Omit("permission of", virtual_host, user.name(),
         "It allows less than the ACLs, because a pattern cannot tell queues from exchanges, deny, "
         "or name an address.");
}

absl::StatusOr<bool> DefinitionsExport::WriteLimits() {
  VARVE_ASSIGN_OR_RETURN(const auto listed,
                         calls_.Call<v1::ListLimitsReply>(v1::ListLimitsRequest()));
  const Json limits = LimitsByOwner(listed, /*of_users=*/false);
  Open("parameters");
  for (const auto& host : limits.items())
    if (virtual_host_.empty() || host.key() == virtual_host_)
      Write({{"component", "vhost-limits"},
             {"name", "limits"},
             {"value", host.value()},
             {"vhost", host.key()}});
  return false;
}

absl::StatusOr<bool> DefinitionsExport::WritePolicies() {
  VARVE_ASSIGN_OR_RETURN(const auto listed, calls_.Call<v1::ListPoliciesReply>(
                                                ListingOf<v1::ListPoliciesRequest>(virtual_host_)));
  Open("parameters");
  for (const v1::Policy& policy : listed.operator_policies()) {
    Json value = PolicyEntry("operator policy", policy);
    Json entry = {
        {"component", "operator_policy"}, {"name", value["name"]}, {"vhost", value["vhost"]}};
    value.erase("name");
    value.erase("vhost");
    entry["value"] = std::move(value);
    Write(std::move(entry));
  }
  Open("policies");
  for (const v1::Policy& policy : listed.policies()) Write(PolicyEntry("policy", policy));
  return false;
}

Json DefinitionsExport::PolicyEntry(const std::string& kind, const v1::Policy& policy) {
  Json entry = ToJson(policy);
  const Json written = entry["definition"];
  Json& definition = entry["definition"];
  for (const auto& setting : written.items()) {
    const std::string& key = setting.key();
    if (IsRabbitMqPolicyKey(key)) continue;
    if (key.starts_with("federation-upstream") || key == "shards-per-node" ||
        key == "routing-key") {
      Omit(kind, HostName(policy.virtual_host()), policy.name(),
           StrCat("RabbitMQ needs a plugin for its key ", QuoteText(key), "."));
      continue;
    }
    definition.erase(key);
    // Like these keys, the replacement keeps the policy from quorum queues.
    if (key == "max-priority" || (key.starts_with("ha-") && key != "ha-sync-batch-size"))
      definition.emplace(kClassicLocatorKey, "client-local");
    Omit(kind, HostName(policy.virtual_host()), policy.name(),
         StrCat("Its key ", QuoteText(key), " is left out, because RabbitMQ 4 lacks it."));
  }
  // RabbitMQ refuses a policy without keys. This one changes nothing there, and the policy still
  // keeps those of lower priority away.
  if (definition.empty()) definition["queue-version"] = 2;
  return entry;
}

absl::StatusOr<bool> DefinitionsExport::WriteExchanges() {
  Open("exchanges");
  return VisitPage<v1::ListExchangesReply>(
      calls_, exchanges_, [&](const v1::ListExchangesReply& page) {
        for (const v1::Exchange& exchange : page.exchanges()) {
          if (exchange.name().empty() || exchange.name().starts_with("amq.")) continue;
          Write(ToJson(exchange));
          const std::string host = HostName(exchange.virtual_host());
          if (exchange.type().starts_with("x-"))
            Omit("exchange", host, exchange.name(),
                 StrCat("RabbitMQ needs a plugin for its type ", exchange.type(), "."));
          if (LosesTypesInJson(exchange.arguments()))
            Omit("exchange", host, exchange.name(), kLostTypes);
        }
      });
}

absl::StatusOr<bool> DefinitionsExport::WriteQueues() {
  Open("queues");
  return VisitPage<v1::ListQueuesReply>(calls_, queues_, [&](const v1::ListQueuesReply& page) {
    for (const v1::Queue& queue : page.queues()) WriteQueue(queue);
  });
}

void DefinitionsExport::WriteQueue(const v1::Queue& queue) {
  const std::string host = HostName(queue.virtual_host());
  // As in RabbitMQ, queues that belong to a connection are no definitions.
  if (queue.exclusive() || queue.name().starts_with("amq.")) {
    private_queues_.insert(HashOfQueue(host, queue.name()));
    return;
  }
  Json entry = ToJson(queue);
  for (const std::string& name : FitQueueType(queue, entry["arguments"]))
    Omit("queue", host, queue.name(),
         StrCat("Its argument ", name, " is left out, because RabbitMQ refuses it on this queue."));
  if (quorum_hosts_.contains(host)) entry["arguments"].emplace("x-queue-type", "classic");
  for (const auto& argument : entry["arguments"].items())
    if (argument.key().starts_with("x-varve-"))
      Omit("queue", host, queue.name(),
           StrCat("Its argument ", EscapeText(argument.key()), " has no effect in RabbitMQ."));
  if (queue.safe_defaults()) entry["arguments"]["x-varve-defaults"] = "safe";
  if (LosesTypesInJson(queue.arguments())) Omit("queue", host, queue.name(), kLostTypes);
  Write(std::move(entry));
}

absl::StatusOr<bool> DefinitionsExport::WriteBindings() {
  Open("bindings");
  return VisitPage<v1::ListBindingsReply>(calls_, bindings_,
                                          [&](const v1::ListBindingsReply& page) {
                                            for (const v1::Binding& binding : page.bindings())
                                              WriteBinding(binding);
                                          });
}

void DefinitionsExport::WriteBinding(const v1::Binding& binding) {
  const std::string host = HostName(binding.virtual_host());
  if (!binding.to_exchange() && private_queues_.contains(HashOfQueue(host, binding.destination())))
    return;
  if (binding.to_exchange() && binding.destination().starts_with("varve.topic."))
    return Omit("binding from", host, binding.source(),
                StrCat("The binding to ", QuoteText(binding.destination()),
                       " is left out, because RabbitMQ has no topics."));
  if (LosesTypesInJson(binding.arguments()))
    Omit("binding from", host, binding.source(), kLostTypes);
  Write(ToJson(binding));
}

absl::StatusOr<bool> DefinitionsExport::WriteEnd() {
  // Listings leave out what the user may not see, and do not say so.
  VARVE_ASSIGN_OR_RETURN(const auto me, calls_.Call<v1::WhoAmIReply>(v1::WhoAmIRequest()));
  if (!HasEveryRight(me))
    Omit("entities hidden from", "", me.user(),
         "The export has only the virtual hosts, queues, exchanges and bindings that this user may "
         "describe, and policies only if it has the right describe-configs on the cluster.");
  if (unlisted_omissions_ > 0)
    omissions_.push_back(
        {"other entries", "", "", StrCat("Further omissions: ", unlisted_omissions_, ".")});
  Open(kNotExportedKey);
  for (const Omission& omission : omissions_) Write(ToJson(omission));
  text_ += member_is_empty_ ? "]\n}\n" : "\n  ]\n}\n";
  return false;
}

}  // namespace varve::definitions
