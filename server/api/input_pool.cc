#include "server/api/input_pool.h"

#include <algorithm>

namespace varve::server {
namespace {

// One read of a connection that has no grant, while the pool has plenty of room.
constexpr size_t kAmpleReadBytes = 256 * limits::kKiB;
// Covers the framing around announced bytes.
constexpr size_t kFramingSlackBytes = 8 * limits::kKiB;

}  // namespace

size_t InputPool::Update(Account& account, const InputLevel& level) {
  const size_t held = level.held();
  const bool small = held < kGuaranteedInputBytes;
  size_t unasked = small ? kGuaranteedInputBytes - held + kFramingSlackBytes : 0;
  if (used() < size_ / 2) unasked = kAmpleReadBytes;
  if (small && !account.counted_) return unasked;
  account.counted_ = !small;

  const std::lock_guard lock(mutex_);
  const size_t before = UsedWithoutTurn();
  Record(account, level);
  const bool asks = !small && level.missing > 0;
  if (!asks || turn_ == &account || account.granted_ > held || Grant(account))
    StopWaiting(account);
  else if (!account.waiting_)
    account.waiting_ = waiting_.insert(waiting_.end(), &account);
  if (UsedWithoutTurn() < before) ServeWaiting();
  PassTurn();
  if (!asks) return unasked;
  if (turn_ != &account) return account.granted_ - std::min(account.granted_, held);
  const bool ending = level.finished != level_before_turn_.finished && level.complete > 0;
  return ending ? 0 : std::min(level.missing + kFramingSlackBytes, limits::kMiB);
}

void InputPool::Record(Account& account, const InputLevel& level) {
  // A gRPC connection may log in after it has first needed memory.
  if (account.tenant_ && account.claim_ == 0 && (*account.tenant_)->first.starts_with(':') &&
      (*account.tenant_)->first != account.tenant_name()) {
    if (--(*account.tenant_)->second.accounts == 0) tenants_.erase(*account.tenant_);
    account.tenant_.reset();
  }
  if (!account.tenant_) {
    account.tenant_ = tenants_.try_emplace(account.tenant_name()).first;
    ++(*account.tenant_)->second.accounts;
  }
  const size_t held = level.held();
  const bool small = held < kGuaranteedInputBytes;
  if (account.claim_ > 0 && level.finished != account.level_.finished &&
      level.unfinished < account.level_.unfinished)
    account.proven_ = true;
  account.level_ = level;
  account.granted_ = small || level.missing == 0
                         ? 0
                         : std::min(account.granted_, held + level.missing + kFramingSlackBytes);
  Recount(account);
  if (turn_ != &account) return;
  const bool repaid =
      level.finished != level_before_turn_.finished && held <= level_before_turn_.held();
  if (small || repaid) turn_ = nullptr;
}

void InputPool::Recount(Account& account) {
  const size_t held = account.level_.held();
  const size_t claim = held < kGuaranteedInputBytes
                           ? 0
                           : std::max(held, account.granted_) - kGuaranteedInputBytes + 1;
  used_.store(used() - account.claim_ + claim, std::memory_order_relaxed);
  Tenant& tenant = (*account.tenant_)->second;
  tenant.claim = tenant.claim - account.claim_ + claim;
  account.claim_ = claim;
}

size_t InputPool::UsedWithoutTurn() const {
  return used() - (turn_ != nullptr ? turn_->claim_ : 0);
}

bool InputPool::Grant(Account& account) {
  const size_t held = account.level_.held();
  const size_t rest = account.level_.missing + kFramingSlackBytes;
  const size_t taken = UsedWithoutTurn();
  size_t bytes = std::min({rest, held, limits::kMiB});
  if (taken + bytes > size_ / 2) {
    const bool light = (*account.tenant_)->second.claim < size_ / 8;
    const size_t ceiling = size_ / 8 * (light ? 8 : account.proven_ ? 7 : 6);
    if (taken + 2 * rest > ceiling) return false;
    bytes = rest;
  }
  account.granted_ = held + bytes;
  Recount(account);
  return true;
}

void InputPool::StopWaiting(Account& account) {
  if (account.waiting_) waiting_.erase(*account.waiting_);
  account.waiting_.reset();
}

void InputPool::ServeWaiting() {
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    Account& account = **next++;
    if (!Grant(account)) continue;
    StopWaiting(account);
    account.wake();
  }
}

// A tenant's turns alternate between its oldest request, so that none starves, and its most
// promising one, which then need not wait for a long line of stalled connections.
void InputPool::PassTurn() {
  if (turn_ != nullptr || waiting_.empty()) return;
  Account* best = waiting_.front();
  for (Account* account : waiting_) {
    const Tenant& tenant = (*account->tenant_)->second;
    if (account->tenant_ == best->tenant_
            ? !tenant.oldest_next && (account->proven_ || !best->proven_)
            : tenant.last_turn < (*best->tenant_)->second.last_turn)
      best = account;
  }
  Tenant& tenant = (*best->tenant_)->second;
  tenant.last_turn = ++turns_;
  tenant.oldest_next = !tenant.oldest_next;
  turn_ = best;
  level_before_turn_ = best->level_;
  StopWaiting(*best);
  best->wake();
}

InputPool::Standing InputPool::StandingOf(const Account& account) {
  if (!account.counted_) return {};
  const std::lock_guard lock(mutex_);
  if (account.waiting_) return {};
  return {.reads = true, .others_wait = !waiting_.empty(), .turn = turn_ == &account ? turns_ : 0};
}

void InputPool::EndTurn(const Account& account) {
  const std::lock_guard lock(mutex_);
  if (turn_ != &account || used() > 2 * size_) return;
  turn_ = nullptr;
  PassTurn();
}

void InputPool::Leave(Account& account) {
  Update(account, {});
  const std::lock_guard lock(mutex_);
  if (account.tenant_ && --(*account.tenant_)->second.accounts == 0)
    tenants_.erase(*account.tenant_);
  account.tenant_.reset();
}

}  // namespace varve::server
