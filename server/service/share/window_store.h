// WindowStore: keeps the coordinator's copy of one share window up to date.
#ifndef VARVE_SERVER_SERVICE_SHARE_WINDOW_STORE_H_
#define VARVE_SERVER_SERVICE_SHARE_WINDOW_STORE_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>

#include "common/env/lifetime.h"
#include "server/api/share_group_service.h"
#include "server/groups/share_window.h"

namespace varve::server {

// One write is in flight at a time, and carries all changes that were made before it left. Confined
// to the partition's shard. The references must outlive the store.
class WindowStore {
 public:
  using Durable = absl::AnyInvocable<void(absl::Status)>;
  struct Options {
    std::string group;
    TopicPartition partition;
    uint64_t state_epoch = 0;
    ShareDeliverySettings settings;
    MonoTime read_at;  // when the leader asked for the state
    // Called after each write. SHARE_STATE_FENCED and UNKNOWN_GROUP are final.
    std::function<void(const absl::Status&)> written;
  };

  WindowStore(ShareGroupService& coordinator, Executor& shard, const Clock& clock,
              const ShareWindow& window, Options options);

  // Sends the window if it has changed. With `check`, an unchanged one is validated instead.
  void Flush(bool check);
  // Calls `done` when the window's present state is durable, or with OUTCOME_UNKNOWN after 10 s.
  // It may run within the call.
  void AwaitDurable(Durable done);
  // Fails the calls of AwaitDurable that have waited too long.
  void ExpireWaiters();
  // Fails all of them, and ignores the write in flight.
  void Stop(const absl::Status& why);
  // When the owner must call ExpireWaiters and Flush again.
  [[nodiscard]] std::optional<MonoTime> NextWork() const;

  // No reset, deletion or other leader had fenced the window at this time.
  [[nodiscard]] MonoTime valid_at() const { return valid_at_; }
  [[nodiscard]] const ShareDeliverySettings& settings() const { return options_.settings; }
  // OVERLOADED while the coordinator refuses the window, because its group is at its bound.
  [[nodiscard]] const absl::Status& refusal() const { return refusal_; }
  [[nodiscard]] uint64_t state_epoch() const { return options_.state_epoch; }

 private:
  struct Waiter {
    uint64_t version;
    MonoTime deadline;
    Durable done;
  };
  void OnWritten(uint64_t version, MonoTime sent,
                 const absl::StatusOr<WriteShareStateReply>& reply);

  ShareGroupService& coordinator_;
  Executor& shard_;
  const Clock& clock_;
  const ShareWindow& window_;
  Options options_;
  uint64_t sequence_ = 0;
  uint64_t durable_version_ = 0;
  bool writing_ = false;
  MonoTime valid_at_;
  std::optional<MonoTime> retry_at_;
  absl::Status refusal_;
  std::string failure_;  // of the last write
  std::deque<Waiter> waiters_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_WINDOW_STORE_H_
