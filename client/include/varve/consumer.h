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
#include "varve/finished_records.h"
#include "varve/output.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/run.h"
#include "varve/status.h"
#include "varve/transform.h"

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
  std::string topic_id = {};  // If it is set, a commit fails in a topic that was created again.

  // What to store outside the cluster, for SeekToPosition or a Reader.
  [[nodiscard]] LogPosition position() const { return {offset, leader_epoch, topic_id}; }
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
  // The chance that a record triggers a simulated crash. The next Poll then starts again at the
  // committed offset. Each record triggers at most one, so the consumer still reaches the end.
  double probability = 0;
  // The same seed chooses the same records.
  uint64_t seed = 1;
};

// A bool that is false until it is set, and knows whether it was.
class OptionalFlag {
 public:
  constexpr OptionalFlag() = default;
  constexpr OptionalFlag(bool value)  // NOLINT(google-explicit-constructor)
      : value_(value), is_set_(true) {}
  constexpr operator bool() const { return value_; }  // NOLINT(google-explicit-constructor)
  [[nodiscard]] constexpr bool is_set() const { return is_set_; }

 private:
  bool value_ = false;
  bool is_set_ = false;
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
  // For a loop of your own, which otherwise commits only when it calls Commit. With true, a Poll on
  // any thread finishes all records of the earlier ones, and a callback's return finishes its own.
  // Finished records are then committed at intervals, before a partition is released, and by Close.
  // If it is not set, a consumer that returns records and commits none logs an error after a minute
  // or when it closes.
  OptionalFlag auto_commit = {};
  // How often Run and auto_commit commit.
  std::chrono::milliseconds auto_commit_interval{1'000};
  GroupAssignor assignor = GroupAssignor::kSticky;
  // A member that the group does not hear loses its partitions after so long.
  std::chrono::milliseconds session_timeout{45'000};
  // One whose connection breaks, as when its process is killed, loses them after so long unless it
  // is back. At most the session timeout, which alone counts for a static member, and for one that
  // dies while it is frozen, joining or being rebalanced, or while its coordinator moves.
  std::chrono::milliseconds disconnect_timeout{5'000};
  // So does one whose application does not ask for records, or whose listener does not return.
  // Commits fail once an unfinished record has held them for so long.
  std::chrono::milliseconds progress_timeout{300'000};
  RebalanceListener listener = {};
  ReaderOptions reader = {};
  RedeliveryOptions redelivery = {};

  [[nodiscard]] Status Validate() const;
};

struct ConsumerStats {
  uint64_t records = 0;
  uint64_t commits = 0;   // requests that were answered, and transactions of Transform
  uint64_t assigned = 0;  // partitions, each time
  uint64_t revoked = 0;
  uint64_t lost = 0;
  uint64_t rewound = 0;  // by RedeliveryOptions
  // Run and Transform count the rest.
  uint64_t failures = 0;      // calls of the handler that have failed
  uint64_t retries = 0;       // calls of the handler for a record that had failed
  uint64_t dead_letters = 0;  // that are stored
  uint64_t aborts = 0;        // transactions of Transform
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
// Run and Transform commit what their handlers have finished. A loop of your own names its finished
// records to Finish or Commit. The rules of a commit are in docs/guides/consuming.md, under "What
// a commit covers".
//
// The rules there for records that the Client has sent apply as follows:
// - The messages of QueueClient::SendAsync and the appends of ConditionalWriter's Async calls count
//   as such records. They have no result to read, and belong to no call of a handler.
// - A record's own result is that of Send or SendSync. The program reads it by calling any method
//   of the Status, such as ok(). A refusal is the only failure that Send returns.
// - Poll returns the error of an automatic commit.
//
// Thread-safe; concurrent calls of Poll take turns.
class VARVE_API Consumer {
 public:
  // Joins in the background.
  static Result<Consumer> Create(const Client& client, ConsumerOptions options);
  static Result<Consumer> Create(const Client& client, ConsumerOptions options, ReaderHooks hooks);
  Consumer(Consumer&&) noexcept;
  Consumer& operator=(Consumer&&) noexcept;
  ~Consumer();  // as Close(5 s)

  // Calls `handler(const ReadRecord&)` for each record, and commits each partition up to its first
  // unfinished record. It bears outages, rebalances and gaps, and returns OK after Stop. It returns
  // an error that no retry can cure, or that of a record which has failed for good and has no
  // dead-letter topic. Either way the consumer is closed then, unless the options were refused.
  //
  // A record is finished when its handler has succeeded, and the records of that call are stored:
  // those that it has sent on its own thread or through its Output. If the brokers refuse one as
  // too large or invalid, its input has failed for good. If it fails otherwise, as after an outage
  // beyond its producer's delivery_timeout, Run returns an error that names the input. A handler
  // that returns the error of a Flush is retried first, and one that has examined the record's own
  // result may go on without it. The failure of any other record fails a commit, which ends Run.
  //
  // The listener runs on the calling thread, and `revoked` follows the last handler of its
  // partitions. Poll and Commit are refused meanwhile, and a Pause holds back only the records that
  // the loop has not taken yet. It refuses auto_commit = false.
  template <class Handler>
  Status Run(Handler&& handler, const RunOptions& options = {}) {
    return RunLoop([&](const ReadRecord& record) { return client::CallHandler(handler, record); },
                   options);
  }
  // The same with `handler(const ReadRecord&, Output&)`, whose Output sends through `producer`.
  template <class Handler>
  Status Run(Producer& producer, Handler&& handler, const RunOptions& options = {}) {
    const Status valid = Output::Validate(producer);
    return valid.ok() ? Run(client::WithOutput(producer, handler), options) : valid;
  }
  // Like Run, but `handler(const std::vector<ReadRecord>&)` gets several records at once, of any
  // partitions, and those of each in order. A key is in one running batch at most. A batch that
  // fails is retried in halves, after `backoff` or, if the failure is permanent, at once. Only a
  // record that fails alone uses up its retries and becomes a dead letter.
  template <class Handler>
  Status RunBatches(Handler&& handler, const RunBatchOptions& batches = {},
                    const RunOptions& options = {}) {
    const auto call = [&](const std::vector<ReadRecord>& records) {
      return client::CallHandler(handler, records);
    };
    return RunBatchLoop(call, batches, options);
  }
  // The same with `handler(const std::vector<ReadRecord>&, Output&)`.
  template <class Handler>
  Status RunBatches(Producer& producer, Handler&& handler, const RunBatchOptions& batches = {},
                    const RunOptions& options = {}) {
    const Status valid = Output::Validate(producer);
    return valid.ok() ? RunBatches(client::WithOutput(producer, handler), batches, options) : valid;
  }
  // Like Run, but what `handler(const ReadRecord&, TransformOutput&)` sends is stored exactly once:
  // outputs, dead letters and offsets are committed in transactions, whatever auto_commit says. The
  // handler returns a Status or nothing. It runs on the calling thread, in the order of each
  // partition, and gets records again after TransformOptions::on_rewind. An output that the brokers
  // refuse as too large or invalid is a permanent failure of its input alone. The id is that of
  // TransactionOptions; PRODUCER_FENCED says that a newer instance has it.
  template <class Handler>
  Status Transform(const std::string& transactional_id, Handler&& handler,
                   const TransformOptions& options = {}) {
    const auto call = [&](const ReadRecord& record, TransformOutput& output) {
      return client::CallTransformHandler(handler, record, output);
    };
    return TransformLoop(transactional_id, call, options);
  }
  // Asks Run or Transform to end, also if it has not begun yet, and returns at once. A signal
  // handler may call it. A StopScope around the loop has the same effect.
  void Stop() noexcept;

  // Records as soon as there are some; none when the time is over. Errors:
  //   with "topic" and "partition" as details: the partition stands still until a Seek, unless the
  //     detail "resume_offset" says where reading goes on. That follows OFFSET_OUT_OF_RANGE if
  //     retention has deleted unread records, and LOG_DIVERGED if processed records were lost with
  //     most brokers and others have their offsets. The group's offset moves there too;
  //   MEMBER_FENCED: another instance has this member's name; this consumer is over;
  //   FOREIGN_CLUSTER: the cluster was replaced; this consumer is over, and leaves its group;
  //   PERMISSION_DENIED and its like: the start of a partition cannot be found; it is retried;
  //   INVALID_REQUEST: the group refuses the subscription;
  //   UNAVAILABLE and its like: nothing came because of the connection, which is being retried.
  Result<Records> Poll(std::chrono::milliseconds timeout);
  // Whether a loop should poll again after this error of Poll: the error is retryable, or the
  // consumer goes on after a gap.
  [[nodiscard]] static bool CanContinue(const Status& error);
  // As Reader::ReadyDescriptor. It also becomes readable for rebalances and after each heartbeat,
  // so an idle loop that polls only then stays within the progress timeout.
  Result<int> ReadyDescriptor();
  // Instead of Poll: `callback` gets what Poll would return, on the client's thread. It may not
  // block, so it commits with CommitAsync. An empty function ends it. If it throws, each partition
  // goes back to its first unfinished record, and the callback continues a second later.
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

  // Names records as finished, in any order and on any thread, and commits nothing. It has no
  // effect on a record that is finished, or that was returned before a seek, a rewind or a
  // rebalance of its partition.
  template <FinishedRecords R>
  void Finish(R&& records) {
    header_internals::PassNames(records, [this](auto names) { FinishNames(names); });
  }
  // Commits each partition up to its first unfinished record, and waits for that. These errors name
  // one partition in their details, and the rest is still committed:
  //   RECORD_UNFINISHED: the program has never said what is finished, or the record at the
  //     detail "offset" has held the commits for progress_timeout;
  //   PARTITION_NOT_HELD: it went to another member, which reads on from the previous commit.
  // OUTCOME_UNKNOWN means that no answer came in time. The commit goes on, and may be repeated.
  Status Commit(std::chrono::milliseconds timeout);
  // Finish, and then Commit.
  template <FinishedRecords R>
  Status Commit(R&& records, std::chrono::milliseconds timeout) {
    Finish(records);
    return Commit(timeout);
  }
  // Commits these offsets, which finishes all records below them.
  Status Commit(std::vector<PartitionOffset> offsets, std::chrono::milliseconds timeout);
  // The same three without waiting. `done` may be empty; it runs on the client's thread, in order
  // of the calls.
  void CommitAsync(std::function<void(const Status&)> done = {});
  template <MoveOnlyCallback<const Status&> F>
  void CommitAsync(F&& done) {
    CommitAsync(ShareCallback(std::forward<F>(done)));
  }
  template <FinishedRecords R>
  void CommitAsync(R&& records, std::function<void(const Status&)> done = {}) {
    Finish(records);
    CommitAsync(std::move(done));
  }
  template <FinishedRecords R, MoveOnlyCallback<const Status&> F>
  void CommitAsync(R&& records, F&& done) {
    CommitAsync(records, ShareCallback(std::forward<F>(done)));
  }
  void CommitAsync(std::vector<PartitionOffset> offsets, std::function<void(const Status&)> done);
  template <MoveOnlyCallback<const Status&> F>
  void CommitAsync(std::vector<PartitionOffset> offsets, F&& done) {
    CommitAsync(std::move(offsets), ShareCallback(std::forward<F>(done)));
  }

  // For partitions of this member; INVALID_REQUEST for others. Nothing from before a seek is
  // returned after it, and the next commit stores the new position. Of a partition that is being
  // revoked, an offset says where the next member begins.
  Status Seek(const TopicPartition& partition, StartPosition to);
  // The same with a stored position. UNKNOWN_TOPIC if it belongs to an earlier topic of this name.
  Status SeekToPosition(const TopicPartition& partition, const LogPosition& to);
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
  // As Reader::TakeCompactedPartitions.
  std::vector<TopicPartition> TakeCompactedPartitions();
  [[nodiscard]] ConsumerStats stats() const;
  // Asks the leaders of assignment() for their ends. Leaves out partitions whose position is being
  // looked up. Never from a callback on the client's thread.
  Result<std::vector<PartitionLag>> Lag(std::chrono::milliseconds timeout) const;

  // Waits for the pending commits, with auto_commit makes a last one, and leaves the group. For at
  // most `timeout`. It finishes no record, so name those of the last Poll first. The listener is
  // not called. Poll returns SHUTTING_DOWN afterwards. An error says that the commit was refused or
  // is not through: its records may be delivered again. It also waits for a callback or listener
  // that is running on another thread, and stops a Run or Transform and waits for it. Their
  // handlers must call Stop instead. After the timeout, the error is OUTCOME_UNKNOWN. Close logs
  // an unfinished record that has kept finished ones from being committed.
  Status Close(std::chrono::milliseconds timeout);

 private:
  friend class TransactionalProducer;
  explicit Consumer(std::shared_ptr<client::ConsumerCore> core);
  void FinishNames(header_internals::RecordNames names);
  Status RunLoop(const std::function<Status(const ReadRecord&)>& handler,
                 const RunOptions& options);
  Status RunBatchLoop(const std::function<Status(const std::vector<ReadRecord>&)>& handler,
                      const RunBatchOptions& batches, const RunOptions& options);
  Status TransformLoop(const std::string& transactional_id,
                       const std::function<Status(const ReadRecord&, TransformOutput&)>& handler,
                       const TransformOptions& options);
  std::shared_ptr<client::ConsumerCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_CONSUMER_H_
