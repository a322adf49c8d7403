// OpenLinks: the direct connections that their owner must close before it goes.
#ifndef VARVE_SERVER_LISTENERS_PEER_OPEN_LINKS_H_
#define VARVE_SERVER_LISTENERS_PEER_OPEN_LINKS_H_

#include <condition_variable>
#include <memory>
#include <mutex>
#include <set>
#include <utility>

#include "absl/status/status.h"
#include "server/net/streams/link_connection.h"

namespace varve::server {

// Thread-safe.
class OpenLinks {
 public:
  // False once CloseAll has begun.
  [[nodiscard]] bool Insert(std::shared_ptr<LinkConnection> link) {
    const std::lock_guard lock(mutex_);
    return !closed_ && links_.insert(std::move(link)).second;
  }
  // The last step of the handler's OnEnd: the owner may be gone afterwards.
  void Erase(const std::shared_ptr<LinkConnection>& link) {
    const std::lock_guard lock(mutex_);
    links_.erase(link);
    if (links_.empty()) none_.notify_all();
  }
  // Returns when every connection has ended.
  void CloseAll(const absl::Status& why) {
    std::unique_lock lock(mutex_);
    closed_ = true;
    for (const std::shared_ptr<LinkConnection>& link : links_) link->Close(why);
    none_.wait(lock, [this] { return links_.empty(); });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  bool closed_ = false;
  std::set<std::shared_ptr<LinkConnection>> links_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_OPEN_LINKS_H_
