#include "server/queues/service/credit_planner.h"

#include <algorithm>
#include <limits>

#include "common/base/limits.h"

namespace varve::server::queueing {
namespace {

// What may be on its way to one consumer. A consumer with any byte credit gets a whole message.
constexpr uint32_t kMaxMessageCredit = 2'000;
constexpr int64_t kMinByteCredit = 4 * limits::kKiB;

}  // namespace

void CreditPlanner::Add(uint64_t consumer, uint32_t limit, bool acknowledges) {
  accounts_[consumer] = {.limit = acknowledges ? limit : 0, .acknowledges = acknowledges};
}

void CreditPlanner::Stop(uint64_t consumer) {
  if (const auto known = accounts_.find(consumer); known != accounts_.end())
    known->second.stopped = true;
}

void CreditPlanner::Remove(uint64_t consumer) { accounts_.erase(consumer); }

bool CreditPlanner::OnDelivery(uint64_t consumer, size_t bytes) {
  Account& account = accounts_.at(consumer);
  account.credit -= std::min(account.credit, 1U);
  account.byte_credit -= static_cast<int64_t>(bytes);
  if (!account.acknowledges) return true;
  if (shared_limit_ != 0 && unsettled_ >= shared_limit_) return false;
  ++account.unsettled;
  ++unsettled_;
  return true;
}

void CreditPlanner::OnSettled(uint64_t consumer) {
  --unsettled_;
  if (const auto known = accounts_.find(consumer); known != accounts_.end())
    --known->second.unsettled;
}

void CreditPlanner::OnNotice(const state::v1::QueueConsumerNotice& notice) {
  const auto known = accounts_.find(notice.consumer());
  if (known == accounts_.end()) return;
  Account& account = known->second;
  account.ready = notice.kind() == state::v1::QueueConsumerNotice::READY;
  account.credit -= std::min(account.credit, notice.unused_credit());
}

void CreditPlanner::OnCreditReset(uint64_t consumer) {
  const auto known = accounts_.find(consumer);
  if (known == accounts_.end()) return;
  Account& account = known->second;
  account.credit = 0;
  account.byte_credit = 0;
  account.drains = false;
  account.ready = true;
}

// While a consumer has much credit, it is topped up in large steps.
uint32_t CreditPlanner::Wanted(const Account& account) {
  if (account.stopped || account.credit > kMaxMessageCredit / 2) return 0;
  const uint32_t most = kMaxMessageCredit - account.credit;
  if (account.limit == 0) return most;
  return std::min(most,
                  account.limit - std::min(account.limit, account.unsettled + account.credit));
}

std::vector<state::v1::QueueCredit> CreditPlanner::Plan(size_t channel_bytes) {
  uint64_t used = unsettled_;
  uint64_t sharing = 0;
  uint64_t hungry = 0;
  for (const auto& [id, account] : accounts_) {
    if (!account.acknowledges) continue;
    used += account.credit;
    ++sharing;
    hungry += account.ready && Wanted(account) > 0 ? 1 : 0;
  }
  const bool draining = shared_limit_ != 0 && sharing > 1;
  uint64_t free = shared_limit_ == 0 ? std::numeric_limits<uint64_t>::max()
                                     : shared_limit_ - std::min<uint64_t>(shared_limit_, used);
  const uint64_t share =
      draining ? std::max<uint64_t>(1, free / std::max<uint64_t>(1, hungry)) : free;
  const int64_t byte_window =
      std::max(kMinByteCredit,
               static_cast<int64_t>(channel_bytes) / std::max<int64_t>(1, std::ssize(accounts_)));
  std::vector<state::v1::QueueCredit> plan;
  auto next = accounts_.upper_bound(last_served_);
  for (size_t i = 0; i < accounts_.size(); ++i, ++next) {
    if (next == accounts_.end()) next = accounts_.begin();
    Account& account = next->second;
    const bool drains = draining && account.acknowledges;
    uint64_t messages = drains && !account.ready ? 0 : Wanted(account);
    if (account.acknowledges && shared_limit_ != 0) {
      messages = std::min({messages, share, free});
      free -= messages;
      if (messages > 0) last_served_ = next->first;
    }
    const int64_t bytes =
        account.byte_credit > byte_window / 2 ? 0 : byte_window - account.byte_credit;
    if (account.stopped || (messages == 0 && bytes == 0 && drains == account.drains)) continue;
    account.credit += static_cast<uint32_t>(messages);
    account.byte_credit += bytes;
    account.drains = drains;
    state::v1::QueueCredit& credit = plan.emplace_back();
    credit.set_consumer(next->first);
    credit.set_messages(static_cast<uint32_t>(messages));
    credit.set_bytes(bytes);
    credit.set_drain(drains);
  }
  return plan;
}

}  // namespace varve::server::queueing
