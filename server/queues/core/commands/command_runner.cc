#include "server/queues/core/commands/command_runner.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

constexpr size_t kListReplyBytes = 1 * limits::kMiB;

absl::Status CheckQueueName(std::string_view name) {
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  if (!name.empty() && name.size() <= kMaxQueueNameBytes && IsUtf8(name) &&
      std::none_of(name.begin(), name.end(), is_control))
    return absl::OkStatus();
  return MakeError(Reason::INVALID_QUEUE_NAME, "the queue name ", QuoteText(name), " is not 1 to ",
                   kMaxQueueNameBytes, " bytes of UTF-8 without control characters");
}

absl::Status Locked(const Queue& queue) {
  return MakeError(Reason::QUEUE_LOCKED, "cannot obtain exclusive access to locked queue ",
                   NameInMessage(queue.name()));
}

bool LocksOut(const Queue& queue, uint64_t session, uint64_t connection) {
  return queue.definition().exclusive() && connection != 0 &&
         (queue.stored().owner_session() != session ||
          queue.stored().owner_connection() != connection);
}

pb::QueueReply CountsOf(Queue& queue) {
  pb::QueueReply reply;
  reply.set_queue_id(queue.id());
  reply.set_messages(queue.ready());
  reply.set_consumers(static_cast<uint32_t>(queue.consumers().size()));
  return reply;
}

const std::string& QueueNameIn(const pb::QueueCommand& command) {
  return command.has_declare() ? command.declare().definition().name() : command.queue();
}

// Sending to a delay queue by its name would bypass the rights on its exchange.
bool IsOpenTo(const Queue* queue, const Arrival& arrival) {
  return queue != nullptr && (!queue->settings().is_delay_queue || arrival.publish.held());
}

void NoteApplied(Session& session, const pb::QueueCommand& command) {
  session.sequence = std::max(session.sequence, command.sequence());
  session.changed = true;
}

}  // namespace

Queue* CommandRunner::QueueOf(const pb::QueueCommand& command) const {
  const std::string& name = QueueNameIn(command);
  if (command.queue_id() == 0 || command.has_declare()) return queues_.Find(name);
  Queue* const queue = queues_.Find(command.queue_id());
  return queue != nullptr && (name.empty() || name == queue->name()) ? queue : nullptr;
}

// A publish to a missing queue is unroutable, which fails no transaction.
absl::Status CommandRunner::Admit(const Session& session, size_t count) {
  std::map<uint64_t, std::vector<Arrival>> by_queue;
  for (size_t i = 0; i < count; ++i) {
    const pb::QueueCommand& command = session.commands[i];
    if (!command.has_publish() || command.sequence() <= session.sequence) continue;
    const Arrival arrival = session.commands.ArrivalAt(i);
    Queue* queue = QueueOf(command);
    if (queue == nullptr && arrival.publish.held() && IsDelayQueue(command.queue())) {
      pb::QueueDefinitionValue stored;
      stored.mutable_definition()->set_name(command.queue());
      stored.mutable_definition()->set_durable(true);
      stored.set_created_ms(context_.step.clock().times().wall.value());
      VARVE_ASSIGN_OR_RETURN(queue, queues_.Create(std::move(stored)));
    }
    if (!IsOpenTo(queue, arrival)) continue;
    queues_.Use(*queue);
    if (count == 1) return queue->Admit({&arrival, 1});  // The common case allocates nothing.
    by_queue[queue->id()].push_back(arrival);
  }
  for (const auto& [id, publishes] : by_queue)
    VARVE_RETURN_IF_ERROR(queues_.Find(id)->Admit(publishes));
  return absl::OkStatus();
}

CommandRunner::Result CommandRunner::Run(Session& session, const pb::QueueCommand& command) {
  if (command.has_credit()) {
    lifecycle_.Grant(session.id, command.credit());
    return Result::kDone;
  }
  const Result result = Replay(session, command) ? Result::kDone : Dispatch(session, command);
  if (result != Result::kDone) return result;
  session.committed_through = command.sequence();
  context_.step.EventsFor(session.id);
  return result;
}

void CommandRunner::Refuse(Session& session, const pb::QueueCommand& command,
                           const absl::Status& why) {
  if (command.has_credit()) return lifecycle_.Grant(session.id, command.credit());
  if (!Replay(session, command)) {
    Commit(session, command, why);
    if (Queue* const queue = command.has_settle() ? QueueOf(command) : nullptr) {
      queue->dispatcher().GiveBack(session.id, command.settle());
      queues_.Activate(queue->id());
    }
  }
  session.committed_through = command.sequence();
  context_.step.EventsFor(session.id);
}

