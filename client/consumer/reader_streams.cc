// The streams of ReaderCore: which partition is read from which broker, and what happens when that
// ends.
#include <algorithm>
#include <charconv>
#include <utility>

#include "client/consumer/reader_core.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "common/base/limits.h"

namespace varve::client {
namespace {

// Each message costs both sides several thread wake-ups, so a backlog is read in large ones. The
// window holds eight of them, so that the broker need not wait for credit.
uint32_t MessageBytes(const ReaderOptions& options) {
  return static_cast<uint32_t>(std::clamp(std::min(options.window_bytes / 8, options.poll_bytes),
                                          limits::kMaxSubscribeMessageBytes, 2 * limits::kMiB));
}

Status NoSearchByTimestamp(std::string_view broker) {
  return WithAdvice(
      Error(Reason::UNSUPPORTED_FEATURE, "the broker at ", broker,
            " lacks the feature \"timestamp_lookup\", so it cannot find a record by its timestamp"),
      "Upgrade the broker to 0.8.0, or ask for an append time.");
}

}  // namespace

void ReaderCore::Replace(const std::vector<Assignment>& assignments,
                         const std::vector<ReadEpoch>& epochs,
                         const std::vector<std::string>& topic_ids) {
  if (closed_) return;
  DropLinks();
  subscriptions_.clear();
  for (size_t i = 0; i < assignments.size(); ++i)
    Begin(assignments[i], epochs[i], topic_ids.empty() ? "" : topic_ids[i]);
}

void ReaderCore::Begin(const Assignment& assignment, ReadEpoch epoch, std::string topic_id) {
  auto subscription = std::make_unique<Subscription>();
  subscription->partition = assignment.partition;
  subscription->topic_id = std::move(topic_id);
  subscription->from = assignment.from;
  subscription->epoch = epoch;
  Subscription& added = *subscription;
  subscriptions_[epoch] = std::move(subscription);
  Attach(added);
}

void ReaderCore::Restart(const NextStay& stay, const std::string& topic_id) {
  const auto at = subscriptions_.find(stay.old_epoch);
  if (at == subscriptions_.end()) return;
  std::unique_ptr<Subscription> moved = std::move(at->second);
  subscriptions_.erase(at);
  Subscription& subscription = *moved;
  subscriptions_[stay.new_epoch] = std::move(moved);
  subscription.epoch = stay.new_epoch;
  subscription.from = stay.from;
  // An offset refers to the topic that was read so far, unless the application knows it is gone.
  if (std::exchange(subscription.topic_deleted, false) ||
      subscription.from.kind != StartPosition::Kind::kOffset)
    subscription.topic_id.clear();
  if (!topic_id.empty() && topic_id != subscription.topic_id) {
    // A seek on the stream would stay in the topic that the broker has opened.
    if (subscription.link != nullptr) subscription.link->Remove(subscription);
    subscription.topic_id = topic_id;
  }
  subscription.next_offset = -1;
  subscription.ended = false;
  subscription.waiting = false;  // what it waited for was for the old epoch
  if (subscription.link == nullptr) return Attach(subscription);
  if (!subscription.NeedsLink()) return subscription.link->Remove(subscription);
  subscription.link->Seek(subscription);
}

void ReaderCore::OnPaused(const std::vector<ReadEpoch>& epochs, bool paused) {
  bool resumed = false;
  for (const ReadEpoch epoch : epochs) {
    Subscription* subscription = Find(epoch);
    if (subscription == nullptr || std::exchange(subscription->paused, paused) == paused) continue;
    if (paused) {
      inbox_->SetTrouble(Status());  // perhaps this partition's; that of others is soon told again
    } else {
      resumed = true;
      Attach(*subscription);
    }
  }
  SuspendPaused();
  if (resumed) Deliver();
}

void ReaderCore::SuspendPaused() {
  const std::lock_guard change(change_mutex_);  // a call that pauses all partitions counts whole
  const ReadCredit window{static_cast<int64_t>(options_.window_bytes), options_.window_records};
  for (const ReadEpoch epoch : inbox_->SuspendPaused(window))
    if (Subscription* subscription = Find(epoch)) Detach(*subscription);
}

void ReaderCore::Refetch(ReadEpoch epoch, const StartPosition& from) {
  Subscription* subscription = Find(epoch);
  if (subscription == nullptr) return;
  subscription->from = from;
  subscription->next_offset = -1;
  subscription->ended = false;
  Attach(*subscription);
}

void ReaderCore::Detach(Subscription& subscription) {
  if (subscription.link != nullptr) subscription.link->Remove(subscription);
  subscription.ended = true;
}

void ReaderCore::Attach(Subscription& subscription) {
  if (subscription.link != nullptr || subscription.waiting || !subscription.NeedsLink()) return;
  const auto info = core_->metadata().Find(subscription.partition.topic);
  const uint32_t number = subscription.partition.partition;
  if (info == nullptr || number >= info->leaders.size() || info->leaders[number].empty()) {
    return SeekLeader(subscription);
  }
  const std::string& address = info->leaders[number];
  Route& route = routes_[address];
  if (route.link != nullptr) {
    route.link->Add(subscription);
    return ArmWatch();
  }
  if (const Nanos wait = route.not_before - core_->Now(); wait > 0) {
    subscription.waiting = true;
    return AfterFor(wait, subscription.epoch, [](ReaderCore& self, Subscription& again) {
      again.waiting = false;
      self.Attach(again);
    });
  }
  route.link = std::make_shared<SubscribeLink>(*core_, address, options_.isolation, this);
  route.link->Start(
      subscription,
      std::max<int64_t>(1, static_cast<int64_t>(options_.window_bytes) - route.held_bytes),
      std::max<int64_t>(1, static_cast<int64_t>(options_.window_records) - route.held_records),
      MessageBytes(options_));
  ArmWatch();
}

void ReaderCore::SeekLeader(Subscription& subscription) {
  subscription.waiting = true;
  const Nanos delay = core_->SeekPauseFor(subscription.failures);
  // A broker that is cut off from the others knows of no leader for as long.
  if (subscription.failures % kFailuresPerBroker == kFailuresPerBroker - 1)
    core_->AskSomebodyElse("");
  ++subscription.failures;
  AfterFor(delay, subscription.epoch,
           [](ReaderCore& self, Subscription& again) { self.LookUpTopic(again, Status()); });
}

void ReaderCore::LookUpTopic(Subscription& subscription, const Status& refusal) {
  subscription.waiting = true;
  core_->metadata().Refresh(
      subscription.partition.topic,
      [weak = weak_from_this(), epoch = subscription.epoch, refusal](
          const Status& status, const std::shared_ptr<const TopicInfo>& info) {
        const std::shared_ptr<ReaderCore> self = weak.lock();
        Subscription* found = self ? self->Find(epoch) : nullptr;
        if (found == nullptr) return;
        found->waiting = false;
        if (!found->NeedsLink()) return;
        self->inbox_->SetTrouble(status);
        const Status cause = status.ok() ? CheckLeader(*info, found->partition.partition) : status;
        if (!cause.ok()) self->standstill_.OnFailure(cause);
        if (!status.ok())
          return status.retryable() ? self->SeekLeader(*found) : self->Fail(*found, status);
        if (!found->topic_id.empty() && found->topic_id != info->id)
          return self->Fail(*found, TopicReplaced(info->name));
        if (!refusal.ok()) return self->Fail(*found, refusal);
        if (found->partition.partition >= info->leaders.size() && !info->leaders.empty()) {
          return self->Fail(*found,
                            Error(Reason::UNKNOWN_PARTITION, "topic \"", info->name, "\" has ",
                                  info->leaders.size(), " partitions, and no partition ",
                                  found->partition.partition));
        }
        self->Attach(*found);
      });
}

void ReaderCore::Fail(Subscription& subscription, const Status& status) {
  subscription.ended = true;
  subscription.topic_deleted = HasReason(status, Reason::UNKNOWN_TOPIC);
  InboxItem item;
  item.epoch = subscription.epoch;
  item.error = status;
  if (const std::string log_start(status.Detail("log_start")); passes_gaps_ && !log_start.empty()) {
    std::from_chars(log_start.data(), log_start.data() + log_start.size(), item.next_offset);
    core_->ReportProblem(StrCat("a reader has lost records of ",
                                DescribePartition(subscription.partition),
                                ", and continues at offset ", log_start, ": ", status.message()));
    item.error = WithDetails(status, {{"resume_offset", log_start}});
  }
  inbox_->Push(std::move(item));
  Deliver();
}

void ReaderCore::OnReceived(SubscribeLink& link, Subscription& subscription, InboxItem item,
                            int64_t high_watermark, int64_t log_start) {
  Route& route = routes_[link.address()];
  route.failures = 0;
  subscription.failures = 0;
  standstill_.OnProgress();
  // The first message says where reading begins. A pause may come before a poller hears that.
  if (subscription.from.kind != StartPosition::Kind::kOffset)
    subscription.from = StartPosition::Offset(item.next_offset, item.leader_epoch);
  ArmWatch();
  if (item.batches) {
    route.held_bytes += static_cast<int64_t>(item.batches->size());
    route.held_records += item.records;
  }
  inbox_->SetTrouble(Status());
  inbox_->NoteLog(item, subscription.topic_id, high_watermark, log_start);
  const bool takes_credit = item.batches != nullptr;
  inbox_->Push(std::move(item));
  if (subscription.paused && takes_credit) SuspendPaused();
  Deliver();
}

void ReaderCore::OnStale(SubscribeLink& link, int64_t bytes, int64_t records) {
  ++stale_;
  Route& route = routes_[link.address()];
  route.held_bytes += bytes;
  route.held_records += records;
  TakeBack(link.address(), bytes, records);
}

void ReaderCore::TakeBack(const std::string& address, int64_t bytes, int64_t records) {
  Route& route = routes_[address];
  route.held_bytes -= bytes;
  route.held_records -= records;
  if (route.link == nullptr) return;  // the next link begins with it
  route.link->ReturnCredit(bytes, records, static_cast<int64_t>(options_.window_bytes),
                           options_.window_records);
}

void ReaderCore::OnEnded(Subscription& subscription, const Status& status) {
  if (!subscription.NeedsLink()) return;  // Resume asks again, and the cause may be gone by then
  // The offset may have been refused because it belongs to an earlier topic with this name.
  if (!subscription.topic_id.empty() &&
      HasReason(status, Reason::OFFSET_OUT_OF_RANGE, Reason::LOG_DIVERGED))
    return LookUpTopic(subscription, status);
  // A broker can lag behind the metadata that named a new partition.
  if (HasReason(status, Reason::UNKNOWN_PARTITION) &&
      subscription.failures < kFailuresPerBroker * 2)
    return SeekLeader(subscription);
  if (!status.ok() && !status.retryable()) return Fail(subscription, status);
  const std::string leader(status.Detail("leader_address"));
  core_->metadata().NoteLeader(subscription.partition.topic, subscription.partition.partition,
                               leader);
  if (!status.ok()) {
    inbox_->SetTrouble(status);
    standstill_.OnFailure(status);
  }
  // A named leader is tried at once; two brokers that name each other are not tried in a loop.
  if (!leader.empty() && ++subscription.failures == 1) return Attach(subscription);
  subscription.failures = std::max(subscription.failures, 1u);
  SeekLeader(subscription);
}

void ReaderCore::OnClosed(SubscribeLink& link, const Status& status,
                          const std::vector<Subscription*>& left) {
  ++reconnects_;
  core_->Log(LogLevel::kWarning, StrCat("subscribe stream to ", std::string_view(link.address()),
                                        " ended: ", status.message()));
  // A seek cannot name its features, so an older broker ends the stream for a position that it
  // cannot read. That must not fail the stream's other partitions.
  const bool lacks_timestamps =
      HasReason(status, Reason::INVALID_REQUEST, Reason::UNSUPPORTED_FEATURE) &&
      std::ranges::any_of(left, &Subscription::SeeksTimestamp);
  if (!lacks_timestamps && std::ranges::any_of(left, &Subscription::NeedsLink)) {
    inbox_->SetTrouble(status);
    standstill_.OnFailure(status);
  }
  Route& route = routes_[link.address()];
  if (route.link.get() == &link) {
    route.link = nullptr;
    route.not_before = core_->Now() + core_->BackoffFor(++route.failures);
  }
  for (Subscription* subscription : left) {
    core_->metadata().ForgetLeader(subscription->partition.topic,
                                   subscription->partition.partition);
    if (!subscription->NeedsLink()) continue;
    if (lacks_timestamps && subscription->SeeksTimestamp()) {
      Fail(*subscription, NoSearchByTimestamp(link.address()));
    } else if (!lacks_timestamps && !status.retryable() && !HasReason(status, Reason::INTERNAL)) {
      // A broker that refuses the whole stream for good refuses its partitions.
      Fail(*subscription, status);
    } else {
      Attach(*subscription);
    }
  }
}

}  // namespace varve::client
