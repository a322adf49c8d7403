// ProducerTopic: the partitions of one topic, and records that wait until their number is known.
#ifndef VARVE_CLIENT_PRODUCER_PRODUCER_TOPIC_H_
#define VARVE_CLIENT_PRODUCER_PRODUCER_TOPIC_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <shared_mutex>
#include <string>
#include <vector>

#include "client/producer/partition_queue.h"
#include "client/producer/partition_window.h"
#include "varve/producer.h"

namespace varve::client {

class ProduceLink;
class ProducerTopic;

using Partitioner = decltype(ProducerHooks::partitioner);

// What the sending side knows of a partition. All but `queue` belongs to the executor.
struct ProducerPartition {
  ProducerPartition(ProducerTopic& of, uint32_t index, PartitionQueue::Limits limits,
                    const PartitionWindow::Options& options)
      : topic(of), number(index), queue(std::move(limits)), window(options) {}

  ProducerTopic& topic;
  const uint32_t number;
  PartitionQueue queue;

  PartitionWindow window;         // what was taken from the queue and is not yet reported
  ProduceLink* link = nullptr;    // that its attempts are under way on; null without any
  std::optional<Status> trouble;  // the first failure, until nothing is under way any more
  bool waiting = false;  // for a producer id, a link, a leader or the end of a pause: for one thing
  std::optional<MonoTime> throttled;  // when a quota or a slow link last held it back
  bool deadline_armed = false;
  bool linger_armed = false;
  bool lingering = false;  // listed by the sender
  uint32_t failures = 0;   // since the last success
  // As the producer's sums have them.
  size_t batches_under_way = 0;
  size_t bytes_under_way = 0;
};

// A record that waits for its topic, owned.
struct WaitingRecord {
  std::optional<uint32_t> partition;
  std::optional<std::string> key, value;
  OwnedHeaders headers;
  int64_t timestamp_ms = 0;
  size_t charged = 0;
  MonoTime deadline;
  DeliveryCallback callback;
  OriginRun run{{}, 1};

  static WaitingRecord Copy(const RecordRef& record);
};

// Thread-safe unless a method says otherwise. Order: records that waited come before later ones.
class ProducerTopic {
 public:
  // What became of a record that was added.
  struct Added {
    Status status;
    ProducerPartition* wake = nullptr;  // the sender must look at it
    bool resolve = false;               // the sender must resolve this topic, perhaps again
  };

  // While records come, the partitions and settings are refreshed at this interval.
  static constexpr Nanos kResolveInterval = 10 * kSecond;

  // `partitioner` may be null, and must outlive this object.
  ProducerTopic(std::string name, uint32_t first_sticky, const PartitionWindow::Options& window,
                const Partitioner* partitioner = nullptr)
      : name_(std::move(name)), window_(window), partitioner_(partitioner), sticky_(first_sticky) {}

  [[nodiscard]] const std::string& name() const { return name_; }
  // Executor: the id of the topic, set before the first Resolve. The object serves this topic only;
  // a later topic with the same name gets a new object.
  [[nodiscard]] const std::string& id() const { return id_; }
  void set_id(std::string id) { id_ = std::move(id); }
  [[nodiscard]] bool resolved() const { return resolved_; }
  // Closes the object because its topic was deleted.
  void Retire();
  [[nodiscard]] bool retired() const { return retired_; }
  Added Add(const RecordRef& record, MonoTime now, MonoTime deadline, size_t charged,
            DeliveryCallback& callback, size_t batch_bytes, const RecordOrigin& origin = {});
  // Executor: the partitions, once known. Resolve may add some; none goes or moves.
  [[nodiscard]] const std::vector<std::unique_ptr<ProducerPartition>>& partitions() const;

  // Executor: the number of partitions is known. Moves the waiting records into their queues and
  // returns the partitions to look at; records that do not go anywhere are put into *refused.
  struct Refused {
    WaitingRecord record;
    Status status;
  };
  std::vector<ProducerPartition*> Resolve(uint32_t partitions, const PartitionQueue::Limits& limits,
                                          MonoTime now, std::vector<Refused>* refused);
  // Executor: takes waiting records out: all of them (then the next Add asks for resolving again),
  // or those whose deadline has come.
  std::vector<WaitingRecord> TakeWaiting();
  std::vector<WaitingRecord> TakeExpired(MonoTime now);
  // Whether nothing waits any more; then the next Add asks for resolving again.
  bool GiveUpIfIdle();
  // Executor only: an expiry timer runs.
  bool expiry_armed = false;
  // Executor only: why the last metadata request failed.
  Status lookup_error;
  // The earliest deadline of a waiting record; nullopt without any.
  std::optional<MonoTime> OldestDeadline();
  void Close();

 private:
  // The partition for a record, or null and an error.
  ProducerPartition* Choose(const RecordRef& record, Status* status);
  void CountSticky(size_t bytes, size_t batch_bytes);

  const std::string name_;
  const PartitionWindow::Options window_;
  const Partitioner* const partitioner_;
  std::string id_;
  std::atomic<bool> retired_{false};
  std::atomic<bool> resolved_{false};
  std::atomic<MonoTime> resolved_at_;  // or asked to be
  std::shared_mutex
      partitions_mutex_;  // behind mutex_; the executor, who alone writes, reads without
  std::vector<std::unique_ptr<ProducerPartition>> partitions_;
  std::atomic<uint32_t> sticky_;
  std::atomic<size_t> sticky_bytes_{0};
  std::mutex mutex_;  // the rest, and becoming resolved
  std::deque<WaitingRecord> waiting_;
  bool resolving_ = false;
  bool closed_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_PRODUCER_TOPIC_H_
