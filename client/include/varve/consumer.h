// Consumer: a member of a consumer group. Members share the partitions of topics, and the group
// remembers how far each partition was processed (docs/internals/groups.md).
#ifndef VARVE_CONSUMER_H_
#define VARVE_CONSUMER_H_

#include <chrono>
#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class ConsumerCore;
}
inline namespace v0 {

enum class GroupAssignor {
  kSticky,   // evenly, and as few partitions as possible move
  kUniform,  // evenly, from members and topics alone
  kRange,    // of each topic neighbours; partition n of topics of one size to one member
};

// How far a partition was processed.
struct PartitionOffset {
  TopicPartition partition;
  int64_t offset = 0;         // of the next record to process
  std::string metadata = {};  // the application's; at most 4,096 bytes
  // As in StartPosition; commits of what was delivered need not say it.
  uint32_t leader_epoch = 0;
};

// What happens to the member's partitions. Any function may be empty. Called where records are
// delivered: within Poll, or on the client's thread with SetCallback. May seek, pause and commit.
//
// An exception leaves Poll, or is logged with SetCallback, and the consumer remains usable. If
// `assigned` threw, it is called again before any record is delivered. If `revoked` threw, the
// partitions move without a last automatic commit.
struct RebalanceListener {
  using Partitions = std::vector<TopicPartition>;
  // They are read from now on; a Seek counts from the first record.
  std::function<void(const Partitions&)> assigned = {};
  // They go to other members. Nothing of them is delivered any more; who gets them begins when this
  // has returned and the commits that were asked for by then are through.
  std::function<void(const Partitions&)> revoked = {};
  // They may be others' already: too late to commit. What was not committed is delivered again.
  std::function<void(const Partitions&)> lost = {};
};

// For tests of a program that has to bear that records are delivered again.
struct RedeliveryOptions {
  // Of each record: once it was returned, the next Poll goes on where the group was when Poll
  // returned it, as if the member had died before it could commit and another had gone on. Every
  // record has its turn once, so that the end is reached. 0: never; 1: all, once more.
  double probability = 0;
  // The same seed chooses the same records.
  uint64_t seed = 1;
};

struct VARVE_API ConsumerOptions {
  std::string group;
  // By name, those that do not exist yet included, and by an RE2 pattern that matches whole names.
  std::vector<std::string> topics = {};
  std::string pattern = {};
  // Of a static member: the same at each start of this instance, and no other's. It does not leave
  // when it closes, and finds its partitions again when it is back within the session timeout.
  std::string member = {};
  // For partitions of which the group has no offset yet. End() is the end at the time when the
  // group subscribed, so a partition that is added later is read from its start.
  StartPosition start = StartPosition::Start();
  // Records count as processed when the application asks for the next ones, and are committed once
  // in this interval, and before a partition is released. Without it: Commit.
  bool auto_commit = true;
  std::chrono::milliseconds auto_commit_interval{1'000};
  GroupAssignor assignor = GroupAssignor::kSticky;
  // A member that the group does not hear loses its partitions after so long.
  std::chrono::milliseconds session_timeout{45'000};
  // One whose connection breaks, as when its process is killed, loses them after so long unless it
  // is back. At most the session timeout, which alone counts for a static member.
  std::chrono::milliseconds disconnect_timeout{5'000};
  // So does one whose application does not ask for records, or whose listener does not return.
  std::chrono::milliseconds progress_timeout{300'000};
  RebalanceListener listener = {};
  ReaderOptions reader = {};
  RedeliveryOptions redelivery = {};

  [[nodiscard]] Status Validate() const;
};

struct ConsumerStats {
  uint64_t records = 0;
  uint64_t commits = 0;   // requests that were answered
  uint64_t assigned = 0;  // partitions, each time
  uint64_t revoked = 0;
  uint64_t lost = 0;
  uint64_t rewound = 0;  // by RedeliveryOptions
};

// How far a member is behind in one of its partitions.
struct PartitionLag {
  TopicPartition partition;
  int64_t next_offset = 0;  // of the record that Poll returns next
  int64_t end_offset = 0;   // with kCommitted, the first record of the oldest open transaction
  int64_t lag = 0;          // the offsets between them
};

// Delivers every record of its partitions at least once, those of a partition in order. A record is
// delivered again when it was not committed before its member failed.
//
// Thread-safe; concurrent calls of Poll take turns, and records count as processed when anybody
// polls again: with several threads, commit explicitly.
class VARVE_API Consumer {
 public:
  // Joins in the background.
  static Result<Consumer> Create(const Client& client, ConsumerOptions options);
  static Result<Consumer> Create(const Client& client, ConsumerOptions options, ReaderHooks hooks);
  Consumer(Consumer&&) noexcept;
  Consumer& operator=(Consumer&&) noexcept;
  // Close(5 s), but the records of the last Poll do not count as processed: an exception may have
  // come between.
  ~Consumer();

  // Records as soon as there are some; none when the time is over. Errors:
  //   with "topic" and "partition" as details: the partition stands still until a Seek. But for
  //     OFFSET_OUT_OF_RANGE below the log start: told once, then reading goes on there;
  //     LOG_DIVERGED with a "divergent_offset": records that were processed are gone, after a loss
  //     of most brokers, and others have their offsets: told once, then reading goes on with these;
  //   MEMBER_FENCED: another instance has this member's name; this consumer is over;
  //   FOREIGN_CLUSTER: the cluster was replaced; this consumer is over, and leaves its group;
  //   PERMISSION_DENIED and its like: the start of a partition cannot be found; it is retried;
  //   INVALID_REQUEST: the group refuses the subscription;
  //   UNAVAILABLE and its like: nothing came because of the connection, which is being retried.
  Result<Records> Poll(std::chrono::milliseconds timeout);
  // As Reader::ReadyDescriptor. It also becomes readable for rebalances and after each heartbeat,
  // so an idle loop that polls only then stays within the progress timeout.
  Result<int> ReadyDescriptor();
  // Instead of Poll: `callback` gets what Poll would return, on the client's thread. It may not
  // block. Records count as processed when it returns. An empty function ends it. If it throws, it
  // gets the same records again a second later.
  void SetCallback(std::function<void(Result<Records>)> callback);
  template <MoveOnlyCallback<Result<Records>> F>
  void SetCallback(F&& callback) {
    SetCallback(ShareCallback(std::forward<F>(callback)));
  }
  // The most records that one Poll or callback gets; at least 1, and 500 by default. The program
  // must process so many within the progress timeout, and within its transaction's timeout.
  Status SetMaxPollRecords(size_t records);

  // Replaces the topics and the pattern. It returns at once, and a rebalance follows: partitions of
  // topics that stay are read on, and the others until they are revoked. If the group refuses, Poll
  // returns that error once and the previous subscription stays.
  Status Subscribe(std::vector<std::string> topics, std::string pattern = {});
  // The subscribed topics that did not exist at the last check. The consumer logs a warning for
  // each, and reads it as soon as it is created.
  [[nodiscard]] std::vector<std::string> missing_topics() const;

  // Commits all that was returned so far, and waits for it. PARTITION_NOT_HELD: the partition of
  // the details went to another member, which reads on from what was committed before; the others
  // are committed.
  Status Commit(std::chrono::milliseconds timeout);
  Status Commit(std::vector<PartitionOffset> offsets, std::chrono::milliseconds timeout);
  // `done` may be empty; it runs on the client's thread, in order of the calls.
  void CommitAsync(std::vector<PartitionOffset> offsets, std::function<void(const Status&)> done);
  template <MoveOnlyCallback<const Status&> F>
  void CommitAsync(std::vector<PartitionOffset> offsets, F&& done) {
    CommitAsync(std::move(offsets), ShareCallback(std::forward<F>(done)));
  }

  // For partitions of this member; INVALID_REQUEST for others. Nothing from before a seek is
  // returned after it, and the group's offset follows. Of a partition that is being revoked, an
  // offset says where the next member begins.
  Status Seek(const TopicPartition& partition, StartPosition to);
  // Records that were received ahead are kept for Resume.
  Status Pause(const std::vector<TopicPartition>& partitions);
  Status Resume(const std::vector<TopicPartition>& partitions);
  // The same for the result of assignment().
  template <std::same_as<PartitionOffset> Entry>
  Status Pause(const std::vector<Entry>& entries) {
    return Pause(header_internals::PartitionsOf(entries));
  }
  template <std::same_as<PartitionOffset> Entry>
  Status Resume(const std::vector<Entry>& entries) {
    return Resume(header_internals::PartitionsOf(entries));
  }

  // The partitions of this member, and the next record of each; -1: being looked up.
  [[nodiscard]] std::vector<PartitionOffset> assignment() const;
  // Whether it has joined, and assignment() has all partitions that the group has given it so far.
  [[nodiscard]] bool settled() const;
  [[nodiscard]] ConsumerStats stats() const;
  // Asks the leaders of assignment() for their ends. Leaves out partitions whose position is being
  // looked up. Never from a callback on the client's thread.
  Result<std::vector<PartitionLag>> Lag(std::chrono::milliseconds timeout) const;

  // The records that were returned count as processed; commits, leaves the group, and ends. For at
  // most `timeout`. The listener is not called. Poll returns SHUTTING_DOWN afterwards. An error
  // says that the commit was refused or is not through: its records may be delivered again.
  // It also waits for a callback or listener that is running on another thread.
  Status Close(std::chrono::milliseconds timeout);

 private:
  friend class TransactionalProducer;
  explicit Consumer(std::shared_ptr<client::ConsumerCore> core);
  std::shared_ptr<client::ConsumerCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_CONSUMER_H_
