#include "client/consumer/reader_core.h"

#include <utility>

#include "client/core/blocking.h"
#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

Status NotAssigned(const TopicPartition& partition) {
  return Error(Reason::INVALID_REQUEST, "partition ", partition.partition, " of topic \"",
               std::string_view(partition.topic), "\" is not assigned");
}

}  // namespace

ReaderCore::ReaderCore(std::shared_ptr<ClientCore> core, ReaderOptions options)
    : core_(std::move(core)), options_(std::move(options)) {}

void ReaderCore::Start() {
  inbox_ = std::make_unique<ReaderInbox>(
      options_.poll_bytes,
      [weak = weak_from_this()](const std::string& address, int64_t bytes, int64_t records) {
        if (const std::shared_ptr<ReaderCore> self = weak.lock()) {
          self->Post([address, bytes, records](ReaderCore& core) {
            core.TakeBack(address, bytes, records);
          });
        }
      });
  inbox_->OnBadData([weak = weak_from_this()](ReadEpoch epoch) {
    if (const std::shared_ptr<ReaderCore> self = weak.lock()) {
      self->Post([epoch](ReaderCore& core) {
        if (Subscription* subscription = core.Find(epoch)) core.Detach(*subscription);
      });
    }
  });
}

void ReaderCore::DropLinks() {
  for (auto& [address, route] : routes_) {
    if (route.link) route.link->Abandon();
    route.link = nullptr;
  }
}

void ReaderCore::Post(std::function<void(ReaderCore&)> task) {
  core_->executor().Post([weak = weak_from_this(), task = std::move(task)] {
    if (const std::shared_ptr<ReaderCore> self = weak.lock()) task(*self);
  });
}

void ReaderCore::After(Nanos delay, std::function<void(ReaderCore&)> task) {
  core_->RunAfter(delay, [weak = weak_from_this(), task = std::move(task)] {
    if (const std::shared_ptr<ReaderCore> self = weak.lock()) task(*self);
  });
}

void ReaderCore::AfterFor(Nanos delay, ReadEpoch epoch,
                          std::function<void(ReaderCore&, Subscription&)> task) {
  After(delay, [epoch, task = std::move(task)](ReaderCore& self) {
    if (Subscription* subscription = self.Find(epoch)) task(self, *subscription);
  });
}

Subscription* ReaderCore::Find(ReadEpoch epoch) {
  const auto at = subscriptions_.find(epoch);
  return at == subscriptions_.end() ? nullptr : at->second.get();
}

void ReaderCore::Assign(std::vector<Assignment> assignments) {
  const std::lock_guard change(change_mutex_);
  followed_ = nullptr;
  AssignLocked(std::move(assignments));
}

void ReaderCore::AssignLocked(std::vector<Assignment> assignments) {
  std::vector<ReadEpoch> epochs = inbox_->Assign(assignments);
  Post([assignments = std::move(assignments), epochs = std::move(epochs)](ReaderCore& self) {
    self.Replace(assignments, epochs);
  });
}

void ReaderCore::AssignTopic(const TopicInfo& topic, StartPosition from) {
  const std::lock_guard change(change_mutex_);
  followed_ = std::make_shared<FollowedTopic>(topic, from);
  AssignLocked(followed_->TakeNewPartitions(topic));
  WatchPartitions(followed_);
}

void ReaderCore::StopFollowing() {
  const std::lock_guard change(change_mutex_);
  followed_ = nullptr;
}

void ReaderCore::WatchPartitions(std::weak_ptr<FollowedTopic> topic) {
  After(FollowedTopic::kInterval, [topic = std::move(topic)](ReaderCore& self) {
    const std::shared_ptr<FollowedTopic> followed = topic.lock();
    if (followed == nullptr || self.closed_) return;
    self.core_->metadata().Refresh(
        followed->name(), [weak = self.weak_from_this(), followed](
                              const Status& status, const std::shared_ptr<const TopicInfo>& info) {
          const std::shared_ptr<ReaderCore> alive = weak.lock();
          if (alive == nullptr) return;
          const std::lock_guard change(alive->change_mutex_);
          if (alive->followed_ != followed) return;
          alive->WatchPartitions(followed);
          if (!status.ok()) return;  // the partitions that are being read report it
          for (const Assignment& added : followed->TakeNewPartitions(*info))
            alive->AddLocked(added, info->id);
        });
  });
}

