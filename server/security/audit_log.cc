#include "server/security/audit_log.h"

#include <functional>
#include <utility>

#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr size_t kMaxAuditDetailBytes = 1024;
constexpr size_t kMaxAuditedChangeBytes = 512 << 10;
constexpr size_t kMaxRoutineAuditBytes = 256 << 10;
constexpr Nanos kRoutineAuditPeriod = 60 * kSecond;
constexpr size_t kMaxRememberedLogins = 4096;

// Removes and returns as many items of a list as fit into one event.
std::string_view TakeAuditDetail(std::string_view& rest) {
  if (rest.size() <= kMaxAuditDetailBytes) return std::exchange(rest, {});
  const size_t comma = rest.rfind(", ", kMaxAuditDetailBytes);
  const bool between_items = comma != std::string_view::npos;
  const std::string_view part = rest.substr(0, between_items ? comma : kMaxAuditDetailBytes);
  rest.remove_prefix(part.size() + (between_items ? 2 : 0));
  return part;
}

}  // namespace

AuditLog::AuditLog(const Clock& clock, SecurityMetrics& metrics, AuditSink sink)
    : clock_(clock), metrics_(metrics), sink_(std::move(sink)) {
  buckets_.fill({clock.Now(), 0});
}

// Forgetting an event early only writes it again.
bool AuditLog::AdmitFailedLogin(size_t event, MonoTime now) {
  if (failed_logins_.size() >= kMaxRememberedLogins) failed_logins_.clear();
  MonoTime& full_at = failed_logins_.try_emplace(event, now).first->second;
  if (kRepeatedLoginLimit.Exhausted(full_at, now)) return false;
  kRepeatedLoginLimit.Take(&full_at, now);
  return true;
}

std::optional<uint64_t> AuditLog::AdmitRefusal(AuditKind kind, size_t event) {
  (kind == AuditKind::kDenied ? metrics_.denials : metrics_.failed_logins).Add();
  const std::lock_guard lock(mutex_);
  Bucket& bucket = buckets_[static_cast<size_t>(kind)];
  const MonoTime now = clock_.Now();
  if (kRefusalLimit.Exhausted(bucket.full_at, now) ||
      (kind == AuditKind::kLoginFailed && !AdmitFailedLogin(event, now))) {
    ++bucket.dropped;
    metrics_.audit_events_dropped.Add();
    return std::nullopt;
  }
  kRefusalLimit.Take(&bucket.full_at, now);
  return std::exchange(bucket.dropped, 0);
}

// Forgetting an event early only writes it again.
bool AuditLog::IsRepetition(std::string event) {
  const std::lock_guard lock(mutex_);
  if (clock_.Now() >= routine_until_ || routine_bytes_ > kMaxRoutineAuditBytes) {
    routine_.clear();
    routine_bytes_ = 0;
    routine_until_ = clock_.Now() + kRoutineAuditPeriod;
  }
  const auto [at, added] = routine_.insert(std::move(event));
  if (added) routine_bytes_ += at->size();
  return !added;
}

void AuditLog::Write(AuditKind kind, const RequestContext& context, std::string_view user,
                     std::string_view action, std::string_view detail) {
  const auto key = [&] {
    return StrCat(user, "\n", context.origin.address, "\n", context.listener,
                  context.origin.external ? " external\n" : "\n", action, "\n", detail);
  };
  if (kind == AuditKind::kRoutineChange) {
    if (IsRepetition(key())) return;
    kind = AuditKind::kChange;
  }
  const bool change = kind == AuditKind::kChange;
  const std::optional<uint64_t> dropped =
      change ? uint64_t{0} : AdmitRefusal(kind, std::hash<std::string>()(key()));
  if (!dropped) return;
  metrics_.audit_events.Add();
  if (!sink_) return;
  const auto write = [&](std::string text) {
    sink_({kind, EscapeText(user, kMaxUserNameBytes), EscapeText(context.origin.address),
           context.listener, EscapeText(action, kMaxAuditDetailBytes), std::move(text), *dropped,
           context.origin.external});
  };
  if (!change) return write(EscapeText(detail, kMaxAuditDetailBytes));
  const std::string escaped = EscapeText(detail, kMaxAuditedChangeBytes);
  std::string_view rest = escaped;
  write(ToValidUtf8(TakeAuditDetail(rest)));
  while (!rest.empty()) write("continued: " + ToValidUtf8(TakeAuditDetail(rest)));
}

}  // namespace varve::server
