// UserQuotas: what each user has used of its quotas on this broker.
#ifndef VARVE_SERVER_SECURITY_USER_QUOTAS_H_
#define VARVE_SERVER_SECURITY_USER_QUOTAS_H_

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "server/api/security.h"
#include "server/security/audit_log.h"
#include "server/security/security_store.h"

namespace varve::server {

// Bytes are paid for with time: n bytes at a rate r cost n / r seconds, and a user may save up one
// second. Usage belongs to the user, so reconnecting does not reset it. Thread-safe; all references
// must outlive it.
class UserQuotas final : public Quotas {
 public:
  UserQuotas(const Clock& clock, const SecurityStore& store, AuditLog& audit,
             SecurityMetrics& metrics)
      : clock_(clock), store_(store), audit_(audit), metrics_(metrics) {}

  [[nodiscard]] uint64_t Rate(const Identity& identity, Traffic traffic) const override;
  Nanos Charge(const Identity& identity, Traffic traffic, size_t bytes) override;
  absl::StatusOr<std::unique_ptr<Registration>> OpenConnection(
      const RequestContext& connection) override;

 private:
  class Connection;
  struct Usage {
    struct Meter {
      uint64_t rate = 0;
      MonoTime paid_at;
    };
    std::array<Meter, 2> meters;  // by Traffic
    // Each open connection holds a reference.
    std::shared_ptr<std::atomic<uint64_t>> connections = std::make_shared<std::atomic<uint64_t>>(0);
  };
  [[nodiscard]] Quota QuotaOf(const Identity& identity) const;
  Usage& UsageOf(const std::string& user);  // mutex_ held

  const Clock& clock_;
  const SecurityStore& store_;
  AuditLog& audit_;
  SecurityMetrics& metrics_;
  std::mutex mutex_;
  std::map<std::string, Usage> usage_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_USER_QUOTAS_H_
