#include "server/process/http_access.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <mutex>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "common/base/text.h"
#include "server/api/connection_registry.h"
#include "server/api/security.h"
#include "server/api/token_login.h"
#include "server/listeners/http/browser_policy.h"
#include "server/listeners/http/http_status.h"

namespace varve::server {
namespace {

struct HttpRouteRow {
  std::string_view path;
  bool open;             // to everybody, because probes send no credentials
  Operation on_cluster;  // kNone: a valid identity is enough
};
// The console's files hold no data, and have no rows.
constexpr HttpRouteRow kHttpRoutes[] = {
    {"/healthz", true, Operation::kNone},
    {"/readyz", true, Operation::kNone},
    {"/metrics", false, Operation::kDescribe},
    {"/admin/fold", false, Operation::kDescribe},
    {"/admin/peers", false, Operation::kDescribe},
    {"/api", false, Operation::kNone},  // all paths below it, and the rows of the methods they call
    {"/v1", false, Operation::kNone},   // likewise
    {"/console/api/call", false, Operation::kNone},  // and the method's row in rpc_table.cc
    {"/console/api/decode", false, Operation::kNone},
    {"/console/api/health", false, Operation::kDescribe},
    {"/console/api/samples", false, Operation::kDescribe},
};

const HttpRouteRow* FindHttpRoute(std::string_view path) {
  const auto* row = std::ranges::find(kHttpRoutes, path, &HttpRouteRow::path);
  return row == std::end(kHttpRoutes) ? nullptr : row;
}

constexpr std::chrono::seconds kPasswordCheckTime{3};
constexpr std::chrono::seconds kTokenCheckTime{2};

// Anybody can send a token with an unknown key, so only one of the listener's threads may wait.
absl::StatusOr<Identity> AwaitToken(std::future<absl::StatusOr<Identity>>& outcome) {
  static std::mutex waiter;
  if (outcome.wait_for(std::chrono::seconds(0)) == std::future_status::ready) return outcome.get();
  const std::unique_lock lock(waiter, std::try_to_lock);
  if (lock.owns_lock() && outcome.wait_for(kTokenCheckTime) == std::future_status::ready)
    return outcome.get();
  return MakeError(
      Reason::UNAVAILABLE,
      "no known key has signed the token, and the broker is fetching the provider's keys");
}

absl::StatusOr<Identity> LogInOverHttp(Security& security, const RequestContext& client,
                                       const HttpCaller& caller) {
  const bool off = security.mode() == AuthenticationMode::kOff;
  if (!off && !caller.headers.contains("authorization")) {
    if (caller.certificate_user.empty()) return Identity{};
    return security.authenticator().CheckCertificate(client, caller.certificate_user);
  }
  const auto promise = std::make_shared<std::promise<absl::StatusOr<Identity>>>();
  auto outcome = promise->get_future();
  const auto done = [promise](absl::StatusOr<Identity> identity) {
    promise->set_value(std::move(identity));
  };
  const std::string header(caller.Header("authorization"));
  const std::optional<std::string_view> token = BearerTokenOf(header);
  if (off) {
    security.LogInWhileOff(client, header, caller.certificate_user, done);
  } else if (token) {
    security.authenticator().CheckToken(client, *token, done);
  } else if (absl::StatusOr<PasswordLogin> login = ParseBasicAuthorization(header); login.ok()) {
    security.authenticator().CheckPassword(client, *std::move(login), done);
  } else {
    security.Audit(AuditKind::kLoginFailed, client, "login", MessageOf(login.status()));
    return login.status();
  }
  if (token) return AwaitToken(outcome);
  if (outcome.wait_for(kPasswordCheckTime) == std::future_status::ready) return outcome.get();
  return MakeError(Reason::OVERLOADED, "the broker is too busy to check the password");
}

// RabbitMQ's tools always send a login. As over AMQP, its default one stands for none.
bool IsGuestLogin(std::string_view header) {
  const absl::StatusOr<PasswordLogin> login = ParseBasicAuthorization(std::string(header));
  return login.ok() && login->user == "guest" && login->password == "guest";
}

class HttpAccess {
 public:
  HttpAccess(const Config& config, const AdminView& view)
      : view_(view),
        login_off_(config.Text("security.authentication") == "off"),
        secured_(config.Text("security.authentication") == "required" ||
                 config.Text("security.anonymous_rights") == "acls" ||
                 !config.Text("security.admin_password_file").empty()),
        certificate_required_(config.Text("tls.client_certificates") == "required") {}

