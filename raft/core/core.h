// Core: the Raft state machine of one replica of one group, without any I/O.
//
// The owner feeds inputs with Step and then takes the effects, in this order: pass Effects::disk to
// the log in order, then look at the rest. A disk operation's completion comes back as the input
// DiskDone. Nothing leaves a replica that depends on bytes that are not durable: votes and append
// acknowledgements wait inside the core for the completion (Ongaro's thesis, section 3.8).
//
// Equal inputs give equal effects: the core has no thread, clock, file, socket, lock or global
// random. Not thread-safe; one shard owns it. docs/internals/raft.md tells the rules.
#ifndef VARVE_RAFT_CORE_CORE_H_
#define VARVE_RAFT_CORE_CORE_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/env/random.h"
#include "common/log/log_state.h"
#include "raft/core/effects.h"
#include "raft/core/input.h"
#include "raft/core/log_view.h"
#include "raft/core/progress.h"
#include "raft/core/queue.h"
#include "raft/core/recent_entries.h"

namespace varve::raft {

struct CoreOptions {
  GroupId group;
  ReplicaId self;
  // Frame bytes of proposals that are not yet answered; the first is always accepted, and
  // so is a configuration.
  size_t max_uncommitted_bytes = 0;
  // Frame bytes of one disk operation that gathers several entries; a larger entry travels alone.
  size_t max_write_bytes = limits::kMaxCommitBytes;
  // Frame bytes of one append; a larger entry travels alone.
  size_t max_append_bytes = 256 << 10;
  // Appends and their frame bytes under way to one follower.
  uint32_t window_appends = 256;
  size_t window_bytes = 8 << 20;
  // Frame bytes that a leader keeps for followers that keep up.
  size_t max_recent_bytes = 1 << 20;
  // Ticks between heartbeats; of silence before an election, drawn anew each time from
  // [election_ticks, 2 * election_ticks), twice that from a start until a leader is heard; of
  // silence before a replica no longer holds back the compaction floor.
  uint32_t heartbeat_ticks = 2;
  uint32_t election_ticks = 15;
  uint64_t floor_silence_ticks = 12'000;
  // Between two requests for the same vote; 0: once for each election.
  uint32_t ask_again_ticks = 3;
  bool pre_vote = true;
  // A leader that hears no majority within an election timeout resigns, and voters that hear a
  // leader do not depose it. The two belong together (raft traps 3 to 6).
  bool check_quorum = true;
  // Whether followers hear at once what is committed. Else the next entries tell them, or the next
  // tick: half the messages, where nobody waits for what a follower knows.
  bool prompt_commits = true;
  // A replica that starts with a term behind it votes against nobody's leader for one timeout.
  bool start_grace = false;
  // Of the drawn timeouts.
  uint64_t seed = 1;
};

class Core {
 public:
  // A state that contradicts itself (a commit index beyond the end, a last term above the current
  // one) is a broken invariant.
  Core(const CoreOptions& options, const CoreState& state);

  // Takes one input. Never fails: what cannot be done is answered in the effects, and a message
  // that no correct replica sends is named there and otherwise without effect.
  void Step(Input input);
  // Everything that became due since the last call, in order; the core forgets it. Entries appended
  // between two calls share disk operations and appends, up to max_write_bytes and
  // max_append_bytes each.
  [[nodiscard]] Effects TakeEffects();
  // From now on every election timeout takes this many ticks: for scripts and tests.
  void FixElectionTimeout(uint64_t ticks);
  // Turns CoreOptions::prompt_commits on until this leadership ends. A follower ignores the call.
  void AnnounceCommits();

