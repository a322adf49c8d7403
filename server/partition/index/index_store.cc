#include "server/partition/index/index_store.h"

#include "common/base/error.h"
#include "server/api/broker_service.h"

namespace varve::server {

IndexStore::Opened IndexStore::Open(bool create) {
  if (closed_) return BrokerStopping();
  if (store_ != nullptr) return store_;
  if (open_ == nullptr) {
    store_ = storage::OpenMemoryStateStore(storage::NewMemoryStateDisk());
  } else {
    VARVE_ASSIGN_OR_RETURN(store_, open_(create));
    may_be_on_disk_.store(store_ != nullptr);
  }
  return store_;
}

void IndexStore::WithStore(absl::AnyInvocable<void(Opened)> use) {
  needed_.store(true);
  writer_.Post([self = shared_from_this(), use = std::move(use)]() mutable {
    use(self->Open(/*create=*/true));
  });
}

// Errors are ignored, because an index that stays behind only takes space.
void IndexStore::Drop(GroupId group) {
  if (!may_exist()) return;
  writer_.Post([self = shared_from_this(), group] {
    if (!self->may_exist()) return;
    const std::shared_ptr<storage::StateStore> store =
        self->Open(/*create=*/false).value_or(nullptr);
    if (store == nullptr || !store->FindFold(group).value_or(std::nullopt)) return;
    // After a crash, nothing would remove the index of a replica that is gone.
    if (store->DropFold(group).ok()) store->Flush().IgnoreError();
  });
}

void IndexStore::Close(Task done) {
  if (!may_exist()) return done();
  writer_.Post([self = shared_from_this(), done = std::move(done)]() mutable {
    self->closed_ = true;
    // The next start adds again what is not flushed.
    if (const auto store = std::exchange(self->store_, nullptr)) store->Flush().IgnoreError();
    done();
  });
}

void IndexStore::AwaitTurn(std::weak_ptr<const void> waiter, std::function<void(Turn)> take) {
  {
    const std::lock_guard lock(mutex_);
    waiting_.emplace_back(std::move(waiter), std::move(take));
  }
  GiveTurns();
}

void IndexStore::GiveTurns() {
  std::unique_lock lock(mutex_);
  while (!waiting_.empty() && waiting_.front().first.expired()) waiting_.pop_front();
  if (waiting_.empty() || free_turns_ == 0) return;
  --free_turns_;
  const std::function<void(Turn)> take = std::move(waiting_.front().second);
  waiting_.pop_front();
  lock.unlock();
  take(Turn(this, [self = shared_from_this()](void* /*store*/) {
    {
      const std::lock_guard returning(self->mutex_);
      ++self->free_turns_;
    }
    self->GiveTurns();
  }));
}

}  // namespace varve::server