  // Logs the caller in, and checks its right on the cluster.
  [[nodiscard]] absl::StatusOr<RequestContext> Admit(Operation operation,
                                                     const HttpCaller& caller) const {
    if (certificate_required_ && caller.tls && !caller.has_certificate)
      return MakeError(Reason::PERMISSION_DENIED, "this page requires a client certificate");
    RequestContext context;
    context.listener = "http";
    context.origin = {caller.address, caller.tls, IsLoopback(caller.address)};
    const bool anonymous = caller.headers.contains("authorization")
                               ? IsGuestLogin(caller.Header("authorization"))
                               : caller.certificate_user.empty();
    Broker* broker = view_.broker.load(std::memory_order_acquire);
    if (broker == nullptr) {
      // Nothing of the cluster has been read yet, so no page shows any of it.
      if (!secured_ && (anonymous || login_off_)) return context;
      return MakeError(Reason::STARTING, "the broker has not read its users yet");
    }
    // The pages that need the right Describe are those with which an operator finds the cause.
    const bool diagnosis = operation == Operation::kDescribe;
    if (!diagnosis) VARVE_RETURN_IF_ERROR(broker->gate().CheckCurrent());
    Security* security = broker->gate().security();
    const bool without_login = anonymous ? !security->RequiresLogin(context.origin)
                                         : diagnosis && !security->checks_rights();
    absl::StatusOr<Identity> identity =
        without_login ? Identity{} : LogInOverHttp(*security, context, caller);
    if (!identity.ok()) return broker->gate().DoubtLogin(identity.status());
    context.identity = *std::move(identity);
    VARVE_RETURN_IF_ERROR(broker->gate().Authorize(context, operation, kClusterResource));
    return Identified(context, caller);
  }

 private:
  [[nodiscard]] RequestContext Identified(const RequestContext& context,
                                          const HttpCaller& caller) const {
    RequestContext named = context;
    named.client_id = caller.Header("varve-client-id");
    if (Broker* broker = view_.broker.load(std::memory_order_acquire))
      broker->gate().security()->connections().Identify(
          "http", FormatHostPort(caller.address, caller.port), named, caller.Header("user-agent"));
    return context;
  }

  const AdminView& view_;
  // These two follow the configuration alone, and apply until the broker exists.
  const bool login_off_;
  const bool secured_;
  const bool certificate_required_;
};

// The names under which the operator has said that this broker is known.
std::string AllowedHosts(const Config& config) {
  return StrCat(config.Text("http.allowed_hosts"), ",", config.Text("http.address"), ",",
                config.Text("advertise"), ",", config.Text("peer.advertise"));
}

}  // namespace

HttpAccessCheck MakeHttpAccessCheck(const Config& config, const AdminView& view) {
  return [access = HttpAccess(config, view), browsers = BrowserPolicy(AllowedHosts(config))](
             const std::string& path, const HttpCaller& caller) -> std::optional<HttpResponse> {
    const HttpRouteRow* row = FindHttpRoute(path);
    if (row == nullptr)
      return HttpResponse{.status = 500, .body = "this page has no row in the table of rights\n"};
    if (row->open) return std::nullopt;
    absl::Status allowed = browsers.CheckHostOfBrowser(caller);
    if (allowed.ok()) allowed = access.Admit(row->on_cluster, caller).status();
    if (allowed.ok()) return std::nullopt;
    return HttpResponse{
        .status = HttpStatusOf(allowed),
        .body = StrCat(InfoOf(ReasonOf(allowed)).name, ": ", MessageOf(allowed), "\n")};
  };
}

std::unique_ptr<Console> MakeConsole(const Config& config, const AdminView& view,
                                     BrokerCalls& calls) {
  const auto admit = [access = HttpAccess(config, view)](
                         const std::string& path,
                         const HttpCaller& caller) -> absl::StatusOr<RequestContext> {
    if (const HttpRouteRow* row = FindHttpRoute(path)) return access.Admit(row->on_cluster, caller);
    return MakeError(Reason::INVALID_REQUEST, "the console has no path ", QuoteText(path));
  };
  return Console::Create({calls, view.files, view.data_dir, AllowedHosts(config), admit,
                          view.connections.http->limit()});
}

}  // namespace varve::server
