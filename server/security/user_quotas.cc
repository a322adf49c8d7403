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
// A read that finds nothing makes no charge, and must not hold the others up for long.
constexpr Nanos kQuotaTurn = 50 * kMillisecond;

// The default quota does not bind super users, so that it cannot lock the administrator out.
bool HasDefaultQuota(const SecurityData& data, const Identity& identity) {
  const UserValue* user = data.FindUser(identity.user);
  return user == nullptr || !user->super_user();
}

// Brokers of 0.7.0 exempt a client that has every right among users who have not.
bool DefaultBindsAnonymous(const AccessRules& rules) {
  return !rules.awaits_upgrade || rules.mode == AuthenticationMode::kOff || rules.anonymous_acls;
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

UserQuotas::Limit UserQuotas::LimitOf(const Identity& identity, std::string_view client_id,
                                      Traffic traffic) const {
  if (identity.method == LoginMethod::kInternal) return {};
  return store_.Read([&](const SecurityData& data) -> Limit {
    if (data.quotas.empty()) return {};
    const bool anonymous = identity.method == LoginMethod::kAnonymous;
    const std::string_view user = PrincipalOfUser(identity.user);
    const bool has_default = anonymous
                                 ? DefaultBindsAnonymous(store_.rules()) || identity.held_to_acls
                                 : HasDefaultQuota(data, identity);
    const std::string_view id = client_id.empty() ? kWildcard : client_id;
    constexpr std::string_view kAbsent;
    // This order is Kafka's precedence.
    for (const std::string_view user_part : {user, kWildcard, kAbsent}) {
      if (user_part == kWildcard && !has_default) continue;
      for (const std::string_view id_part : {id, kWildcard, kAbsent}) {
        const auto found = data.quotas.find(QuotaEntity{user_part, id_part}.Key());
        if (found == data.quotas.end()) continue;
        const uint64_t rate = traffic != Traffic::kConsume
                                  ? found->second.produce_bytes_per_second()
                                  : found->second.consume_bytes_per_second();
        if (rate == 0) continue;
        return {rate,
                {user_part.empty() ? kAbsent : user, id_part.empty() ? kAbsent : id},
                id_part == kWildcard};
      }
    }
    return {};
  });
}

uint64_t UserQuotas::Rate(const Identity& identity, std::string_view client_id,
                          Traffic traffic) const {
  return LimitOf(identity, client_id, traffic).rate;
}

// A meter with full savings equals a new one, so dropping it forgives nothing.
void UserQuotas::DropUnused(MonoTime now) {
  if (now < next_drop_) return;
  next_drop_ = now + kSecond;
  std::erase_if(meters_, [now](const auto& entry) {
    return entry.first.first != Traffic::kProduceAhead &&
           entry.second.paid_at <= now - kQuotaSavings;
  });
  std::erase_if(meters_, [this](const auto& entry) {
    return entry.first.first == Traffic::kProduceAhead &&
           !meters_.contains({Traffic::kProduce, entry.first.second});
  });
  std::erase_if(connections_, [](const auto& entry) { return entry.second->load() == 0; });
}

// The entry under Traffic::kProduce counts all produced bytes. Once a producer has run ahead, an
// entry under Traffic::kProduceAhead holds the part of that debt for which the other producers
// wait.
UserQuotas::Meter& UserQuotas::MeterOf(const Limit& limit, Traffic traffic, MonoTime now) {
  DropUnused(now);
  std::pair key(traffic == Traffic::kProduceAhead ? Traffic::kProduce : traffic, limit.payer.Key());
  if (limit.for_any_client_id && meters_.size() >= kMaxMeters && !meters_.contains(key))
    key.second = QuotaEntity{limit.payer.user, kWildcard}.Key();
  Meter& meter = meters_[key];
  // A new quota forgives the debt, so raising one helps at once.
  if (meter.rate != limit.rate) {
    meter = {limit.rate, now - kQuotaSavings, now};
    if (traffic != Traffic::kConsume) meters_.erase({Traffic::kProduceAhead, key.second});
  }
  if (traffic != Traffic::kProduce) return meter;
  const auto part = meters_.find({Traffic::kProduceAhead, key.second});
  return part != meters_.end() ? part->second : meter;
}

Nanos UserQuotas::TakeTurn(const Identity& identity, std::string_view client_id, Traffic traffic,
                           MonoTime since) {
  const Limit limit = LimitOf(identity, client_id, traffic);
  if (limit.rate == 0) return 0;
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  Meter& meter = MeterOf(limit, traffic, now);
  // Turns must not keep a client below its quota, so they end when its savings are full.
  if (now - meter.paid_at >= kQuotaSavings) return 0;
  const bool is_next = now >= meter.next_kept_until || since <= meter.next_since;
  if (is_next) {
    meter.next_since = since;
    meter.next_kept_until = now + kQuotaRecheck + 2 * kQuotaTurn;
  }
  if (const Nanos wait = std::max(meter.paid_at, meter.turn_ends) - now; wait > 0) return wait;
  if (!is_next) return kQuotaTurn;
  meter.next_kept_until = now;
  meter.turn_ends = now + kQuotaTurn;
  return 0;
}

Nanos UserQuotas::Charge(const Identity& identity, std::string_view client_id, Traffic traffic,
                         size_t bytes) {
  const Limit limit = LimitOf(identity, client_id, traffic);
  if (limit.rate == 0) return 0;
  const double seconds = static_cast<double>(bytes) / static_cast<double>(limit.rate);
  const auto cost = static_cast<Nanos>(std::min<double>(seconds * kSecond, kMaxQuotaDebt));
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  Meter& meter = MeterOf(limit, traffic, now);
  if (bytes > 0) meter.turn_ends = now;
  const auto paid_after = [now](const Meter& before, Nanos added) {
    return std::min(std::max(before.paid_at, now - kQuotaSavings) + added, now + kMaxQuotaDebt);
  };
  Meter& whole = traffic == Traffic::kProduce ? MeterOf(limit, Traffic::kProduceAhead, now) : meter;
  if (traffic == Traffic::kProduceAhead && bytes > 0 && paid_after(whole, cost) > now &&
      meters_.contains({Traffic::kProduce, limit.payer.Key()}))
    meters_.try_emplace({Traffic::kProduceAhead, limit.payer.Key()}, whole);
  whole.paid_at = paid_after(whole, cost);
  if (&meter != &whole) meter.paid_at = std::min(paid_after(meter, 2 * cost), whole.paid_at);
  const Nanos delay = std::max<Nanos>(meter.paid_at - now, 0);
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
  if (identity.method == LoginMethod::kAnonymous || identity.method == LoginMethod::kInternal)
    return std::unique_ptr<Registration>();
  const uint64_t limit = store_.Read([&](const SecurityData& data) {
    return data.EffectiveQuota(identity.user, HasDefaultQuota(data, identity)).connections;
  });
  {
    const std::lock_guard lock(mutex_);
    DropUnused(clock_.Now());
    auto& count = connections_[identity.user];
    if (count == nullptr) count = std::make_shared<std::atomic<uint64_t>>(0);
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
