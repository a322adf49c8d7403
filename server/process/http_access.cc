#include "server/process/http_access.h"

#include <algorithm>
#include <chrono>
#include <future>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"
#include "server/api/security.h"

namespace varve::server {
namespace {

struct HttpRouteRow {
  std::string_view path;
  Operation on_cluster;  // kNone: open to everybody, because probes send no credentials
};
constexpr HttpRouteRow kHttpRoutes[] = {
    {"/healthz", Operation::kNone},         {"/readyz", Operation::kNone},
    {"/metrics", Operation::kDescribe},     {"/admin/fold", Operation::kDescribe},
    {"/admin/peers", Operation::kDescribe},
};

constexpr std::chrono::seconds kPasswordCheckTime{3};

int HttpStatusOf(const absl::Status& status) {
  if (ReasonOf(status) == Reason::LOGIN_THROTTLED) return 429;
  if (status.code() == absl::StatusCode::kUnauthenticated) return 401;
  return status.code() == absl::StatusCode::kPermissionDenied ? 403 : 503;
}

absl::StatusOr<Identity> LogInOverHttp(Security& security, const RequestContext& client,
                                       const HttpCaller& caller) {
  if (!caller.authorization) {
    if (caller.certificate_user.empty()) return Identity{};
    return security.authenticator().CheckCertificate(client, caller.certificate_user);
  }
  absl::StatusOr<PasswordLogin> login = ParseBasicAuthorization(*caller.authorization);
  if (!login.ok()) {
    security.Audit(AuditKind::kLoginFailed, client, "login", MessageOf(login.status()));
    return login.status();
  }
  const auto promise = std::make_shared<std::promise<absl::StatusOr<Identity>>>();
  auto outcome = promise->get_future();
  security.authenticator().CheckPassword(
      client, *std::move(login),
      [promise](absl::StatusOr<Identity> identity) { promise->set_value(std::move(identity)); });
  if (outcome.wait_for(kPasswordCheckTime) == std::future_status::ready) return outcome.get();
  return MakeError(Reason::OVERLOADED, "the broker is too busy to check the password");
}

class HttpAccess {
 public:
  HttpAccess(const Config& config, const AdminView& view)
      : view_(view),
        login_required_(config.Text("security.authentication") == "required"),
        login_off_(config.Text("security.authentication") == "off"),
        certificate_required_(config.Text("tls.client_certificates") == "required") {}

  std::optional<HttpResponse> operator()(const std::string& path, const HttpCaller& caller) const {
    const auto* row = std::ranges::find(kHttpRoutes, std::string_view(path), &HttpRouteRow::path);
    if (row == std::end(kHttpRoutes))
      return HttpResponse{.status = 500, .body = "this page has no row in the table of rights\n"};
    const absl::Status allowed = Check(row->on_cluster, caller);
    if (allowed.ok()) return std::nullopt;
    return HttpResponse{
        .status = HttpStatusOf(allowed),
        .body = StrCat(InfoOf(ReasonOf(allowed)).name, ": ", MessageOf(allowed), "\n")};
  }

 private:
  [[nodiscard]] absl::Status Check(Operation operation, const HttpCaller& caller) const {
    if (operation == Operation::kNone) return absl::OkStatus();
    if (certificate_required_ && caller.tls && !caller.has_certificate)
      return MakeError(Reason::PERMISSION_DENIED, "this page requires a client certificate");
    const bool anonymous = !caller.authorization && caller.certificate_user.empty();
    if (login_off_ || (anonymous && !login_required_)) return absl::OkStatus();
    Broker* broker = view_.broker.load(std::memory_order_acquire);
    Security* security = broker != nullptr ? broker->gate().security() : nullptr;
    if (security == nullptr)
      return MakeError(Reason::STARTING, "the broker has not read its users yet");
    RequestContext context;
    context.listener = "http";
    context.origin = {caller.address, caller.tls, IsLoopback(caller.address)};
    VARVE_ASSIGN_OR_RETURN(context.identity, LogInOverHttp(*security, context, caller));
    return broker->gate().Authorize(context, operation, kClusterResource);
  }

  const AdminView& view_;
  const bool login_required_;
  const bool login_off_;
  const bool certificate_required_;
};

}  // namespace

HttpAccessCheck MakeHttpAccessCheck(const Config& config, const AdminView& view) {
  return HttpAccess(config, view);
}

}  // namespace varve::server
