#include "server/queues/service/partition_session.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kAttachRetryPause = 20 * kMillisecond;
constexpr Nanos kSessionHeartbeat = queues::kQueueHeartbeatInterval * 9 / 10;
// The leader stops at 4,096 replies that it has not heard were received, so a request follows
// these.
constexpr int kMaxUnreportedReplies = 1'024;
static_assert(kDeliveryLease + 2 * kSecond <= queues::kQueueSessionTimeout);

}  // namespace

PartitionSession::PartitionSession(const ServiceParts& parts, uint32_t partition, Random& random,
                                   SessionObserver& observer)
    : parts_(parts), partition_(partition), random_(random), observer_(observer) {}

void PartitionSession::Submit(pb::QueueCommand command, CommandDone done,
                              std::shared_ptr<const pb::QueuePublish> publish) {
  if (state_ == State::kUnused) Begin();
  commands_.Add(std::move(command), std::move(publish), std::move(done));
  ScheduleFlush();
}

void PartitionSession::Settle(std::span<const HeldMessage> messages, pb::QueueSettle how,
                              StatusDone done) {
  pb::QueueCommand command;
  pb::QueueSettle& settle = *command.mutable_settle() = std::move(how);
  for (const HeldMessage& message : messages) {
    if (message.session != session_) continue;
    held_.erase({message.queue_id, message.id});
    command.set_queue_id(message.queue_id);
    settle.add_ids(message.id);
  }
  if (settle.ids().empty()) {
    if (done) done(MakeError(Reason::QUEUE_SESSION_ENDED, "the delivery has been released"));
    return;
  }
  if (!done) return Submit(std::move(command), nullptr);
  Submit(std::move(command), IgnoringReply(std::move(done)));
}

HeldMessage PartitionSession::Hold(uint64_t queue_id, uint64_t id) {
  held_.emplace(queue_id, id);
  return {partition_, session_, queue_id, id};
}

void PartitionSession::AddConsumer(uint64_t consumer, std::shared_ptr<ConsumerSink> sink) {
  consumers_[consumer] = std::move(sink);
}

void PartitionSession::Grant(pb::QueueCredit credit) {
  if (!attached()) return;
  credits_.push_back(std::move(credit));
  ScheduleFlush();
}

void PartitionSession::Begin() {
  session_ = (random_.Next() / kIdStride | 1) * kIdStride + parts_.index;
  was_attached_ = false;
  contact_ = parts_.clock.Now();
  Detach(0);
}

void PartitionSession::Detach(Nanos pause) {
  state_ = State::kAttaching;
  ++link_;
  next_request_ = next_event_ = 0;
  unconfirmed_.clear();
  credits_.clear();
  commands_.Rewind();
  ReturnLargeTurns();
  attach_at_ = parts_.clock.Now() + pause;
}

void PartitionSession::AttachIfDue() {
  const auto leader = parts_.view.LeaderOf(kFirstQueuesPartition + partition_);
  if (parts_.clock.Now() < first_attach_at_) return;
  // Silence is no reason to attach again: each attach costs a commit and voids the answers under
  // way, so a slow leader would never catch up. Heartbeats reveal a lost packet by its number.
  const bool is_due = next_request_ == 0 && parts_.clock.Now() >= attach_at_;
  if (!leader || (leader->term == leader_term_ && !is_due)) return;
  Detach(0);
  leader_ = leader->node;
  leader_term_ = leader->term;
  pb::LinkPacket packet;
  pb::QueueAttach& attach = *packet.mutable_request()->mutable_attach();
  attach.set_resume(was_attached_);
  attach.set_started_ms(parts_.started.value());
  attach.set_replaces(abandoned_);
  pb::QueueMessageIds* ids = nullptr;
  for (const auto& [queue_id, id] : held_) {
    if (ids == nullptr || ids->queue_id() != queue_id) ids = attach.add_held();
    ids->set_queue_id(queue_id);
    ids->add_ids(id);
  }
  commands_.ListSettling(&attach);
  Send(std::move(packet));
}

void PartitionSession::ScheduleFlush() {
  if (std::exchange(flush_scheduled_, true)) return;
  parts_.home.Post([this] { Flush(); });
}

// A session that has not heard from the leader yet goes by what the other shards have heard.
bool PartitionSession::blocked() const {
  const bool has_heard = state_ != State::kUnused && was_attached_;
  return has_heard ? blocked_ : parts_.counts.blocked[partition_].load();
}

