// ChunkCache: the chunks whose messages the leader is about to send.
#ifndef VARVE_SERVER_QUEUES_CORE_CHUNK_CACHE_H_
#define VARVE_SERVER_QUEUES_CORE_CHUNK_CACHE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/base/limits.h"
#include "server/queues/core/step.h"

namespace varve::server::queues {

// The result of a fetch from the log.
struct FetchedChunks {
  std::vector<Row> found;
  std::vector<std::string> missing;     // deleted after they were wanted
  std::vector<std::string> unreadable;  // damaged in this replica's log
  std::vector<std::string> lost;        // damaged on every replica, so their messages are dropped
};

// Keyed like the chunks' records. It also lists the chunks that have to be fetched from the log.
class ChunkCache {
 public:
  static constexpr size_t kBytes = 4 * limits::kMiB;
  // A damaged chunk is fetched again after this time, because the log may have been repaired.
  static constexpr int64_t kUnreadableRetryMs = 30'000;

  void Add(std::string key, std::string value);
  void Drop(const std::string& key);
  // A part of the chunk, valid until the next Drop or Shrink; nullopt if it is not in memory.
  std::optional<std::string_view> Find(const std::string& key, size_t position, size_t size);
  // The whole chunk, valid as long; null if it is not in memory.
  [[nodiscard]] const std::string* Peek(const std::string& key) const;
  // Evicts the least recently used chunks. It runs at the end of a step, so that every fetched
  // chunk is in memory for one step at least.
  void Shrink();

  // Asks for a fetch unless the chunk is in memory.
  void Want(std::string key, size_t bytes);

  // The keys for one fetch, which has about kBytes at most.
  std::vector<std::string> TakeWanted();
  // Lost chunks count as unreadable too. Want ignores both until ForgetUnreadable finds them due.
  void AddFetched(FetchedChunks fetched, int64_t now_ms);
  void ForgetUnreadable(int64_t now_ms);
  [[nodiscard]] bool IsLost(const std::string& key) const { return lost_.contains(key); }
  [[nodiscard]] bool has_unreadable() const { return !unreadable_.empty(); }
  [[nodiscard]] bool IsUnreadable(const std::string& key) const {
    return unreadable_.contains(key);
  }
  // DATA_LOSS if a chunk that is still in use is missing or too short.
  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  struct Cached {
    std::string value;
    uint64_t used = 0;
  };
  static size_t SizeOf(const Cached& cached);

  std::map<std::string, Cached> chunks_;
  size_t bytes_ = 0;
  uint64_t uses_ = 0;
  std::set<std::string> wanted_;
  size_t wanted_bytes_ = 0;
  std::set<std::string> missing_;  // in the last fetch
  std::set<std::string> unreadable_;
  std::set<std::string> lost_;
  int64_t forget_unreadable_ms_ = 0;
  absl::Status status_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_CHUNK_CACHE_H_
