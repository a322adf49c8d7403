// SharePartition: one share group's window on a partition, for one term of its leader.
#ifndef VARVE_SERVER_SERVICE_SHARE_SHARE_PARTITION_H_
#define VARVE_SERVER_SERVICE_SHARE_SHARE_PARTITION_H_

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/env/lifetime.h"
#include "server/api/activity_metrics.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/partition.h"
#include "server/service/share/dead_letter_writer.h"
#include "server/service/share/local_share_delivery.h"
#include "server/service/share/share_read.h"
#include "server/service/share/skip_report.h"
#include "server/service/share/window_store.h"

namespace varve::server {

// Connects a ShareWindow to the log, the coordinator and the clock. It closes when this replica
// stops leading, when the coordinator fences it, and when it is idle; the next fetch makes another.
// Confined to the partition's shard. Callbacks may run within a call, and must only post.
class SharePartition {
 public:
  struct Identity {
    std::string group;
    TopicPartition partition;
    std::string topic;
    GroupId log;
    Term leader_epoch;
  };
  struct Outcome {
    ShareFetchResult result;
    // Nothing was acquired, and no wake-up will come. The caller should ask again after a pause.
    bool retry = false;
    bool alone = false;  // The caller must acquire nothing more.
    Nanos lock_duration = 0;
    MemoryPermit memory;  // of the batches
  };
  struct Request {
    ShareDemand demand;  // With `has_records`, it takes no oversized batch and no download.
    size_t max_bytes = 0;
    size_t min_bytes = 0;
    MonoTime valid_at;  // The coordinator must have confirmed the window since then.
    ClientRef client;
    std::shared_ptr<Cancellation> cancellation;
    // Whoever sets it first decides: the window to acquire, or the caller to give up.
    std::shared_ptr<std::atomic<bool>> claimed;
    absl::AnyInvocable<void(Outcome)> done;
  };
  // What a group's windows on this broker have in common: the metrics, and the bytes of their runs.
  using GroupCells = std::pair<std::shared_ptr<ShareMetrics>, MemoryPermit::Counter>;
  struct Hooks {
    std::function<GroupCells()> loaded;
    std::function<void(bool was_loaded)> closed;
    std::function<bool()> stopping;  // See ShareDeliveryService::BeginStop.
  };

  // The parts must stay valid until the window is closed.
  SharePartition(const ShareDeliveryParts& parts, Identity identity, Hooks hooks);

  // Reads the window's state from the coordinator.
  void Load();
  // Returns true if Acquire is worth calling now. Otherwise `wake` runs once when it may be, unless
  // `watcher` has expired by then.
  bool Watch(MonoTime valid_at, std::weak_ptr<void> watcher, Task wake);
  // If the window is full and the member holds some of its locks, when it got the oldest.
  [[nodiscard]] std::optional<MonoTime> BlocksSince(ShareMember member) const;
  void Acquire(Request request);
  // Requires that the window is loaded.
  void Acknowledge(ShareMember member, const ShareAcknowledgeRequest::Item& item,
                   WindowStore::Durable done);
  // Fails everything that waits.
  void Close(const absl::Status& why);

  [[nodiscard]] bool loaded() const { return store_.has_value(); }
  [[nodiscard]] bool closed() const { return closed_; }
  [[nodiscard]] Term leader_epoch() const { return identity_.leader_epoch; }
  // 0 until the window is loaded.
  [[nodiscard]] Nanos lock_duration() const {
    return store_ ? store_->settings().lock_duration : 0;
  }

 private:
  struct Watcher {
    std::weak_ptr<void> owner;
    Task wake;
  };
  using Queue = std::deque<Request>;

  // The partition, while this replica leads it in the window's term.
  [[nodiscard]] Partition* Leading() const;
  // The same, but also closes the window if that is null.
  Partition* LeadingOrClose();
  void OnStateRead(MonoTime sent, absl::StatusOr<ReadShareStateReply> reply);
  void Begin(MonoTime sent, const ReadShareStateReply& state, Offset known_end);
  void StartDeadLetters(Partition& partition);
  void OnWritten(const absl::Status& status);
  // Does all work that is due. Every event ends with it.
  void Advance();
  [[nodiscard]] bool IsValid(MonoTime since) const;
  [[nodiscard]] Isolation isolation() const;
  // The offset to read, if the log has a record there.
  [[nodiscard]] std::optional<Offset> Readable(const Partition& partition) const;
  Queue::iterator NextRequest();
  void Serve(Partition& partition);
  void OnRead(Offset from, const absl::StatusOr<ReadOutcome>& read);
  void KeepOrDropRest();
  void SkipTrimmed(Partition& partition, Offset from);
  Outcome Deliver(const Request& request, Offset from, const ReadOutcome& read);
  void Answer(const Queue::iterator& request, Outcome outcome);
  void WakeOrWait(Partition& partition);
  // Returns OVERLOADED while the group is at its bound here or at the coordinator.
  absl::Status ChargeMemory();
  void Account(Partition& partition);
  void ArmTimer();
  void OnTimer();

  const ShareDeliveryParts& parts_;
  const Identity identity_;
  const Hooks hooks_;
  Executor& shard_;
  std::optional<ShareWindow> window_;
  std::optional<WindowStore> store_;
  std::optional<DeadLetterWriter> dead_letters_;
  std::shared_ptr<const Partition::ConditionSource> conditions_;
  std::shared_ptr<ShareMetrics> metrics_;
  Queue queue_;
  std::vector<Watcher> watchers_;
  // The wait for new records or another leader, and the offset that it is for.
  std::optional<std::pair<uint64_t, Offset>> log_wait_;
  bool reading_ = false;
  bool downloading_ = false;  // The last read went to the object store.
  bool closed_ = false;
  size_t record_bytes_ = 1024;  // the average of the last read
  MonoTime used_at_;
  MonoTime joined_at_;  // A member's first fetch may take no records, so this holds for later ones.
  MemoryPermit memory_;
  MemoryPermit::Counter group_bytes_;
  MemoryPermit group_memory_;
  bool at_bound_ = false;
  MemoryPermit read_memory_;
  ReadRest rest_;
  MonoTime rest_until_;
  MemoryPermit rest_memory_;
  SkipReport skips_;
  ShardTimer timer_;
  MonoTime timer_due_;
  Lifetime lifetime_;
};

// An outcome without records. `retry` is as in Outcome.
SharePartition::Outcome NothingAcquired(absl::Status why = absl::OkStatus(), bool retry = false);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_SHARE_SHARE_PARTITION_H_
