#include "varve/raw_calls.h"

#include <memory>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client/core/credentials.h"
#include "client_wire/security.pb.h"

namespace varve {
namespace client {
namespace {

// A message without fields keeps the bytes of any other one as unknown fields.
using OpaqueMessage = wire::DeleteUserReply;
using RawAnswer = Answer<Result<std::string>>;

std::shared_ptr<RawAnswer> BeginRawCall(ClientCore& core, const RawCalls& calls,
                                        const std::string& bytes) {
  auto answer = std::make_shared<RawAnswer>();
  OpaqueMessage request;
  Status status = core.CheckCaller();
  if (!request.ParseFromString(bytes))
    status = Error(Reason::INVALID_REQUEST, "the request is not a serialised message");
  if (core.executor().InExecutor())
    status = Error(Reason::INVALID_REQUEST, "this call blocks, so a callback cannot make it");
  for (const std::string& address : core.options().bootstrap)
    if (calls.carry_passwords && status.ok())
      status = core.credentials().CheckPasswordRoute(address);
  if (!status.ok()) {
    answer->Set(status);
    return answer;
  }
  const std::function<void(Result<std::string>)> done = [answer](Result<std::string> reply) {
    answer->Set(std::move(reply));
  };
  Ask<OpaqueMessage>(core, calls.repeatable ? CallKind::kRead : CallKind::kWrite,
                     "/" + calls.method, std::move(request), done,
                     [](const OpaqueMessage& reply) { return reply.SerializeAsString(); });
  return answer;
}

}  // namespace
}  // namespace client

inline namespace v0 {

std::vector<Result<std::string>> PerformCalls(const Client& client, const RawCalls& calls) {
  client::ClientCore& core = *client::ClientAccess::CoreOf(client);
  std::vector<std::shared_ptr<client::RawAnswer>> answers;
  answers.reserve(calls.requests.size());
  for (const std::string& request : calls.requests)
    answers.push_back(client::BeginRawCall(core, calls, request));
  // A call keeps its deadline itself, unless a callback blocks the client's thread.
  const MonoTime until = client::CallDeadline(core) + 2 * kSecond;
  std::vector<Result<std::string>> replies;
  replies.reserve(answers.size());
  for (const auto& answer : answers)
    replies.push_back(answer->Wait(until - core.Now())
                          .value_or(client::OrInterrupted(
                              client::Error(Reason::DEADLINE_EXCEEDED, "no answer in time"))));
  return replies;
}

void PerformQueryAsync(const Client& client, const RawQuery& query,
                       std::function<void(Result<RawReply>)> done) {
  using R = Result<RawReply>;
  client::ClientCore& core = *client::ClientAccess::CoreOf(client);
  const auto request = std::make_shared<client::OpaqueMessage>();
  if (!request->ParseFromString(query.request))
    return client::FailCall(
        core, client::Error(Reason::INVALID_REQUEST, "the request is not a serialised message"),
        std::move(done));
  const Nanos timeout = client::ToNanos(query.timeout);
  const MonoTime deadline = core.Now() + timeout;
  const auto late = [] { return R(client::Error(Reason::DEADLINE_EXCEEDED, "no answer in time")); };
  const auto reply = std::make_shared<client::OpaqueMessage>();
  const auto answered =
      [reply, tell = client::TellOnce<R>(core, deadline + kSecond, late, std::move(done))](
          const Status& status, const std::string& address) {
        tell(status.ok() ? R(RawReply{reply->SerializeAsString(), address}) : R(status));
      };
  const std::string method = "/" + query.method;
  if (query.address.empty())
    return core.Call(client::CallKind::kRead, method, request, reply, deadline, answered);
  core.CallAt(query.address, method, *request, reply, timeout, answered);
}

}  // namespace v0
}  // namespace varve