void PartitionSession::SetBlocked(bool blocked) {
  if (std::exchange(blocked_, blocked) || blocked) parts_.counts.blocked[partition_] = blocked;
}

void PartitionSession::CountAsBusy(bool busy) {
  if (std::exchange(busy_, busy) == busy) return;
  std::atomic<size_t>& sessions = parts_.counts.busy_sessions[partition_];
  busy ? ++sessions : --sessions;
}

bool PartitionSession::TakeLargeTurn(size_t bytes) {
  has_large_ = true;
  return parts_.counts.large_publishes[partition_].Take(
      parts_.index, commands_.large_bytes(), bytes,
      [this] { parts_.home.Post([this] { ScheduleFlush(); }); });
}

// Keeps only what is still unanswered.
void PartitionSession::ReturnLargeTurns() {
  if (!std::exchange(has_large_, commands_.large_bytes() > 0)) return;
  parts_.counts.large_publishes[partition_].Keep(parts_.index, commands_.large_bytes());
}

// Credit goes behind the commands, so that a requeued message is back before the next delivery.
void PartitionSession::Flush() {
  flush_scheduled_ = false;
  if (state_ == State::kAttaching) AttachIfDue();
  CountAsBusy(!commands_.empty());
  if (!attached()) return;
  const size_t sharers = std::max<size_t>(parts_.counts.busy_sessions[partition_].load(), 1);
  bool awaits_turn = false;
  const auto may_send_large = [this, &awaits_turn](size_t bytes) {
    awaits_turn = !TakeLargeTurn(bytes);
    return !awaits_turn;
  };
  std::optional<pb::LinkPacket> last;
  for (pb::LinkPacket next; commands_.Fill(next.mutable_request(), sharers, may_send_large);
       next = pb::LinkPacket()) {
    if (last) Send(*std::move(last));
    last = std::move(next);
  }
  if (!awaits_turn) ReturnLargeTurns();
  if (!last && credits_.empty() && unreported_replies_ < kMaxUnreportedReplies) return;
  if (!last) last.emplace();
  for (pb::QueueCredit& credit : std::exchange(credits_, {}))
    *last->mutable_request()->add_commands()->mutable_credit() = std::move(credit);
  Send(*std::move(last));
}

void PartitionSession::Send(pb::LinkPacket packet) {
  pb::QueueSessionRequest& request = *packet.mutable_request();
  request.set_session(session_);
  request.set_node(parts_.self.value());
  request.set_partition(partition_);
  request.set_link(link_);
  request.set_number(next_request_++);
  request.set_answered_through(commands_.answered_through());
  unreported_replies_ = 0;
  last_sent_ = parts_.clock.Now();
  unconfirmed_.push_back(last_sent_);
  parts_.send(leader_, std::move(packet));
}

// False if the events belong to no current link, or have broken it.
bool PartitionSession::Accept(const pb::QueueSessionEvents& events) {
  if (state_ == State::kUnused || events.session() != session_ || events.link() != link_)
    return false;
  const absl::Status error = queues::FromQueueError(events.error());
  // If the first attach was lost, the heartbeat behind it finds no session.
  const bool may_be_unknown = !was_attached_ && next_request_ > 1;
  if (ReasonOf(error) == Reason::QUEUE_SESSION_ENDED && !may_be_unknown) {
    End(error);
    return false;
  }
  if (!error.ok() || (!events.lease_only() && events.number() != next_event_++)) {
    Detach(kAttachRetryPause);
    return false;
  }
  while (!unconfirmed_.empty() && next_request_ - unconfirmed_.size() <= events.received()) {
    contact_ = unconfirmed_.front();
    unconfirmed_.pop_front();
  }
  parts_.leases->Renew(partition_, contact_ + kDeliveryLease);
  if (EndIfOutOfContact(parts_.clock.Now())) return false;
  // The leader may already have released whatever these events deliver.
  if (parts_.clock.Now() - contact_ >= kDeliveryLease) {
    Detach(0);
    return false;
  }
  return true;
}

