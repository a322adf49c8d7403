#include "client/cli/cluster/security_notes.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string_view>

#include "client/cli/core/anonymous_rights.h"
#include "client/cli/core/await_query.h"
#include "common/base/strings.h"
#include "varve/raw_calls.h"
#include "varve/security_admin.h"
#include "varve/v1/cluster.pb.h"

namespace varve::cli {
namespace {

struct BrokerAccess {
  v1::DescribeBrokerReply reply;
  AnonymousAccess anonymous;  // of the main listeners; empty if unknown
};

struct ListenerDemand {
  std::string_view listeners;
  std::string_view what;
  std::string_view settings;
  auto operator<=>(const ListenerDemand&) const = default;
};

// Says for each demand whether the broker makes it. It leaves out those that are unknown or moot.
std::map<ListenerDemand, bool> DemandsOf(const BrokerAccess& broker) {
  const v1::DescribeBrokerReply& reply = broker.reply;
  const auto& [authentication, rights] = broker.anonymous;
  std::map<ListenerDemand, bool> demands;
  if (!rights.empty())
    demands[{"main", "require a login", "security.authentication"}] = rights == "none";
  if (!rights.empty() && rights != "none") {
    demands[{"main", "check logins", "security.authentication"}] = authentication != "off";
    demands[{"main", "hold clients without a login to ACLs",
             "version and security.anonymous_rights"}] = rights == "acls";
  }
  if (reply.has_main_policy()) {
    demands[{"main", "require TLS", "tls.cert and tls.mode"}] = reply.main_policy().requires_tls();
    demands[{"main", "require a client certificate", "tls.client_certificates"}] =
        reply.main_policy().requires_certificate();
  }
  if (!reply.has_external_policy()) return demands;
  const v1::ExternalListenerPolicy& external = reply.external_policy();
  demands[{"external", "require a login", "external.authentication"}] = external.requires_login();
  demands[{"external", "require TLS", "external.tls.cert and external.tls.mode"}] =
      external.requires_tls();
  if (reply.has_main_policy())
    demands[{"external", "require a client certificate", "external.tls.client_certificates"}] =
        external.requires_certificate();
  return demands;
}

// One broker that was left out of a change keeps the whole cluster open.
void WarnOfWeakerListeners(const std::vector<BrokerAccess>& brokers,
                           std::vector<std::string>* lines) {
  std::map<ListenerDemand, bool> made_by_any;
  for (const BrokerAccess& broker : brokers)
    for (const auto& [demand, made] : DemandsOf(broker))
      if (made) made_by_any[demand] = true;
  for (const BrokerAccess& broker : brokers)
    for (const auto& [demand, made] : DemandsOf(broker))
      if (!made && made_by_any[demand])
        lines->push_back(StrCat("warning: the ", demand.listeners, " listeners of node ",
                                broker.reply.node(), " do not ", demand.what,
                                ", unlike those of other brokers; check its ", demand.settings));
}

bool AclsLetAnonymousAdminister(const std::vector<AclEntry>& acls) {
  bool allowed = false;
  for (const AclEntry& acl : acls) {
    if (acl.resource != AclResource::kCluster || acl.host != "*" ||
        (acl.operation != AclOperation::kAlter && acl.operation != AclOperation::kAll))
      continue;
    if (acl.deny) return false;
    allowed = true;
  }
  return allowed;
}

// Only an earlier release accepts users and ACLs that have no effect.
void NoteUnenforcedUsers(SecurityAdmin& admin, const std::vector<AclEntry>& acls,
                         std::vector<std::string>* lines) {
  const Result<std::vector<UserDescription>> users = admin.ListUsers();
  if (!users.ok()) return;
  const bool has_deny = std::ranges::any_of(acls, &AclEntry::deny);
  if (std::ranges::any_of(*users, &UserDescription::super_user)) {
    lines->push_back(StrCat(
        "warning: the cluster has users, yet anybody may administer it without a login until the "
        "upgrade is finalized",
        has_deny ? "; the denies of ANONYMOUS and * in 'varve acl list' will then apply" : ""));
  } else if (!users->empty() || has_deny) {
    lines->emplace_back(
        "warning: the cluster has users or ACLs, yet anybody may administer it without a login; "
        "end that with 'varve user create admin --super-user'");
  }
}

bool OpensEveryTopicOrQueue(const AclEntry& acl) {
  return !acl.deny && acl.name == "*" &&
         (acl.resource == AclResource::kTopic || acl.resource == AclResource::kQueue) &&
         (acl.operation == AclOperation::kAll || acl.operation == AclOperation::kRead ||
          acl.operation == AclOperation::kWrite);
}

void NoteWhoMayAdminister(SecurityAdmin admin, const std::vector<BrokerAccess>& brokers,
                          std::vector<std::string>* lines) {
  const auto any_gives = [&brokers](std::string_view rights) {
    return std::ranges::any_of(
        brokers, [rights](const BrokerAccess& one) { return one.anonymous.rights == rights; });
  };
  if (!any_gives("all") && !any_gives("acls")) return;
  std::vector<AclEntry> acls;
  for (const char* user : {kAnonymousAclUser, "*"})
    if (const auto own = admin.ListAcls({.user = user}); own.ok())
      acls.insert(acls.end(), own->begin(), own->end());
  if (any_gives("all")) return NoteUnenforcedUsers(admin, acls, lines);
  if (brokers.front().anonymous.authentication == "off")
    lines->emplace_back(
        "warning: only super users log in, and the rights of other users have no effect, because "
        "logins were off before the upgrade; turn them on with 'varve cluster settings --set "
        "security.authentication=optional'");
  if (std::ranges::any_of(acls, OpensEveryTopicOrQueue))
    lines->emplace_back(
        "note: any user can read or write past its own ACLs by leaving out its login, because ACLs "
        "open every topic or queue to ANONYMOUS or *; see 'varve acl list ANONYMOUS'");
  if (AclsLetAnonymousAdminister(acls)) {
    lines->emplace_back(
        "note: anybody may administer the cluster without a login, because an ACL lets ANONYMOUS "
        "or * alter it; see 'varve acl list --cluster'");
  } else if (std::ranges::any_of(brokers, [](const BrokerAccess& one) {
               return one.reply.main_policy().open_peer_port();
             })) {
    lines->emplace_back(
        "note: anybody who reaches a peer port may administer the cluster, because brokers without "
        "TLS prove no secret until the upgrade is finalized; let only brokers reach peer.address");
  }
}

std::optional<BrokerAccess> AskBrokerAccess(const Client& client, const std::string& address) {
  v1::DescribeBrokerRequest request;
  request.set_max_conditions(1);
  const Result<std::string> bytes = AwaitQuery(
      client, {"varve.v1.ClusterService/DescribeBroker", request.SerializeAsString(), address});
  BrokerAccess broker;
  if (!bytes.ok() || !broker.reply.ParseFromString(*bytes)) return std::nullopt;
  if (broker.reply.has_main_policy()) {
    const v1::MainListenerPolicy& policy = broker.reply.main_policy();
    broker.anonymous = {policy.authentication(), policy.anonymous_rights()};
  }
  return broker;
}

}  // namespace

std::vector<std::string> SecurityNotes(const ClusterStatus& cluster, const Client& client) {
  std::vector<std::string> lines;
  std::vector<BrokerAccess> brokers;
  bool has_controller = false;
  for (const BrokerStatus& broker : cluster.brokers) {
    if (!broker.status.ok()) continue;
    const std::optional<BrokerAccess> access = AskBrokerAccess(client, broker.address);
    if (!access) continue;
    brokers.push_back(*access);
    if (access->reply.node() == cluster.controller_node) has_controller = true;
    if (access->reply.plaintext_passwords())
      lines.push_back(
          StrCat("note: node ", access->reply.node(),
                 " has security.allow_plaintext_passwords, so anyone who can read the network "
                 "can learn the passwords of its clients"));
  }
  WarnOfWeakerListeners(brokers, &lines);
  if (has_controller) NoteWhoMayAdminister(SecurityAdmin(client), brokers, &lines);
  return lines;
}

}  // namespace varve::cli
