#include "server/consumer/hosted_member.h"

#include <algorithm>
#include <limits>
#include <set>

#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

constexpr Nanos kCoordinatorTimeout = 3 * kSecond;
constexpr Nanos kCoordinatorRetryPause = 100 * kMillisecond;
// A new coordinator starts every session afresh, so a member may outlast its session timeout.
constexpr Nanos kFailoverAllowance = 5 * kSecond;
// Heartbeats are frequent, so that most of a session timeout is left for a failover.
constexpr int kHeartbeatsPerSession = 5;
// A join replaces the static member of the same name. A broker that was frozen may read an
// abandoned call together with its cancellation, and that call must not replace the client's next
// one.
constexpr Nanos kStaticJoinDelay = 250 * kMillisecond;
// What all parts of the consumer keep for a partition, besides the name of its topic.
constexpr size_t kHeldPartitionBytes = 1'536;

}  // namespace

HostedMember::HostedMember(ConsumerContext& context, uint64_t session, Events& events)
    : context_(context),
      events_(events),
      session_(session),
      name_(context.options().member().empty() ? StrCat("stream-", session)
                                               : context.options().member()),
      contact_(context.Now()) {}

Nanos HostedMember::session_timeout() const {
  return context_.options().subscription().session_timeout_ms() * kMillisecond;
}

void HostedMember::Join() {
  if (context_.options().member().empty()) return SendHeartbeat();
  context_.RunAt(context_.Now() + kStaticJoinDelay, [this] { SendHeartbeat(); });
}

void HostedMember::SetLoop(const v1::ManagedLoop& loop) {
  loop_.emplace().set_dead_letter_topic(loop.dead_letter_topic());
  if (phase_ == Phase::kMember) SendHeartbeat();
}

// A deleted topic and its successor may both be held for a moment.
HeldRef HostedMember::FindAnnounced(const std::string& topic, uint32_t partition) const {
  HeldRef found;
  for (auto at = held_.begin(); at != held_.end();
       at = held_.upper_bound({at->first.first, std::numeric_limits<uint32_t>::max()})) {
    if (at->second->topic != topic) continue;
    const auto held = held_.find({at->first.first, partition});
    if (held != held_.end() && held->second->announced && (!found || found->revoked))
      found = held->second;
  }
  return found;
}

HeldRef HostedMember::Restart(const HeldRef& partition) {
  const auto fresh = std::make_shared<HeldPartition>();
  fresh->number = ++last_held_;
  fresh->topic = partition->topic;
  fresh->topic_id = partition->topic_id;
  fresh->partition = partition->partition;
  fresh->announced = true;
  fresh->paused = partition->paused;
  fresh->processed = partition->processed;
  fresh->committed = partition->committed;
  fresh->memory = std::move(partition->memory);
  partition->revoked = true;
  return held_[{fresh->topic_id, fresh->partition}] = fresh;
}

bool HostedMember::IsCommitted() const {
  return std::ranges::all_of(
      held_, [](const auto& entry) { return entry.second->processed == entry.second->committed; });
}

bool HostedMember::HasLease() const {
  return phase_ == Phase::kMember && context_.Now() - contact_ < session_timeout();
}

absl::Status HostedMember::CheckContact() const {
  const Nanos waited = context_.Now() - contact_;
  if (waited < session_timeout() + kFailoverAllowance) return absl::OkStatus();
  return MakeError(Reason::UNAVAILABLE, "this broker has not reached the coordinator of group ",
                   QuoteText(context_.options().group()), " for ", waited / kSecond, " s",
                   last_error_.ok() ? "" : ": ", MessageOf(last_error_));
}

void HostedMember::ListPartitions(
    bool only_announced, google::protobuf::RepeatedPtrField<v1::TopicPartitions>* out) const {
  v1::TopicPartitions* topic = nullptr;
  for (const auto& [key, held] : held_) {
    if (only_announced && !held->announced) continue;
    if (topic == nullptr || topic->topic_id() != held->topic_id) {
      topic = out->Add();
      topic->set_topic(held->topic);
      topic->set_topic_id(held->topic_id);
    }
    topic->add_partitions(held->partition);
  }
}

// A client finds a revocation only behind its earlier replies. If the broker has chosen their
// number, the client may take the progress timeout for each of them, and not just for all.
bool HostedMember::NeedsLongerRevocation() const {
  const v1::ConsumeGroupOpen& options = context_.options();
  const Nanos timeout = options.subscription().progress_timeout_ms() * kMillisecond;
  return options.credit().records() == 0 && revoking_since_ &&
         context_.Now() - *revoking_since_ >= timeout / 2;
}

