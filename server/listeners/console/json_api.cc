#include "server/listeners/console/json_api.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "server/api/security.h"
#include "server/broker/broker.h"
#include "server/listeners/console/json_mapping.h"
#include "server/listeners/console/openapi.h"
#include "server/listeners/console/request_input.h"
#include "server/listeners/forward/broker_calls.h"
#include "server/listeners/grpc/convert/failed_items.h"
#include "server/listeners/http/http_status.h"
#include "varve/v1/log.pb.h"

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

// If an item has failed, the body has the fields of both a Status and the reply. A partial failure
// has a status that no client repeats by itself, because that would write the other items twice.
HttpResponse JsonApiReply(const RpcRow& row, const google::protobuf::Descriptor& type,
                          const std::string& wire, bool text) {
  absl::StatusOr<std::string> json = WireToJson(type, wire, text);
  if (!json.ok()) return JsonApiError(json.status());
  FailedItems failed;
  if (HasItemErrors(type)) {
    const std::unique_ptr<google::protobuf::Message> reply(
        google::protobuf::MessageFactory::generated_factory()->GetPrototype(&type)->New());
    if (reply->ParseFromString(wire)) failed = FindFailedItems(*reply);
  }
  if (failed.error.ok()) return JsonApiResponse(200, *std::move(json));
  const bool partly_written = failed.some_succeeded && row.policy.writes_items;
  std::string body = StatusToJson(partly_written ? PartlyWritten(failed.error) : failed.error);
  body.back() = ',';
  body.append(*json, 1);
  return JsonApiResponse(failed.some_succeeded ? 422 : JsonApiStatusOf(failed.error),
                         std::move(body));
}

bool HasJsonContentType(const HttpCaller& caller) {
  const std::string_view type = caller.Header("content-type");
  return absl::EqualsIgnoreCase(ToAbsl(type.substr(0, type.find_first_of("; "))),
                                "application/json");
}

absl::Status CheckJsonApiQuery(const HttpRequest& request,
                               const google::protobuf::MethodDescriptor& method) {
  for (const auto& [name, value] : request.query) {
    if (name == "timeout_ms") continue;
    if (name != "text")
      return MakeError(Reason::INVALID_REQUEST, "there is no query parameter ", QuoteText(name));
    if (!RepliesWithText(method))
      return MakeError(Reason::INVALID_REQUEST,
                       "the query parameter text is for methods that return records or messages; a "
                       "request gives text as keyText, valueText or bodyText");
    if (value != "true" && value != "false")
      return MakeError(Reason::INVALID_REQUEST, "text must be true or false");
  }
  return absl::OkStatus();
}

absl::StatusOr<Nanos> TimeoutOf(const HttpRequest& request, Rpc rpc) {
  VARVE_ASSIGN_OR_RETURN(
      const uint64_t timeout_ms,
      NumberParameter(request, "timeout_ms", kDefaultJsonCallMs,
                      static_cast<uint64_t>(RowOf(rpc).policy.longest / kMillisecond)));
  return static_cast<Nanos>(timeout_ms) * kMillisecond;
}

// Whether the request asks the broker to wait. It is not decoded, because no limit applies yet.
bool IsLongPoll(const google::protobuf::Descriptor& type, const std::string& wire) {
  using Format = google::protobuf::internal::WireFormatLite;
  const google::protobuf::FieldDescriptor* wait = type.FindFieldByName("max_wait_ms");
  if (wait == nullptr) wait = type.FindFieldByName("wait_ms");
  if (wait == nullptr) return false;
  google::protobuf::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(wire.data()),
                                               static_cast<int>(wire.size()));
  uint32_t wait_ms = 0;
  while (const uint32_t tag = input.ReadTag()) {
    const bool is_wait = Format::GetTagFieldNumber(tag) == wait->number();
    if (!(is_wait ? input.ReadVarint32(&wait_ms) : Format::SkipField(&input, tag))) break;
  }
  return wait_ms > 0;
}

// Without its client, a Receive would take messages that nobody gets, and a long poll would keep
// its slot. Other calls run to their end, also for a client that has only closed its sending side.
std::function<void()> OnHangup(Rpc rpc, bool long_poll,
                               std::shared_ptr<Cancellation> cancellation) {
  if (!RowOf(rpc).policy.ends_on_hangup && !long_poll) return nullptr;
  return [cancellation = std::move(cancellation)] { cancellation->Cancel(); };
}

