// ConsumerCore: what a Consumer does behind its handle.
#ifndef VARVE_CLIENT_CONSUMER_CONSUMER_CORE_H_
#define VARVE_CLIENT_CONSUMER_CONSUMER_CORE_H_

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "client/consumer/consumer_lifecycle.h"
#include "client/consumer/consumer_member.h"
#include "client/consumer/group_subscription.h"
#include "client/consumer/heartbeat_schedule.h"
#include "client/consumer/loop_letters.h"
#include "client/consumer/loop_problems.h"
#include "client/consumer/reader_core.h"
#include "client/consumer/redelivery_draw.h"
#include "client/consumer/start_search.h"
#include "client/consumer/unfinished_records.h"
#include "client/core/client_core.h"
#include "client/core/coordinator_link.h"
#include "client/core/loop_control.h"
#include "common/base/error.h"
#include "varve/consumer.h"

namespace varve::client {

namespace wire {
class CommitOffsetsReply;
class HeartbeatReply;
}  // namespace wire

// The application and the executor meet in a ConsumerMember, under one mutex: the application takes
// turns (Poll, or a task of the executor with a callback) in which it hears of its partitions and
// gets records; the executor talks to the coordinator. After each change the reader is given the
// partitions that the member wants to read, so that nothing of another one can be returned.
class ConsumerCore : public WeaklyHeld<ConsumerCore>, public StartSearch::Owner {
 public:
  using Callback = std::function<void(Result<Records>)>;
  using Partitions = std::vector<TopicPartition>;

  ConsumerCore(std::shared_ptr<ClientCore> core, ConsumerOptions options, ReaderHooks hooks);
  // Call once, when owned by a shared_ptr.
  void Start();

  // Thread-safe.
  Result<Records> Poll(std::chrono::milliseconds timeout);
  Result<int> ReadyDescriptor();
  void SetCallback(Callback callback);
  [[nodiscard]] ReaderCore& reader() const { return *reader_; }
  Status Subscribe(std::vector<std::string> topics, std::string pattern);
  [[nodiscard]] std::vector<std::string> missing_topics() const;
  Result<std::vector<PartitionLag>> Lag(std::chrono::milliseconds timeout) const;
  void Finish(header_internals::RecordNames names);
  // For a callback of the user.
  void CommitAsync(std::optional<std::vector<PartitionOffset>> offsets, CommitQueue::Done done);
  // Without offsets: all that is finished.
  void Commit(std::optional<std::vector<PartitionOffset>> named, CommitQueue::Done done);
  // Of all that is finished, without `offsets`.
  Status CommitAndWait(std::optional<std::vector<PartitionOffset>> offsets,
                       std::chrono::milliseconds timeout);
  [[nodiscard]] bool commits_by_itself() const {
    return driver_ == Driver::kProgram ? bool{options_.auto_commit} : driver_ == Driver::kRun;
  }
  // Returns the number of a new transaction. An earlier one that has not ended counts as aborted.
  uint64_t BeginTransaction();
  // Of all that was delivered, if the transaction commits. `has_records`: it has sent some.
  Status CommitWithin(uint64_t number, OffsetTransaction transaction, bool has_records,
                      std::chrono::milliseconds timeout);
  // Call it also if the outcome will never be known.
  void OnTransactionEnd(uint64_t number, bool committed);
  Status Seek(const TopicPartition& partition, StartPosition to, const std::string& topic_id = {});
  Status Pause(const Partitions& partitions, bool paused);
  [[nodiscard]] std::vector<PartitionOffset> assignment() const;
  [[nodiscard]] bool settled() const;
  [[nodiscard]] ConsumerStats stats() const;
  Status Close(std::chrono::milliseconds timeout);