  [[nodiscard]] ReplicaId self() const { return options_.self; }
  [[nodiscard]] Role role() const { return role_; }
  [[nodiscard]] Term term() const { return hard_state_.term; }
  [[nodiscard]] ReplicaId vote() const { return hard_state_.vote; }
  [[nodiscard]] ReplicaId leader() const { return leader_; }
  [[nodiscard]] Index commit_index() const { return log_.commit_index(); }
  // Exclusive bound of committed offsets.
  [[nodiscard]] Offset high_watermark() const { return log_.high_watermark(); }
  // Last index that is durable on this replica.
  [[nodiscard]] Index durable_index() const { return durable_index_; }
  // What was appended so far, durable or not.
  [[nodiscard]] const LogEnd& end() const { return log_.end(); }
  [[nodiscard]] const LogView& log() const { return log_; }
  [[nodiscard]] bool leadership_confirmed() const { return leadership_ && leadership_->confirmed; }
  [[nodiscard]] const Configurations& configurations() const { return log_.configurations(); }
  // What a replica may compact up to: everybody has folded it durably. Never lowered.
  [[nodiscard]] Index compaction_floor() const { return floor_; }
  // The leader's knowledge of its followers; empty elsewhere.
  [[nodiscard]] const std::map<ReplicaId, Progress>& followers() const;
  // What was last said of this replica's disk.
  [[nodiscard]] Room room() const { return room_; }
  // Whether a majority could take new records, as far as the leader knows: whatever its own disk
  // has room for. Without anybody short of room always.
  [[nodiscard]] bool majority_has_room() const;
  // Whether its last campaign was requested, and did not follow a timeout.
  [[nodiscard]] bool campaign_was_forced() const { return forced_; }
  [[nodiscard]] size_t uncommitted_bytes() const { return uncommitted_bytes_; }
  [[nodiscard]] size_t pending_proposals() const { return pending_.size(); }
  [[nodiscard]] uint64_t ticks_waited() const { return election_elapsed_; }
  // Ticks since a leader was heard of that gets entries through.
  [[nodiscard]] uint64_t ticks_without_leader() const { return ticks_without_leader_; }
  // Whether a leader's followers may be told from beside the group (PeerAlive) that it leads: it
  // has followers, and none that answers waits in vain for entries.
  [[nodiscard]] bool vouchable() const;
  // Whether the follower has been silent for so long that only the compaction floor still depends
  // on the length of its silence.
  [[nodiscard]] bool IsAbsent(const Progress& follower) const;
  // Ticks until the next absent follower stops holding back the compaction floor, if there is one.
  [[nodiscard]] std::optional<uint64_t> TicksUntilFloorIsFreed() const;
  // Whether this replica has lacked a leader for so long that a tick can only repeat its campaign.
  [[nodiscard]] bool long_without_leader() const;
  // Nothing is in flight: every follower that is not absent has everything and knows that it is
  // committed, or this follower has a leader and nothing to learn. While the owner would give
  // PeerAlive with each tick, it may leave out both.
  [[nodiscard]] bool quiet() const;
  // Like quiet, except that the followers may not have been sent the newest commit index, and that
  // a follower may have entries which it does not know to be durable or committed. While the owner
  // would give PeerAlive with each tick, a tick can do no more than send that index.
  [[nodiscard]] bool settled() const;
  // Whether a Tick would change anything; else the owner needs no timer.
  [[nodiscard]] bool needs_tick() const;

 private:
  friend class CoreFingerprint;  // of the tests, which hashes all state: add new members there

  // A proposal in the log that is not answered. An entry of the same index and term may be
  // truncated here and still be committed by others, so only a commit at its index decides.
  struct Pending {
    ProposalId id;
    Offset base_offset;
    WallTime append_time;
    size_t frame_bytes = 0;  // 0: of a leadership that is over
  };
  // A disk operation that is not reported durable.
  struct OutstandingWrite {
    DiskSequence sequence;
    Term term;
    std::optional<Index> last_index;  // of its entries that are still in the log
    bool hard_state = false;
    bool install = false;
    bool done = false;  // reported, but not all before it
  };
  // A message that waits for a disk operation.
  struct Waiting {
    DiskSequence sequence;
    Message message;
  };
  struct PendingRead {
    ReadId id;
    uint64_t context = 0;
    Index index;
  };
  struct Leadership {
    Leadership() {}  // not defaulted: clang 14 takes it for not constructible within Core
    Index barrier;   // first entry of the term
    bool confirmed = false;
    std::map<ReplicaId, Progress> followers;
    uint64_t heartbeat_elapsed = 0;
    uint64_t quorum_elapsed = 0;
    uint64_t ticks_no_commit = 0;  // while entries are uncommitted
    std::optional<ReplicaId> transfer_to;
    uint64_t transfer_elapsed = 0;
    bool timeout_sent = false;
    uint64_t last_read_context = 0;
    uint64_t context_of_round = 0;  // the newest when heartbeats were due last
    bool probes_due = false;
    bool commits_due = false;  // since a tick
    bool announces_commits = false;
    Queue<PendingRead> reads;
    std::vector<ReadId> early_reads;  // before an own entry is committed
  };

  // core.cc
  void On(const DiskRoom& disk);
  void On(const LogStartMoved& moved);
  void On(const Folded& folded);
  void On(const PeerTookBytes& took);
  void Send(ReplicaId to, MessageBody body);
  // When everything that the disk was asked for is durable, unless the term has passed by then.
  void SendWhenDurable(ReplicaId to, MessageBody body);
  void Refuse(const Message& message, Refusal why);

  // Transitions; all of them are in role.cc.
  void BecomeFollower(Term term, ReplicaId leader);
  void BecomePreCandidate();
  void BecomeCandidate();
  void BecomeLeader();
  void ReportRole();
  void ForgetLeader();

