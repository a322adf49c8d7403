#include "server/queues/core/chunk_cache.h"

#include <algorithm>
#include <utility>

namespace varve::server::queues {

size_t ChunkCache::SizeOf(const Cached& cached) {
  constexpr size_t kNodeBytes = 160;
  return kNodeBytes + cached.value.size();
}

void ChunkCache::Add(std::string key, std::string value) {
  const auto [at, added] = chunks_.try_emplace(std::move(key), Cached{std::move(value), ++uses_});
  if (added) bytes_ += SizeOf(at->second);
}

void ChunkCache::Drop(const std::string& key) {
  const auto found = chunks_.find(key);
  if (found == chunks_.end()) return;
  bytes_ -= SizeOf(found->second);
  chunks_.erase(found);
}

std::optional<std::string_view> ChunkCache::Find(const std::string& key, size_t position,
                                                 size_t size) {
  const auto found = chunks_.find(key);
  if (found == chunks_.end()) return std::nullopt;
  if (position + size > found->second.value.size()) {
    status_.Update(BadRecord(key));
    return std::nullopt;
  }
  found->second.used = ++uses_;
  return std::string_view(found->second.value).substr(position, size);
}

const std::string* ChunkCache::Peek(const std::string& key) const {
  const auto found = chunks_.find(key);
  return found == chunks_.end() ? nullptr : &found->second.value;
}

// Evicting a quarter at a time keeps the sort rare.
void ChunkCache::Shrink() {
  if (bytes_ <= kBytes) return;
  std::vector<std::pair<uint64_t, const std::string*>> by_use;
  by_use.reserve(chunks_.size());
  for (const auto& [key, cached] : chunks_) by_use.emplace_back(cached.used, &key);
  std::sort(by_use.begin(), by_use.end());
  for (size_t i = 0; bytes_ > kBytes - kBytes / 4; ++i) Drop(*by_use[i].second);
}

void ChunkCache::Want(std::string key, size_t bytes) {
  if (missing_.contains(key)) status_.Update(BadRecord(key));
  if (wanted_bytes_ >= kBytes || chunks_.contains(key) || IsUnreadable(key)) return;
  if (wanted_.insert(std::move(key)).second) wanted_bytes_ += bytes + Step::kRecordBytes;
}

std::vector<std::string> ChunkCache::TakeWanted() {
  std::vector<std::string> keys;
  for (const std::string& key : std::exchange(wanted_, {}))
    if (!chunks_.contains(key)) keys.push_back(key);
  wanted_bytes_ = 0;
  return keys;
}

void ChunkCache::AddFetched(FetchedChunks fetched, int64_t now_ms) {
  for (Row& row : fetched.found) Add(std::move(row.key), std::move(row.value));
  missing_ = {fetched.missing.begin(), fetched.missing.end()};
  // The keys must be forgotten by the time that their messages are due again.
  if (unreadable_.empty()) forget_unreadable_ms_ = now_ms + kUnreadableRetryMs / 2;
  unreadable_.insert(fetched.unreadable.begin(), fetched.unreadable.end());
  unreadable_.insert(fetched.lost.begin(), fetched.lost.end());
  lost_.insert(fetched.lost.begin(), fetched.lost.end());
}

void ChunkCache::ForgetUnreadable(int64_t now_ms) {
  if (now_ms < forget_unreadable_ms_) return;
  unreadable_.clear();
  lost_.clear();
}

}  // namespace varve::server::queues
