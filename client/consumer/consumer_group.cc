// ConsumerCore: what it says to the group's coordinator: heartbeats, commits, and that it leaves.
#include <algorithm>
#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client_wire/group.pb.h"
#include "common/base/text.h"
#include "varve/stop_scope.h"

namespace varve::client {
namespace {

constexpr Nanos kCommitPatience = 3 * kSecond;
constexpr Nanos kLeavePatience = 1 * kSecond;
// The next heartbeat after one that brought nothing new, though its time was not over.
constexpr Nanos kPauseBetweenBeats = 100 * kMillisecond;
// Before it is asked again where a partition begins whose first commit was refused.
constexpr Nanos kPauseAfterRefusal = 500 * kMillisecond;

wire::Assignor AssignorToWire(GroupAssignor assignor) {
  switch (assignor) {
    case GroupAssignor::kUniform:
      return wire::ASSIGNOR_UNIFORM;
    case GroupAssignor::kRange:
      return wire::ASSIGNOR_RANGE;
    case GroupAssignor::kSticky:
      break;
  }
  return wire::ASSIGNOR_STICKY;
}

void AddSubscription(const ConsumerOptions& options, const GroupSubscription::Topics& topics,
                     wire::HeartbeatRequest* request) {
  wire::Subscription* wants = request->mutable_subscription();
  for (const auto& [name, since] : topics.names) wants->add_topics(name);
  wants->set_pattern(topics.pattern);
  wants->set_assignor(AssignorToWire(options.assignor));
  wants->set_session_timeout_ms(static_cast<uint32_t>(options.session_timeout.count()));
  wants->set_progress_timeout_ms(static_cast<uint32_t>(options.progress_timeout.count()));
  const auto disconnect = std::min(options.disconnect_timeout, options.session_timeout);
  if (options.member.empty())
    wants->set_disconnect_timeout_ms(static_cast<uint32_t>(disconnect.count()));
}

std::optional<std::vector<HeldPartition>> AssignmentOf(const wire::HeartbeatReply& reply) {
  if (!reply.has_assignment()) return std::nullopt;
  std::vector<HeldPartition> out;
  for (const wire::TopicPartitions& topic : reply.assignment().topics()) {
    if (topic.topic().empty()) continue;  // it is gone
    for (const uint32_t partition : topic.partitions())
      out.push_back({{topic.topic(), partition}, topic.topic_id()});
  }
  return out;
}

}  // namespace

// What the last changes ask for.
void ConsumerCore::Work() {
  Lock lock(mutex_);
  work_posted_ = false;
  if (lifecycle_.closed()) return;
  const std::vector<Search> searches = member_.TakeSearches();
  const std::optional<CommitQueue::Request> commit = member_.commits().Next();
  const std::vector<std::function<void()>> done = member_.commits().TakeDone();
  const bool beat = heartbeats_.TakeRequest() || member_.HasGivenUp();
  const bool leaves_at_close = options_.member.empty() && member_.epoch() != 0;
  const ConsumerLifecycle::Action action =
      heartbeats_.joining() ? ConsumerLifecycle::Action::kNone
                            : lifecycle_.Advance(!member_.commits().empty(), leaves_at_close);
  lock.unlock();
  for (const std::function<void()>& each : done) each();
  if (!searches.empty()) search_->Begin(searches);
  if (commit) CommitAfterOutputs(*commit);
  Perform(action);
  if (beat) SendBeat();
  Deliver();
}

// --- Heartbeats

void ConsumerCore::SendBeat() {
  Lock lock(mutex_);
  if (!lifecycle_.sends_heartbeats()) return;
  const std::optional<HeartbeatSchedule::Beat> timing = heartbeats_.Begin(member_.epoch() == 0);
  if (!timing) return;
  const ConsumerMember::Beat beat = member_.NextBeat(core_->Now());
  const uint64_t version = subscription_.wanted().version;
  const bool may_wait = !subscription_.pending();
  auto request = std::make_shared<wire::HeartbeatRequest>();
  // Once it has changed, every heartbeat names it: an older one may still arrive and undo it.
  const std::optional<std::string> loop = letters_.dead_letter_topic();
  if (timing->joins || version > 0 || loop)
    AddSubscription(options_, subscription_.wanted(), request.get());
  if (loop) request->mutable_subscription()->mutable_loop()->set_dead_letter_topic(*loop);
  lock.unlock();
  request->set_progress(timing->progress);
  request->set_group(options_.group);
  request->set_member(member_name_);
  request->set_session(session_);
  request->set_epoch(beat.epoch);
  if (timing->joins) {
    request->set_rejoin(beat.membership > 1);
  } else {
    if (may_wait) request->set_max_wait_ms(static_cast<uint32_t>(timing->max_wait / kMillisecond));
    wire::HeldPartitions* held = request->mutable_held();
    for (const HeldPartition& partition : beat.held) {
      wire::TopicPartitions* topic = held->add_topics();
      topic->set_topic(partition.partition.topic);
      topic->set_topic_id(partition.topic_id);
      topic->add_partitions(partition.partition.partition);
    }
  }
  auto reply = std::make_shared<wire::HeartbeatReply>();
  link_->Call("/varve.v1.GroupService/Heartbeat", request, reply, timing->patience,
              IfAlive([timing, beat, version, reply](ConsumerCore& self, const Status& status) {
                self.OnBeat(*timing, beat, version, status, *reply);
              }));
  if (request->max_wait_ms() == 0 || !options_.member.empty()) return;
  After(HeartbeatSchedule::OverlapAfter(*timing), [timing](ConsumerCore& self) {
    if (const std::lock_guard own(self.mutex_); !self.heartbeats_.MayOverlap(*timing)) return;
    self.SendBeat();
  });
}

bool ConsumerCore::OnSubscriptionAnswer(uint64_t version, const Status& status) {
  if (status.ok()) subscription_.OnAccepted(version);
  const bool refused =
      !status.ok() && !HasReason(status, Reason::UNKNOWN_MEMBER, Reason::MEMBER_FENCED);
  const bool current = version == subscription_.wanted().version;
  if (!refused || !subscription_.OnRefused(version)) return true;
  if (current) next_error_ = status;
  heartbeats_.Request();
  Changed();
  return false;
}

void ConsumerCore::OnBeat(const HeartbeatSchedule::Beat& timing, const ConsumerMember::Beat& beat,
                          uint64_t version, const Status& status,
                          const wire::HeartbeatReply& reply) {
  const std::lock_guard lock(mutex_);
  const Nanos interval = reply.heartbeat_interval_ms() * kMillisecond;
  heartbeats_.OnAnswer(timing, status.ok() ? std::optional(interval) : std::nullopt);
  if (!OnSubscriptionAnswer(version, status)) return;
  if (status.ok()) {
    member_.OnAnswer(beat, reply.epoch(), AssignmentOf(reply));
    Changed();
  } else {
    OnRefused(beat.membership, status);
  }
  if (!heartbeats_.IsLatest(timing)) return;
  const bool news = !status.ok() || reply.epoch() != beat.epoch;
  After(news ? 0 : std::max<Nanos>(beat.sent + kPauseBetweenBeats - core_->Now(), 0),
        [timing](ConsumerCore& self) {
          if (const std::lock_guard own(self.mutex_); !self.heartbeats_.IsLatest(timing)) return;
          self.SendBeat();
        });
}

void ConsumerCore::OnRefused(uint64_t membership, const Status& status) {
  const bool over = !HasReason(status, Reason::UNKNOWN_MEMBER);
  const bool commits = !member_.commits().empty();
  const bool was_member = member_.epoch() != 0;
  if (member_.OnLost(membership, status)) {
    const bool overdue = heartbeats_.OnRemoved(core_->Now());
    if (!over && was_member && !lifecycle_.closing()) ReportRemoval(overdue);
    if (commits) NoteLastCommit(status);
  }
  if (over) Stop(status, /*leave=*/false);
  Changed();
}

void ConsumerCore::ReportRemoval(bool overdue) {
  const std::string cause =
      overdue ? StrCat("the program made no progress for its progress_timeout of ",
                       options_.progress_timeout.count(),
                       " ms (raise that, or take fewer records with SetMaxPollRecords)")
              : StrCat(
                    "its heartbeats did not arrive in time (a callback that blocks stops them, "
                    "and so do a pause of the process and a broken connection)");
  core_->ReportProblem(StrCat("group ", QuoteText(options_.group),
                              " has removed this member, because ", cause,
                              "; the records since its last commit will be delivered again"));
}

void ConsumerCore::Stop(const Status& why, bool leave) {
  if (lifecycle_.Resign(why, leave))
    core_->ReportProblem(StrCat("the consumer has stopped: ", why.message()));
}

void ConsumerCore::Resign(const Status& why) {
  if (!lifecycle_.sends_heartbeats()) return;
  if (!member_.commits().empty()) NoteLastCommit(why);
  member_.OnLost(member_.membership(), why);
  Stop(why, /*leave=*/true);
  Changed();
}

// --- Commits

void ConsumerCore::ArmAutoCommit() {
  After(ToNanos(options_.auto_commit_interval), [](ConsumerCore& self) {
    {
      std::lock_guard lock(self.mutex_);
      if (self.lifecycle_.closing() || !self.commits_by_itself()) return;
      self.ReviewUnfinished();
      self.member_.CommitProcessed();
      if (!self.member_.commits().empty()) self.Changed();
    }
    self.ArmAutoCommit();
  });
}

void ConsumerCore::SendCommit(const CommitQueue::Request& commit) {
  auto request = std::make_shared<wire::CommitOffsetsRequest>();
  request->set_group(options_.group);
  request->set_member(member_name_);
  request->set_session(session_);
  request->set_number(commit.number);
  if (commit.transaction) {
    request->set_transactional_id(commit.transaction->id);
    request->set_producer_id(commit.transaction->producer_id);
    request->set_producer_epoch(commit.transaction->producer_epoch);
    request->add_required_features("transactional_offsets");
  }
  uint64_t membership = 0;
  {
    std::lock_guard lock(mutex_);
    membership = member_.membership();
    request->set_epoch(member_.epoch());
    for (const PartitionOffset& offset : commit.offsets) {
      wire::OffsetToCommit* item = request->add_offsets();
      item->set_topic(offset.partition.topic);
      item->set_topic_id(offset.topic_id.empty() ? member_.TopicId(offset.partition)
                                                 : offset.topic_id);
      item->set_partition(offset.partition.partition);
      item->set_offset(offset.offset);
      item->set_leader_epoch(offset.leader_epoch);
      item->set_metadata(offset.metadata);
      for (const int64_t letter : letters_.PassedBy(offset)) item->add_dead_letters(letter);
    }
  }
  auto reply = std::make_shared<wire::CommitOffsetsReply>();
  const auto done = [membership, commit, reply, began = core_->Now()](ConsumerCore& self,
                                                                      const Status& status) {
    if (status.ok())
      self.core_->latencies().Record(LatencyOf::kOffsetCommit, self.core_->Now() - began);
    self.OnCommit(membership, commit, status, *reply);
  };
  link_->Call("/varve.v1.GroupService/CommitOffsets", request, reply, kCommitPatience,
              IfAlive(done));
}

void ConsumerCore::OnCommit(uint64_t membership, const CommitQueue::Request& request,
                            const Status& status, const wire::CommitOffsetsReply& reply) {
  const std::lock_guard lock(mutex_);
  if (HasReason(status, Reason::UNKNOWN_MEMBER, Reason::MEMBER_FENCED))
    return OnRefused(membership, status);
  std::vector<Status> results(request.offsets.size(), status);
  for (size_t i = 0; status.ok() && i < results.size(); ++i) {
    if (static_cast<int>(i) >= reply.results_size()) {
      results[i] = Error(Reason::INTERNAL, "the broker's reply is missing a result");
    } else if (reply.results(static_cast<int>(i)).has_error()) {
      results[i] = WithPartition(FromWire(reply.results(static_cast<int>(i)).error()),
                                 request.offsets[i].partition);
    }
  }
  if (!std::all_of(results.begin(), results.end(), [](const Status& one) { return one.ok(); })) {
    After(kPauseAfterRefusal, [](ConsumerCore& self) {
      const std::lock_guard own(self.mutex_);
      if (self.member_.BeginAgain()) self.Changed();
    });
  }
  for (size_t i = 0; i < results.size(); ++i)
    if (results[i].ok()) letters_.OnCommitted(request.offsets[i]);
  // Transform counts its transactions when they have committed.
  if (driver_ != Driver::kTransform || !request.transaction) ++stats_.commits;
  // A new partition is not read before its start is committed, so no reader would report this.
  if (HasReason(status, Reason::PERMISSION_DENIED) && !member_.IsSettled()) next_error_ = status;
  for (const Status& result : results) NoteLastCommit(result);
  const auto failed = std::ranges::find_if_not(results, &Status::ok);
  ReportCommitFailure(failed == results.end() ? Status() : *failed);
  member_.OnCommitted(request.number, results);
  CommitsChanged();
}

// No call returns the failure of an automatic commit. One that a rebalance causes is ordinary.
void ConsumerCore::ReportCommitFailure(const Status& status) {
  if (!commits_by_itself() || HasReason(status, Reason::PARTITION_NOT_HELD, Reason::UNKNOWN_TOPIC))
    return;
  const std::string_view reason = status.reason();
  if (std::exchange(commit_failure_, reason) == reason || status.ok()) return;
  core_->ReportProblem(
      StrCat("group ", QuoteText(options_.group), " cannot commit offsets: ", status.ToString()));
}

// --- The end

// Under the lock. Nobody but Close could tell of an automatic commit that will not be made again.
void ConsumerCore::NoteLastCommit(const Status& status) {
  if (commits_by_itself()) lifecycle_.NoteResult(status);
}

Status ConsumerCore::Close(std::chrono::milliseconds timeout) {
  if (core_->inherited()) return InheritedThroughFork();
  if (loop_.InLoop())
    return Error(Reason::INVALID_REQUEST,
                 "Close cannot be called within Run or Transform: call Stop");
  const StopScope uninterrupted({});
  if (!loop_.running() || core_->executor().InExecutor()) {
    loop_.RequestStop();
    return CloseNow(timeout);
  }
  loop_.StopAndWait(DeadlineAfter(timeout));
  const bool late = loop_.running();
  Status closed = CloseNow(std::chrono::milliseconds(0));
  if (!late) return closed;
  // The caller may free what the handlers use, so this waits for them as for any callback.
  loop_.StopAndWait(DeadlineAfter(std::chrono::milliseconds::max()));
  return ErrorOfChange(Error(Reason::DEADLINE_EXCEEDED, "the consumer's loop did not end within ",
                             timeout.count(), " ms, so its last records may be delivered again"));
}

Status ConsumerCore::CloseNow(std::chrono::milliseconds timeout) {
  const bool in_executor = core_->executor().InExecutor();
  CallbackGate& callbacks = reader_->callbacks();
  callbacks.Close();
  if (!in_executor) callbacks.Wait();
  const MonoTime deadline = DeadlineAfter(timeout);
  Lock lock(mutex_);
  if (lifecycle_.BeginClose()) {
    ReviewUnfinished();
    if (reminder_.OnClose()) RemindOfCommit();
    if (const auto held = unfinished_.DescribeHeldBack())
      core_->ReportProblem(
          StrCat("group ", QuoteText(options_.group), ": the consumer is closing while ", *held));
    if (const auto& lost = member_.lost_uncommitted()) NoteLastCommit(NotHeld(*lost));
    if (commits_by_itself()) member_.CommitProcessed();
    Changed();
    // Whoever waits here owns this object; behind a callback's back it owns itself.
    if (in_executor) keep_ = shared_from_this();
    After(ToNanos(timeout), [](ConsumerCore& late) { late.End(); });
  }
  if (in_executor) {
    // The commits continue in the background, but their callbacks must not outlive this call.
    lock.unlock();
    callbacks.Finish(Error(Reason::OUTCOME_UNKNOWN, "the consumer was closed"));
    return {};
  }
  // The executor is late only while a callback blocks it.
  WaitFor(changed_, lock, deadline + 200 * kMillisecond, [this] { return lifecycle_.closed(); });
  const bool in_time = lifecycle_.closed_in_time();
  Status last_commit = lifecycle_.result();
  lock.unlock();
  reader_->Close();
  callbacks.Finish(Error(Reason::OUTCOME_UNKNOWN, "the consumer was closed"));
  callbacks.Wait();
  if (in_time) return ErrorOfChange(last_commit);
  return ErrorOfChange(Error(Reason::DEADLINE_EXCEEDED, "the last commit got no answer within ",
                             timeout.count(), " ms"));
}

void ConsumerCore::Perform(ConsumerLifecycle::Action action) {
  if (action == ConsumerLifecycle::Action::kSendLeave) SendLeave();
  if (action == ConsumerLifecycle::Action::kEnd) End();
}

void ConsumerCore::SendLeave() {
  auto request = std::make_shared<wire::LeaveGroupRequest>();
  request->set_group(options_.group);
  request->set_member(member_name_);
  request->set_session(session_);
  link_->Call("/varve.v1.GroupService/LeaveGroup", request,
              std::make_shared<wire::LeaveGroupReply>(), kLeavePatience,
              IfAlive([](ConsumerCore& self, const Status&) {
                Lock lock(self.mutex_);
                const ConsumerLifecycle::Action action = self.lifecycle_.OnLeaveAnswered();
                lock.unlock();
                self.Perform(action);
              }));
}

void ConsumerCore::End() {
  const std::shared_ptr<ConsumerCore> self = std::exchange(keep_, nullptr);
  link_->Close();
  callback_ = nullptr;
  if (self != nullptr) reader_->Close();
  Lock lock(mutex_);
  if (lifecycle_.closed()) return;
  const bool late = !member_.commits().empty();
  // A request that is in flight may still arrive.
  member_.commits().FailAll(Error(Reason::OUTCOME_UNKNOWN, "the consumer was closed"));
  const std::vector<std::function<void()>> done = member_.commits().TakeDone();
  lock.unlock();
  for (const std::function<void()>& each : done) each();
  lock.lock();
  lifecycle_.End(late);
  changed_.notify_all();
}

}  // namespace varve::client
