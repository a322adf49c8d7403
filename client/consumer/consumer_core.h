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

#include "client/consumer/consumer_member.h"
#include "client/consumer/group_subscription.h"
#include "client/consumer/loop_letters.h"
#include "client/consumer/reader_core.h"
#include "client/consumer/redelivery_draw.h"
#include "client/consumer/returned_records.h"
#include "client/core/client_core.h"
#include "client/core/coordinator_link.h"
#include "client/core/loop_control.h"
#include "varve/consumer.h"

namespace varve::client {

namespace wire {
class CommitOffsetsReply;
class FetchOffsetsReply;
class HeartbeatReply;
}  // namespace wire

// The application and the executor meet in a ConsumerMember, under one mutex: the application takes
// turns (Poll, or a task of the executor with a callback) in which it hears of its partitions and
// gets records; the executor talks to the coordinator. After each change the reader is given the
// partitions that the member wants to read, so that nothing of another one can be returned.
class ConsumerCore : public WeaklyHeld<ConsumerCore> {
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
  // For a callback of the user.
  void CommitAsync(std::vector<PartitionOffset> offsets, CommitQueue::Done done);
  // Without offsets: all that was delivered.
  void Commit(std::optional<std::vector<PartitionOffset>> named, CommitQueue::Done done);
  // Of all that was delivered, without `offsets`.
  Status CommitAndWait(std::optional<std::vector<PartitionOffset>> offsets,
                       std::chrono::milliseconds timeout);
  [[nodiscard]] bool commits_by_itself() const { return options_.auto_commit && !transforming_; }
  // Returns the number of a new transaction. An earlier one that has not ended counts as aborted.
  uint64_t BeginTransaction();
  // Of all that was delivered, if the transaction commits.
  Status CommitWithin(uint64_t number, OffsetTransaction transaction,
                      std::chrono::milliseconds timeout);
  // Call it also if the outcome will never be known.
  void OnTransactionEnd(uint64_t number, bool committed);
  Status Seek(const TopicPartition& partition, StartPosition to);
  Status Pause(const Partitions& partitions, bool paused);
  [[nodiscard]] std::vector<PartitionOffset> assignment() const;
  [[nodiscard]] bool settled() const;
  [[nodiscard]] ConsumerStats stats() const;
  // `processed`: so are the records that were returned.
  Status Close(std::chrono::milliseconds timeout, bool processed);

  // --- For Run and Transform. Between BeginLoop and EndLoop, only the loop takes records and
  // commits.
  [[nodiscard]] const ConsumerOptions& options() const { return options_; }
  [[nodiscard]] GroupSubscription::Topics subscription() const;
  LoopControl& loop() { return loop_; }
  LoopLetters& letters() { return letters_; }
  Status BeginLoop(bool transforming);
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
  // count against the progress timeout. The view belongs to the moment of the result.
  Result<Records> PollForLoop(size_t most, bool progressed, LoopView* view);
  [[nodiscard]] LoopView ViewForLoop() const;
  // Closes the consumer.
  Status EndLoop();

 private:
  using Lock = std::unique_lock<std::mutex>;
  using Search = ConsumerMember::Search;

  Result<Records> TakeTurn(MonoTime deadline);

  // --- The application's turns; with mutex_ held.
  void BeginTurn();
  // Tells the member what the program has left unfinished, and for a Poll puts that back. Returns
  // false if an exception has left the program's work at an unknown record.
  bool ReviewReturned(ReturnedRecords::Occasion occasion);
  [[nodiscard]] LoopView MakeLoopView() const;
  [[nodiscard]] Status CheckNoLoop(std::string_view call) const;
  // The application makes progress while it asks for records, and not while its listener runs: that
  // may hang.
  void BeginAsking();
  void EndAsking();
  // Records or an error, if there is anything to return.
  std::optional<Result<Records>> Step(Lock& lock, size_t most = SIZE_MAX);
  ConsumerMember::News TakeNews();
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
  void WakePollers();
  void SyncReader();
  // Ends a consumer that can never read again, and leaves the group.
  void Resign(const Status& why);
  void Fail(const Status& why);

