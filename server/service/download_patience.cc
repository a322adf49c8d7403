#include "server/service/download_patience.h"

namespace varve::server {

bool DownloadPatience::BeginRead(Task give_up) {
  const std::lock_guard lock(mutex_);
  if (expired_) return false;
  give_up_ = std::move(give_up);
  if (local_.empty()) return true;
  Executor& shard = host_.ShardOf(local_.front().front().group);
  auto watch = [self = shared_from_this(), local = std::exchange(local_, {})]() mutable {
    self->wait_->Begin(std::move(local), self->until_, [self] { self->Expire(); });
  };
  shard.RunAt(clock_.Now() + kGrace, std::move(watch));
  return true;
}

bool DownloadPatience::EndRead() {
  const std::lock_guard lock(mutex_);
  return std::exchange(give_up_, nullptr) != nullptr;
}

void DownloadPatience::Expire() {
  std::unique_lock lock(mutex_);
  expired_ = true;
  Task give_up = std::exchange(give_up_, nullptr);
  lock.unlock();
  if (give_up) give_up();
}

}  // namespace varve::server
