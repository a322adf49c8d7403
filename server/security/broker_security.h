// BrokerSecurity: the Security of one broker.
#ifndef VARVE_SERVER_SECURITY_BROKER_SECURITY_H_
#define VARVE_SERVER_SECURITY_BROKER_SECURITY_H_

#include <memory>
#include <string_view>
#include <utility>

#include "server/api/connection_registry.h"
#include "server/api/rights_history.h"
#include "server/api/security.h"
#include "server/security/audit_log.h"
#include "server/security/authenticator.h"
#include "server/security/connection_limits.h"
#include "server/security/security_settings.h"
#include "server/security/security_store.h"
#include "server/security/user_quotas.h"

namespace varve::server {

// Thread-safe. The clock must outlive it. The pool must be destroyed first, since its tasks use the
// authenticator.
class BrokerSecurity final : public Security, public RightsHistory {
 public:
  BrokerSecurity(const SecuritySettings& options, const Clock& clock, WorkPool& workers)
      : transport_(options.transport),
        external_(options.external),
        clock_(clock),
        store_({options.mode, options.anonymous_acls, !options.admin_password.empty(),
                options.plaintext_passwords}),
        audit_(clock, metrics_, options.audit),
        authenticator_(clock, store_, workers, audit_, metrics_, options.tokens),
        quotas_(clock, store_, audit_, metrics_),
        connections_(std::make_shared<ConnectionRegistry>(clock)) {}

  [[nodiscard]] AuthenticationMode mode() const override { return store_.rules().mode; }
  [[nodiscard]] bool checks_rights() const override;
  void LogInWhileOff(const RequestContext& connection, std::string_view authorization,
                     std::string_view certificate_name, Authenticator::Done done) override;
  [[nodiscard]] absl::Status CheckUsersAreEnforced() const override;
  [[nodiscard]] bool RequiresLogin(const ClientOrigin& origin) const override;
  [[nodiscard]] bool RestrictsAnonymous(const Identity& identity) const override;
  [[nodiscard]] MainPolicy main_policy() const override;
  [[nodiscard]] std::optional<ExternalPolicy> external_policy() const override { return external_; }
  StoreAuthenticator& authenticator() override { return authenticator_; }
  Quotas& quotas() override { return quotas_; }
  SecurityMetrics& metrics() override { return metrics_; }
  ConnectionRegistry& connections() override { return *connections_; }
  SecurityStore& store() { return store_; }

  [[nodiscard]] absl::Status CheckIdentity(const Identity& identity) const override;
  [[nodiscard]] absl::Status CheckCaller(const RequestContext& context) const override;
  [[nodiscard]] bool Allows(const RequestContext& context, Operation operation,
                            const Resource& resource) const override;
  [[nodiscard]] bool AllowsAny(const RequestContext& context, Operation operation,
                               Resource::Kind kind) const override;
  [[nodiscard]] bool AllowsUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& resource) const override;
  [[nodiscard]] bool AllowsEvery(const RequestContext& context, Operation operation,
                                 const Resource& prefix) const override;
  [[nodiscard]] bool DeniesUser(std::string_view user, std::string_view address,
                                Operation operation, const Resource& resource) const override;
  [[nodiscard]] std::string WithoutUnusedGroups(std::string_view user) const override;
  [[nodiscard]] bool AllowsVirtualHost(const RequestContext& context,
                                       std::string_view name) const override;
  [[nodiscard]] bool AllowsRoutingKey(const RequestContext& context, Operation operation,
                                      std::string_view exchange,
                                      std::string_view key) const override;
  [[nodiscard]] bool HasTag(const Identity& identity, std::string_view tag) const override;
  [[nodiscard]] PolicyRight RightOnPolicies(const RequestContext& context,
                                            std::string_view virtual_host) const override;
  absl::StatusOr<std::unique_ptr<Registration>> OpenVirtualHost(
      const RequestContext& context) override;
  absl::StatusOr<std::unique_ptr<Registration>> OpenChannel(const RequestContext& context,
                                                            uint16_t number) override;
  [[nodiscard]] std::optional<uint64_t> MaxQueues(std::string_view virtual_host) const override;
  [[nodiscard]] bool allows_plaintext_passwords() const override {
    return store_.rules().plaintext_passwords;
  }
  // Whether the identity has every right: a super user, or an anonymous client that is admitted
  // and not held to ACLs.
  [[nodiscard]] bool IsUnrestricted(const Identity& identity) const;

  [[nodiscard]] absl::StatusOr<queues::VirtualHost> FindVirtualHost(
      std::string_view name) const override;
  [[nodiscard]] std::vector<queues::VirtualHost> VirtualHosts() const override;
  [[nodiscard]] bool WasDeleted(const queues::VirtualHost& host) const override;
  [[nodiscard]] bool HasQuorumQueuesByDefault(std::string_view name) const override;
  [[nodiscard]] bool HasDeletedVirtualHosts() const override;

  [[nodiscard]] uint64_t revision() const override { return store_.revision(); }
  [[nodiscard]] std::unique_ptr<Registration> Watch(Task changed) override {
    return store_.Watch(std::move(changed));
  }
  [[nodiscard]] uint64_t LastRestriction(std::string_view user) const override {
    return store_.LastRestriction(PrincipalOfUser(user));
  }
  void Audit(AuditKind kind, const RequestContext& context, std::string_view action,
             std::string_view detail) override {
    audit_.Write(kind, context, context.identity.user, action, detail);
  }

 private:
  // Decides for identities without ACLs, and asks `by_rights(data, groups)` for an ordinary user.
  template <class ByRights>
  bool Decide(const Identity& identity, ByRights by_rights) const;
  // The same, by the rule of the caller's listener.
  template <class ByRights>
  bool Decide(const RequestContext& context, ByRights by_rights) const;
  [[nodiscard]] bool LacksLogin(const RequestContext& context) const;

  const TransportPolicy transport_;
  const std::optional<ExternalPolicy> external_;
  const Clock& clock_;
  SecurityMetrics metrics_;
  SecurityStore store_;
  AuditLog audit_;
  StoreAuthenticator authenticator_;
  UserQuotas quotas_;
  const std::shared_ptr<ConnectionRegistry> connections_;
  ConnectionLimits limits_{store_, *connections_};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_BROKER_SECURITY_H_
