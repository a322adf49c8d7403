#include "client/cli/core/anonymous_rights.h"

#include "client/cli/core/await_query.h"
#include "varve/v1/security.pb.h"

namespace varve::cli {

AnonymousAccess AskAnonymousAccess(const Result<Client>& client) {
  if (!client.ok()) return {};
  const Result<std::string> bytes = AwaitQuery(*client, {"varve.v1.SecurityService/WhoAmI", ""});
  v1::WhoAmIReply reply;
  if (!bytes.ok() || !reply.ParseFromString(*bytes)) return {};
  return {reply.authentication(), reply.anonymous_rights()};
}

}  // namespace varve::cli
