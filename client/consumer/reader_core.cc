#include "client/consumer/reader_core.h"

#include <algorithm>
#include <utility>

#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "varve/stop_scope.h"

namespace varve::client {
namespace {

Status NotAssigned(const TopicPartition& partition) {
  return Error(Reason::INVALID_REQUEST, "partition ", partition.partition, " of topic \"",
               std::string_view(partition.topic), "\" is not assigned");
}

}  // namespace

ReaderCore::ReaderCore(std::shared_ptr<ClientCore> core, ReaderOptions options, ReaderHooks hooks)
    : WeaklyHeld(std::move(core)), options_(std::move(options)), hooks_(std::move(hooks)) {}

void ReaderCore::Start() {
  const auto return_credit = [](ReaderCore& self, const std::string& address, int64_t bytes,
                                int64_t records) {
    self.CollectCredit(address, {bytes, records});
  };
  inbox_ = std::make_unique<ReaderInbox>(options_.poll_bytes, IfAlive(return_credit));
  inbox_->OnRefetch(IfAlive([](ReaderCore& self, ReadEpoch epoch, const StartPosition& from) {
    self.Post([epoch, from](ReaderCore& core) { core.Refetch(epoch, from); });
  }));
  inbox_->OnRenewStop(IfAlive([](ReaderCore& self, const StopRenewal& renewal) {
    self.Post([renewal](ReaderCore& core) { core.RenewStop(renewal); });
  }));
  inbox_->OnBadData(IfAlive([](ReaderCore& self, ReadEpoch epoch) {
    self.Post([epoch](ReaderCore& core) {
      if (Subscription* subscription = core.Find(epoch)) core.Detach(*subscription);
    });
  }));
}

// Paused partitions hold up to half of a window and the link a quarter, so a sixteenth more cannot
// use it up.
void ReaderCore::CollectCredit(const std::string& address, ReadCredit credit) {
  ReadCredit& collected = collected_credit_[address];
  collected.Add(credit);
  if (!collected.Reaches(
          {static_cast<int64_t>(options_.window_bytes / 16), options_.window_records / 16}))
    return;
  Post([address, all = std::exchange(collected, {})](ReaderCore& self) {
    self.TakeBack(address, all.bytes, all.records);
  });
}

void ReaderCore::DropLinks() {
  for (auto& [address, route] : routes_) {
    if (route.link) route.link->Abandon();
    route.link = nullptr;
  }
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

void ReaderCore::AssignPositions(const std::vector<PartitionPosition>& positions) {
  std::vector<Assignment> assignments;
  std::vector<std::string> topic_ids;
  for (const auto& [partition, position] : positions) {
    assignments.push_back(
        {partition, StartPosition::Offset(position.offset, position.leader_epoch)});
    topic_ids.push_back(position.topic_id);
  }
  const std::lock_guard change(change_mutex_);
  followed_ = nullptr;
  std::vector<ReadEpoch> epochs = inbox_->Assign(assignments, /*needs_answer=*/true);
  Post([assignments = std::move(assignments), epochs = std::move(epochs),
        topic_ids = std::move(topic_ids)](ReaderCore& self) {
    self.Replace(assignments, epochs, topic_ids);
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
    if (self.closed_) return;
    self.SuspendPaused();
    self.Begin(assignment, epoch, topic_id);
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
  return SeekLocked(partition, to);
}

Status ReaderCore::SeekLocked(const TopicPartition& partition, StartPosition to) {
  const std::optional<NextStay> stay = inbox_->Seek(partition, to);
  if (!stay) return NotAssigned(partition);
  Post([next = *stay](ReaderCore& self) { self.Restart(next); });
  return {};
}

Status ReaderCore::SeekToPosition(const TopicPartition& partition, const LogPosition& to) {
  const std::lock_guard change(change_mutex_);
  const std::optional<NextStay> stay = inbox_->Seek(
      partition, StartPosition::Offset(to.offset, to.leader_epoch), /*needs_answer=*/true);
  if (!stay) return NotAssigned(partition);
  Post([next = *stay, topic_id = to.topic_id](ReaderCore& self) { self.Restart(next, topic_id); });
  return {};
}

Status ReaderCore::Pause(const std::vector<TopicPartition>& partitions, bool paused) {
  const std::lock_guard change(change_mutex_);
  Status status;
  std::vector<ReadEpoch> epochs;
  for (const TopicPartition& partition : partitions) {
    if (const std::optional<ReadEpoch> epoch = inbox_->Pause(partition, paused)) {
      epochs.push_back(*epoch);
    } else if (status.ok()) {
      status = NotAssigned(partition);
    }
  }
  Post([epochs = std::move(epochs), paused](ReaderCore& self) { self.OnPaused(epochs, paused); });
  return status;
}

Result<Records> ReaderCore::Poll(std::chrono::milliseconds timeout) {
  if (Status status = core_->CheckCaller(); !status.ok()) return status;
  if (core_->executor().InExecutor()) timeout = std::chrono::milliseconds(0);
  Result<Records> records = inbox_->Poll(timeout);
  BeforeReturn(records);
  return records;
}

Status ReaderCore::SetMaxPollRecords(size_t records) {
  if (records == 0)
    return Error(Reason::INVALID_CONFIG, "a Poll must be allowed at least 1 record");
  inbox_->SetMaxRecords(records);
  return {};
}

void ReaderCore::BeforeReturn(const Result<Records>& records) {
  if (!records.ok() || records->empty()) return;
  if (const int64_t timestamp_ms = (*records)[0].timestamp_ms; timestamp_ms >= 0) {
    const std::chrono::milliseconds age(RealClock().Wall().value() - timestamp_ms);
    core_->latencies().Record(LatencyOf::kEndToEnd, ToNanos(age));
  }
  if (!hooks_.on_receive) return;
  const CallbackGate::Pass pass(*callbacks_);
  for (size_t i = 0; pass && i < records->size() && !closed_; ++i)
    core_->RunCallback("the on_receive hook", [&] { hooks_.on_receive((*records)[i]); });
}

void ReaderCore::SetCallback(Reader::RecordsCallback callback) {
  Post([callback = std::move(callback)](ReaderCore& self) {
    self.callback_ = callback;
    self.Deliver();
  });
}

void ReaderCore::Close() {
  if (core_->inherited()) return;
  const StopScope uninterrupted({});
  callbacks_->Close();
  if (!core_->executor().InExecutor()) callbacks_->Wait();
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
  Post([](ReaderCore& self) { self.RunRecordsCallback(); });
}

void ReaderCore::RunRecordsCallback() {
  delivering_ = false;
  const CallbackGate::Pass pass(*callbacks_);
  if (!pass || !callback_ || !inbox_->HasItems()) return;
  Result<Records> records = inbox_->Poll(std::chrono::milliseconds(0));
  if (records.ok() && records->empty()) return Deliver();
  BeforeReturn(records);
  std::map<TopicPartition, int64_t> first_offsets;
  for (size_t i = 0; records.ok() && i < records->size(); ++i) {
    const ReadRecord& record = (*records)[i];
    const ReadRecord& previous = (*records)[std::max<size_t>(i, 1) - 1];
    if (i == 0 || record.partition != previous.partition ||
        record.topic.data() != previous.topic.data())
      first_offsets.try_emplace({std::string(record.topic), record.partition}, record.offset);
  }
  const Reader::RecordsCallback callback = callback_;  // it may replace itself
  if (closed_ || core_->RunCallback("a records callback", [&] { callback(std::move(records)); }))
    return Deliver();
  for (const auto& [partition, offset] : first_offsets)
    (void)Seek(partition, StartPosition::Offset(offset));  // it may not be assigned any more
  delivering_ = true;
  After(kPauseAfterException, [](ReaderCore& self) { self.RunRecordsCallback(); });
}

}  // namespace varve::client