bool CommandRunner::Replay(Session& session, const pb::QueueCommand& command) {
  if (command.sequence() > session.sequence) return false;
  const auto stored = session.replies.find(command.sequence());
  if (stored == session.replies.end()) return command.has_publish() || command.has_settle();
  *context_.step.EventsFor(session.id).add_replies() = stored->second;
  return true;
}

CommandRunner::Result CommandRunner::Dispatch(Session& session, const pb::QueueCommand& command) {
  switch (command.kind_case()) {
    case pb::QueueCommand::kPublish:
      Publish(session, command);
      break;
    case pb::QueueCommand::kSettle:
      Settle(session, command);
      break;
    case pb::QueueCommand::kDeclare:
      if (!Defer(session, command)) Declare(session, command);
      break;
    case pb::QueueCommand::kRemove:
      Commit(session, command, Delete(session, command));
      break;
    case pb::QueueCommand::kPurge:
      return Purge(session, command);
    case pb::QueueCommand::kConsume:
      Commit(session, command, Consume(session, command));
      break;
    case pb::QueueCommand::kCancel:
      Commit(session, command, lifecycle_.Cancel(session.id, command.cancel()));
      break;
    case pb::QueueCommand::kFeed:
      Commit(session, command, Feed(command));
      break;
    // These three can be repeated without harm.
    case pb::QueueCommand::kSetPolicies:
      Answer(session, command, SetPolicies(command.set_policies()));
      break;
    case pb::QueueCommand::kCloseConnection:
      if (!lifecycle_.DeleteQueuesOf(session.id, command.connection())) return Result::kUnfinished;
      Answer(session, command, pb::QueueReply());
      break;
    case pb::QueueCommand::kForgetDeleted:
      lifecycle_.ForgetDeleted(command.queue_id());
      Answer(session, command, pb::QueueReply());
      break;
    case pb::QueueCommand::kEndSession:
      return Result::kEndsSession;
    default:
      Inspect(session, command);
  }
  return Result::kDone;
}

void CommandRunner::Inspect(Session& session, const pb::QueueCommand& command) {
  switch (command.kind_case()) {
    case pb::QueueCommand::kGet:
    case pb::QueueCommand::kPeek:
      Get(session, command);
      break;
    case pb::QueueCommand::kDescribe:
      Answer(session, command, Describe(command));
      break;
    case pb::QueueCommand::kList:
      Answer(session, command, List(command.list()));
      break;
    default:
      Answer(session, command,
             MakeError(Reason::UNSUPPORTED_FEATURE, "the queue leader does not know this command"));
  }
}

void CommandRunner::Answer(Session& session, const pb::QueueCommand& command,
                           absl::StatusOr<pb::QueueReply> reply) {
  pb::QueueReply* const out = context_.step.EventsFor(session.id).add_replies();
  if (reply.ok()) {
    *out = *std::move(reply);
  } else {
    *out->mutable_error() = ToQueueError(reply.status());
  }
  out->set_sequence(command.sequence());
  context_.step.CountSent(out->ByteSizeLong());
}

// The text of an error is not stored, because a session can have thousands of refusals.
void CommandRunner::Commit(Session& session, const pb::QueueCommand& command,
                           absl::StatusOr<pb::QueueReply> reply) {
  Answer(session, command, std::move(reply));
  pb::QueueReply& stored = session.replies[command.sequence()];
  stored = *context_.step.EventsFor(session.id).replies().rbegin();
  if (stored.has_error()) stored.mutable_error()->clear_text();
  NoteApplied(session, command);
}

absl::StatusOr<Queue*> CommandRunner::Open(const Session& session,
                                           const pb::QueueCommand& command) {
  Queue* const queue = QueueOf(command);
  if (queue == nullptr) return UnknownQueue(QueueNameIn(command));
  if (LocksOut(*queue, session.id, command.connection())) return Locked(*queue);
  queues_.Use(*queue);
  queue->Advance();
  return queue;
}

// --- Messages

void CommandRunner::Publish(Session& session, const pb::QueueCommand& command) {
  Queue* const queue = QueueOf(command);
  const Arrival arrival = session.commands.ArrivalAt(0);
  if (!IsOpenTo(queue, arrival)) return Commit(session, command, UnknownQueue(command.queue()));
  queue->Publish(arrival);
  NoteApplied(session, command);
}

void CommandRunner::Settle(Session& session, const pb::QueueCommand& command) {
  NoteApplied(session, command);
  Queue* const queue = queues_.FindEvenIfDeleted(command.queue_id());
  if (queue == nullptr) return;
  queues_.Use(*queue);
  queue->dispatcher().Settle(session.id, command.settle());
}