  // timer.cc
  void On(const Tick& tick);
  void CountSkippedTicks(uint64_t skipped);
  void TickLeader(uint64_t n);
  [[nodiscard]] bool LeadershipHasFailed(uint64_t n);
  void DrawElectionTimeout();
  void HearLeader();

  // election.cc
  [[nodiscard]] bool MayCampaign() const;
  void On(const Campaign& campaign);
  void StartElection(bool forced);
  void AskForVotes(bool pre);
  void AskAgain();
  void CountVotes();
  void CountOwnVote();
  void CountLateVote(ReplicaId voter);
  [[nodiscard]] bool HasWon() const;
  [[nodiscard]] bool HasLost() const;
  void On(const Message& message, const VoteRequest& request);
  void On(const Message& message, const VoteReply& reply);
  [[nodiscard]] bool HearsLeader() const;
  [[nodiscard]] bool IsUpToDate(const VoteRequest& request) const;
  void AnswerPreVote(const Message& message, const VoteRequest& request);
  void MakeWayFor(ReplicaId rival, const VoteRequest& request);

  // receive.cc
  void On(const Receive& receive);
  [[nodiscard]] bool AdmitMessage(const Message& message);
  // Whether the message is of the present term, which it may have begun.
  [[nodiscard]] bool AdoptTerm(const Message& message);
  void AnswerOldTerm(const Message& message);
  // The progress of the sender, which was just heard of; null when it is no follower.
  [[nodiscard]] Progress* FollowerOf(const Message& message);

  // propose.cc
  void On(Propose propose);
  [[nodiscard]] std::optional<Reason> WhyNotLeading(const Propose& propose) const;
  [[nodiscard]] std::optional<Reason> WhyMalformed(const Propose& propose) const;
  void AnswerProposals(Index through);
  void SetPendingAside();
  void TickPendingAside(uint64_t n);
  void GiveUpOnPending(bool all);

  // membership.cc
  [[nodiscard]] std::optional<Reason> WhyNotNow(const Configuration& next) const;
  void RefreshFollowers(Index next_of_new_ones);
  void OnConfigurationCommitted();
  void LeaveJoint();
  void ResignAfterRemoval();
  [[nodiscard]] bool IsVoter(ReplicaId replica) const;
  [[nodiscard]] bool MayBeNeededToLead() const;

  // replicate.cc
  void SendWhatIsDue();
  void SendAppends(ReplicaId to, Progress& progress);
  void SendAppend(ReplicaId to, Progress& progress, std::vector<Entry> entries);
  [[nodiscard]] bool MustInstall(const Progress& progress) const;
  void On(const Message& message, const AppendReply& reply);
  void OnRejection(const AppendReply& reply, Progress& progress);
  void OnReport(const Message& message, const FollowerReport& report, Progress& progress);
  void On(EntriesLoaded loaded);

  // follow.cc
  void On(const Message& message, const AppendRequest& append);
  [[nodiscard]] std::optional<Refusal> WhyRefused(const Message& message,
                                                  const AppendRequest& append) const;
  void RejectAppend(const Message& message, const AppendRequest& append);
  // How many of the entries the log already has, and up to which it takes them.
  [[nodiscard]] size_t CountKnown(const AppendRequest& append) const;
  [[nodiscard]] size_t CountFitting(const AppendRequest& append, size_t known) const;
  void TakeEntries(const AppendRequest& append, size_t known, size_t until);
  [[nodiscard]] FollowerReport Report() const;
  void Acknowledge();

  // heartbeat.cc
  void On(const HeartbeatNow& now);
  // Unless `to_all`, not to those for whom the heartbeat of the node stands in.
  void SendHeartbeats(bool to_all);
  [[nodiscard]] bool GetsEntries(const Progress& follower) const;
  [[nodiscard]] bool IsInStep(const Progress& follower) const;
  void Doubt(ReplicaId follower);
  void On(const Message& message, const Heartbeat& heartbeat);
  void On(const Message& message, const HeartbeatReply& reply);
  void On(const PeerAlive& alive);
  void On(const PeerLost& lost);
  [[nodiscard]] uint64_t TicksBehindOthers(ReplicaId lost) const;
  void RaiseFloor();

  // install.cc
  void BeginInstall(ReplicaId to, Progress& progress);
  void OfferInstall(ReplicaId to, Progress& progress);
  void On(const InstallReady& ready);
  void On(const InstallFailed& failed);
  void On(const Message& message, const InstallRequest& request);
  void On(const InstallStaged& staged);
  void On(const Message& message, const InstallReply& reply);
  // Whether the log has all that ends at the point.
  [[nodiscard]] bool HasThrough(const InstallPoint& point) const;

