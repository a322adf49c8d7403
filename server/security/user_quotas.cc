#include "server/security/user_quotas.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr Nanos kQuotaSavings = kSecond;
// Bounds the arithmetic, and the effect of one large request under a tiny quota.
constexpr Nanos kMaxQuotaDebt = 3600 * kSecond;

bool HasQuotas(const Identity& identity) {
  return identity.method != LoginMethod::kAnonymous && identity.method != LoginMethod::kInternal;
}

}  // namespace

class UserQuotas::Connection final : public Registration {
 public:
  explicit Connection(std::shared_ptr<std::atomic<uint64_t>> count) : count_(std::move(count)) {
    count_->fetch_add(1);
  }
  ~Connection() override { count_->fetch_sub(1); }

 private:
  const std::shared_ptr<std::atomic<uint64_t>> count_;
};

// The default quota does not bind super users, so that it cannot lock the administrator out.
Quota UserQuotas::QuotaOf(const Identity& identity) const {
  if (!HasQuotas(identity)) return {};
  return store_.Read([&](const SecurityData& data) {
    if (data.quotas.empty()) return Quota{};
    const UserValue* user = data.FindUser(identity.user);
    return data.EffectiveQuota(identity.user, user == nullptr || !user->super_user());
  });
}

uint64_t UserQuotas::Rate(const Identity& identity, Traffic traffic) const {
  const Quota quota = QuotaOf(identity);
  return traffic == Traffic::kProduce ? quota.produce_bytes_per_second
                                      : quota.consume_bytes_per_second;
}

UserQuotas::Usage& UserQuotas::UsageOf(const std::string& user) {
  if (usage_.size() >= 2 * kMaxUsers && !usage_.contains(user)) {
    store_.Read([this](const SecurityData& data) {
      std::erase_if(usage_, [&](const auto& entry) { return !data.users.contains(entry.first); });
    });
  }
  return usage_[user];
}

Nanos UserQuotas::Charge(const Identity& identity, Traffic traffic, size_t bytes) {
  const uint64_t rate = Rate(identity, traffic);
  if (rate == 0) return 0;
  const double seconds = static_cast<double>(bytes) / static_cast<double>(rate);
  const auto cost = static_cast<Nanos>(std::min<double>(seconds * kSecond, kMaxQuotaDebt));
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  Usage::Meter& meter = UsageOf(identity.user).meters[static_cast<size_t>(traffic)];
  // A new quota forgives the debt, so raising one helps at once.
  if (meter.rate != rate) meter = {rate, now - kQuotaSavings};
  meter.paid_at =
      std::min(std::max(meter.paid_at, now - kQuotaSavings) + cost, now + kMaxQuotaDebt);
  const Nanos delay = std::clamp<Nanos>(meter.paid_at - now, 0, kMaxThrottle);
  if (delay > 0 && bytes > 0) {
    metrics_.throttled_requests.Add();
    metrics_.throttle_milliseconds.Add(static_cast<uint64_t>(delay / kMillisecond));
  }
  return delay;
}

// Connections are counted without a quota too, because one may be set while they are open.
absl::StatusOr<std::unique_ptr<Registration>> UserQuotas::OpenConnection(
    const RequestContext& connection) {
  const Identity& identity = connection.identity;
  if (!HasQuotas(identity)) return std::unique_ptr<Registration>();
  const uint64_t limit = QuotaOf(identity).connections;
  {
    const std::lock_guard lock(mutex_);
    const auto& count = UsageOf(identity.user).connections;
    if (limit == 0 || count->load() < limit)
      return std::unique_ptr<Registration>(std::make_unique<Connection>(count));
  }
  metrics_.refused_connections.Add();
  absl::Status refused =
      MakeError(Reason::QUOTA_EXCEEDED, "user ", QuoteText(identity.user),
                " has reached its quota of ", limit, " connections to this broker");
  audit_.Write(AuditKind::kDenied, connection, identity.user, "connect", MessageOf(refused));
  return refused;
}

}  // namespace varve::server