// Returns the serialised request. Batches have no text form, so `text` implies plain records.
absl::StatusOr<std::string> ReadJsonCall(const HttpRequest& request,
                                         const google::protobuf::Descriptor& type, bool text) {
  VARVE_ASSIGN_OR_RETURN(std::string body, ReadRequestBody(request));
  body.erase(0, body.size() - WithoutByteOrderMark(body).size());
  const std::string_view base64 = request.caller.Header("varve-base64");
  if (!base64.empty() && base64 != "true" && base64 != "false")
    return MakeError(Reason::INVALID_REQUEST, "the header varve-base64 must be true or false");
  VARVE_ASSIGN_OR_RETURN(std::string wire, JsonToWire(type, body, base64 == "true"));
  if (text && &type == varve::v1::FetchRequest::descriptor()) {
    varve::v1::FetchRequest plain;
    plain.set_plain_records(true);
    plain.AppendToString(&wire);
  }
  return wire;
}

}  // namespace

JsonApi::JsonApi(const ConsoleOptions& options, const BrowserPolicy& policy)
    : options_(options), policy_(policy) {}

HttpResponse JsonApi::Busy() {
  return JsonApiError(MakeError(Reason::OVERLOADED, "the HTTP port has too many requests"));
}

HttpResponse JsonApi::Answer(const HttpRequest& request) {
  // Like the console's files, the document holds no data of the cluster, and needs no login.
  if (request.path == "/v1/openapi.json" && (request.method == "GET" || request.method == "HEAD"))
    return JsonApiResponse(200, OpenApiDocument());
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
  VARVE_RETURN_IF_ERROR(CheckJsonApiQuery(request, method));
  VARVE_ASSIGN_OR_RETURN(const Nanos timeout, TimeoutOf(request, row.rpc));
  const bool text = QueryParameter(request, "text") == "true";
  VARVE_ASSIGN_OR_RETURN(const std::string wire, ReadJsonCall(request, *method.input_type(), text));
  const bool long_poll = IsLongPoll(*method.input_type(), wire);
  SetClientMetadata(request.caller.Header("varve-client-id"), request.caller.Header("traceparent"),
                    &caller);
  caller.client = clients_.Of(
      StrCat(long_poll ? "polls " : "", request.caller.address, " ", caller.identity.user));
  caller.deadline = RealClock().Now() + timeout;
  caller.cancellation = std::make_shared<Cancellation>();
  const std::string holder = caller.identity.user.empty()
                                 ? StrCat("address ", request.caller.address)
                                 : StrCat("user ", caller.identity.user);
  // Each request has its own login, so the call counts as one of the user's connections.
  const auto permit = std::make_shared<std::unique_ptr<Registration>>();
  if (Broker* broker = options_.calls.broker()) {
    VARVE_ASSIGN_OR_RETURN(*permit, broker->gate().security()->quotas().OpenConnection(caller));
  }
  CallSlots& slots = long_poll ? poll_slots_ : call_slots_;
  VARVE_RETURN_IF_ERROR(slots.Take(holder));
  const HttpResume resume =
      request.defer(OnHangup(row.rpc, long_poll, caller.cancellation), long_poll);
  const auto answered = [&calls = options_.calls, &slots = slots, text, holder, permit, &row,
                         &type = *method.output_type(), client = caller.client,
                         resume](absl::StatusOr<std::string> reply) {
    slots.Release(holder);
    permit->reset();
    if (!reply.ok()) return resume([error = reply.status()] { return JsonApiError(error); });
    const auto memory = std::make_shared<MemoryPermit>(
        calls.broker()->gate().Charge(client, MemoryUse::kReplies, reply->size()));
    resume([&row, &type, text, memory, bytes = std::make_shared<std::string>(*std::move(reply))] {
      return JsonApiReply(row, type, *bytes, text);
    });
  };
  options_.calls.CallCluster(row.method, caller, wire, answered);
  return absl::OkStatus();
}

}  // namespace varve::server
