// ConsumerMember: what a member of a group knows: its epoch, its partitions and how far each is.
#ifndef VARVE_CLIENT_CONSUMER_CONSUMER_MEMBER_H_
#define VARVE_CLIENT_CONSUMER_CONSUMER_MEMBER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/consumer/commit_queue.h"
#include "common/env/clock.h"
#include "varve/consumer.h"

namespace varve::client {

// The id tells a topic from a later one of the same name.
struct HeldPartition {
  TopicPartition partition;
  std::string topic_id;
};

// An offset of a partition that a member reads. It means nothing once the partition has been sought
// or assigned again, which changes the number.
struct MemberPosition {
  TopicPartition partition;
  uint64_t seek_number = 0;
  int64_t offset = 0;
};

// Pure: no thread, no clock, no I/O. Not thread-safe.
//
// A partition's way, which only goes forward:
//   new       its offset is being looked up; if the group has none, the first one is committed
//             before anything is delivered, so that whoever gets the partition next skips nothing
//   owned     the application knows it, and gets its records
//   taken     the coordinator wants it back: nothing is delivered any more
//   finishing the application has been told, and may still commit
//   released  once nothing of it is left to commit, heartbeats do not name it any more, and it is
//             another member's
class ConsumerMember {
 public:
  using Partitions = std::vector<TopicPartition>;

  explicit ConsumerMember(Nanos session_timeout) : session_timeout_(session_timeout) {}

  // --- Heartbeats
  struct Beat {
    uint64_t membership = 0;  // answers to those of a former one mean nothing
    uint64_t epoch = 0;       // 0: joins
    std::vector<HeldPartition> held;
    MonoTime sent;
  };
  // Partitions that it leaves out are forgotten.
  Beat NextBeat(MonoTime now);
  // Whether the next one gives something up, which others wait for.
  [[nodiscard]] bool HasGivenUp() const;
  void OnAnswer(const Beat& beat, uint64_t epoch,
                const std::optional<std::vector<HeldPartition>>& assignment);
  // The membership is over, and with it all that was its; the next heartbeat joins. False when it
  // was a former one.
  bool OnLost(uint64_t membership, const Status& why);

  // --- The application
  struct News {
    Partitions lost, revoked, assigned;  // to be told in this order
    [[nodiscard]] bool empty() const { return lost.empty() && revoked.empty() && assigned.empty(); }
  };
  // With `await_unfinished`, a partition is not revoked while SetUnfinished names it.
  News TakeNews(bool await_unfinished = false);
  // The application has been told, and asked for all commits that it wants.
  void Release(const Partitions& revoked);
  // Others may have its partitions once the coordinator has not heard it for the session timeout.
  [[nodiscard]] bool MayDeliver(MonoTime now) const { return now < valid_until_; }
  [[nodiscard]] MonoTime valid_until() const { return valid_until_; }
  // It may have lost its partitions without a word: nothing is delivered until a heartbeat that was
  // sent from now on has been answered.
  void Distrust(MonoTime now);
  void Delivered(const TopicPartition& partition, int64_t next_offset, uint32_t leader_epoch = 0);
  // Replaces the delivered records that are known to be unfinished. Only a commit of named offsets
  // passes them.
  void SetUnfinished(const std::vector<MemberPosition>& positions);
  // All that was delivered is processed, up to the first unfinished record of each partition.
  void Processed();
  // Delivers the partition again from there, unless that is processed. Unlike a seek, this says
  // nothing about the records before it. False if nothing has changed.
  bool PutBack(const MemberPosition& position);
  [[nodiscard]] uint64_t SeekNumber(const TopicPartition& partition) const;
  [[nodiscard]] bool IsCurrent(const MemberPosition& position) const {
    return SeekNumber(position.partition) == position.seek_number;
  }
  // What was delivered and is not processed is delivered again.
  void Redeliver();
  [[nodiscard]] bool HasUncommittedRecords() const;
  // Delivers all uncommitted records again.
  void RepeatUncommitted();
  // The same for those since the last seek that no commit has asked for.
  void RepeatUnclaimed();
  // Whether the offset lies beyond records that RepeatUncommitted has not delivered again yet.
  [[nodiscard]] bool SkipsRepeated(const PartitionOffset& offset) const;
  // After Delivered: as if the member died now and another one went on; Rewind does so.
  void PlanRewind(const TopicPartition& partition);
  // How many partitions went back. What the group has does not: until they are there again, commits
  // of less say no more than that.
  size_t Rewind();

  // --- Positions
  struct Search {
    TopicPartition partition;
    uint64_t id = 0;
    std::optional<StartPosition> to;  // absent: what the group has committed
    std::string topic_id = {};
  };
  // Each once; whoever takes them answers in the end.
  std::vector<Search> TakeSearches();
  // Whether the answer still matters.
  [[nodiscard]] bool Wants(const Search& search) const;
  // `committed`: by the group.
  void OnFound(const Search& search, int64_t offset, bool committed, uint32_t leader_epoch = 0);
  // False when the partition is not the member's.
  bool Seek(const TopicPartition& partition, StartPosition to);
  // The same if it is beyond that offset: the application may have sought further back meanwhile.
  void GoBack(const TopicPartition& partition, int64_t offset);
  // Passes records that no longer exist. Those before them may still be unfinished.
  void SkipTo(const TopicPartition& partition, const StartPosition& to);
  bool Pause(const TopicPartition& partition, bool paused);
  // The library's own pause, which replaces the previous one. Returns whether anything has changed.
  bool Throttle(const std::set<TopicPartition>& partitions);
  struct Reading {
    uint64_t stay = 0;  // another one after each seek
    int64_t from = 0;
    uint32_t leader_epoch = 0;  // belongs to it
    bool paused = false;
  };
  // What is to be read now.
  [[nodiscard]] std::map<TopicPartition, Reading> Readings() const;
  // What the application knows to be its own.
  [[nodiscard]] std::vector<PartitionOffset> Owned() const;
  struct Holding {
    TopicPartition partition;
    uint64_t seek_number = 0;
    int64_t committed = -1;
    bool taken = false;
    bool paused = false;  // by the program
  };
  // The same partitions, and those that are being taken while the application does not know it.
  [[nodiscard]] std::vector<Holding> Holdings() const;
  // Whether it is a member, and the application knows of all partitions that it was given.
  [[nodiscard]] bool IsSettled() const;
  // Where it could not be committed where a partition begins, that is looked up again. Whether
  // there was such a one.
  bool BeginAgain();

