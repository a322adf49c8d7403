// DownloadCache: the ranges of archived objects that are in memory or on their way there.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_DOWNLOAD_CACHE_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_DOWNLOAD_CACHE_H_

#include <deque>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/broker_service.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/archive/archive_parts.h"
#include "server/partition/log/shard_timer.h"

namespace varve::server {

// A range of a part, an index, or a page.
struct Downloaded {
  uint64_t position = 0;
  SharedBytes frames;
  SegmentIndex index;
  std::vector<ArchiveRow> rows;
};
using DownloadedRef = std::shared_ptr<const Downloaded>;

struct Download {
  std::string key;
  ObjectRange range;
  std::optional<ArchiveRow> row = {};  // if set, the object is decoded as this row's index or page
  // Nobody needs it yet, so it displaces only what is finished or idle, and else gets CANCELLED.
  bool speculative = false;
};

// Holds at most `cache_bytes`, including the downloads in flight; only a single larger one may
// exceed that. Confined to the archive's executor. Errors are those of Archive.
class DownloadCache {
 public:
  // A waiter gets an error after this time. Later ones for that download get it at once, and so do
  // all others if no download has ended meanwhile.
  static constexpr Nanos kPatience = 2 * kSecond;
  // A range that nobody reads or prefetches for one such interval is dropped at its end.
  static constexpr Nanos kSweepInterval = 60 * kSecond;

  explicit DownloadCache(const ArchiveParts& parts)
      : parts_(parts), patience_(parts.home, parts.clock), sweep_(parts.home, parts.clock) {}

  // Answers with a range that holds the first byte asked for. `reply` may run within the call.
  void Get(Download download, Reply<DownloadedRef> reply);
  // Begins a speculative download. Returns the end of the range that holds its first byte, or
  // nullopt if there is no room for it.
  std::optional<uint64_t> Prefetch(Download download);
  // The range that holds this byte is the next to make room.
  void MarkFinished(const std::string& key, uint64_t position);
  // Drops the range that holds this byte, because it is damaged.
  void Forget(const std::string& key, uint64_t position);

 private:
  using Name = std::pair<std::string, uint64_t>;  // key and position
  struct Item {
    size_t bytes = 0;
    DownloadedRef content;  // null while it is downloaded
    std::vector<Reply<DownloadedRef>> waiters;
    MonoTime awaited_since;  // by the first of them
    bool overdue = false;
    bool wanted_since_sweep = true;
    std::optional<MonoTime> used_at;  // none: finished
    std::list<Name>::iterator in_order;
  };
  using Items = std::map<Name, Item>;
  struct Queued {
    Download download;
    Reply<DownloadedRef> reply;
    MonoTime since;
  };

  Items::iterator Find(const std::string& key, uint64_t position);
  // Returns the end of `items_` if there is no room.
  Items::iterator FindOrBegin(const Download& download);
  bool MakeRoom(size_t bytes, bool speculative);
  void OnMissing(const Download& download, const absl::Status& missing);
  void OnDownloaded(const Download& download, absl::StatusOr<ObjectPart> part);
  void Erase(Items::iterator item);
  void DropUnwantedRanges();
  void GiveUpWaiting();
  [[nodiscard]] absl::Status Silence() const;

  const ArchiveParts& parts_;
  Items items_;
  std::list<Name> order_;  // of those that have arrived, the least recently used first
  std::deque<Queued> waiting_for_room_;
  size_t bytes_ = 0;
  size_t in_flight_ = 0;
  MonoTime last_arrival_;
  bool silent_ = false;
  ShardTimer patience_;
  ShardTimer sweep_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_DOWNLOAD_CACHE_H_
