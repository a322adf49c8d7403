#include "client/cli/core/anonymous_rights.h"

#include "client/cli/core/await_query.h"
#include "varve/v1/security.pb.h"

namespace varve::cli {

AnonymousAccess AskAnonymousAccess(const Result<Client>& client, const std::string& address) {
  if (!client.ok()) return {};
  const Result<std::string> bytes =
      AwaitQuery(*client, {"varve.v1.SecurityService/WhoAmI", "", address});
  v1::WhoAmIReply reply;
  if (!bytes.ok() || !reply.ParseFromString(*bytes)) return {};
  if (reply.anonymous_rights().empty())  // The broker is older than 0.6.0.
    reply.set_anonymous_rights(reply.authentication() == "required" ? "none" : "all");
  return {reply.authentication(), reply.anonymous_rights()};
}

}  // namespace varve::cli