  // --- On the executor
  void Work();
  void Deliver();
  void RunRecordsCallback();
  void WatchTopics(uint32_t round);
  void CheckTopics(bool all);
  void OnTopicChecked(const std::string& name, const Status& status);
  void SendBeat();
  // False if the heartbeat was refused because of a changed subscription, which is undone.
  bool OnSubscriptionAnswer(uint64_t version, const Status& status);
  void OnBeat(uint64_t number, const ConsumerMember::Beat& beat, const Status& status,
              const wire::HeartbeatReply& reply);
  void SendCommit(const CommitQueue::Request& request);
  void OnCommit(uint64_t membership, const CommitQueue::Request& request, const Status& status,
                const wire::CommitOffsetsReply& reply);
  void ArmAutoCommit();
  // Ends the membership, and with a definite refusal the consumer.
  void OnRefused(uint64_t membership, const Status& status);
  void ReportRemoval();
  void ReportCommitFailure(const Status& status);
  // Where partitions begin.
  void FindCommitted(const std::vector<Search>& searches);
  void OnFetched(const std::vector<Search>& searches, const Status& status,
                 const wire::FetchOffsetsReply& reply);
  using Found = std::function<void(ConsumerCore&, const StartPosition& offset)>;
  // For partitions without a committed offset, when the group begins at the end. Calls `done` once
  // the commits of all their positions are queued.
  void FindEnds(const std::vector<Search>& searches, std::function<void(ConsumerCore&)> done);
  // Finds the end that the partition had at that time.
  void FindEndAt(const Search& search, std::optional<int64_t> time_ms, const Found& found);
  void Find(const Search& search, const StartPosition& to, Found found);
  void AskLeader(const Search& search, const StartPosition& to, Found found,
                 const std::string& leader);
  void FindAgain(const Search& search, const StartPosition& to, Found found, const Status& why);
  // Lets the application know why a partition does not begin.
  void ReportSearchFailure(const Search& search, const Status& why);
  void OnFound(const Search& search, const StartPosition& offset, bool committed);
  // Only the log start shows whether OFFSET_OUT_OF_RANGE is a gap that the partition can pass.
  void FindLogStart(const Search& search, const Status& error);
  static Status NotHeld(const TopicPartition& partition);
  void NoteLastCommit(const Status& status);
  Status CloseNow(std::chrono::milliseconds timeout, bool processed);
  void Leave();
  void SendLeave();
  void End();

  const ConsumerOptions options_;
  const uint64_t session_;
  const std::string member_name_;
  const std::shared_ptr<ReaderCore> reader_;
  std::shared_ptr<CoordinatorLink> link_;
  LoopControl loop_;
  LoopLetters letters_;
  std::atomic<bool> transforming_{false};

  std::timed_mutex turn_mutex_;  // taken before mutex_
  std::atomic<std::thread::id> turn_thread_;

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  ConsumerMember member_;
  ReturnedRecords returned_records_;
  struct RangeError {
    Search search;
    Status error;
    StartPosition log_start;
  };
  std::deque<RangeError> range_errors_;  // for the next Polls
  uint64_t transactions_ = 0;
  uint64_t open_transaction_ = 0;  // 0: none
  std::string commit_failure_;     // the reason that was reported last
  GroupSubscription subscription_;
  Status subscription_refusal_;  // for the next Poll
  Partitions unannounced_;       // the listener's `assigned` has thrown for them
  RedeliveryDraw redelivery_;
  std::map<TopicPartition, ConsumerMember::Reading> reading_;  // as the reader has them
  ReadyFlag ready_;
  ConsumerStats stats_;
  Status fatal_;                                             // the consumer is over
  Status trouble_;                                           // of the coordinator
  std::optional<std::pair<Search, Status>> search_trouble_;  // the last search without an answer
  uint64_t progress_ = 1;
  MonoTime returned_;     // when the application last stopped asking
  bool may_join_ = true;  // it has asked since the last membership ended
  bool overdue_ = false;  // It has exceeded the progress timeout in this membership.
  bool signalled_ = false;
  bool work_posted_ = false;
  bool polling_ = false;
  bool has_callback_ = false;
  bool beat_wanted_ = false;
  bool resigned_ = false;
  bool closing_ = false;
  bool ended_ = false;
  bool finished_ = false;  // ended, and the callbacks of commits have run
  Status last_commit_;
  bool late_ = false;  // some commits were not through at the end

  // Executor only.
  Callback callback_;
  bool delivering_ = false;
  uint64_t beats_ = 0;
  bool joining_ = false;
  bool leaving_ = false;
  enum class LeaveRequest { kUnsent, kInFlight, kAnswered } leave_request_ = LeaveRequest::kUnsent;
  Nanos beat_interval_ = 0;
  uint32_t search_failures_ = 0;
  size_t topic_checks_ = 0;             // in flight
  std::shared_ptr<ConsumerCore> keep_;  // while it closes behind a callback's back
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_CONSUMER_CORE_H_
