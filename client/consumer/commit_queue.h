// CommitQueue: what is to be committed, one request at a time.
#ifndef VARVE_CLIENT_CONSUMER_COMMIT_QUEUE_H_
#define VARVE_CLIENT_CONSUMER_COMMIT_QUEUE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "varve/consumer.h"

namespace varve::client {

// The transaction that offsets are committed in.
struct OffsetTransaction {
  std::string id;
  int64_t producer_id = -1;
  uint32_t producer_epoch = 0;
  bool operator==(const OffsetTransaction&) const = default;
};

// Pure. With one request under way, repeated until it is answered, no commit overtakes another.
// Those that come meanwhile travel together, the last one of each partition; but not with those of
// another transaction. One that is too large for a request goes in parts.
class CommitQueue {
 public:
  using Done = std::function<void(const Status&)>;
  struct Request {
    uint64_t number = 0;
    std::vector<PartitionOffset> offsets;  // each partition once
    std::optional<OffsetTransaction> transaction = {};
  };

  void Add(std::vector<PartitionOffset> offsets, Done done,
           std::optional<OffsetTransaction> transaction = {});
  // What waits, as far as it fits. None while one is under way.
  std::optional<Request> Next();
  // One status for each offset of the request; what was committed, and does not depend on a
  // transaction. Ignored unless this request is under way.
  std::vector<PartitionOffset> OnAnswer(uint64_t number, const std::vector<Status>& results);
  // Nothing of it can be committed any more.
  void FailAll(const Status& why);
  // The same if the last request of Next has not been sent.
  void FailUnsent(const Status& why);

  [[nodiscard]] bool Contains(const TopicPartition& partition) const;
  [[nodiscard]] bool IsInFlight(uint64_t number) const {
    return !sent_.empty() && number == under_way_.number;
  }
  [[nodiscard]] bool empty() const { return sent_.empty() && waiting_.empty(); }
  // Of the commits that are over, in order; to be called without locks.
  std::vector<std::function<void()>> TakeDone() { return std::exchange(done_, {}); }

 private:
  struct Commit {
    std::vector<PartitionOffset> offsets;
    Done done;
    std::optional<OffsetTransaction> transaction;
    std::shared_ptr<Status> status;  // the first failure among its parts; the last one has `done`
    size_t bytes = 0;
  };
  [[nodiscard]] static bool Names(const std::vector<Commit>& commits,
                                  const TopicPartition& partition);
  void Finish(Commit& commit, const Status& status);

  std::vector<Commit> waiting_;
  std::vector<Commit> sent_;
  Request under_way_;
  std::vector<std::function<void()>> done_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_COMMIT_QUEUE_H_