// The coordinator answers a heartbeat that still waits there when the next one arrives.
void HostedMember::SendHeartbeat() {
  if (phase_ != Phase::kJoining && phase_ != Phase::kMember) return;
  if (phase_ == Phase::kJoining && closing_) return Leave();
  const Nanos wait = std::min(session_timeout() / kHeartbeatsPerSession, kLongestHeartbeatInterval);
  v1::HeartbeatRequest request;
  request.set_group(context_.options().group());
  request.set_member(name_);
  request.set_session(session_);
  request.set_epoch(epoch_);
  const v1::Subscription& subscription = context_.options().subscription();
  const bool extends = NeedsLongerRevocation();
  has_extended_ = has_extended_ || extends;
  if (epoch_ == 0 || loop_ || subscription.has_loop() || has_extended_)
    *request.mutable_subscription() = subscription;
  if (extends)
    request.mutable_subscription()->set_progress_timeout_ms(kMaxProgressTimeout / kMillisecond);
  if (loop_) *request.mutable_subscription()->mutable_loop() = *loop_;
  ListPartitions(/*only_announced=*/false, request.mutable_held()->mutable_topics());
  // The consumer applies the progress timeout itself, because it can then commit and name the
  // cause.
  request.set_progress(++last_heartbeat_);
  request.set_max_wait_ms(static_cast<uint32_t>(wait / kMillisecond));
  context_.Call<v1::HeartbeatReply>(
      context_.Coordinator(), Rpc::kHeartbeat, request, wait + kCoordinatorTimeout,
      [this, number = last_heartbeat_, sent = context_.Now()](
          const absl::StatusOr<v1::HeartbeatReply>& reply) { OnHeartbeat(number, sent, reply); });
}

void HostedMember::OnHeartbeat(uint64_t number, MonoTime sent,
                               const absl::StatusOr<v1::HeartbeatReply>& reply) {
  if (phase_ != Phase::kJoining && phase_ != Phase::kMember) return;
  last_error_ = reply.status();
  if (!reply.ok()) {
    if (!IsRetryable(reply.status())) return Fail(reply.status());
    return context_.RunAt(context_.Now() + kCoordinatorRetryPause, [this, number] {
      if (number == last_heartbeat_) SendHeartbeat();
    });
  }
  contact_ = std::max(contact_, sent);
  const bool joined = std::exchange(phase_, Phase::kMember) == Phase::kJoining;
  if (reply->epoch() > epoch_) {
    epoch_ = reply->epoch();
    std::vector<HeldRef> added;
    if (const absl::Status held = Assign(reply->assignment(), &added); !held.ok())
      return Fail(held);
    if (joined || !added.empty()) events_.OnAssignment(added);
    Commit();
  }
  if (number == last_heartbeat_) SendHeartbeat();
  events_.OnHeartbeat();
}

absl::Status HostedMember::Assign(const v1::Assignment& assignment, std::vector<HeldRef>* added) {
  std::set<Key> assigned;
  for (const v1::TopicPartitions& topic : assignment.topics()) {
    if (topic.topic().empty()) continue;  // It has been deleted.
    for (const uint32_t partition : topic.partitions()) {
      const Key& key = *assigned.emplace(topic.topic_id(), partition).first;
      if (held_.contains(key)) continue;
      const auto held = std::make_shared<HeldPartition>();
      VARVE_ASSIGN_OR_RETURN(
          held->memory,
          context_.Reserve(MemoryUse::kStreams, kHeldPartitionBytes + 3 * topic.topic().size()));
      held->number = ++last_held_;
      held->topic = topic.topic();
      held->topic_id = topic.topic_id();
      held->partition = partition;
      added->push_back(held_[key] = held);
    }
  }
  for (const auto& [key, held] : held_) {
    if (assigned.contains(key) || std::exchange(held->revoked, true)) continue;
    events_.OnRevoked(held);
    if (!revoking_since_) revoking_since_ = context_.Now();
  }
  return absl::OkStatus();
}

void HostedMember::ReleaseFinished() {
  if (!revoking_since_ || closing_) return;
  const size_t released = std::erase_if(held_, [](const auto& entry) {
    const HeldPartition& held = *entry.second;
    return held.revoked && held.open_replies.empty() && held.processed == held.committed;
  });
  if (released == 0) return;
  if (std::ranges::none_of(held_, [](const auto& entry) { return entry.second->revoked; }))
    revoking_since_.reset();
  events_.OnAssignment({});
  SendHeartbeat();
}

void HostedMember::Commit() {
  if (phase_ == Phase::kJoining || phase_ == Phase::kLeaving) return;
  ReleaseFinished();
  commit_again_ = committing_;
  if (committing_) return;
  Positions positions;
  for (const auto& [key, held] : held_)
    if (held->processed != held->committed) positions.emplace_back(held, held->processed);
  if (!positions.empty() && commit_refusal_.ok()) return SendCommit(std::move(positions));
  if (closing_) Leave();
}

