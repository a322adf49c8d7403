#include "server/listeners/console/json_api.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/security.h"
#include "server/broker.h"
#include "server/listeners/console/json_mapping.h"
#include "server/listeners/console/request_input.h"
#include "server/listeners/forward/broker_calls.h"
#include "server/listeners/http/http_status.h"

namespace varve::server {
namespace {

constexpr uint64_t kDefaultJsonCallMs = 30'000;

// Clients and proxies repeat a request after 503, so that status needs an error that may pass.
int JsonApiStatusOf(const absl::Status& error) {
  const int status = HttpStatusOf(error);
  if (status != 503) return status;
  switch (error.code()) {
    case absl::StatusCode::kDeadlineExceeded:
      return 504;
    case absl::StatusCode::kUnimplemented:
      return 501;
    case absl::StatusCode::kDataLoss:
      return 500;
    default:
      if (!InfoOf(ReasonOf(error)).retryable) return 409;
      return error.code() == absl::StatusCode::kResourceExhausted ? 429 : 503;
  }
}

HttpResponse JsonApiResponse(int status, std::string json) {
  json += '\n';
  return {.status = status,
          .content_type = "application/json",
          .body = std::move(json),
          .headers = {{"Cross-Origin-Resource-Policy", "same-origin"}}};
}

HttpResponse JsonApiError(const absl::Status& error, int status = 0) {
  HttpResponse response =
      JsonApiResponse(status != 0 ? status : JsonApiStatusOf(error), StatusToJson(error));
  if (status == 405) response.headers["Allow"] = "POST";
  return response;
}

bool HasJsonContentType(const HttpCaller& caller) {
  const std::string_view type = caller.Header("content-type");
  return absl::EqualsIgnoreCase(ToAbsl(type.substr(0, type.find_first_of("; "))),
                                "application/json");
}

absl::StatusOr<Nanos> TimeoutOf(const HttpRequest& request, Rpc rpc) {
  for (const auto& [name, value] : request.query)
    if (name != "timeout_ms")
      return MakeError(Reason::INVALID_REQUEST, "there is no query parameter ", QuoteText(name));
  VARVE_ASSIGN_OR_RETURN(const uint64_t timeout_ms,
                         NumberParameter(request, "timeout_ms", kDefaultJsonCallMs,
                                         static_cast<uint64_t>(LongestCall(rpc) / kMillisecond)));
  return static_cast<Nanos>(timeout_ms) * kMillisecond;
}

// Without its client, a Receive would take messages that nobody gets, and a Fetch would keep its
// slot. Other calls run to their end, also for a client that has only closed its sending side.
std::function<void()> OnHangup(Rpc rpc, std::shared_ptr<Cancellation> cancellation) {
  if (rpc != Rpc::kReceiveMessages && rpc != Rpc::kFetch) return nullptr;
  return [cancellation = std::move(cancellation)] { cancellation->Cancel(); };
}

}  // namespace

// A quarter of the application's requests is left to the console and the management API.
JsonApi::JsonApi(const ConsoleOptions& options, const BrowserPolicy& policy)
    : options_(options),
      policy_(policy),
      slots_(std::min(kMaxApplicationRequests, options.connections / 2) * 3 / 4) {}

HttpResponse JsonApi::Busy() {
  return JsonApiError(MakeError(Reason::OVERLOADED, "the HTTP port has too many requests"));
}

HttpResponse JsonApi::Answer(const HttpRequest& request) {
  if (request.method != "POST")
    return JsonApiError(MakeError(Reason::INVALID_REQUEST, "this API takes only POST"), 405);
  if (const absl::Status page = policy_.CheckNotFromPage(request.caller, /*changes=*/true);
      !page.ok())
    return JsonApiError(page);
  // A page of another site can send this type only after a preflight request, which fails.
  if (!HasJsonContentType(request.caller))
    return JsonApiError(
        MakeError(Reason::INVALID_REQUEST, "the Content-Type must be application/json"), 415);
  const std::string name = StrCat("varve.v1.", request.path.substr(kPrefix.size()));
  const auto method = FindUnaryMethod(name);
  if (!method.ok()) return JsonApiError(method.status(), 404);
  const RpcRow& row = *std::ranges::find(RpcRows(), name, &RpcRow::method);
  const absl::Status begun = Begin(request, row, **method);
  return begun.ok() ? HttpResponse() : JsonApiError(begun);
}

absl::Status JsonApi::Begin(const HttpRequest& request, const RpcRow& row,
                            const google::protobuf::MethodDescriptor& method) {
  VARVE_ASSIGN_OR_RETURN(RequestContext caller, options_.admit("/v1", request.caller));
  VARVE_ASSIGN_OR_RETURN(const Nanos timeout, TimeoutOf(request, row.rpc));
  VARVE_ASSIGN_OR_RETURN(std::string body, ReadRequestBody(request));
  if (body.starts_with("\xEF\xBB\xBF")) body.erase(0, 3);
  VARVE_ASSIGN_OR_RETURN(const std::string wire, JsonToWire(*method.input_type(), body));
  SetClientMetadata(request.caller.Header("varve-client-id"), request.caller.Header("traceparent"),
                    &caller);
  caller.client = clients_.Of(StrCat(request.caller.address, " ", caller.identity.user));
  caller.deadline = RealClock().Now() + timeout;
  caller.cancellation = std::make_shared<Cancellation>();
  const std::string holder = caller.identity.user.empty()
                                 ? StrCat("address ", request.caller.address)
                                 : StrCat("user ", caller.identity.user);
  // A connection carries one request, so the call counts as one of the user's connections.
  const auto permit = std::make_shared<std::unique_ptr<Registration>>();
  if (Broker* broker = options_.calls.broker()) {
    VARVE_ASSIGN_OR_RETURN(*permit, broker->gate().security()->quotas().OpenConnection(caller));
  }
  VARVE_RETURN_IF_ERROR(slots_.Take(holder));
  const HttpResume resume = request.defer(OnHangup(row.rpc, caller.cancellation));
  const auto answered = [&calls = options_.calls, &slots = slots_, holder, permit,
                         &type = *method.output_type(), client = caller.client,
                         resume](absl::StatusOr<std::string> reply) {
    slots.Release(holder);
    permit->reset();
    if (!reply.ok()) return resume([error = reply.status()] { return JsonApiError(error); });
    const auto memory = std::make_shared<MemoryPermit>(
        calls.broker()->gate().Charge(client, MemoryUse::kReplies, reply->size()));
    resume([&type, memory, bytes = std::make_shared<std::string>(*std::move(reply))] {
      absl::StatusOr<std::string> json = WireToJson(type, *bytes);
      return json.ok() ? JsonApiResponse(200, *std::move(json)) : JsonApiError(json.status());
    });
  };
  options_.calls.CallCluster(row.method, caller, wire, answered);
  return absl::OkStatus();
}

}  // namespace varve::server
