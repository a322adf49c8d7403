// UserQuotas: what each user and client id has used of its quotas on this broker.
#ifndef VARVE_SERVER_SECURITY_USER_QUOTAS_H_
#define VARVE_SERVER_SECURITY_USER_QUOTAS_H_

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>

#include "server/api/security.h"
#include "server/security/audit_log.h"
#include "server/security/quota_entity.h"
#include "server/security/security_store.h"

namespace varve::server {

// Bytes are paid for with time: n bytes at a rate r cost n / r seconds, and one second may be saved
// up. Usage belongs to the user or client id, so reconnecting does not reset it. Thread-safe; all
// references must outlive it.
class UserQuotas final : public Quotas {
 public:
  // While so many meters are in use, the further client ids under a default quota share one.
  static constexpr size_t kMaxMeters = 10'000;

  UserQuotas(const Clock& clock, const SecurityStore& store, AuditLog& audit,
             SecurityMetrics& metrics)
      : clock_(clock), store_(store), audit_(audit), metrics_(metrics) {}

  [[nodiscard]] uint64_t Rate(const Identity& identity, std::string_view client_id,
                              Traffic traffic) const override;
  Nanos Charge(const Identity& identity, std::string_view client_id, Traffic traffic,
               size_t bytes) override;
  Nanos TakeTurn(const Identity& identity, std::string_view client_id, Traffic traffic,
                 MonoTime since) override;
  absl::StatusOr<std::unique_ptr<Registration>> OpenConnection(
      const RequestContext& connection) override;

 private:
  class Connection;
  struct Limit {
    uint64_t rate = 0;
    QuotaEntity payer = {};  // whose bytes count together
    bool for_any_client_id = false;
  };
  struct Meter {
    uint64_t rate = 0;
    MonoTime paid_at;
    MonoTime turn_ends;
    // Since when the transfer that is next has waited, and until when it keeps its place.
    MonoTime next_since = {};
    MonoTime next_kept_until = {};
  };
  [[nodiscard]] Limit LimitOf(const Identity& identity, std::string_view client_id,
                              Traffic traffic) const;
  // Both require mutex_.
  Meter& MeterOf(const Limit& limit, Traffic traffic, MonoTime now);
  void DropUnused(MonoTime now);

  const Clock& clock_;
  const SecurityStore& store_;
  AuditLog& audit_;
  SecurityMetrics& metrics_;
  std::mutex mutex_;
  std::map<std::pair<Traffic, std::string>, Meter> meters_;
  // By user. Each open connection holds a reference.
  std::map<std::string, std::shared_ptr<std::atomic<uint64_t>>> connections_;
  MonoTime next_drop_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_USER_QUOTAS_H_
