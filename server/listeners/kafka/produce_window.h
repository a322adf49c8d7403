// ProduceWindow: limits the bytes that all connections together have in flight.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_PRODUCE_WINDOW_H_
#define VARVE_SERVER_LISTENERS_KAFKA_PRODUCE_WINDOW_H_

#include <cstddef>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "common/base/types.h"
#include "common/env/executor.h"

namespace varve::server::kafka {

// A partition refuses batches beyond its limit of uncommitted bytes, and the Gate refuses requests
// beyond its memory. A producer with acks=0 would never learn of that, so requests wait here
// instead, first come first served. Thread-safe.
class ProduceWindow {
 public:
  // The rest is left to other listeners.
  static constexpr size_t kPartitionBytes = limits::kMaxUncommittedBytes / 4;
  using PartitionKey = std::pair<TopicId, PartitionId>;

  // One request's share of the window, which is returned when the claim is destroyed. It must not
  // be destroyed while it waits, and must not outlive the window.
  class Claim {
   public:
    explicit Claim(ProduceWindow& window) : window_(window) {}
    ~Claim();
    Claim(const Claim&) = delete;
    Claim& operator=(const Claim&) = delete;

    void Add(const PartitionKey& partition, size_t bytes);
    // Call it once, after Add. Returns true if the bytes fit now. Otherwise it keeps `granted` and
    // runs it later, on the thread that frees the space.
    bool Acquire(Task granted);

   private:
    friend class ProduceWindow;
    struct Need {
      std::optional<PartitionKey> partition;  // Absent: the broker as a whole.
      size_t bytes = 0;
    };

    ProduceWindow& window_;
    // Every claim takes its needs in the same order, so claims cannot wait for each other for ever.
    std::vector<Need> needs_;
    size_t held_ = 0;  // How many of the needs are met.
    Task granted_;
  };

  explicit ProduceWindow(size_t total_bytes) : total_bytes_(total_bytes) {}

 private:
  struct Usage {
    size_t bytes = 0;
    std::list<Claim*> waiting;
  };

  [[nodiscard]] bool Fits(const Usage& usage, const Claim::Need& need) const;
  // Takes the claim's further needs, and returns false if it has to wait for one.
  bool Advance(Claim& claim);
  void Release(const Claim& claim);

  const size_t total_bytes_;
  std::mutex mutex_;  // Guards `usage_` and the claims that wait.
  std::map<std::optional<PartitionKey>, Usage> usage_;
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_PRODUCE_WINDOW_H_