void ReaderCore::Add(const TopicPartition& partition, StartPosition from, std::string topic_id) {
  const std::lock_guard change(change_mutex_);
  AddLocked({partition, from}, std::move(topic_id));
}

void ReaderCore::AddLocked(const Assignment& assignment, std::string topic_id) {
  const ReadEpoch epoch = inbox_->Add(assignment.partition, assignment.from);
  Post([assignment, epoch, topic_id = std::move(topic_id)](ReaderCore& self) {
    if (!self.closed_) self.Begin(assignment, epoch, topic_id);
  });
}

void ReaderCore::Remove(const TopicPartition& partition) {
  const std::lock_guard change(change_mutex_);
  const std::optional<ReadEpoch> epoch = inbox_->Remove(partition);
  if (!epoch) return;
  Post([epoch = *epoch](ReaderCore& self) {
    Subscription* subscription = self.Find(epoch);
    if (subscription == nullptr) return;
    if (subscription->link != nullptr) subscription->link->Remove(*subscription);
    self.subscriptions_.erase(epoch);
  });
}

Status ReaderCore::Seek(const TopicPartition& partition, StartPosition to) {
  const std::lock_guard change(change_mutex_);
  const std::optional<NextStay> stay = inbox_->Seek(partition, to);
  if (!stay) return NotAssigned(partition);
  Post([next = *stay](ReaderCore& self) { self.Restart(next); });
  return {};
}

Status ReaderCore::Pause(const std::vector<TopicPartition>& partitions, bool paused) {
  const std::lock_guard change(change_mutex_);
  Status status;
  for (const TopicPartition& partition : partitions) {
    const std::optional<NextStay> stay = inbox_->Pause(partition, paused);
    if (!stay) {
      if (status.ok()) status = NotAssigned(partition);
    } else if (stay->new_epoch != stay->old_epoch) {
      Post([next = *stay](ReaderCore& self) { self.Restart(next); });
    }
  }
  return status;
}

void ReaderCore::SetCallback(Reader::RecordsCallback callback) {
  Post([callback = std::move(callback)](ReaderCore& self) {
    self.callback_ = callback;
    self.Deliver();
  });
}

void ReaderCore::Close() {
  if (closed_.exchange(true)) return;
  inbox_->Close();
  // Owned by the task until it has run, but no longer: this object, and with it perhaps the
  // executor, should end on the caller's thread.
  auto done = std::make_shared<Answer<bool>>();
  core_->executor().Post([self = shared_from_this(), done]() mutable {
    self->callback_ = nullptr;
    self->subscriptions_.clear();
    self->DropLinks();
    self.reset();
    done->Set(true);
  });
  // The executor is late only while a callback blocks it.
  if (!core_->executor().InExecutor()) done->Wait(200 * kMillisecond);
}

ReaderStats ReaderCore::stats() const {
  ReaderStats out;
  out.records = inbox_->records_returned();
  out.batch_bytes = inbox_->bytes_returned();
  out.stale_messages = stale_;
  out.reconnects = reconnects_;
  return out;
}

// One Poll a task, so that a busy reader leaves the executor to others in between.
void ReaderCore::Deliver() {
  if (ready_) ready_();
  if (!callback_ || delivering_ || !inbox_->HasItems()) return;
  delivering_ = true;
  Post([](ReaderCore& self) {
    self.delivering_ = false;
    if (!self.callback_ || !self.inbox_->HasItems()) return;
    Result<Records> records = self.inbox_->Poll(std::chrono::milliseconds(0));
    const Reader::RecordsCallback callback = self.callback_;  // it may replace itself
    if (!records.ok() || !records->empty()) callback(std::move(records));
    self.Deliver();
  });
}

}  // namespace varve::client