  // --- For Run and Transform. Between BeginLoop and EndLoop, only the loop takes records and
  // commits.
  [[nodiscard]] const ConsumerOptions& options() const { return options_; }
  [[nodiscard]] GroupSubscription::Topics subscription() const;
  LoopControl& loop() { return loop_; }
  // Commits wait until the returned function has been destroyed, and fail if it has got an error.
  std::function<void(const Status&)> HoldCommits();
  LoopLetters& letters() { return letters_; }
  Status BeginLoop(bool transforming, const std::string& dead_letter_topic);
  struct LoopUpdate {
    // The first unfinished record of each partition. Such a partition is not revoked.
    std::vector<MemberPosition> unfinished = {};
    std::vector<MemberPosition> put_back = {};
    std::set<TopicPartition> throttled = {};
    bool commit = false;  // now, instead of at the next interval
  };
  void UpdateLoop(const LoopUpdate& update);
  struct LoopView {
    std::vector<ConsumerMember::Holding> partitions;
    MonoTime valid_until;  // Afterwards, other members may have the partitions.
    bool has_uncommitted = false;
    bool settled = true;  // Otherwise further partitions are about to come.
  };
  // As Poll without waiting, for at most `most` records. Unless `progressed`, the call does not
  // count against the progress timeout. The view belongs to the moment of the result. Unless
  // `rebalances`, it calls no listener, and so neither revokes nor assigns a partition.
  Result<Records> PollForLoop(size_t most, bool progressed, LoopView* view, bool rebalances = true);
  [[nodiscard]] LoopView ViewForLoop() const;
  // Closes the consumer.
  Status EndLoop(std::chrono::milliseconds timeout = kLoopCloseTimeout);

 private:
  using Lock = std::unique_lock<std::mutex>;
  using Search = ConsumerMember::Search;

  enum class Driver { kProgram, kRun, kTransform };

  Result<Records> TakeTurn(MonoTime deadline);

  // --- With mutex_ held
  void BeginTurn();
  // Tells the member how far the program has finished each partition. Run and Transform do that
  // themselves.
  void ReviewUnfinished();
  // Logs at most once a minute, because a loop meets the same problem at every commit.
  void ReportUnfinished(std::string_view problem);
  void RemindOfCommit();
  [[nodiscard]] LoopView MakeLoopView() const;
  [[nodiscard]] Status CheckNoLoop(std::string_view call) const;
  // The application makes progress while it asks for records, and not while its listener runs: that
  // may hang.
  void BeginAsking();
  void EndAsking();
  // Records or an error, if there is anything to return.
  std::optional<Result<Records>> Step(Lock& lock, size_t most = SIZE_MAX, bool rebalances = true);
  ConsumerMember::News TakeNews();
  Result<Records> TakeRecords(size_t most);
  // Calls the listener, and rethrows its first exception when the consumer's state is in order.
  void Tell(Lock& lock, const ConsumerMember::News& news);
  [[nodiscard]] std::set<std::string> HeldTopics() const;
  std::optional<Status> OnReadError(const Status& status);
  std::optional<Status> TakeRangeError();
  // Reports an error of one partition. `resume_offset` is -1 if the partition stands still.
  Status ReportPartitionError(const Status& error, int64_t resume_offset);
  void PlanRedelivery(const Records& records);
  [[nodiscard]] Status Trouble() const;
  // Something of member_ is another: the reader, the coordinator and pollers hear of it.
  void Changed();
  // The same for a change of commits alone. It saves a look at every partition.
  void CommitsChanged();
  void WakePollers();
  void SyncReader();
  // Ends a consumer that can never read again, and leaves the group.
  void Resign(const Status& why);
  void Stop(const Status& why, bool leave);
  // False if the heartbeat was refused because of a changed subscription, which is undone.
  bool OnSubscriptionAnswer(uint64_t version, const Status& status);
  // Ends the membership, and with a definite refusal the consumer.
  void OnRefused(uint64_t membership, const Status& status);
  void ReportRemoval(bool overdue);
  void ReportCommitFailure(const Status& status);
  void NoteLastCommit(const Status& status);