void CommandRunner::Get(Session& session, const pb::QueueCommand& command) {
  const absl::StatusOr<Queue*> queue = Open(session, command);
  if (!queue.ok()) return Answer(session, command, queue.status());
  const bool peek = command.has_peek();
  const size_t wanted = peek ? command.peek().max_messages() : command.get().max_messages();
  (*queue)->dispatcher().AddGet(
      {session.id, command.sequence(),
       std::clamp<size_t>(wanted, 1, peek ? kMaxPeekMessages : kMaxGetMessages), peek,
       std::min<size_t>(command.peek().skip(), kMaxPeekMessages),
       command.peek().kept() || command.get().kept()});
  if (!peek) (*queue)->NoteUse();
  (*queue)->Advance();
}

absl::StatusOr<pb::QueueReply> CommandRunner::Feed(const pb::QueueCommand& command) {
  Queue* const queue = QueueOf(command);
  if (queue == nullptr) return UnknownQueue(command.queue());
  queues_.Use(*queue);
  VARVE_RETURN_IF_ERROR(queue->Feed(command.feed()));
  return CountsOf(*queue);
}

CommandRunner::Result CommandRunner::Purge(Session& session, const pb::QueueCommand& command) {
  const absl::StatusOr<Queue*> queue = Open(session, command);
  if (!queue.ok()) {
    session.purged = 0;
    Commit(session, command, queue.status());
    return Result::kDone;
  }
  uint64_t removed = 0;
  const bool complete = command.purge().kept() ? (*queue)->dispatcher().letters().Purge(&removed)
                                               : (*queue)->Purge(&removed);
  context_.drops.Add(DropReason::kPurged, (*queue)->name(), removed);
  session.purged += removed;
  if (!complete) return Result::kUnfinished;
  pb::QueueReply reply = CountsOf(**queue);
  reply.set_messages(std::exchange(session.purged, 0));
  Commit(session, command, std::move(reply));
  return Result::kDone;
}

// --- Queues

bool CommandRunner::Defer(const Session& session, const pb::QueueCommand& command) {
  const Queue* const queue = QueueOf(command);
  if (queue == nullptr || !LocksOut(*queue, session.id, command.connection()) ||
      queue->stored().owner_session() == session.id)
    return false;
  const Session* const owner = sessions_.Find(queue->stored().owner_session());
  // The owner is on another shard of the same broker, and its heartbeats are not overdue.
  if (owner != nullptr && owner->node == session.node && owner->requested_at.has_value() &&
      session.heard_at < *owner->requested_at + 2 * kSecond)
    return false;
  deferred_.push_back(
      {session.id, session.link, command, queue->id(), owner == nullptr ? 0 : owner->requests});
  return true;
}

bool CommandRunner::Waits(const Deferred& deferred) const {
  const Queue* const queue = queues_.Find(deferred.queue);
  if (queue == nullptr) return false;
  const Session* const owner = sessions_.Find(queue->stored().owner_session());
  return owner == nullptr || owner->requests == deferred.owner_requests;
}

bool CommandRunner::has_work() const {
  return !std::all_of(deferred_.begin(), deferred_.end(),
                      [this](const Deferred& each) { return Waits(each); });
}

// Only a step finds out that the owner's broker has stopped.
std::optional<MonoTime> CommandRunner::NextDeadline() const {
  if (deferred_.empty()) return std::nullopt;
  return context_.step.now() + kStoppedBrokerCheckInterval;
}

void CommandRunner::RunDeferred() {
  for (Deferred& each : std::exchange(deferred_, {})) {
    Session* const session = sessions_.Find(each.session);
    if (session == nullptr || !session->linked || session->link != each.link) continue;
    if (Waits(each) || !context_.step.has_room()) {
      deferred_.push_back(std::move(each));
    } else {
      Declare(*session, each.command);
    }
  }
}

void CommandRunner::Declare(Session& session, const pb::QueueCommand& command) {
  const pb::QueueDeclare& declare = command.declare();
  if (!declare.passive() && QueueOf(command) == nullptr) {
    absl::StatusOr<pb::QueueReply> created = Create(session, command);
    return created.ok() ? Commit(session, command, std::move(created))
                        : Answer(session, command, std::move(created));
  }
  const absl::StatusOr<Queue*> opened = Open(session, command);
  if (!opened.ok()) return Answer(session, command, opened.status());
  Queue& queue = **opened;
  if (!declare.passive() || declare.compares()) {
    absl::Status status = queue.definition().exclusive() == declare.definition().exclusive()
                              ? CheckEquivalent(queue.definition(), declare.definition())
                              : Locked(queue);
    if (!status.ok()) return Answer(session, command, std::move(status));
  }
  queue.NoteUse();
  if (declare.keeps() && queue.Keep()) return Commit(session, command, CountsOf(queue));
  Answer(session, command, CountsOf(queue));
}

