#include "server/object_storage/archive/download_cache.h"

#include <algorithm>
#include <iterator>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

constexpr size_t kMostSpeculativeDownloads = 64;
constexpr size_t kMostDownloadsWaitingForRoom = 10'000;
// The memory of an item besides its content.
constexpr size_t kCacheItemBytes = 768;
// A reader that has not come back for this long may never do so.
constexpr Nanos kDownloadIdleAfter = 5 * kSecond;

absl::StatusOr<DownloadedRef> DecodeDownload(const Download& download,
                                             absl::StatusOr<ObjectPart> part) {
  if (!part.ok() && !absl::IsNotFound(part.status()))
    return MakeErrorText(Reason::OFFSET_NOT_AVAILABLE, MessageOf(part.status()));
  VARVE_ASSIGN_OR_RETURN(SharedBytes bytes,
                         WholeRangeOf(download.key, download.range.length, std::move(part)));
  auto out = std::make_shared<Downloaded>();
  out->position = download.range.position;
  const auto decode = [&]() -> absl::Status {
    if (!download.row) {
      out->frames = std::move(bytes);
    } else if (download.row->level == 0) {
      VARVE_ASSIGN_OR_RETURN(out->index, DecodeSegmentIndex(*download.row, bytes.view()));
    } else {
      VARVE_ASSIGN_OR_RETURN(out->rows, DecodeArchivePage(*download.row, bytes.view()));
    }
    return absl::OkStatus();
  };
  VARVE_RETURN_IF_ERROR(AboutObject(download.key, decode()));
  return DownloadedRef(std::move(out));
}

}  // namespace

DownloadCache::Items::iterator DownloadCache::Find(const std::string& key, uint64_t position) {
  auto at = items_.upper_bound({key, position});
  if (at == items_.begin()) return items_.end();
  --at;
  const bool holds = at->first.first == key && position < at->first.second + at->second.bytes;
  return holds ? at : items_.end();
}

void DownloadCache::Get(Download download, Reply<DownloadedRef> reply) {
  const auto at = FindOrBegin(download);
  if (at != items_.end() && at->second.content != nullptr) {
    at->second.used_at = parts_.clock.Now();
    order_.splice(order_.end(), order_, at->second.in_order);
    return reply(at->second.content);
  }
  if (silent_ || (at != items_.end() && at->second.overdue)) return reply(Silence());
  if (at != items_.end()) {
    if (at->second.waiters.empty()) at->second.awaited_since = parts_.clock.Now();
    at->second.waiters.push_back(std::move(reply));
  } else if (download.speculative) {
    return reply(MakeError(Reason::CANCELLED, "there is no memory to read ahead"));
  } else if (waiting_for_room_.size() < kMostDownloadsWaitingForRoom) {
    waiting_for_room_.push_back({std::move(download), std::move(reply), parts_.clock.Now()});
  } else {
    return reply(MakeError(Reason::OVERLOADED, kMostDownloadsWaitingForRoom,
                           " reads wait for the object store"));
  }
  if (!patience_.armed()) patience_.Arm(kPatience, [this] { GiveUpWaiting(); });
}

std::optional<uint64_t> DownloadCache::Prefetch(Download download) {
  download.speculative = true;
  const auto at = FindOrBegin(download);
  if (at == items_.end()) return std::nullopt;
  return at->first.second + at->second.bytes;
}

DownloadCache::Items::iterator DownloadCache::FindOrBegin(const Download& download) {
  if (const auto at = Find(download.key, download.range.position); at != items_.end()) {
    at->second.wanted_since_sweep = true;
    return at;
  }
  if (!MakeRoom(download.range.length + kCacheItemBytes, download.speculative)) return items_.end();
  const auto at = items_.try_emplace({download.key, download.range.position}).first;
  at->second.bytes = download.range.length;
  bytes_ += download.range.length + kCacheItemBytes;
  parts_.metrics.cached_bytes.store(bytes_);
  ++in_flight_;
  parts_.store.Get(download.key, download.range, parts_.home,
                   lifetime_.Guard([this, download](absl::StatusOr<ObjectPart> part) {
                     absl::IsNotFound(part.status()) ? OnMissing(download, part.status())
                                                     : OnDownloaded(download, std::move(part));
                   }));
  return at;
}

// A directory that is not mounted lacks every object, and has lost none. An identity object without
// a token proves nothing, because a controller of release 0.2.0 writes it into an empty store.
void DownloadCache::OnMissing(const Download& download, const absl::Status& missing) {
  const DirectoryId generation = parts_.catalogue.generation();
  const uint32_t token = parts_.catalogue.store_token();
  const GroupId group = GroupOfArchiveKey(generation, download.key).value_or(GroupId{});
  auto judge = [this, download, missing, token](const absl::StatusOr<ObjectPage>& proof) {
    if (!proof.ok()) return OnDownloaded(download, proof.status());
    if (!proof->objects.empty()) return OnDownloaded(download, missing);
    OnDownloaded(download, token != 0 ? ForeignStore(parts_.store) : EmptiedStore(parts_.store));
  };
  const std::string prefix =
      token != 0 ? IdentityKey(generation, token) : ArchivePrefix(ArchivePlace{generation, group});
  parts_.store.List({prefix, "", 1}, parts_.home, lifetime_.Guard(std::move(judge)));
}