v1::CommitOffsetsRequest HostedMember::NewCommit(const Positions& positions) {
  v1::CommitOffsetsRequest request;
  request.set_group(context_.options().group());
  request.set_member(name_);
  request.set_session(session_);
  request.set_epoch(epoch_);
  request.set_number(++last_commit_);
  for (const auto& [held, position] : positions) {
    v1::OffsetToCommit* offset = request.add_offsets();
    offset->set_topic(held->topic);
    offset->set_topic_id(held->topic_id);
    offset->set_partition(held->partition);
    offset->set_offset(position.offset);
    offset->set_leader_epoch(position.leader_epoch);
  }
  return request;
}

void HostedMember::SendCommit(Positions positions) {
  if (std::ssize(positions) > kOffsetsPerRequest) {
    // The partitions take turns, because the first ones may always have something new.
    const size_t first = last_commit_ * kOffsetsPerRequest % positions.size();
    std::rotate(positions.begin(), positions.begin() + static_cast<ptrdiff_t>(first),
                positions.end());
    positions.resize(kOffsetsPerRequest);
    commit_again_ = true;
  }
  const v1::CommitOffsetsRequest request = NewCommit(positions);
  committing_ = true;
  context_.Call<v1::CommitOffsetsReply>(
      context_.Coordinator(), Rpc::kCommitOffsets, request, kCoordinatorTimeout,
      [this, positions = std::move(positions)](const absl::StatusOr<v1::CommitOffsetsReply>& got) {
        const absl::Status status = got.ok() ? TakeCommit(positions, *got) : got.status();
        if (!status.ok() && IsRetryable(status)) {
          return context_.RunAt(context_.Now() + kCoordinatorRetryPause, [this] {
            committing_ = false;
            Commit();
          });
        }
        committing_ = false;
        commit_refusal_ = status;
        if (!status.ok()) return Fail(status);
        events_.OnCommitted();
        if (commit_again_ || closing_) return Commit();
        ReleaseFinished();
      });
}

absl::Status HostedMember::TakeCommit(const Positions& positions,
                                      const v1::CommitOffsetsReply& reply) {
  if (reply.results_size() != std::ssize(positions))
    return MakeError(Reason::INTERNAL, "the coordinator's reply lacks results");
  absl::Status first_error;
  int index = 0;
  for (const auto& [held, position] : positions) {
    const absl::Status error = ErrorOf(reply.results(index++).error());
    // The offsets of a deleted topic are deleted with it.
    if (error.ok() || ReasonOf(error) == Reason::UNKNOWN_TOPIC)
      held->committed = position;
    else
      first_error.Update(AtPartition(*held, error));
  }
  return first_error;
}

void HostedMember::Fail(const absl::Status& why) {
  phase_ = Phase::kFailed;
  const Reason reason = ReasonOf(why);
  const Nanos timeout = context_.options().subscription().progress_timeout_ms() * kMillisecond;
  absl::Status told = why;
  if (reason == Reason::UNKNOWN_MEMBER || reason == Reason::PARTITION_NOT_HELD) {
    // The coordinator starts to count a little earlier than this member.
    const bool slow = revoking_since_ && context_.Now() - *revoking_since_ >= timeout - kSecond;
    told = slow ? MakeError(Reason::CONSUMER_TOO_SLOW,
                            "the replies of a revoked partition were not reported within ",
                            timeout / kMillisecond, " ms; lower the credit")
                : MakeError(Reason::UNAVAILABLE, MessageOf(why), "; call again to rejoin");
    if (!commit_refusal_.ok()) commit_refusal_ = told;
  }
  events_.OnMemberFailed(told);
  Commit();
}

void HostedMember::Close(bool evict) {
  closing_ = true;
  evict_ = evict;
  Commit();
}

void HostedMember::Leave() {
  phase_ = Phase::kLeaving;
  if (!context_.options().member().empty() && !evict_) return events_.OnClosed(commit_refusal_);
  v1::LeaveGroupRequest request;
  request.set_group(context_.options().group());
  request.set_member(name_);
  request.set_session(session_);
  context_.Call<v1::LeaveGroupReply>(
      context_.Coordinator(), Rpc::kLeaveGroup, request, kCoordinatorTimeout,
      [this](const absl::StatusOr<v1::LeaveGroupReply>& reply) {
        if (reply.ok() || !IsRetryable(reply.status())) return events_.OnClosed(commit_refusal_);
        context_.RunAt(context_.Now() + kCoordinatorRetryPause, [this] { Leave(); });
      });
}

}  // namespace varve::server
