#include "server/listeners/console/console.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "server/listeners/console/assets.h"
#include "server/listeners/console/console_reports.h"
#include "server/listeners/console/console_router.h"
#include "server/listeners/console/json_mapping.h"
#include "server/listeners/console/management_backend.h"
#include "server/listeners/http/browser_policy.h"
#include "server/listeners/http/http_status.h"

namespace varve::server {
namespace {

constexpr std::string_view kApiPrefix = "/console/api/";
// A record of the default maximum size fits, in base64.
constexpr size_t kMaxConsoleBodyBytes = 2 * limits::kMiB;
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

std::string_view Parameter(const HttpRequest& request, const std::string& name) {
  const auto found = request.query.find(name);
  return found == request.query.end() ? std::string_view() : std::string_view(found->second);
}

absl::StatusOr<uint64_t> NumberParameter(const HttpRequest& request, const std::string& name,
                                         uint64_t absent, uint64_t most) {
  if (!request.query.contains(name)) return absent;
  const std::optional<uint64_t> number = units::ParseCount(Parameter(request, name));
  if (number && *number <= most) return *number;
  return MakeError(Reason::INVALID_REQUEST, name, " must be a number from 0 to ", most);
}

absl::StatusOr<std::string> ReadRequestBody(const HttpRequest& request) {
  const std::optional<uint64_t> length = units::ParseCount(request.caller.Header("content-length"));
  if (!length || request.caller.headers.contains("transfer-encoding"))
    return MakeError(Reason::INVALID_REQUEST, "the request needs a Content-Length");
  if (*length > kMaxConsoleBodyBytes)
    return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", *length,
                     " bytes, and the console's limit is ", kMaxConsoleBodyBytes);
  std::optional<std::string> body = request.read_body(*length);
  if (!body) return MakeError(Reason::INVALID_REQUEST, "the request's body did not arrive in time");
  return *std::move(body);
}

class ConsoleImpl final : public Console {
 public:
  explicit ConsoleImpl(ConsoleOptions options)
      : options_(std::move(options)),
        policy_(options_.allowed_hosts),
        target_(options_.files, options_.data_dir) {}

  RawService& peer_service() override { return target_.peer_service(); }
  void Attach(Broker& broker, LocalCalls& calls, const CertificateStore* tls,
              std::string address) override {
    router_.Attach(broker, tls, std::move(address));
    target_.Attach(broker, calls);
  }
  void Stop() override {
    router_.Stop();
    target_.Detach();
  }

  [[nodiscard]] bool Owns(std::string_view path) const override {
    return path == "/" || path.starts_with("/console/") || management::IsManagementPath(path);
  }
  HttpResponse Answer(const HttpRequest& request) override {
    if (management::IsManagementPath(request.path))
      return WithBrowserHeaders(AnswerManagement(request));
    if (!request.path.starts_with(kApiPrefix)) return WithBrowserHeaders(AnswerFile(request));
    if (request.method != "POST") return WithBrowserHeaders(MethodNotAllowed("POST"));
    return WithBrowserHeaders(JsonResponse(AnswerApi(request)));
  }
  [[nodiscard]] HttpResponse Busy(std::string_view path) const override {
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
  ConsoleTarget target_;
  ConsoleRouter router_{target_};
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
  VARVE_ASSIGN_OR_RETURN(const RequestContext caller, options_.admit(request.path, request.caller));
  VARVE_ASSIGN_OR_RETURN(const std::string body, ReadRequestBody(request));
  const std::string_view name = std::string_view(request.path).substr(kApiPrefix.size());
  if (name == "health") return ReportHealth(router_, caller);
  if (name == "samples") return ReportSamples(router_, caller);
  if (name == "decode") return ReportValues(Parameter(request, "format"), body);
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
  return management::Answer(request,
                            NewManagementBackend(router_, *std::move(caller), management_client_));
}

absl::StatusOr<std::string> ConsoleImpl::CallMethod(const HttpRequest& request,
                                                    const RequestContext& caller,
                                                    const std::string& body) {
  const std::string_view name = Parameter(request, "method");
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
