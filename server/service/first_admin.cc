#include "server/service/first_admin.h"

#include <utility>

#include "common/base/anonymous_grant.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/security/broker_security.h"
#include "server/security/enforcement_plan.h"
#include "server/security/security_changes.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace {

constexpr Nanos kFirstAdminTimeout = 3 * kSecond;
constexpr Nanos kFirstAdminRetry = 500 * kMillisecond;

}  // namespace

absl::StatusOr<std::unique_ptr<FirstAdmin>> FirstAdmin::Make(const std::string& password,
                                                             const Clock& clock, Executor& home,
                                                             BrokerSecurity& security,
                                                             ControllerClient& controller) {
  v1::CreateUserRequest admin;
  admin.set_user("admin");
  admin.set_password(password);
  admin.set_super_user(true);
  VARVE_ASSIGN_OR_RETURN(SecurityChange change, ChangeOf(admin, clock.Wall()));
  change.set_by_super_user(true);
  change.mutable_create_user()->set_bootstrap(true);
  return std::unique_ptr<FirstAdmin>(
      new FirstAdmin(change.SerializeAsString(), clock, home, security, controller));
}

FirstAdmin::FirstAdmin(std::string change, const Clock& clock, Executor& home,
                       BrokerSecurity& security, ControllerClient& controller)
    : change_(std::move(change)),
      clock_(clock),
      home_(home),
      security_(security),
      controller_(controller) {}

absl::Status FirstAdmin::CheckLocksNobodyOut(bool cluster_in_use) const {
  const AccessRules cluster = security_.store().cluster_rules();
  if (!cluster_in_use || cluster.anonymous_acls || cluster.awaits_upgrade ||
      security_.mode() == AuthenticationMode::kRequired ||
      security_.store().Read(AllowsAnonymousAnything))
    return absl::OkStatus();
  absl::Status status = MakeError(
      Reason::CONFIG_FILE_INVALID,
      "security.admin_password_file would create the first super user of a cluster that is in "
      "use, and every client without a login would lose all its rights");
  SetErrorDetail("advice",
                 StrCat("To refuse such clients, set security.authentication to required. To keep "
                        "them running, first run this against a broker without the file: ",
                        kGrantToAnonymous),
                 &status);
  return status;
}

void FirstAdmin::Start(Task tried) {
  const size_t super_users =
      security_.store().Read([](const SecurityData& data) { return data.CountSuperUsers(); });
  if (super_users > 0 || stopped_) return tried();
  controller_.SubmitForResult(
      ChangeSecurityRequest{change_}, clock_.Now() + kFirstAdminTimeout,
      lifetime_.Guard(
          [this, tried = std::move(tried)](const absl::StatusOr<std::string>& answer) mutable {
            OnAnswer(answer);
            tried();
          }));
}

void FirstAdmin::OnAnswer(const absl::StatusOr<std::string>& answer) {
  if (!answer.ok()) {
    home_.RunAt(clock_.Now() + kFirstAdminRetry, lifetime_.Guard([this] { Start([] {}); }));
    return;
  }
  if (answer->empty()) return;  // Another broker came first.
  RequestContext broker;
  broker.identity = {"", LoginMethod::kInternal, 0};
  broker.listener = "broker";
  security_.Audit(AuditKind::kChange, broker, "CreateUser",
                  "OK: user \"admin\", super, from security.admin_password_file");
}

}  // namespace varve::server