void PartitionSession::OnEvents(pb::QueueSessionEvents& events) {
  if (!Accept(events) || events.lease_only()) return;
  SetBlocked(events.blocked());
  const bool new_link = events.attached() && !attached();
  if (new_link) {
    state_ = State::kAttached;
    was_attached_ = true;
    abandoned_ = 0;
    for (const auto& [consumer, sink] : consumers_) sink->OnCreditReset(consumer);
    observer_.OnAttached(*this);
  }
  unreported_replies_ += events.replies_size();
  for (pb::QueueReply& reply : *events.mutable_replies()) commands_.OnReply(reply);
  commands_.OnCommitted(events.committed_through());
  Deliver(events, new_link);
  for (pb::QueueDeadLetter& letter : *events.mutable_dead_letters())
    observer_.OnDeadLetter(Hold(letter.queue_id(), letter.id()), letter);
  for (const pb::QueueDeleted& deleted : events.deleted())
    observer_.OnQueueDeleted(*this, deleted.queue_id());
  ScheduleFlush();
}

void PartitionSession::Deliver(pb::QueueSessionEvents& events, bool new_link) {
  std::map<uint64_t, std::shared_ptr<ConsumerSink>> touched;
  if (new_link) touched = consumers_;
  const auto sink_of = [&](uint64_t consumer) -> ConsumerSink* {
    const auto known = consumers_.find(consumer);
    if (known == consumers_.end()) return nullptr;
    return touched.try_emplace(consumer, known->second).first->second.get();
  };
  for (const pb::QueueDelivery& delivery : events.deliveries()) {
    const HeldMessage held = Hold(delivery.queue_id(), delivery.id());
    if (ConsumerSink* sink = sink_of(delivery.consumer())) {
      sink->OnDelivery(held, delivery);
    } else {
      pb::QueueSettle unseen;
      unseen.set_outcome(pb::QueueSettle::UNSEEN);
      Settle({&held, 1}, std::move(unseen), nullptr);
    }
  }
  for (const pb::QueueConsumerNotice& notice : events.notices())
    if (ConsumerSink* sink = sink_of(notice.consumer())) sink->OnNotice(notice);
  for (const auto& [consumer, sink] : touched) sink->OnEventsEnd();
}

bool PartitionSession::EndIfOutOfContact(MonoTime now) {
  const Nanos silence = now - contact_;
  if (state_ == State::kUnused || silence < (held_.empty() ? kLeaderPatience : kDeliveryLease))
    return false;
  // A new session would release the deliveries at once, perhaps before their clients are closed.
  first_attach_at_ = contact_ + queues::kQueueSessionTimeout;
  if (was_attached_) abandoned_ = session_;
  End(MakeError(Reason::QUEUE_SESSION_ENDED, "broker ", parts_.self,
                " has not reached the leader of partition ", partition_, " of ", kQueuesTopic,
                " for ", silence / kSecond, " seconds"));
  return true;
}

void PartitionSession::Tick() {
  if (state_ == State::kUnused) {
    // Even without clients, a session is needed to forward the dead letters of a local leader, and
    // to release what an abandoned session holds, or those of the broker's earlier process.
    const auto leader = parts_.view.LeaderOf(kFirstQueuesPartition + partition_);
    if (!leader) return;
    const bool needed = leader->node == parts_.self || !was_attached_;
    if (!(needed && parts_.partitions.test(partition_)) && abandoned_ == 0) return;
    Begin();
  }
  if (EndIfOutOfContact(parts_.clock.Now())) return;
  AttachIfDue();
  // Only a heartbeat is sure to be answered. Those of idle sessions are due at the same moments.
  const MonoTime now = parts_.clock.Now();
  const bool due = now.value() / kSessionHeartbeat > contact_.value() / kSessionHeartbeat &&
                   now - last_sent_ >= kSessionHeartbeat / 2;
  if (next_request_ > 0 && due) Send(pb::LinkPacket());
}

void PartitionSession::Leave() {
  if (!attached()) return;
  pb::QueueCommand command;
  command.mutable_end_session();
  Submit(std::move(command), nullptr);
}

void PartitionSession::End(const absl::Status& why) {
  if (std::exchange(state_, State::kUnused) == State::kUnused) return;
  session_ = 0;
  SetBlocked(false);
  held_.clear();
  consumers_.clear();
  CommandQueue failed = std::exchange(commands_, {});
  CountAsBusy(false);
  ReturnLargeTurns();
  observer_.OnEnded(partition_, why);
  failed.FailAll(why);
}

}  // namespace varve::server::queueing
