#include "server/queues/service/dead_letter_forwarder.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"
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

// No publish has checked the headers of a message that came from a topic. Its BCC must not add
// targets, and a CC that is no list of routing keys must not lose it.
absl::StatusOr<routes::Targets> RouteDeadLetter(const routes::RouteTable& table,
                                                pb::QueueMessage* message) {
  queues::EraseField(message->mutable_headers(), "BCC");
  absl::StatusOr<routes::Targets> targets = routes::Route(table, *message);
  if (ReasonOf(targets.status()) != Reason::INVALID_MESSAGE) return targets;
  queues::EraseField(message->mutable_headers(), "CC");
  return routes::Route(table, *message);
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

}  // namespace

void DeadLetterForwarder::OnAttached(PartitionSession& session) {
  if (session.leader() != parts_.self) return reached_[session.partition()].clear();
  session.Grant(DeadLetterCredit(kDeadLetterCredit, kDeadLetterCreditBytes));
}

void DeadLetterForwarder::Forward(const HeldMessage& held, pb::QueueDeadLetter& letter) {
  StatusDone settle = [this, held, bytes = letter.credit_bytes()](const absl::Status& status) {
    if (status.ok()) Forget(held);
    PartitionSession& session = sessions_[held.partition];
    pb::QueueSettle how;
    how.set_outcome(status.ok() ? pb::QueueSettle::ACKNOWLEDGE : pb::QueueSettle::REQUEUE);
    if (!status.ok()) how.set_refusal(std::string(MessageOf(status)));
    session.Settle({&held, 1}, std::move(how), nullptr);
    if (session.leader() == parts_.self) session.Grant(DeadLetterCredit(1, bytes));
  };
  if (!routes::NeedsTable(letter.message().exchange()))
    return Send(held, std::move(*letter.mutable_message()), std::move(settle));
  routes_.WhenCurrent([this, held, message = std::move(*letter.mutable_message()),
                       settle = std::move(settle)](const absl::Status& status) mutable {
    if (!status.ok()) return settle(status);
    Send(held, std::move(message), std::move(settle));
  });
}

// As in RabbitMQ, a dead letter whose exchange does not exist is dropped.
void DeadLetterForwarder::Send(const HeldMessage& held, pb::QueueMessage message, StatusDone done) {
  auto targets = RouteDeadLetter(routes_.table(), &message);
  auto publish = queues::MakePublish(message, queues::PublishOrigin::kBroker);
  if (!targets.ok() || !publish.ok()) return done(absl::OkStatus());
  const auto reached = std::make_shared<routes::Targets>(ReachedBy(held));
  std::erase_if(targets->queues, [&](const routes::QueueTarget& queue) {
    return queues::IsDeadLetterCycle(message, queue.name) ||
           std::binary_search(reached->queues.begin(), reached->queues.end(), queue);
  });
  std::erase_if(targets->topics, [&reached](const std::string& topic) {
    return std::binary_search(reached->topics.begin(), reached->topics.end(), topic);
  });
  absl::Status refusal = RemoveRefusingTopics(parts_.catalogue, message.body(), targets->topics);
  dispatcher_.Send({*std::move(publish), *std::move(targets), message.routing_key(), reached},
                   nullptr,
                   [this, held, reached, error = std::move(refusal), done = std::move(done)](
                       const absl::Status& sent, bool stored) mutable {
                     error.Update(sent);
                     if (!error.ok() && stored) Remember(held, std::move(*reached));
                     done(error);
                   });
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