bool DownloadCache::MakeRoom(size_t bytes, bool speculative) {
  if (speculative &&
      (silent_ || in_flight_ >= kMostSpeculativeDownloads || !waiting_for_room_.empty()))
    return false;
  while (bytes_ + bytes > parts_.cache_bytes && !order_.empty()) {
    const auto oldest = items_.find(order_.front());
    const std::optional<MonoTime> used_at = oldest->second.used_at;
    if (speculative && used_at && parts_.clock.Now() - *used_at < kDownloadIdleAfter) return false;
    Erase(oldest);
  }
  return bytes_ + bytes <= parts_.cache_bytes || (!speculative && in_flight_ == 0);
}

void DownloadCache::OnDownloaded(const Download& download, absl::StatusOr<ObjectPart> part) {
  if (part.ok()) parts_.metrics.downloaded_bytes.Add(part->bytes.size());
  const absl::StatusOr<DownloadedRef> content = DecodeDownload(download, std::move(part));
  const auto at = items_.find({download.key, download.range.position});
  std::vector<Reply<DownloadedRef>> waiters = std::exchange(at->second.waiters, {});
  if (content.ok()) {
    at->second.content = *content;
    at->second.used_at = parts_.clock.Now();
    at->second.in_order = order_.insert(order_.end(), at->first);
    if (!sweep_.armed()) sweep_.Arm(kSweepInterval, [this] { DropUnwantedRanges(); });
  } else {
    Erase(at);
  }
  --in_flight_;
  if (content.ok() || in_flight_ == 0) silent_ = false;
  last_arrival_ = parts_.clock.Now();
  while (!waiting_for_room_.empty() &&
         FindOrBegin(waiting_for_room_.front().download) != items_.end()) {
    Queued next = std::move(waiting_for_room_.front());
    waiting_for_room_.pop_front();
    Get(std::move(next.download), std::move(next.reply));
  }
  for (Reply<DownloadedRef>& reply : waiters) reply(content);
}

void DownloadCache::Erase(Items::iterator item) {
  if (item->second.content != nullptr) order_.erase(item->second.in_order);
  bytes_ -= item->second.bytes + kCacheItemBytes;
  parts_.metrics.cached_bytes.store(bytes_);
  items_.erase(item);
}

// Otherwise the cache would fill up with ranges of objects that retention has deleted.
void DownloadCache::DropUnwantedRanges() {
  for (auto name = order_.begin(); name != order_.end();) {
    const auto item = items_.find(*name++);
    if (!std::exchange(item->second.wanted_since_sweep, false)) Erase(item);
  }
  if (!order_.empty()) sweep_.Arm(kSweepInterval, [this] { DropUnwantedRanges(); });
}

void DownloadCache::MarkFinished(const std::string& key, uint64_t position) {
  const auto at = Find(key, position);
  if (at == items_.end() || at->second.content == nullptr) return;
  at->second.used_at.reset();
  order_.splice(order_.begin(), order_, at->second.in_order);
}

void DownloadCache::Forget(const std::string& key, uint64_t position) {
  const auto at = Find(key, position);
  if (at != items_.end() && at->second.content != nullptr) Erase(at);
}

// The downloads go on, so a reader that comes back makes progress however slow the store is.
void DownloadCache::GiveUpWaiting() {
  const MonoTime due = parts_.clock.Now() - kPatience;
  std::vector<Reply<DownloadedRef>> waiters;
  for (; !waiting_for_room_.empty() && waiting_for_room_.front().since <= due;
       waiting_for_room_.pop_front())
    waiters.push_back(std::move(waiting_for_room_.front().reply));
  std::optional<MonoTime> next;
  if (!waiting_for_room_.empty()) next = waiting_for_room_.front().since;
  for (auto& [name, item] : items_) {
    if (item.waiters.empty()) continue;
    item.overdue = item.awaited_since <= due;
    if (!item.overdue) next = std::min(next.value_or(item.awaited_since), item.awaited_since);
    if (item.overdue)
      std::ranges::move(std::exchange(item.waiters, {}), std::back_inserter(waiters));
  }
  if (!waiters.empty() && last_arrival_ <= due) silent_ = true;
  if (next) patience_.Arm(*next - due, [this] { GiveUpWaiting(); });
  for (Reply<DownloadedRef>& reply : waiters) reply(Silence());
}

absl::Status DownloadCache::Silence() const {
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the records are in the object store ",
                   parts_.store.url(), ", which has not answered yet");
}

}  // namespace varve::server