  // --- Commits
  [[nodiscard]] bool MayCommit(const TopicPartition& partition) const;
  [[nodiscard]] bool PassesRecords(const std::vector<PartitionOffset>& offsets) const;
  // Of what was processed and never asked to be committed.
  void CommitProcessed();
  // Of what was delivered, up to the first unfinished record of each partition.
  [[nodiscard]] std::vector<PartitionOffset> DeliveredOffsets() const;
  // One that is missing among those, since the membership ended; until the application is told.
  [[nodiscard]] const std::optional<TopicPartition>& lost_uncommitted() const {
    return lost_uncommitted_;
  }
  void Commit(std::vector<PartitionOffset> offsets, CommitQueue::Done done);
  // The same of what was delivered, if the transaction commits.
  void CommitWithin(OffsetTransaction transaction, CommitQueue::Done done);
  // Whether records went away with their partition before they were committed: others get them
  // too, so a transaction that is made of them must not commit.
  [[nodiscard]] bool HasLostRecords() const { return lost_records_; }
  void NoteLostRecords() { lost_records_ = true; }
  // Whether an abort has given up returned records, and the program has got none since. It may
  // still have those records, and their results must not be committed, because they come again.
  [[nodiscard]] bool awaits_poll() const { return awaits_poll_; }
  // Unless it was committed, what was delivered since is delivered again.
  void OnTransactionEnd(bool committed);
  void OnCommitted(uint64_t number, const std::vector<Status>& results);
  CommitQueue& commits() { return commits_; }
  [[nodiscard]] uint64_t epoch() const { return epoch_; }
  [[nodiscard]] uint64_t membership() const { return membership_; }
  [[nodiscard]] std::string TopicId(const TopicPartition& partition) const;

 private:
  using Offset = std::optional<int64_t>;
  enum class Stage { kNew, kOwned, kTaken, kFinishing, kReleased };
  struct Partition {
    std::string topic_id;
    Stage stage = Stage::kNew;
    uint64_t stay = 0;
    uint64_t seek_number = 0;      // as `stay`, but PutBack and SkipTo keep it
    std::optional<Search> search;  // not begun yet
    bool paused = false;
    bool throttled = false;
    bool sought_uncommitted = false;  // A seek has followed deliveries that are not committed.
    uint32_t leader_epoch = 0;        // belongs to `position`, and so to all offsets before it
    // An absent offset compares as less than any other. IsInOrder states their order.
    Offset begun;              // where reading began after the last seek
    Offset position;           // of the next record to deliver; absent while it is looked up
    Offset processed;          // of the next record to process
    Offset asked;              // of the newest commit
    Offset committed;          // as the group has it
    Offset first_uncommitted;  // of the delivered records, also from before a seek
    Offset repeats_until;      // the position before RepeatUncommitted
    Offset rewind_to;          // at the next Rewind
    Offset known;              // was committed before a Rewind
  };

  void Add(const HeldPartition& added);
  void Look(const TopicPartition& partition, Partition* at, std::optional<StartPosition> to);
  void BeginSeek(Partition* at);
  static void BeginAt(Partition* at, int64_t offset, uint32_t leader_epoch);
  static void SetCommitted(Partition* at, int64_t offset);
  static bool IsInOrder(const Partition& at);
  static bool HasUncommitted(const Partition& at);
  // The offset after the delivered records that are not known to be unfinished.
  [[nodiscard]] Offset FinishedUpTo(const TopicPartition& partition, const Partition& at) const;
  Partition* FindOwned(const TopicPartition& partition);
  [[nodiscard]] bool IsPaused(const TopicPartition& partition, const Partition& at) const;
  [[nodiscard]] bool IsGivenUp(const TopicPartition& partition, const Partition& at) const;
  static bool IsReached(const Partition& at, Offset offset);
  // An offset to commit, with its leader epoch where that is known.
  static PartitionOffset Mark(const TopicPartition& partition, const Partition& at, int64_t offset);
  void Leave(const Partition& at);
  static bool IsKnown(Stage stage) { return stage == Stage::kOwned || stage == Stage::kTaken; }

  const Nanos session_timeout_;
  uint64_t membership_ = 1;
  uint64_t epoch_ = 0;
  MonoTime valid_until_;
  MonoTime distrusted_;
  uint64_t next_stay_ = 1;
  std::map<TopicPartition, Partition> partitions_;
  std::map<TopicPartition, MemberPosition> unfinished_;  // the first one of each partition
  Partitions delivered_;                                 // and not processed
  Partitions lost_;                                      // not told yet
  std::optional<TopicPartition> lost_uncommitted_;
  CommitQueue commits_;
  std::vector<PartitionOffset> in_transaction_;
  bool lost_records_ = false;  // since the last transaction
  bool awaits_poll_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_CONSUMER_MEMBER_H_
