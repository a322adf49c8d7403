#include "server/queues/service/dead_letter_forwarder.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/cluster/catalogue.h"
#include "server/queues/core/dead_letter.h"
#include "server/queues/core/message.h"
#include "server/service/batch_intake.h"

namespace varve::server::queueing {
namespace {

// The dead letters of one partition that are being forwarded at once.
constexpr uint32_t kDeadLetterCredit = 256;
constexpr int64_t kDeadLetterCreditBytes = limits::kMiB;

pb::QueueCredit DeadLetterCredit(uint32_t messages, int64_t bytes) {
  pb::QueueCredit credit;
  credit.set_messages(messages);
  credit.set_bytes(bytes);
  return credit;
}

// No publish has checked the headers of a message that came from a topic. A CC that is no list of
// routing keys must not lose it.
absl::StatusOr<routes::Targets> RouteDeadLetter(const routes::RouteTable& table,
                                                const queues::VirtualHost& host,
                                                const routes::Delaying& delaying,
                                                pb::QueueMessage* message) {
  absl::StatusOr<routes::Targets> targets = routes::Route(table, *message, {}, host, delaying);
  if (ReasonOf(targets.status()) != Reason::INVALID_MESSAGE) return targets;
  queues::EraseField(message->mutable_headers(), "CC");
  return routes::Route(table, *message, {}, host, delaying);
}

// Removes the topics whose value.format refuses `body`, and returns the refusal. Otherwise the
// letter would fail the batch that it shares with other messages, at every attempt.
absl::Status RemoveRefusingTopics(const Catalogue& catalogue, std::string_view body,
                                  std::vector<std::string>& topics) {
  absl::Status refusal;
  std::erase_if(topics, [&](const std::string& name) {
    const TopicRef topic = catalogue.Find(name);
    if (!topic || !ChecksValues(*topic)) return false;
    const absl::Status why = CheckValueFor(*topic, body);
    if (why.ok()) return false;
    refusal.Update(MakeError(Reason::INVALID_VALUE, "the message's body is ", MessageOf(why)));
    return true;
  });
  return refusal;
}

std::shared_ptr<const pb::QueueHold> HoldOfLetter(const pb::QueueUser& creator,
                                                  const pb::QueueUser& policy_user) {
  auto hold = std::make_shared<pb::QueueHold>();
  hold->set_dead_letter(true);
  *hold->mutable_creator() = creator;
  *hold->mutable_policy_user() = policy_user;
  return hold;
}

std::string WhyNoTarget(std::string_view exchange, std::string_view routing_key) {
  if (exchange.empty()) return StrCat("queue ", QuoteText(routing_key), " does not exist");
  return StrCat("exchange ", QuoteText(exchange), " routes the key ", QuoteText(routing_key),
                " to no queue or topic");
}

}  // namespace

void DeadLetterForwarder::OnAttached(PartitionSession& session) {
  if (!parts_.partitions.test(session.partition())) return;
  if (session.leader() != parts_.self) return reached_[session.partition()].clear();
  session.Grant(DeadLetterCredit(kDeadLetterCredit, kDeadLetterCreditBytes));
}

DeadLetterForwarder::Source DeadLetterForwarder::TakeSource(pb::QueueDeadLetter& letter) const {
  const std::string& queue = letter.queue().name();
  pb::QueueMessage& message = *letter.mutable_message();
  const pb::QueueHold hold = message.hold();
  message.clear_hold();
  // The BCC of a message that came from a topic must not add targets.
  queues::EraseField(message.mutable_headers(), "BCC");
  if (!queues::IsDelayQueue(queue)) {
    RecordAddresser(parts_, &letter);
    return {CreatorOf(letter.queue()), letter.policy_user(), queues::VirtualHost::Of(queue)};
  }
  queues::NegateDelay(&message);
  if (!hold.hidden_keys().empty()) {
    pb::FieldArray* const keys =
        queues::SetField(message.mutable_headers(), "BCC")->mutable_array();
    for (const std::string& key : hold.hidden_keys()) keys->add_values()->set_text(key);
  }
  return {hold.creator(), hold.policy_user(), queues::VirtualHost::Of(queue),
          std::string(queues::ExchangeOfDelayQueue(queue)), !hold.dead_letter()};
}

void DeadLetterForwarder::Decline(const HeldMessage& held) {
  PartitionSession& session = sessions_[held.partition];
  pb::QueueSettle unseen;
  unseen.set_outcome(pb::QueueSettle::UNSEEN);
  session.Settle({&held, 1}, std::move(unseen), nullptr);
  pb::QueueCredit credit;
  credit.set_withdrawn(kDeadLetterCredit);
  if (session.leader() == parts_.self) session.Grant(std::move(credit));
}

void DeadLetterForwarder::Forward(const HeldMessage& held, pb::QueueDeadLetter& letter) {
  PendingForwards::Ticket ticket = parts_.forwards.Begin();
  if (ticket == nullptr) return Decline(held);
  Done settle = [this, held, ticket = std::move(ticket), bytes = letter.credit_bytes(),
                 needs_target = letter.needs_target(), last = letter.last_attempt()](
                    pb::QueueSettle::Loss loss, std::string_view why) mutable {
    pb::QueueSettle how;
    how.set_refusal(std::string(why));
    if (loss != pb::QueueSettle::NONE && !last &&
        (needs_target || loss == pb::QueueSettle::ABANDONED)) {
      how.set_outcome(pb::QueueSettle::REQUEUE);
    } else {
      how.set_outcome(pb::QueueSettle::ACKNOWLEDGE);
      how.set_loss(loss);
      Forget(held);
    }
    PartitionSession& session = sessions_[held.partition];
    session.Settle({&held, 1}, std::move(how),
                   [until_committed = std::move(ticket)](const absl::Status&) {});
    if (session.leader() == parts_.self) session.Grant(DeadLetterCredit(1, bytes));
  };
  // The delay queue is deleted, and its deletion has counted the message as dropped.
  if (letter.last_attempt() && queues::IsDelayQueue(letter.queue().name()))
    return settle(pb::QueueSettle::NONE, "");
  if (const absl::Status denied = AuditOnce(CheckPolicyUser(parts_, letter)); !denied.ok())
    return settle(pb::QueueSettle::ABANDONED, MessageOf(denied));
  const Source source = TakeSource(letter);
  if (source.released_by.empty() && !routes::NeedsTable(letter.message().exchange()))
    return Send(held, source, std::move(*letter.mutable_message()), std::move(settle));
  routes_.WhenCurrent([this, held, source, message = std::move(*letter.mutable_message()),
                       settle = std::move(settle)](const absl::Status& status) mutable {
    if (!status.ok()) return settle(pb::QueueSettle::ABANDONED, MessageOf(status));
    Send(held, source, std::move(message), std::move(settle));
  });
}

std::string DeadLetterForwarder::RemoveCycles(pb::QueueMessage* message,
                                              routes::Targets* targets) const {
  std::string removed;
  std::erase_if(targets->queues, [&](const routes::QueueTarget& queue) {
    if (!queues::IsDeadLetterCycle(*message, queues::PlainName(queue.name))) return false;
    removed = queues::PlainName(queue.name);
    return true;
  });
  return removed;
}

absl::Status DeadLetterForwarder::ApplyDenies(const routes::RouteTable& table, const Source& source,
                                              const pb::QueueMessage& message,
                                              const routes::Delaying& delaying,
                                              routes::Targets* targets) {
  const auto apply = [&](const pb::QueueUser& user) {
    return AuditOnce(
        RemoveDeniedTargets(parts_, user, table, source.virtual_host, message, delaying, targets));
  };
  absl::Status refusal = apply(source.creator);
  if (!source.policy_user.name().empty()) refusal.Update(apply(source.policy_user));
  return refusal;
}

absl::Status DeadLetterForwarder::AuditOnce(const DeniedMove& denied) {
  constexpr size_t kMaxRemembered = 256;
  if (denied.error.ok()) return denied.error;
  if (parts_.clock.Now() >= audited_until_ || audited_.size() >= kMaxRemembered) {
    audited_.clear();
    audited_until_ = parts_.clock.Now() + 60 * kSecond;
  }
  if (audited_.emplace(MessageOf(denied.error)).second) AuditDeniedMove(parts_, denied);
  return denied.error;
}

void DeadLetterForwarder::Send(const HeldMessage& held, const Source& source,
                               pb::QueueMessage message, Done done) {
  // The denies must be those of the routes that the letter has taken.
  const RouteView table = routes_.Read();
  const routes::Delaying delaying{queues::DelayOf(message).value_or(0) > 0, source.released_by};
  const bool due = !source.released_by.empty();
  auto targets = RouteDeadLetter(*table, source.virtual_host, delaying, &message);
  if (!targets.ok()) return done(pb::QueueSettle::UNROUTABLE, MessageOf(targets.status()));
  // As in RabbitMQ, a letter may return to its queue after a delay. It is held only once.
  std::string cycle = due ? "" : RemoveCycles(&message, &*targets);
  const auto reached = std::make_shared<routes::Targets>(ReachedBy(held));
  std::erase_if(targets->queues, [&reached](const routes::QueueTarget& queue) {
    return std::binary_search(reached->queues.begin(), reached->queues.end(), queue);
  });
  std::erase_if(targets->topics, [&reached](const std::string& topic) {
    return std::binary_search(reached->topics.begin(), reached->topics.end(), topic);
  });
  absl::Status refusal = ApplyDenies(*table, source, message, delaying, &*targets);
  refusal.Update(RemoveRefusingTopics(parts_.catalogue, message.body(), targets->topics));
  queues::EraseField(message.mutable_headers(), "BCC");
  auto publish = queues::MakePublish(message, queues::PublishOrigin::kBroker);
  if (!publish.ok()) return done(pb::QueueSettle::ABANDONED, MessageOf(publish.status()));
  if (source.deduplicates) publish->set_deduplication_id(message.message_id());
  auto finish = [this, held, reached, error = std::move(refusal), cycle = std::move(cycle),
                 exchange = due ? source.released_by : message.exchange(),
                 key = message.routing_key(),
                 done = std::move(done)](const absl::Status& sent, bool stored) mutable {
    error.Update(sent);
    if (!error.ok()) {
      if (stored) Remember(held, std::move(*reached));
      return done(pb::QueueSettle::ABANDONED, MessageOf(error));
    }
    if (!reached->queues.empty() || !reached->topics.empty())
      return done(pb::QueueSettle::NONE, "");
    if (cycle.empty()) return done(pb::QueueSettle::UNROUTABLE, WhyNoTarget(exchange, key));
    done(pb::QueueSettle::CYCLE,
         StrCat("the letter is in a cycle that leads back to queue ", QuoteText(cycle)));
  };
  RoutedMessage routed{*std::move(publish), *std::move(targets), message.routing_key(), reached};
  if (routed.targets.has_delay_queue) {
    routed.hold = HoldOfLetter(source.creator, source.policy_user);
    routed.hold_ms = queues::DelayOf(message).value_or(0);
  }
  dispatcher_.Send(std::move(routed), nullptr, std::move(finish));
}

routes::Targets DeadLetterForwarder::ReachedBy(const HeldMessage& held) const {
  const auto queue = reached_[held.partition].find(held.queue_id);
  if (queue == reached_[held.partition].end()) return {};
  const auto letter = queue->second.find(held.id);
  return letter == queue->second.end() ? routes::Targets() : *letter->second;
}

void DeadLetterForwarder::Remember(const HeldMessage& held, routes::Targets reached) {
  if (sessions_[held.partition].leader() != parts_.self) return;
  std::sort(reached.queues.begin(), reached.queues.end());
  std::sort(reached.topics.begin(), reached.topics.end());
  Letters& letters = reached_[held.partition][held.queue_id];
  const auto next = letters.lower_bound(held.id);
  const TargetsRef before = next == letters.begin() ? nullptr : std::prev(next)->second;
  const bool same = before && before->queues == reached.queues && before->topics == reached.topics;
  letters[held.id] = same ? before : std::make_shared<const routes::Targets>(std::move(reached));
}

void DeadLetterForwarder::Forget(const HeldMessage& held) {
  const auto queue = reached_[held.partition].find(held.queue_id);
  if (queue == reached_[held.partition].end()) return;
  queue->second.erase(held.id);
  if (queue->second.empty()) reached_[held.partition].erase(queue);
}

}  // namespace varve::server::queueing
