#include "client/cli/security/password_uses.h"

#include <utility>

#include "client/cli/core/broker_queries.h"
#include "client/cli/core/cluster_output.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "varve/v1/security.pb.h"

namespace varve::cli {
namespace {

std::string PasswordUseText(uint32_t node, const v1::PasswordUse& use) {
  const std::string client =
      StrCat(use.client_name().empty() ? "a client" : QuoteText(use.client_name()), " at ",
             use.address(), " (", use.listener(), ", broker ", node, ")");
  if (use.connections() == 0)
    return StrCat(client, " used password ", use.credential_id(), " ", AgeText(use.idle_ms()),
                  " ago");
  return StrCat(client, " still uses password ", use.credential_id(), " on ",
                CountText(use.connections(), "connection"));
}

}  // namespace

std::vector<std::string> DescribePasswordUses(const Client& client, const GlobalOptions& global,
                                              const std::string& user,
                                              const std::set<uint64_t>& credentials) {
  if (credentials.empty()) return {};
  const auto brokers = AwaitBrokerList(BeginBrokerList(client, global));
  if (!brokers.ok())
    return {StrCat("warning: it is not known who uses the password: ", brokers.status().message())};
  v1::ListConnectionsRequest request;
  request.set_password_uses_of(user);
  request.add_required_features("password_uses");
  std::vector<PendingQuery> pending;
  for (const QueriedBroker& broker : *brokers)
    pending.push_back(
        BeginQuery(client, global, broker, "varve.v1.SecurityService/ListConnections", request));
  std::vector<std::string> lines;
  for (size_t i = 0; i < pending.size(); ++i) {
    const uint32_t node = (*brokers)[i].node;
    v1::ListConnectionsReply reply;
    if (const Status status = AwaitQuery(std::move(pending[i]), &reply); !status.ok())
      lines.push_back(StrCat("warning: it is not known who uses the password on broker ", node,
                             ": ", status.message()));
    for (const v1::PasswordUse& use : reply.password_uses())
      if (credentials.contains(use.credential_id())) lines.push_back(PasswordUseText(node, use));
  }
  return lines;
}

}  // namespace varve::cli
