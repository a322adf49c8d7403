#include "server/listeners/console/console.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/broker/broker.h"
#include "server/listeners/console/assets.h"
#include "server/listeners/console/console_reports.h"
#include "server/listeners/console/console_router.h"
#include "server/listeners/console/counter_sample.h"
#include "server/listeners/console/json_api.h"
#include "server/listeners/console/json_mapping.h"
#include "server/listeners/console/management_backend.h"
#include "server/listeners/console/request_input.h"
#include "server/listeners/http/browser_policy.h"
#include "server/listeners/http/http_status.h"

namespace varve::server {
namespace {

constexpr std::string_view kApiPrefix = "/console/api/";
constexpr uint64_t kDefaultCallMs = 5'000;
constexpr uint64_t kLongestCallMs = 60'000;

// Scripts, styles and requests stay with this origin, no page may frame the console, and the
// browser refuses to parse any string as HTML.
constexpr char kContentSecurityPolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'";

HttpResponse WithBrowserHeaders(HttpResponse response) {
  response.headers.insert({{"Content-Security-Policy", kContentSecurityPolicy},
                           {"Cross-Origin-Resource-Policy", "same-origin"},
                           {"Referrer-Policy", "same-origin"},
                           {"X-Frame-Options", "DENY"}});
  return response;
}

HttpResponse JsonResponse(absl::StatusOr<std::string> json) {
  if (json.ok()) return {.content_type = "application/json", .body = *std::move(json)};
  HttpResponse response{.status = HttpStatusOf(json.status()),
                        .content_type = "application/json",
                        .body = StatusToJson(json.status())};
  // With the scheme Basic, the browser would cover the login form with a dialog of its own.
  if (response.status == 401) response.headers["WWW-Authenticate"] = R"(Form realm="varve")";
  return response;
}

HttpResponse MethodNotAllowed(const std::string& allowed) {
  return {.status = 405,
          .body = StrCat("this path allows only ", allowed, "\n"),
          .headers = {{"Allow", allowed}}};
}

// The calls that the page needs to show the timeline.
bool IsTimelineCall(const HttpRequest& request) {
  const std::string_view method = QueryParameter(request, "method");
  const auto row = std::ranges::find(RpcRows(), method, &RpcRow::method);
  return request.path == "/console/api/call" && row != RpcRows().end() && row->policy.for_timeline;
}

class ConsoleImpl final : public Console {
 public:
  explicit ConsoleImpl(ConsoleOptions options)
      : options_(std::move(options)), policy_(options_.allowed_hosts) {
    options_.calls.AddMethod(kSampleMethod, [&files = options_.files, dir = options_.data_dir](
                                                Broker& broker, const RequestContext& caller) {
      return SampleCounters(broker, caller, files, dir);
    });
  }

  void SetOwnAddress(std::string address) override { router_.SetOwnAddress(std::move(address)); }
  void Stop() override { router_.Stop(); }

  [[nodiscard]] bool Owns(std::string_view path) const override {
    return path == "/" || path.starts_with("/console/") || JsonApi::Owns(path) ||
           management::IsManagementPath(path);
  }
  HttpResponse Answer(const HttpRequest& request) override {
    if (JsonApi::Owns(request.path)) return json_api_.Answer(request);
    if (management::IsManagementPath(request.path))
      return WithBrowserHeaders(AnswerManagement(request));
    if (!request.path.starts_with(kApiPrefix)) return WithBrowserHeaders(AnswerFile(request));
    if (request.method != "POST") return WithBrowserHeaders(MethodNotAllowed("POST"));
    return WithBrowserHeaders(JsonResponse(AnswerApi(request)));
  }
  [[nodiscard]] HttpResponse Busy(std::string_view path) const override {
    if (JsonApi::Owns(path)) return JsonApi::Busy();
    if (management::IsManagementPath(path))
      return WithBrowserHeaders(management::ErrorAnswer(
          MakeError(Reason::OVERLOADED, "the HTTP port has too many requests")));
    return WithBrowserHeaders(
        JsonResponse(MakeError(Reason::OVERLOADED, "the console has too many requests")));
  }

 private:
  [[nodiscard]] HttpResponse AnswerFile(const HttpRequest& request) const;
  absl::StatusOr<std::string> AnswerApi(const HttpRequest& request);
  HttpResponse AnswerManagement(const HttpRequest& request);
  absl::StatusOr<std::string> CallMethod(const HttpRequest& request, const RequestContext& caller,
                                         const std::string& body);

