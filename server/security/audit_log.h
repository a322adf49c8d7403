// AuditLog: passes audit events to a sink.
#ifndef VARVE_SERVER_SECURITY_AUDIT_LOG_H_
#define VARVE_SERVER_SECURITY_AUDIT_LOG_H_

#include <array>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "server/api/security.h"
#include "server/security/rate_limit.h"
#include "server/security/security_settings.h"

namespace varve::server {

// Every change is written. Failed logins and denials each have a rate limit, and events over it are
// counted, not queued. A failed login that repeats itself has a much lower limit. Thread-safe.
class AuditLog {
 public:
  static constexpr RateLimit kRefusalLimit = {.burst = 200, .interval = 50 * kMillisecond};
  static constexpr RateLimit kRepeatedLoginLimit = {.burst = 5, .interval = 60 * kSecond};

  AuditLog(const Clock& clock, SecurityMetrics& metrics, AuditSink sink);

  // `user` replaces the context's: a failed login has only the name that the client claimed.
  void Write(AuditKind kind, const RequestContext& context, std::string_view user,
             std::string_view action, std::string_view detail);

 private:
  struct Bucket {
    MonoTime full_at;
    uint64_t dropped = 0;
  };
  // The number of events dropped before this one, or nullopt if it is dropped too.
  // `event` is a hash that is equal for equal events.
  std::optional<uint64_t> AdmitRefusal(AuditKind kind, size_t event);
  // The caller must hold the mutex.
  bool AdmitFailedLogin(size_t event, MonoTime now);
  bool IsRepetition(std::string event);

  const Clock& clock_;
  SecurityMetrics& metrics_;
  const AuditSink sink_;
  std::mutex mutex_;
  std::array<Bucket, 2> buckets_;             // by AuditKind
  std::map<size_t, MonoTime> failed_logins_;  // the bucket of each event that was written
  std::set<std::string> routine_;             // the routine changes of the current period
  size_t routine_bytes_ = 0;
  MonoTime routine_until_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_AUDIT_LOG_H_
