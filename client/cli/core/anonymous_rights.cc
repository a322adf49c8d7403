#include "client/cli/core/anonymous_rights.h"

#include "varve/raw_calls.h"
#include "varve/v1/security.pb.h"

namespace varve::cli {

AnonymousAccess AskAnonymousAccess(const Result<Client>& client) {
  if (!client.ok()) return {};
  const RawCalls call{
      .method = "varve.v1.SecurityService/WhoAmI", .requests = {""}, .repeatable = true};
  const Result<std::string> bytes = PerformCalls(*client, call).front();
  v1::WhoAmIReply reply;
  if (!bytes.ok() || !reply.ParseFromString(*bytes)) return {};
  if (reply.anonymous_rights().empty())  // The broker is older than 0.6.0.
    reply.set_anonymous_rights(reply.authentication() == "required" ? "none" : "all");
  return {reply.authentication(), reply.anonymous_rights()};
}

}  // namespace varve::cli