absl::StatusOr<pb::QueueReply> CommandRunner::Create(const Session& session,
                                                     const pb::QueueCommand& command) {
  const pb::QueueDefinition& definition = command.declare().definition();
  if (!IsDelayQueue(definition.name()))
    VARVE_RETURN_IF_ERROR(CheckQueueName(PlainName(definition.name())));
  VARVE_RETURN_IF_ERROR(CheckNewQueue(definition));
  pb::QueueDefinitionValue stored;
  *stored.mutable_definition() = definition;
  if (AsksForSafeDefaults(definition))
    EraseField(stored.mutable_definition()->mutable_arguments(), kDefaultsArgument);
  stored.mutable_definition()->set_quorum_rules(TypeOf(definition) == pb::QUEUE_TYPE_QUORUM);
  stored.set_created_ms(context_.step.clock().times().wall.value());
  if (definition.exclusive()) {
    stored.set_owner_session(session.id);
    stored.set_owner_connection(command.connection());
  }
  VARVE_ASSIGN_OR_RETURN(Queue* const queue, queues_.Create(std::move(stored)));
  for (const pb::QueueTopicCursor& cursor : command.declare().cursors()) queue->SetCursor(cursor);
  pb::QueueReply reply = CountsOf(*queue);
  reply.set_created(true);
  return reply;
}

absl::StatusOr<pb::QueueReply> CommandRunner::Delete(const Session& session,
                                                     const pb::QueueCommand& command) {
  VARVE_ASSIGN_OR_RETURN(Queue* const queue, Open(session, command));
  const bool letters_end =
      queue->settings().is_delay_queue || !queue->settings().dead_letter_exchange;
  const uint64_t messages =
      queue->ready() + queue->delayed() + (letters_end ? queue->dead_letters() : 0);
  if (command.remove().if_unused() && queue->consumers().size() > 0)
    return MakeError(Reason::QUEUE_IN_USE, "queue ", NameInMessage(queue->name()), " in use");
  if (command.remove().if_empty() && messages + queue->taken() > 0)
    return MakeError(Reason::QUEUE_NOT_EMPTY, "queue ", NameInMessage(queue->name()), " not empty",
                     messages > 0 ? "" : ": it has unacknowledged messages or unsent dead letters");
  pb::QueueReply reply = CountsOf(*queue);
  reply.set_messages(messages);
  lifecycle_.DeleteQueue(*queue);
  return reply;
}

absl::StatusOr<pb::QueueReply> CommandRunner::Consume(const Session& session,
                                                      const pb::QueueCommand& command) {
  VARVE_ASSIGN_OR_RETURN(Queue* const queue, Open(session, command));
  VARVE_RETURN_IF_ERROR(lifecycle_.AddConsumer({session.id, command.consume().consumer()}, *queue,
                                               command.consume()));
  return CountsOf(*queue);
}

absl::StatusOr<pb::QueueReply> CommandRunner::SetPolicies(const pb::QueueSetPolicies& update) {
  VARVE_RETURN_IF_ERROR(queues_.SetPolicies(update));
  return pb::QueueReply();
}

absl::StatusOr<pb::QueueReply> CommandRunner::Describe(const pb::QueueCommand& command) {
  Queue* const queue = QueueOf(command);
  if (queue == nullptr) return UnknownQueue(command.queue());
  if (command.describe().has_feed_status()) {
    queue->SetFeedStatus(command.describe().feed_status());
    return pb::QueueReply();
  }
  queues_.Use(*queue);
  queue->Advance();
  pb::QueueReply reply = CountsOf(*queue);
  *reply.add_queues() = queue->Describe(context_.step.clock_ms(), /*with_cursors=*/true);
  return reply;
}

pb::QueueReply CommandRunner::List(const pb::QueueList& list) {
  pb::QueueReply reply;
  size_t bytes = 0;
  queues_.Visit(list, context_.step.clock_ms(), [&](pb::QueueInfo info) {
    reply.set_more(bytes >= kListReplyBytes ||
                   (list.limit() != 0 && std::cmp_equal(reply.queues_size(), list.limit())));
    if (reply.more()) return false;
    bytes += info.ByteSizeLong();
    *reply.add_queues() = std::move(info);
    return true;
  });
  return reply;
}

}  // namespace varve::server::queues
