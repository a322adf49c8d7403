#include "client/cli/cluster/security_notes.h"

#include <cstdint>
#include <map>

#include "common/base/strings.h"
#include "varve/raw_calls.h"
#include "varve/security_admin.h"
#include "varve/v1/cluster.pb.h"

namespace varve::cli {
namespace {

using ExternalPolicies = std::map<uint32_t, v1::ExternalListenerPolicy>;  // by node

// One broker that was left out of a change keeps the whole cluster open.
void NoteWeakerExternalListeners(const ExternalPolicies& policies,
                                 std::vector<std::string>* notes) {
  bool login = false;
  bool tls = false;
  for (const auto& [node, policy] : policies) {
    login = login || policy.requires_login();
    tls = tls || policy.requires_tls();
  }
  const auto note = [notes](uint32_t node, const char* what, const char* settings) {
    notes->push_back(StrCat("the external listeners of node ", node, " do not require ", what,
                            ", unlike those of other brokers; check its ", settings));
  };
  for (const auto& [node, policy] : policies) {
    if (login && !policy.requires_login()) note(node, "a login", "external.authentication");
    if (tls && !policy.requires_tls()) note(node, "TLS", "external.tls.cert and external.tls.mode");
  }
}

// Kafka limits the clients of a listener without logins through the ACLs of User:ANONYMOUS. They
// arrive here with a mirror or with Kafka's tools, which cannot show a warning.
void NoteAnonymousAcls(const Client& client, std::vector<std::string>* notes) {
  const auto acls = SecurityAdmin(client).ListAcls({.user = "ANONYMOUS"});
  if (!acls.ok() || acls->empty()) return;
  notes->emplace_back(
      "the ACLs of ANONYMOUS do not limit clients without a login, which have every right unless "
      "authentication is required; see 'varve acl list ANONYMOUS'");
}

}  // namespace

std::vector<std::string> SecurityNotes(const ClusterStatus& cluster, const GlobalOptions& global) {
  v1::DescribeBrokerRequest request;
  request.set_max_conditions(1);
  const RawCalls call{.method = "varve.v1.ClusterService/DescribeBroker",
                      .requests = {request.SerializeAsString()}};
  std::vector<std::string> notes;
  ExternalPolicies policies;
  for (const BrokerStatus& broker : cluster.brokers) {
    if (!broker.status.ok()) continue;
    GlobalOptions direct = global;
    if (!broker.address.empty()) direct.server = broker.address;
    const Result<Client> client = Connect(direct);
    if (!client.ok()) continue;
    const std::vector<Result<std::string>> answers = PerformCalls(*client, call);
    v1::DescribeBrokerReply reply;
    if (!answers.front().ok() || !reply.ParseFromString(*answers.front())) continue;
    if (reply.node() == cluster.controller_node) NoteAnonymousAcls(*client, &notes);
    if (reply.has_external_policy()) policies[reply.node()] = reply.external_policy();
    if (reply.plaintext_passwords())
      notes.push_back(
          StrCat("node ", reply.node(),
                 " has security.allow_plaintext_passwords, so anyone who can read the network "
                 "can learn the passwords of its clients"));
  }
  NoteWeakerExternalListeners(policies, &notes);
  return notes;
}

}  // namespace varve::cli
