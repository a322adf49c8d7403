// TransactionCore: idle transactional ids, which stay in the store until they are used or expire.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/transactions/transaction_core.h"

namespace varve::server {
namespace {

constexpr Nanos kIdExpiryInterval = 3'600 * kSecond;
// One step of a pass reads about 1,000 ids.
constexpr size_t kIdExpiryStepBytes = 256 * limits::kKiB;
constexpr size_t kStoredIdBytes = 200;
constexpr Nanos kIdExpiryPause = 20 * kMillisecond;

std::string KeyOfTransactionalId(const std::string& id) {
  return EncodeTransactionKey({.type = TransactionEntity::kTransactionalId, .id = id});
}

void ScanStoredIds(storage::AppliedState& stored, const std::string& after,
                   absl::FunctionRef<bool(const std::string&, const TransactionalId&)> visit) {
  stored.Scan(KeyOfTransactionalId(after) + '\0',
              storage::FirstKeyOf(TransactionEntity::kEnlistment),
              [&](std::string_view key, std::string_view value) {
                const auto name = DecodeTransactionKey(key);
                const auto known = ReadTransactionalIdValue(value);
                return stored.Check(name.status()) && stored.Check(known.status()) &&
                       visit(name->id, *known);
              });
}

}  // namespace

// An enlistment names only a producer id and epoch, so its owner has to be searched for.
absl::Status TransactionCore::Attach(std::shared_ptr<storage::AppliedState> stored) {
  stored_ = std::move(stored);
  stored_->Scan(storage::FirstKeyOf(TransactionEntity::kEnlistment), storage::kAfterAllKeys,
                [this](std::string_view key, std::string_view value) {
                  return stored_->Check(Load(key, value));
                });
  std::set<ProducerPair> wanted;
  for (const auto& [enlistment, since] : loaded_) wanted.insert(enlistment.first);
  ScanStoredIds(*stored_, "", [&](const std::string& id, const TransactionalId& known) {
    size_t owned = wanted.erase(known.pair);
    if (!known.decided.empty()) owned += wanted.erase(known.decided.back().pair);
    if (owned > 0) ids_.emplace(id, known);
    return !wanted.empty();
  });
  return read_failure();
}

// An id that has changed and is not in memory was deleted, though the store still has it.
std::map<std::string, TransactionalId>::iterator TransactionCore::LookUp(const std::string& id) {
  const auto at = ids_.find(id);
  if (at != ids_.end() || stored_ == nullptr || changed_.contains(id)) return at;
  const std::optional<std::string> value = stored_->Get(KeyOfTransactionalId(id));
  if (!value) return at;
  absl::StatusOr<TransactionalId> known = ReadTransactionalIdValue(*value);
  return stored_->Check(known.status()) ? ids_.emplace(id, *std::move(known)).first : at;
}

const TransactionalId* TransactionCore::Find(const std::string& id) {
  const auto at = LookUp(id);
  return at == ids_.end() ? nullptr : &at->second;
}

void TransactionCore::ForEachId(
    const std::string& after,
    absl::FunctionRef<bool(const std::string&, const TransactionalId&)> visit) const {
  bool more = true;
  auto next = ids_.upper_bound(after);
  if (stored_ != nullptr) {
    ScanStoredIds(*stored_, after, [&](const std::string& id, const TransactionalId& known) {
      for (; more && next != ids_.end() && next->first <= id; ++next)
        more = visit(next->first, next->second);
      if (more && !ids_.contains(id) && !changed_.contains(id)) more = visit(id, known);
      return more;
    });
  }
  for (; more && next != ids_.end(); ++next) more = visit(next->first, next->second);
}

void TransactionCore::UnloadIdle() {
  if (stored_ == nullptr || ids_.size() <= kCachedTransactionalIds) return;
  std::erase_if(ids_, [this](const Named& named) {
    return named.second.idle() && !changed_.contains(named.first);
  });
}

void TransactionCore::ExpireIdle(const TransactionTimes& times, Nanos expiration,
                                 absl::FunctionRef<bool()> clock_is_trusted) {
  if (times.now < next_expiry_) return;
  next_expiry_ = times.now + std::min(expiration, kIdExpiryInterval);
  const std::string after = std::exchange(expired_through_, std::nullopt).value_or("");
  if (!clock_is_trusted()) return;
  std::vector<std::string> expired;
  size_t bytes = 0;
  ForEachId(after, [&](const std::string& id, const TransactionalId& known) {
    if (known.idle() && times.wall - known.changed >= expiration / kMillisecond)
      expired.push_back(id);
    bytes += kStoredIdBytes + id.size();
    if (bytes >= kIdExpiryStepBytes) expired_through_ = id;
    return !expiring();
  });
  if (expiring()) next_expiry_ = times.now + kIdExpiryPause;
  for (const std::string& id : expired) {
    ids_.erase(id);
    changed_[id];
  }
}

}  // namespace varve::server
