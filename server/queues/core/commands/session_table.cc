#include "server/queues/core/commands/session_table.h"

#include <utility>

#include "common/base/error.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/stored_keys.h"

namespace varve::server::queues {
namespace {

// A request is answered, even if it causes nothing, once the last event is this old.
constexpr Nanos kLongestUnanswered = 250 * kMillisecond;

absl::Status SessionEnded() {
  return MakeError(Reason::QUEUE_SESSION_ENDED, "the queue leader has ended this broker's session");
}

absl::Status LinkBroken() {
  return MakeError(Reason::UNAVAILABLE, "the queue leader has no such link; attach again");
}

AddressedEvents AnswerTo(const pb::QueueSessionRequest& request) {
  AddressedEvents out{NodeId{request.node()}, {}};
  out.events.set_session(request.session());
  out.events.set_partition(request.partition());
  out.events.set_link(request.link());
  return out;
}

}  // namespace

AddressedEvents RefuseRequest(const pb::QueueSessionRequest& request, const absl::Status& why) {
  AddressedEvents out = AnswerTo(request);
  *out.events.mutable_error() = ToQueueError(why);
  return out;
}

AddressedEvents SessionTable::ErrorFor(const Session& session, const absl::Status& why) const {
  pb::QueueSessionRequest request;
  request.set_node(session.node.value());
  request.set_session(session.id);
  request.set_partition(partition_.value());
  request.set_link(session.link);
  return RefuseRequest(request, why);
}

absl::Status SessionTable::Restore(const Row& row) {
  pb::QueueSessionValue value;
  if (!value.ParseFromString(row.value)) return BadRecord(row.key);
  const uint64_t id = NumberAt(row.key, 1);
  Session& session = sessions_[id];
  session.id = id;
  session.node = NodeId{value.node()};
  session.started_ms = value.started_ms();
  session.link = value.link();
  session.sequence = value.sequence();
  session.fenced = value.fenced();
  for (const pb::QueueReply& reply : value.replies()) session.replies[reply.sequence()] = reply;
  return absl::OkStatus();
}

Session* SessionTable::Find(uint64_t id) {
  const auto found = sessions_.find(id);
  return found == sessions_.end() ? nullptr : &found->second;
}

Session* SessionTable::Receive(pb::QueueSessionRequest request) {
  if (request.has_attach()) return Attach(request);
  Session* const session = Find(request.session());
  if (session == nullptr || !session->linked || session->link != request.link()) {
    errors_.push_back(RefuseRequest(request, session == nullptr ? SessionEnded() : LinkBroken()));
    return nullptr;
  }
  if (request.number() <= session->received) return nullptr;
  if (request.number() == session->received + 1) {
    Accept(*session, request);
    return nullptr;
  }
  errors_.push_back(RefuseRequest(request, LinkBroken()));
  session->BreakLink();
  return session;
}

std::optional<AddressedEvents> SessionTable::RenewLease(const pb::QueueSessionRequest& request,
                                                        MonoTime now) {
  Session* const session = Find(request.session());
  if (session == nullptr || !session->linked || session->link != request.link() ||
      now - session->heard_at < kLongestUnanswered)
    return std::nullopt;
  session->heard_at = now;
  AddressedEvents out = AnswerTo(request);
  out.events.set_received(request.number());
  out.events.set_lease_only(true);
  return out;
}

// An attach that is repeated or late lists deliveries that are out of date, so it has no effect.
Session* SessionTable::Attach(pb::QueueSessionRequest& request) {
  Session* session = Find(request.session());
  if (session != nullptr ? session->fenced : request.attach().resume() || request.session() == 0) {
    errors_.push_back(RefuseRequest(request, SessionEnded()));
    return nullptr;
  }
  if (session != nullptr && request.link() <= session->link) {
    if (!session->linked || request.link() < session->link)
      errors_.push_back(RefuseRequest(request, LinkBroken()));
    return nullptr;
  }
  if (session == nullptr) {
    session = &sessions_[request.session()];
    session->id = request.session();
    session->node = NodeId{request.node()};
    session->started_ms = request.attach().started_ms();
  }
  session->link = request.link();
  session->changed = session->linked = true;
  session->suspended = false;
  session->attach = std::move(*request.mutable_attach());
  session->commands.clear();
  session->events_sent = session->committed_through = session->purged = 0;
  Accept(*session, request);
  return session;
}

void SessionTable::Accept(Session& session, pb::QueueSessionRequest& request) {
  session.received = request.number();
  session.heard_at = step_.now();
  session.requested_at = step_.now();
  ++session.requests;
  // The record catches up with its next change.
  session.replies.erase(session.replies.begin(),
                        session.replies.upper_bound(request.answered_through()));
  if (request.commands().empty() || step_.now() - session.answered_at >= kLongestUnanswered)
    step_.EventsFor(session.id);
  if (request.commands().empty()) return;
  request.mutable_commands()->rbegin()->set_joined(false);
  for (pb::QueueCommand& command : *request.mutable_commands())
    session.commands.Add(std::move(command));
}

void SessionTable::Erase(Session& session) {
  errors_.push_back(ErrorFor(session, SessionEnded()));
  step_.Delete(Key(KeyKind::kSession, session.id));
  const uint64_t id = session.id;
  sessions_.erase(id);
}

std::vector<uint64_t> SessionTable::FindSilent() {
  const MonoTime now = step_.now();
  const bool paused = !checked_at_ || now - *checked_at_ > 3 * kQueueHeartbeatInterval;
  checked_at_ = now;
  std::vector<uint64_t> silent;
  for (auto& [id, session] : sessions_) {
    if (paused) session.heard_at = now;
    if (now - session.heard_at >= kQueueSessionTimeout) silent.push_back(id);
  }
  return silent;
}

std::optional<MonoTime> SessionTable::NextDeadline() const {
  if (sessions_.empty()) return std::nullopt;
  return checked_at_.value_or(step_.now()) + kQueueHeartbeatInterval;
}

std::vector<AddressedEvents> SessionTable::Save(bool blocked) {
  for (auto& [id, session] : sessions_) {
    if (!std::exchange(session.changed, false)) continue;
    pb::QueueSessionValue value;
    value.set_node(session.node.value());
    value.set_started_ms(session.started_ms);
    value.set_link(session.link);
    value.set_sequence(session.sequence);
    value.set_fenced(session.fenced);
    for (const auto& [sequence, reply] : session.replies) *value.add_replies() = reply;
    step_.Put(Key(KeyKind::kSession, id), value);
  }
  std::vector<AddressedEvents> out = std::exchange(errors_, {});
  for (auto& [id, events] : step_.TakeEvents()) {
    Session* const session = Find(id);
    if (session == nullptr || !session->attached()) continue;
    events.set_session(id);
    events.set_partition(partition_.value());
    events.set_link(session->link);
    events.set_number(session->events_sent++);
    events.set_committed_through(session->committed_through);
    events.set_received(session->received);
    events.set_blocked(blocked);
    session->answered_at = step_.now();
    out.push_back({session->node, std::move(events)});
  }
  return out;
}

std::vector<AddressedEvents> SessionTable::BreakLinks(const absl::Status& why) const {
  std::vector<AddressedEvents> out;
  for (const auto& [id, session] : sessions_)
    if (session.linked) out.push_back(ErrorFor(session, why));
  return out;
}

}  // namespace varve::server::queues
