#include "server/queues/service/credit_planner.h"

#include <algorithm>

#include "common/base/limits.h"

namespace varve::server::queueing {
namespace {

// What may be on its way to one consumer. A consumer with any byte credit gets a whole message.
constexpr int64_t kMaxMessageCredit = 2'000;
constexpr int64_t kMinByteCredit = 4 * limits::kKiB;
// Each delivery can change the credit of every consumer of the channel, so withdrawals are paced.
constexpr Nanos kPausePerWithdrawal = kMillisecond;

// While a consumer has much credit, it is topped up in large steps.
bool MayTopUp(int64_t credit) { return credit <= kMaxMessageCredit / 2; }

}  // namespace

void CreditPlanner::Add(uint64_t consumer, uint32_t limit, bool acknowledges) {
  accounts_[consumer] = {.limit = acknowledges ? limit : 0, .acknowledges = acknowledges};
  if (acknowledges) ++acknowledging_;
}

void CreditPlanner::Stop(uint64_t consumer) {
  if (const auto known = accounts_.find(consumer); known != accounts_.end())
    known->second.stopped = true;
}

void CreditPlanner::Remove(uint64_t consumer) {
  const auto removed = accounts_.extract(consumer);
  if (removed && removed.mapped().acknowledges) --acknowledging_;
}

bool CreditPlanner::OnDelivery(uint64_t consumer, size_t bytes) {
  Account& account = accounts_.at(consumer);
  --account.credit;
  account.byte_credit -= static_cast<int64_t>(bytes);
  if (account.returning > 0) return false;
  if (!account.acknowledges) return true;
  if (shared_.count != 0 && unsettled_ >= shared_.count) return false;
  if (account.limit != 0 && !shared_.replaces_own && account.unsettled >= account.limit)
    return false;
  ++account.unsettled;
  ++unsettled_;
  return true;
}

void CreditPlanner::OnSettled(uint64_t consumer) {
  --unsettled_;
  if (const auto known = accounts_.find(consumer); known != accounts_.end())
    --known->second.unsettled;
}

void CreditPlanner::EndReturn(uint64_t consumer) {
  if (const auto known = accounts_.find(consumer); known != accounts_.end())
    --known->second.returning;
}

void CreditPlanner::OnNotice(const state::v1::QueueConsumerNotice& notice) {
  const auto known = accounts_.find(notice.consumer());
  if (known == accounts_.end()) return;
  Account& account = known->second;
  account.ready = notice.kind() == state::v1::QueueConsumerNotice::READY;
  account.credit -= notice.unused_credit();
  if (!account.ready && account.overlaps) account.drains = false;
}

void CreditPlanner::OnCreditReset(uint64_t consumer) {
  const auto known = accounts_.find(consumer);
  if (known == accounts_.end()) return;
  Account& account = known->second;
  account.credit = account.byte_credit = 0;
  account.drains = account.overlaps = account.ready = false;
}

bool CreditPlanner::Shares(const Account& account) const {
  return account.acknowledges && shared_.count != 0 && acknowledging_ > 1;
}

bool CreditPlanner::Reserves(const Account& account) const {
  return Shares(account) && account.ready;
}

int64_t CreditPlanner::Room(const Account& account) const {
  if (account.stopped || account.returning > 0) return 0;
  if (account.limit == 0 || shared_.replaces_own) return kMaxMessageCredit;
  return std::clamp<int64_t>(account.limit - account.unsettled, 0, kMaxMessageCredit);
}

int64_t CreditPlanner::PlanReserved() {
  const auto is_hungry = [this](const Account& account) {
    return Reserves(account) && account.ready && MayTopUp(account.planned) &&
           account.planned < Room(account);
  };
  int64_t free = shared_.count - unsettled_;
  int64_t hungry = 0;
  for (auto& [id, account] : accounts_) {
    account.planned = account.returning > 0 ? 0 : std::max<int64_t>(account.credit, 0);
    if (Reserves(account)) free -= account.planned;
    if (is_hungry(account)) ++hungry;
  }
  for (auto next = accounts_.upper_bound(last_served_); free > 0 && hungry > 0; ++next) {
    if (next == accounts_.end()) next = accounts_.begin();
    Account& account = next->second;
    if (!is_hungry(account)) continue;
    const int64_t share = std::min((free + hungry - 1) / hungry, Room(account) - account.planned);
    account.planned += share;
    free -= share;
    --hungry;
    last_served_ = next->first;
  }
  return std::max<int64_t>(free, 0);
}

void CreditPlanner::PlanStanding(int64_t spare, MonoTime now) {
  const bool paced = now < next_withdrawal_;
  next_plan_.reset();
  for (auto& [id, account] : accounts_) {
    if (Reserves(account) || account.stopped) continue;
    const bool limited = account.acknowledges && shared_.count != 0;
    const int64_t most = limited ? std::min(Room(account), spare) : Room(account);
    if (account.planned <= most) {
      if (MayTopUp(account.planned)) account.planned = most;
    } else if (paced) {
      next_plan_ = next_withdrawal_;
    } else {
      account.planned = most;
      next_withdrawal_ = std::max(next_withdrawal_, now) + kPausePerWithdrawal;
    }
  }
}

std::optional<state::v1::QueueCredit> CreditPlanner::Grant(Account& account, int64_t byte_window) {
  const int64_t messages = account.planned - account.credit;
  const int64_t bytes =
      account.byte_credit > byte_window / 2 ? 0 : byte_window - account.byte_credit;
  const bool drains = Reserves(account);
  const bool overlaps = Shares(account);
  if (account.stopped ||
      (messages == 0 && bytes == 0 && drains == account.drains && overlaps == account.overlaps))
    return std::nullopt;
  account.credit = account.planned;
  account.byte_credit += bytes;
  account.drains = drains;
  account.overlaps = overlaps;
  state::v1::QueueCredit credit;
  credit.set_messages(static_cast<uint32_t>(std::max<int64_t>(messages, 0)));
  credit.set_withdrawn(static_cast<uint32_t>(std::max<int64_t>(-messages, 0)));
  credit.set_bytes(bytes);
  credit.set_drain(drains);
  credit.set_overlaps(overlaps);
  return credit;
}

std::vector<state::v1::QueueCredit> CreditPlanner::Plan(MonoTime now, size_t channel_bytes) {
  PlanStanding(PlanReserved(), now);
  const int64_t byte_window =
      std::max(kMinByteCredit,
               static_cast<int64_t>(channel_bytes) / std::max<int64_t>(1, std::ssize(accounts_)));
  std::vector<state::v1::QueueCredit> plan;
  for (auto& [id, account] : accounts_)
    if (std::optional<state::v1::QueueCredit> credit = Grant(account, byte_window))
      plan.emplace_back(*std::move(credit)).set_consumer(id);
  return plan;
}

}  // namespace varve::server::queueing
