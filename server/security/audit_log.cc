#include "server/security/audit_log.h"

#include <utility>

#include "common/base/text.h"

namespace varve::server {

AuditLog::AuditLog(const Clock& clock, SecurityMetrics& metrics, AuditSink sink)
    : clock_(clock), metrics_(metrics), sink_(std::move(sink)) {
  buckets_.fill({clock.Now(), 0});
}

void AuditLog::Write(AuditKind kind, const RequestContext& context, std::string_view user,
                     std::string_view action, std::string_view detail) {
  constexpr size_t kMaxDetailBytes = 1024;
  if (kind == AuditKind::kLoginFailed) metrics_.failed_logins.Add();
  if (kind == AuditKind::kDenied) metrics_.denials.Add();
  uint64_t dropped = 0;
  {
    const std::lock_guard lock(mutex_);
    const RateLimit& limit = kind == AuditKind::kChange ? kChangeLimit : kRefusalLimit;
    Bucket& bucket = buckets_[static_cast<size_t>(kind)];
    const MonoTime now = clock_.Now();
    if (limit.Exhausted(bucket.full_at, now)) {
      ++bucket.dropped;
      metrics_.audit_events_dropped.Add();
      return;
    }
    limit.Take(&bucket.full_at, now);
    dropped = std::exchange(bucket.dropped, 0);
  }
  metrics_.audit_events.Add();
  if (!sink_) return;
  sink_({kind, EscapeText(user, kMaxUserNameBytes), EscapeText(context.origin.address),
         context.listener, EscapeText(action, kMaxDetailBytes), EscapeText(detail, kMaxDetailBytes),
         dropped});
}

}  // namespace varve::server
