// OpenLinks: the direct connections or gRPC calls that their owner must close before it goes.
#ifndef VARVE_SERVER_LISTENERS_PEER_OPEN_LINKS_H_
#define VARVE_SERVER_LISTENERS_PEER_OPEN_LINKS_H_

#include <condition_variable>
#include <mutex>
#include <set>
#include <utility>

namespace varve::server {

// Thread-safe. `Link` is a pointer.
template <class Link>
class OpenLinks {
 public:
  // False once CloseAll has begun.
  [[nodiscard]] bool Insert(Link link) {
    const std::lock_guard lock(mutex_);
    return !closed_ && links_.insert(std::move(link)).second;
  }
  // The last step when a link has ended: the owner may be gone afterwards.
  void Erase(const Link& link) {
    const std::lock_guard lock(mutex_);
    links_.erase(link);
    if (links_.empty()) none_.notify_all();
  }
  // Calls `close` for each link, in no particular order, and returns when all have ended.
  void CloseAll(const auto& close) {
    std::unique_lock lock(mutex_);
    closed_ = true;
    for (const Link& link : links_) close(*link);
    none_.wait(lock, [this] { return links_.empty(); });
  }

 private:
  std::mutex mutex_;
  std::condition_variable none_;
  bool closed_ = false;
  std::set<Link> links_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_OPEN_LINKS_H_