  const ConsoleOptions options_;
  const BrowserPolicy policy_;
  ConsoleRouter router_{options_.calls};
  JsonApi json_api_{options_, policy_};
  // The bodies and sorted lists of the management API together get the memory of one client.
  const ClientRef management_client_ = std::make_shared<ClientShare>();
};

HttpResponse ConsoleImpl::AnswerFile(const HttpRequest& request) const {
  if (request.method != "GET" && request.method != "HEAD") return MethodNotAllowed("GET, HEAD");
  if (const absl::Status host = policy_.CheckHost(request.caller); !host.ok())
    return {.status = HttpStatusOf(host), .body = StrCat(MessageOf(host), "\n")};
  const std::span<const ConsoleAsset> assets = ConsoleAssets();
  if (assets.empty()) return {.status = 404, .body = "this broker was built without the console\n"};
  const auto asset = std::ranges::find(assets, std::string_view(request.path), &ConsoleAsset::path);
  if (asset == assets.end()) return {.status = 404, .body = "not found; the console is at /\n"};
  return {.content_type = std::string(asset->content_type), .body = std::string(asset->content)};
}

absl::StatusOr<std::string> ConsoleImpl::AnswerApi(const HttpRequest& request) {
  VARVE_RETURN_IF_ERROR(policy_.CheckHost(request.caller));
  VARVE_RETURN_IF_ERROR(BrowserPolicy::CheckSameOrigin(request.caller));
  // A suspended broker shows the timeline to the users to whom it shows its health.
  Broker* const broker = router_.broker();
  const bool suspended = broker != nullptr && !broker->gate().CheckCurrent().ok();
  const std::string path =
      suspended && IsTimelineCall(request) ? "/console/api/health" : request.path;
  VARVE_ASSIGN_OR_RETURN(const RequestContext caller, options_.admit(path, request.caller));
  VARVE_ASSIGN_OR_RETURN(const std::string body, ReadRequestBody(request));
  const std::string_view name = std::string_view(request.path).substr(kApiPrefix.size());
  if (name == "health") return ReportHealth(router_, caller);
  if (name == "samples") return ReportSamples(router_, caller);
  if (name == "decode") return ReportValues(QueryParameter(request, "format"), body);
  return CallMethod(request, caller, body);
}

HttpResponse ConsoleImpl::AnswerManagement(const HttpRequest& request) {
  const bool changes = request.method != "GET" && request.method != "HEAD";
  if (const absl::Status page = policy_.CheckNotFromPage(request.caller, changes); !page.ok()) {
    HttpResponse refusal = management::ErrorAnswer(page);
    refusal.status = 403;  // For 401, the browser would ask its user for a password.
    return refusal;
  }
  absl::StatusOr<RequestContext> caller = options_.admit("/api", request.caller);
  if (!caller.ok()) return management::ErrorAnswer(caller.status());
  return management::Answer(
      request, NewManagementBackend(router_, *std::move(caller), management_client_, request));
}

absl::StatusOr<std::string> ConsoleImpl::CallMethod(const HttpRequest& request,
                                                    const RequestContext& caller,
                                                    const std::string& body) {
  const std::string_view name = QueryParameter(request, "method");
  VARVE_ASSIGN_OR_RETURN(const google::protobuf::MethodDescriptor* method, FindUnaryMethod(name));
  VARVE_ASSIGN_OR_RETURN(const uint64_t node,
                         NumberParameter(request, "node", 0, std::numeric_limits<uint32_t>::max()));
  VARVE_ASSIGN_OR_RETURN(const uint64_t timeout_ms,
                         NumberParameter(request, "timeout_ms", kDefaultCallMs, kLongestCallMs));
  VARVE_ASSIGN_OR_RETURN(const std::string wire, JsonToWire(*method->input_type(), body));
  VARVE_ASSIGN_OR_RETURN(const std::string reply,
                         router_.Call(NodeId(static_cast<uint32_t>(node)), name, wire, caller,
                                      static_cast<Nanos>(timeout_ms) * kMillisecond));
  return WireToJson(*method->output_type(), reply);
}

}  // namespace

std::unique_ptr<Console> Console::Create(ConsoleOptions options) {
  return std::make_unique<ConsoleImpl>(std::move(options));
}

}  // namespace varve::server
