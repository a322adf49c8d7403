// AuditLog: passes audit events to a sink, at a bounded rate.
#ifndef VARVE_SERVER_SECURITY_AUDIT_LOG_H_
#define VARVE_SERVER_SECURITY_AUDIT_LOG_H_

#include <array>
#include <mutex>
#include <string_view>

#include "server/api/security.h"
#include "server/security/rate_limit.h"
#include "server/security/security_settings.h"

namespace varve::server {

// Each kind has its own limit, so a flood of failed logins cannot hide a change. Events over the
// limit are counted, not queued. Thread-safe.
class AuditLog {
 public:
  static constexpr RateLimit kRefusalLimit = {.burst = 200, .interval = 50 * kMillisecond};
  static constexpr RateLimit kChangeLimit = {.burst = 10'000, .interval = kMillisecond};

  AuditLog(const Clock& clock, SecurityMetrics& metrics, AuditSink sink);

  // `user` replaces the context's: a failed login has only the name that the client claimed.
  void Write(AuditKind kind, const RequestContext& context, std::string_view user,
             std::string_view action, std::string_view detail);

 private:
  struct Bucket {
    MonoTime full_at;
    uint64_t dropped = 0;
  };
  const Clock& clock_;
  SecurityMetrics& metrics_;
  const AuditSink sink_;
  std::mutex mutex_;
  std::array<Bucket, 3> buckets_;  // by AuditKind
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_AUDIT_LOG_H_
