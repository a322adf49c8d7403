// A BrokerSecurity without a broker: changes are planned and applied at once.
#ifndef VARVE_TESTS_SERVER_SECURITY_SECURITY_FIXTURE_H_
#define VARVE_TESTS_SERVER_SECURITY_SECURITY_FIXTURE_H_

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/credentials/certificate_user.h"
#include "server/api/gate.h"
#include "server/security/broker_security.h"
#include "server/security/revocations.h"
#include "server/security/security_plan.h"
#include "tests/support/server/security_calls.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {

inline Acl AclFor(std::string user, Operation operation, Resource::Kind kind, std::string name,
                  bool allow = true) {
  return {kind, PatternType::kLiteral, std::move(name), std::move(user), "*", operation, allow};
}

class SecurityFixture : public testing::Test {
 protected:
  // With `anonymous_acls`, logins are optional. Otherwise they are required.
  explicit SecurityFixture(bool anonymous_acls = false) : anonymous_acls_(anonymous_acls) {
    gate_.SetSecurity(&security_);
    gate_.Open();
    security_.store().Open();
  }

  Reason Apply(absl::StatusOr<SecurityChange> change, bool by_super_user = true) {
    if (!change.ok()) return ReasonOf(change.status());
    change->set_by_super_user(by_super_user);
    const auto plan = security_.store().Read([&](const SecurityData& data) {
      absl::StatusOr<SecurityPlan> planned = PlanSecurityChange(data, *change);
      if (planned.ok()) PlanRevocations(data, *change, &*planned);
      return planned;
    });
    if (!plan.ok()) return ReasonOf(plan.status());
    return ReasonOf(security_.store().Apply(++index_, plan->records));
  }
  Reason Create(const NewUser& user) { return Apply(ChangeOf(UserCreationOf(user), WallTime(1))); }
  Reason Alter(const UserEdit& edit) {
    return Apply(ChangeOf(UserAlterationOf(edit), {edit.set_scram, edit.remove_scram}, WallTime(2),
                          security_.store()));
  }
  void Grant(std::vector<Acl> acls) {
    EXPECT_EQ(Apply(ChangeOf(CreateAclsRequest{std::move(acls)}, WallTime(3))), Reason::OK);
  }

  RequestContext From(std::string address = "10.0.0.1") {
    RequestContext context;
    context.listener = "test";
    context.origin = {.address = std::move(address), .tls = true};
    context.deadline = scheduler_.Now() + kSecond;
    return context;
  }
  // A new user without a password, logged in by certificate.
  RequestContext NewUser(const std::string& name) {
    EXPECT_EQ(Create({name}), Reason::OK);
    RequestContext context = From();
    // The certificate is newer than every deletion in these tests.
    const std::string claim = CertificateClaim{name, 1'000'000}.Encode();
    context.identity = security_.authenticator().CheckCertificate(context, claim).value();
    return context;
  }
  absl::StatusOr<Identity> LogIn(const std::string& user, const std::string& password,
                                 const std::string& address = "10.0.0.1") {
    absl::StatusOr<Identity> outcome;
    security_.authenticator().CheckPassword(
        From(address), {user, password},
        [&](absl::StatusOr<Identity> got) { outcome = std::move(got); });
    return outcome;
  }

  const bool anonymous_acls_;
  SimScheduler scheduler_{1};
  std::vector<AuditEvent> audited_;
  WorkPool inline_workers_{std::vector<Executor*>()};
  BrokerSecurity security_{
      {.mode = anonymous_acls_ ? AuthenticationMode::kOptional : AuthenticationMode::kRequired,
       .audit = [this](const AuditEvent& event) { audited_.push_back(event); },
       .anonymous_acls = anonymous_acls_},
      scheduler_.clock(),
      inline_workers_};
  Gate gate_{scheduler_.clock()};
  Index index_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_SECURITY_SECURITY_FIXTURE_H_
