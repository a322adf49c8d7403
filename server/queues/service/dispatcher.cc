#include "server/queues/service/dispatcher.h"

#include <algorithm>
#include <bitset>
#include <iterator>

#include "common/base/error.h"
#include "common/env/xoshiro.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/cluster/catalogue.h"

namespace varve::server::queueing {
namespace {

// A smaller message takes less room than the records that would share it.
constexpr size_t kMinSharedBytes = 256;
// What a target costs the broker and the leader, apart from the message.
constexpr size_t kTargetCostBytes = 256;

// For each partition a hash of its queues among `queues`, or 0 unless there are several.
std::vector<uint64_t> AudiencesOf(const std::vector<routes::QueueTarget>& queues) {
  std::array<uint64_t, kQueuesPartitions> hashes{};
  std::vector<uint64_t> audiences(kQueuesPartitions);
  for (const routes::QueueTarget& queue : queues) {
    const uint32_t partition = PartitionOfQueue(queue.name);
    const bool first = hashes[partition] == 0;
    hashes[partition] = SplitMix64(hashes[partition] ^ Murmur2(queue.name)).Next() | 1;
    if (!first) audiences[partition] = hashes[partition];
  }
  return audiences;
}

}  // namespace

bool Dispatcher::Shares(const RoutedMessage& message) const {
  return message.targets.queues.size() > 1 && message.publish.message().size() >= kMinSharedBytes &&
         !message.targets.has_delay_queue;
}

size_t Dispatcher::FanOutCostOf(const RoutedMessage& message) const {
  const size_t targets = message.targets.queues.size() + message.targets.topics.size();
  if (targets <= 1) return 0;
  size_t copies = targets;
  if (Shares(message)) {
    std::bitset<kQueuesPartitions> reached;
    for (const routes::QueueTarget& queue : message.targets.queues)
      reached.set(PartitionOfQueue(queue.name));
    copies = reached.count() + message.targets.topics.size();
  }
  return (copies - 1) * message.publish.message().size() + (targets - 1) * kTargetCostBytes;
}

void Dispatcher::Finish(const DispatchRef& dispatch, const absl::Status& status, bool has_stored) {
  dispatch->error.Update(status);
  dispatch->stored = dispatch->stored || has_stored;
  if (--dispatch->left > 0) return;
  if (!dispatch->gone.empty() && dispatch->error.ok()) {
    if (dispatch->message.reroute) return AwaitRoutesWithoutGone(dispatch);
    dispatch->error = MakeError(Reason::UNAVAILABLE, "a bound queue has just been deleted");
  }
  std::exchange(dispatch->done, nullptr)(dispatch->error, dispatch->stored);
}

// The removal of the bindings may also delete exchanges, so only the new table knows the routes.
void Dispatcher::AwaitRoutesWithoutGone(const DispatchRef& dispatch) {
  const Join join([this, dispatch](const absl::Status& dropped) {
    if (!dropped.ok()) return std::exchange(dispatch->done, nullptr)(dropped, dispatch->stored);
    routes_.WhenCurrent([this, dispatch](const absl::Status& current) {
      if (!current.ok()) return std::exchange(dispatch->done, nullptr)(current, dispatch->stored);
      SendToFallbacks(dispatch);
    });
  });
  for (const uint64_t queue_id : dispatch->gone) routes_.NoteMissingQueue(queue_id, join.Add());
  join.Seal();
}

void Dispatcher::SendToFallbacks(const DispatchRef& dispatch) {
  Done done = std::exchange(dispatch->done, nullptr);
  RoutedMessage next = dispatch->message;
  absl::StatusOr<routes::Targets> targets = next.reroute(next.publish);
  if (!targets.ok()) return done(targets.status(), dispatch->stored);
  routes::Targets& earlier = next.earlier;
  for (const routes::QueueTarget& queue : next.targets.queues)
    if (std::ranges::count(dispatch->gone, queue.id) == 0) earlier.queues.push_back(queue);
  std::ranges::copy(next.targets.topics, std::back_inserter(earlier.topics));
  std::ranges::sort(earlier.queues);
  std::erase_if(targets->queues, [&earlier](const routes::QueueTarget& queue) {
    return std::ranges::binary_search(earlier.queues, queue.name, {}, &routes::QueueTarget::name);
  });
  std::erase_if(targets->topics, [&earlier](const std::string& topic) {
    return std::ranges::count(earlier.topics, topic) > 0;
  });
  next.targets = *std::move(targets);
  next.joined = false;
  Send(std::move(next), dispatch->publisher,
       [before = dispatch->stored, done = std::move(done)](
           const absl::Status& error, bool stored) mutable { done(error, before || stored); });
}

void Dispatcher::Send(RoutedMessage message, std::shared_ptr<PatientPublisher> publisher,
                      Done done) {
  const auto dispatch = std::make_shared<Dispatch>();
  dispatch->message = std::move(message);
  if (!dispatch->message.joined) dispatch->publisher = publisher;
  dispatch->done = std::move(done);
  dispatch->number = ++last_number_;
  const routes::Targets& targets = dispatch->message.targets;
  if (RoutedMessage& routed = dispatch->message; targets.has_delay_queue && routed.hold) {
    dispatch->held = std::make_unique<pb::QueuePublish>(
        queues::MakeHeldPublish(routed.publish, *routed.hold, routed.hold_ms));
    // As in RabbitMQ, the header is meant for that exchange, so the other targets do not wait.
    routed.publish.clear_delay_ms();
  }
  if (Shares(dispatch->message)) dispatch->audiences = AudiencesOf(targets.queues);
  for (size_t i = 0; i < targets.queues.size(); ++i) {
    ++dispatch->left;
    const uint32_t partition = PartitionOfQueue(targets.queues[i].name);
    if (dispatch->publisher && (sessions_[partition].blocked() || !waiting_[partition].empty())) {
      Wait(partition, dispatch, i);
    } else {
      Submit(partition, dispatch, i);
    }
  }
  for (const std::string& name : targets.topics) {
    const TopicRef topic = IsInternalTopic(name) ? nullptr : parts_.catalogue.Find(name);
    if (!topic) continue;
    ++dispatch->left;
    topics_.Append(topic, dispatch->message.routing_key, {dispatch, &dispatch->message.publish},
                   publisher, [this, dispatch, &name](const absl::Status& status) {
                     if (status.ok() && dispatch->message.stored_in)
                       dispatch->message.stored_in->topics.push_back(name);
                     Finish(dispatch, status, status.ok());
                   });
  }
  Finish(dispatch, absl::OkStatus(), false);
}

void Dispatcher::Submit(uint32_t partition, const DispatchRef& dispatch, size_t target) {
  const routes::QueueTarget& queue = dispatch->message.targets.queues[target];
  pb::QueueCommand command;
  command.set_queue(queue.name);
  command.set_queue_id(queue.id);
  if (!dispatch->audiences.empty())
    command.mutable_publish()->set_audience(dispatch->audiences[partition]);
  const bool held = dispatch->held && queues::IsDelayQueue(queue.name);
  sessions_[partition].Submit(
      std::move(command),
      [this, dispatch, target](const absl::Status& status, pb::QueueReply&) {
        OnOutcome(dispatch, target, status);
      },
      {dispatch, held ? dispatch->held.get() : &dispatch->message.publish});
}

void Dispatcher::OnOutcome(const DispatchRef& dispatch, size_t target, const absl::Status& status) {
  const routes::QueueTarget& queue = dispatch->message.targets.queues[target];
  if (status.ok()) {
    if (dispatch->message.stored_in) dispatch->message.stored_in->queues.push_back(queue);
    return Finish(dispatch, status, true);
  }
  const Reason reason = ReasonOf(status);
  if (reason == Reason::NO_SPACE && dispatch->publisher && !dispatch->publisher->gives_up())
    return Wait(PartitionOfQueue(queue.name), dispatch, target);
  if (reason != Reason::UNKNOWN_QUEUE) return Finish(dispatch, status, false);
  if (queue.id != 0) routes_.NoteMissingQueue(queue.id);
  if (queue.id != 0 && dispatch->message.targets.has_fallback) dispatch->gone.push_back(queue.id);
  Finish(dispatch, absl::OkStatus(), false);
}

void Dispatcher::Wait(uint32_t partition, const DispatchRef& dispatch, size_t target) {
  waiting_[partition].emplace(std::pair(dispatch->number, target), dispatch);
  dispatch->publisher->OnWaiting(true);
}

void Dispatcher::Tick() {
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition) {
    Waiting& waiting = waiting_[partition];
    const bool blocked = sessions_[partition].blocked();
    for (auto next = waiting.begin(); next != waiting.end();) {
      const auto entry = next++;
      if (blocked && !entry->second->publisher->gives_up()) continue;
      const auto released = waiting.extract(entry);
      released.mapped()->publisher->OnWaiting(false);
      Submit(partition, released.mapped(), released.key().second);
    }
  }
}

}  // namespace varve::server::queueing