  // --- On the executor
  void Work();
  void Deliver();
  void RunRecordsCallback();
  void WatchTopics(uint32_t round);
  void CheckTopics(bool all);
  void OnTopicChecked(const std::string& name, const Status& status);
  void SendBeat();
  void OnBeat(const HeartbeatSchedule::Beat& timing, const ConsumerMember::Beat& beat,
              uint64_t version, const Status& status, const wire::HeartbeatReply& reply);
  // Sends the request once the client's records are stored, unless one has failed unread.
  void CommitAfterOutputs(const CommitQueue::Request& request);
  // Returns whether the request may be sent.
  bool CheckOutputs(uint64_t request);
  void SendCommit(const CommitQueue::Request& request);
  void OnCommit(uint64_t membership, const CommitQueue::Request& request, const Status& status,
                const wire::CommitOffsetsReply& reply);
  void ArmAutoCommit();
  [[nodiscard]] bool Wants(const Search& search) const override;
  [[nodiscard]] GroupSubscription CopySubscription() const override;
  void OnFound(const Search& search, const StartPosition& offset, bool committed) override;
  void OnSearchFailed(const Search& search, const Status& why) override;
  // Only the log start shows whether OFFSET_OUT_OF_RANGE is a gap that the partition can pass.
  void FindLogStart(const Search& search, const Status& error);
  static Status NotAssignedToMember(Reason reason, const TopicPartition& partition);
  static Status NotHeld(const TopicPartition& partition);
  Status CloseNow(std::chrono::milliseconds timeout);
  void Perform(ConsumerLifecycle::Action action);
  void SendLeave();
  void End();

  const ConsumerOptions options_;
  const uint64_t session_;
  const std::string member_name_;
  const std::shared_ptr<ReaderCore> reader_;
  std::shared_ptr<CoordinatorLink> link_;
  std::shared_ptr<StartSearch> search_;
  LoopControl loop_;
  LoopLetters letters_;
  std::atomic<Driver> driver_{Driver::kProgram};
  const ClientOutputs::Watch outputs_ = core_->outputs().NewWatch();

  std::timed_mutex turn_mutex_;  // taken before mutex_
  std::atomic<std::thread::id> turn_thread_;

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  ConsumerLifecycle lifecycle_;
  ConsumerMember member_;
  HeartbeatSchedule heartbeats_;
  UnfinishedRecords unfinished_;
  MonoTime next_unfinished_report_;
  CommitReminder reminder_{!options_.auto_commit.is_set(), core_->problem_delays().standstill};
  struct RangeError {
    Search search;
    Status error;
    StartPosition log_start;
  };
  std::deque<RangeError> range_errors_;  // for the next Polls
  uint64_t transactions_ = 0;
  uint64_t open_transaction_ = 0;  // 0: none
  Status transaction_refusal_;     // why that one must not commit
  Status failed_output_;           // the cause of the last RepeatUncommitted
  std::string commit_failure_;     // the reason that was reported last
  GroupSubscription subscription_;
  Status next_error_;       // for the next Poll
  Partitions unannounced_;  // the listener's `assigned` has thrown for them
  RedeliveryDraw redelivery_;
  std::map<TopicPartition, ConsumerMember::Reading> reading_;  // as the reader has them
  ReadyFlag ready_;
  ConsumerStats stats_;
  Status trouble_;                                           // of the coordinator
  std::optional<std::pair<Search, Status>> search_trouble_;  // the last search without an answer
  bool signalled_ = false;
  bool work_posted_ = false;
  bool change_posted_ = false;  // for the results of searches

  // Executor only.
  Callback callback_;
  bool delivering_ = false;
  size_t topic_checks_ = 0;             // in flight
  std::shared_ptr<ConsumerCore> keep_;  // while it closes behind a callback's back
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_CONSUMER_CORE_H_