  // read_barrier.cc
  void On(const ReadBarrier& read);
  void BeginRead(ReadId id);
  void SendReadProbes();
  void On(const Message& message, const ReadProbe& probe);
  void On(const Message& message, const ReadProbeReply& reply);
  void FinishReads();

  // transfer.cc
  void On(const Transfer& transfer);
  void ContinueTransfer();
  void On(const Message& message, const TimeoutNow& timeout);
  // The voter that has most of the log, of those that were heard of in the last `ticks`.
  [[nodiscard]] std::optional<ReplicaId> BestSuccessor(uint64_t ticks) const;

  // disk.cc
  [[nodiscard]] DiskOperation& NewDiskOperation();
  [[nodiscard]] DiskOperation& DiskOperationFor(size_t frame_bytes);
  Index AppendOwn(EntryKind kind, FrameBuffer payload, uint32_t records, WallTime now,
                  std::optional<ProposalId> proposal);
  void WriteEntry(Entry entry, std::optional<Configuration> configuration);
  void TruncateFrom(Index from);
  void WriteHardState();
  [[nodiscard]] bool HardStateIsDurable() const;
  void On(const DiskDone& done);
  void ApplyDurable(const OutstandingWrite& write);
  void ReleaseWaiting(DiskSequence through);
  void On(const DiskFailed& failed);
  void On(const DiskSuspect& suspect);
  void On(const DiskSlow& slow);
  void On(const Stop& stop);
  void Halt(Reason reason);

  // commit.cc
  [[nodiscard]] Index HeldBy(ReplicaId voter) const;
  void AdvanceCommit();
  void CommitThrough(Index index);

  // defect.cc: only the site of a planted defect calls these.
  [[nodiscard]] Index WrongCommittableIndex() const;
  [[nodiscard]] bool WrongHasWon() const;
  [[nodiscard]] ReplicaId WrongFollowerFor(ReplicaId sender) const;
  [[nodiscard]] bool WrongWindowIsFull(const Progress& progress,
                                       const std::vector<Entry>& entries) const;
  void WronglyCompleteWrites();
  void WronglyTruncateAfter(Index last);
  void WronglyAcknowledge();
  void WronglyLoadTail();
  void WronglyWrapTimers();

  const CoreOptions options_;
  const std::unique_ptr<Random> random_;
  LogView log_;
  HardState hard_state_;
  Role role_ = Role::kFollower;
  ReplicaId leader_;
  Index durable_index_;
  Index folded_;
  Index floor_;
  // A configuration became committed and no write has told the log yet.
  bool configurations_changed_ = false;

  // Set for good by DiskFailed, DiskSuspect and Stop: why nothing is done any more.
  std::optional<Reason> halted_;
  bool disk_slow_ = false;
  Room room_ = Room::kFree;

  uint64_t election_elapsed_ = 0;
  bool made_way_ = false;  // for a rival, since a leader was heard or the term changed
  // What the leader of a lost process sent still arrives, and is no sign of life for so long.
  uint64_t deaf_ticks_ = 0;
  uint64_t election_timeout_ = 0;
  bool timeout_of_start_ = false;  // election_timeout_ is still the doubled one
  std::optional<uint64_t> fixed_timeout_;
  uint64_t ticks_without_leader_ = 0;

  // Candidate and pre-candidate: the answers of this attempt, the own vote when durable.
  std::set<ReplicaId> votes_;
  std::set<ReplicaId> rejections_;
  bool forced_ = false;

  // Follower: how far the log is proven equal to that of the leader of this term.
  Index proven_;
  Index acknowledged_;  // the largest match that was sent to it
  bool acknowledgement_due_ = false;
  std::optional<InstallPoint> staging_;

  std::optional<Leadership> leadership_;
  RecentEntries recent_;

  std::map<std::pair<Index, Term>, Pending> pending_;
  size_t uncommitted_bytes_ = 0;  // of those of this leadership
  size_t pending_aside_ = 0;      // of those of leaderships that are over
  uint64_t ticks_pending_ = 0;    // since the first of those was lost

  Queue<OutstandingWrite> outstanding_;
  Queue<Waiting> waiting_;
  DiskSequence last_sequence_;
  DiskSequence taken_through_;       // operations that the owner has seen
  size_t last_operation_bytes_ = 0;  // frames in effects_.disk.back()
  Effects effects_;

  // The votes of a candidacy in this term that has timed out, until the term has a leader.
  std::set<ReplicaId> late_votes_;
};

}  // namespace varve::raft

#endif  // VARVE_RAFT_CORE_CORE_H_
