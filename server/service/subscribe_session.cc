// LocalService::OpenSubscribe: records of this broker's partitions, pushed as credit allows.

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/throttle.h"
#include "server/cluster/catalogue.h"
#include "server/partition/log/partition_reader.h"
#include "server/service/batch_intake.h"
#include "server/service/local_service.h"
#include "server/service/read_timer.h"
#include "server/service/subscribe_lane.h"

namespace varve::server {
namespace {

// The memory of a handle with its waiter, and of a position that is being looked up.
constexpr size_t kHandleBytes = 400;
constexpr size_t kLookUpBytes = 200;
// A session that finds no memory for its next read tries again after so long.
constexpr Nanos kReadMemoryPause = 50 * kMillisecond;
constexpr uint64_t kMessagesPerQuotaSecond = 10;
constexpr size_t kMaxSubscribedPartitions = 10'000;
// A silent stream tells where it is at least so often.
constexpr Nanos kSubscribeProgressInterval = 10 * kSecond;

// What a reader that gets no further is told to go on with: what it named, or else `before`.
ReadPoint NamedPoint(const Position& position, Term leader_epoch, const ReadPoint& before = {}) {
  const auto* offset = std::get_if<Offset>(&position);
  return offset == nullptr ? before : ReadPoint{*offset, leader_epoch};
}

// The partitions that have data take turns, so that none starves another. One local and one
// archived read may be in flight, so local partitions do not wait for downloads. Credit is
// overdrawn by one message at most. A partition at its high watermark waits for the next commit and
// costs nothing meanwhile.
// Lives as long as reads are under way; speaks to the door only until Close.
class SubscribeState : public std::enable_shared_from_this<SubscribeState> {
 public:
  SubscribeState(const LocalServiceParts& parts, RequestContext context, size_t message_bytes,
                 Isolation isolation, MemoryPermit permit, SubscribeEvents& events)
      : parts_(parts),
        context_(std::move(context)),
        throttle_(parts.gate, context_, Traffic::kConsume),
        message_bytes_(message_bytes),
        isolation_(isolation),
        permit_(std::move(permit)),
        events_(&events) {}

  void AddCredit(SessionCredit more);
  void Add(SubscribePartition partition);
  void Seek(uint32_t id, uint64_t generation, Position to, Term leader_epoch);
  void Remove(uint32_t id);
  void Close();
  void ArmProgress();
  // Ends each handle when its topic may no longer be read.
  void WatchRights();

 private:
  enum class Phase : uint8_t { kResolving, kReady, kReading, kWaiting };
  // kDownloaded: archived records that arrived when there was no credit for them. They are read
  // again in the local lane, normally from the download cache.
  enum class Tier : uint8_t { kLocal, kArchived, kDownloaded };
  struct Handle {
    GroupId group;
    TopicRef topic;
    std::shared_ptr<TopicMetrics> cells;
    uint64_t generation = 0;
    uint64_t use = 0;
    Phase phase = Phase::kResolving;
    Tier tier = Tier::kLocal;  // of `next`, as far as is known
    ReadPoint next;
    LogBounds bounds;
    std::optional<PartitionReader::WaiterId> waiter;  // while the phase is kWaiting
    MemoryPermit memory;
  };
  using Ticket = SubscribeTicket;
  using Lane = SubscribeLane;

  Executor& home() { return parts_.host.requests(); }
  Handle* Find(Ticket ticket);    // null when stale or closed; mutex_ held
  void PushReady(Ticket ticket);  // mutex_ held
  void Resolve(Ticket ticket, GroupId group, Position position, Term leader_epoch);
  void OnResolved(Ticket ticket, absl::StatusOr<ResolvedOffset> found, Term leader_epoch);
  void End(Ticket ticket, absl::Status why);
  void EndPosted(Ticket ticket, absl::Status why);
  void RefusePosted(SubscribeEvents::Request request, uint32_t id, uint64_t generation,
                    absl::Status why);
  void Pump();
  void PumpLane(Lane& lane);  // mutex_ held
  [[nodiscard]] size_t ReadBytes() const;
  void Read(Lane& lane, Lane::Read read, const Handle& handle);
  // Without an outcome, the partition only moves to the lane of its tier.
  void OnRead(Lane& lane, Ticket ticket, Tier tier,
              std::optional<absl::StatusOr<ReadOutcome>> outcome);
  [[nodiscard]] bool HasCredit() const { return credit_.bytes > 0 && credit_.records > 0; }
  void Deliver(Lane& lane, Ticket ticket, Handle& handle, ReadOutcome outcome);
  void AwaitMore(Ticket ticket, const Handle& handle);
  void StopWaiting(Handle& handle);                                       // mutex_ held
  absl::StatusOr<Handle> NewHandle(const SubscribePartition& partition);  // mutex_ held
  void PauseReading(Lane& lane, Nanos pause);                             // mutex_ held
  void ReviewRights();
  void OnProgressTimer();

  const LocalServiceParts& parts_;
  const RequestContext context_;
  const Requester requester_{context_};
  const Throttle throttle_;
  const size_t message_bytes_;
  const Isolation isolation_;
  std::mutex mutex_;  // guards all below; held while calling events
  MemoryPermit permit_;
  SubscribeEvents* events_;
  SessionCredit credit_;
  std::map<uint32_t, Handle> handles_;
  uint64_t last_use_ = 0;
  Lane local_{parts_.gate, context_.client};
  Lane archived_{parts_.gate, context_.client};
  TimerId progress_timer_;
  std::unique_ptr<Registration> rights_watch_;
};

SubscribeState::Handle* SubscribeState::Find(Ticket ticket) {
  if (events_ == nullptr) return nullptr;
  const auto at = handles_.find(ticket.id);
  return at == handles_.end() || at->second.use != ticket.use ? nullptr : &at->second;
}

// Each use has at most one ticket in a lane.
void SubscribeState::PushReady(Ticket ticket) {
  Handle& handle = *Find(ticket);
  handle.phase = Phase::kReady;
  (handle.tier == Tier::kArchived ? archived_ : local_)
      .Push(ticket, handles_.size(), [this](const Ticket& t) { return Find(t) != nullptr; });
}

// --- From the door
// --------------------------------------------------------------------------------

void SubscribeState::AddCredit(SessionCredit more) {
  {
    std::lock_guard lock(mutex_);
    // A client that grants without end gains nothing: the sum stays far from overflow.
    constexpr int64_t kCeiling = int64_t{1} << 40;
    credit_.bytes =
        std::min(kCeiling, credit_.bytes + std::clamp<int64_t>(more.bytes, 0, kCeiling));
    credit_.records =
        std::min(kCeiling, credit_.records + std::clamp<int64_t>(more.records, 0, kCeiling));
  }
  Pump();
}

absl::StatusOr<SubscribeState::Handle> SubscribeState::NewHandle(
    const SubscribePartition& partition) {
  VARVE_RETURN_IF_ERROR(parts_.gate.AdmitResource(context_, Rpc::kSubscribe,
                                                  {Resource::Kind::kTopic, partition.topic}));
  if (handles_.size() >= kMaxSubscribedPartitions)
    return MakeError(Reason::OVERLOADED, "the stream has ", kMaxSubscribedPartitions,
                     " partitions already");
  Handle handle;
  handle.topic = parts_.catalogue.Find(partition.topic);
  if (!handle.topic) return UnknownTopic(partition.topic);
  VARVE_RETURN_IF_ERROR(CheckPartition(*handle.topic, partition.partition));
  VARVE_ASSIGN_OR_RETURN(handle.memory,
                         parts_.gate.Reserve(context_.client, MemoryUse::kStreams, kHandleBytes));
  handle.group = handle.topic->partitions[partition.partition.value()].group;
  handle.cells = parts_.metrics.topics.Of(handle.topic->name);
  return handle;
}

void SubscribeState::Add(SubscribePartition partition) {
  std::unique_lock lock(mutex_);
  const Ticket ticket{partition.handle, 0, ++last_use_};
  const ReadPoint named = NamedPoint(partition.from, partition.leader_epoch);
  if (handles_.contains(partition.handle)) {
    lock.unlock();
    return RefusePosted(
        SubscribeEvents::Request::kAdd, partition.handle, 0,
        MakeError(Reason::INVALID_REQUEST, "handle ", partition.handle, " is in use"));
  }
  absl::StatusOr<Handle> handle = NewHandle(partition);
  if (!handle.ok()) {
    lock.unlock();
    return home().Post([self = shared_from_this(), ticket, named, status = handle.status()] {
      std::lock_guard relock(self->mutex_);
      if (self->events_ != nullptr)
        self->events_->OnEnd(ticket.id, ticket.generation, named, status);
    });
  }
  handle->use = ticket.use;
  handle->next = named;
  const GroupId group = handle->group;
  handles_.emplace(partition.handle, *std::move(handle));
  lock.unlock();
  Resolve(ticket, group, partition.from, partition.leader_epoch);
}

void SubscribeState::Seek(uint32_t id, uint64_t generation, Position to, Term leader_epoch) {
  std::unique_lock lock(mutex_);
  const auto at = handles_.find(id);
  absl::Status status;
  if (at == handles_.end())
    status = MakeError(Reason::INVALID_REQUEST, "handle ", id, " is not in use");
  else if (generation <= at->second.generation)
    status = MakeError(Reason::INVALID_REQUEST, "generation ", generation, " is not above ",
                       at->second.generation);
  if (!status.ok()) {
    lock.unlock();
    return RefusePosted(SubscribeEvents::Request::kSeek, id, generation, std::move(status));
  }
  StopWaiting(at->second);
  at->second.generation = generation;
  at->second.use = ++last_use_;
  at->second.phase = Phase::kResolving;
  at->second.tier = Tier::kLocal;
  at->second.next = NamedPoint(to, leader_epoch, at->second.next);
  const GroupId group = at->second.group;
  const Ticket ticket{id, generation, at->second.use};
  lock.unlock();
  Resolve(ticket, group, std::move(to), leader_epoch);
}

void SubscribeState::Remove(uint32_t id) {
  std::unique_lock lock(mutex_);
  const auto at = handles_.find(id);
  if (at == handles_.end()) return;
  const Ticket ticket{id, at->second.generation, at->second.use};
  lock.unlock();
  home().Post([self = shared_from_this(), ticket] { self->EndPosted(ticket, absl::OkStatus()); });
}

void SubscribeState::Close() {
  std::lock_guard lock(mutex_);
  if (events_ == nullptr) return;
  events_ = nullptr;
  for (auto& [id, handle] : handles_) StopWaiting(handle);
  handles_.clear();
  local_.Clear();
  archived_.Clear();
  permit_ = MemoryPermit();
  rights_watch_.reset();
  home().Cancel(progress_timer_);
}

// --- On shards
// ------------------------------------------------------------------------------------

void SubscribeState::Resolve(Ticket ticket, GroupId group, Position position, Term leader_epoch) {
  // A client may seek faster than positions are found.
  auto reserved = parts_.gate.Reserve(context_.client, MemoryUse::kStreams, kLookUpBytes);
  if (!reserved.ok())
    return home().Post([self = shared_from_this(), ticket, why = reserved.status()] {
      self->EndPosted(ticket, why);
    });
  parts_.host.With(group, [self = shared_from_this(), ticket, group, leader_epoch,
                           memory = std::make_shared<MemoryPermit>(*std::move(reserved)),
                           position = std::move(position)](Partition* partition) {
    if (const std::lock_guard lock(self->mutex_); self->Find(ticket) == nullptr) return;
    if (partition == nullptr) return self->EndPosted(ticket, self->parts_.host.WhyMissing(group));
    // It is found while this leader leads, or not at all.
    const auto open = [self, ticket, memory,
                       now = partition->leader_epoch()](absl::StatusOr<ResolvedOffset> found) {
      self->OnResolved(ticket, std::move(found), now);
    };
    const auto* offset = std::get_if<Offset>(&position);
    if (offset == nullptr || leader_epoch == Term{})
      return ResolveCurrentPosition(*partition, position, self->isolation_, open);
    // Reads nothing, but sees whether reading may go on from there.
    partition->Read({*offset, leader_epoch}, 0, Isolation::kReadUncommitted,
                    [open](absl::StatusOr<ReadOutcome> at) {
                      if (!at.ok()) return open(at.status());
                      open(ResolvedOffset{at->next_offset, {}, at->bounds});
                    });
  });
}

void SubscribeState::OnResolved(Ticket ticket, absl::StatusOr<ResolvedOffset> found,
                                Term leader_epoch) {
  if (!found.ok()) return EndPosted(ticket, found.status());
  {
    std::lock_guard lock(mutex_);
    Handle* handle = Find(ticket);
    if (handle == nullptr) return;
    handle->next = {found->offset, leader_epoch};
    handle->bounds = found->bounds;
    PushReady(ticket);
    events_->OnOpened(ticket.id, ticket.generation,
                      {handle->topic->id, found->offset, found->bounds, leader_epoch});
  }
  Pump();
}

void SubscribeState::EndPosted(Ticket ticket, absl::Status why) {
  std::lock_guard lock(mutex_);
  if (Find(ticket) != nullptr) End(ticket, std::move(why));
}

// Posted, so that the door is never called from within its own call.
void SubscribeState::RefusePosted(SubscribeEvents::Request request, uint32_t id,
                                  uint64_t generation, absl::Status why) {
  parts_.metrics.CountError(Rpc::kSubscribe, ReasonOf(why));
  home().Post([self = shared_from_this(), request, id, generation, why = std::move(why)] {
    std::lock_guard lock(self->mutex_);
    if (self->events_ != nullptr) self->events_->OnRefused(request, id, generation, why);
  });
}

void SubscribeState::End(Ticket ticket, absl::Status why) {
  const auto node = handles_.extract(ticket.id);
  StopWaiting(node.mapped());
  if (!why.ok()) parts_.metrics.CountError(Rpc::kSubscribe, ReasonOf(why));
  events_->OnEnd(ticket.id, ticket.generation, node.mapped().next, std::move(why));
}

void SubscribeState::PauseReading(Lane& lane, Nanos pause) {
  lane.Pause();
  home().RunAt(parts_.clock.Now() + pause, [weak = weak_from_this(), &lane] {
    const auto self = weak.lock();
    if (!self) return;
    std::unique_lock lock(self->mutex_);
    lane.Resume();
    lock.unlock();
    self->Pump();
  });
}

void SubscribeState::WatchRights() {
  Security* security = parts_.gate.security();
  if (security == nullptr) return;
  rights_watch_ = security->Watch([weak = weak_from_this(), &executor = home()] {
    executor.Post([weak] {
      if (const auto self = weak.lock()) self->ReviewRights();
    });
  });
}

void SubscribeState::ReviewRights() {
  const std::lock_guard lock(mutex_);
  for (auto at = handles_.begin(); at != handles_.end();) {
    const auto& [id, handle] = *at++;
    absl::Status allowed = parts_.gate.AdmitResource(context_, Rpc::kSubscribe,
                                                     {Resource::Kind::kTopic, handle.topic->name});
    if (!allowed.ok()) End({id, handle.generation, handle.use}, std::move(allowed));
  }
}

// Begins the next reads if credit, data and the turn are there. Any thread; mutex_ not held.
void SubscribeState::Pump() {
  const std::lock_guard lock(mutex_);
  PumpLane(local_);
  PumpLane(archived_);
}

void SubscribeState::PumpLane(Lane& lane) {
  if (!HasCredit() || !lane.HasTurn([this](const Ticket& t) { return Find(t) != nullptr; })) return;
  if (const Nanos pause = throttle_.Pause(); pause > 0)
    return PauseReading(lane, std::min(pause, kQuotaRecheck));
  const std::optional<Lane::Read> read = lane.BeginRead(ReadBytes());
  if (!read) return PauseReading(lane, kReadMemoryPause);
  Handle& handle = *Find(read->ticket);
  handle.phase = Phase::kReading;
  Read(lane, *read, handle);
}

// Under a low quota, a large message would be followed by a long pause.
size_t SubscribeState::ReadBytes() const {
  if (message_bytes_ <= limits::kMaxSubscribeMessageBytes) return message_bytes_;
  const uint64_t rate = throttle_.rate();
  if (rate == 0) return message_bytes_;
  return std::clamp<size_t>(rate / kMessagesPerQuotaSecond, limits::kMaxSubscribeMessageBytes,
                            message_bytes_);
}

void SubscribeState::Read(Lane& lane, Lane::Read read, const Handle& handle) {
  parts_.host.With(handle.group, [self = shared_from_this(), &lane, ticket = read.ticket,
                                  max_bytes = read.max_bytes, group = handle.group,
                                  from = handle.next, assumed = handle.tier, topic = handle.topic,
                                  timer = ReadTimer(parts_.clock.Now())](Partition* partition) {
    if (partition == nullptr)
      return self->OnRead(lane, ticket, assumed, self->parts_.host.WhyMissing(group));
    const Tier tier = partition->reader().IsArchived(from.offset) ? Tier::kArchived : Tier::kLocal;
    if (tier == Tier::kArchived && assumed == Tier::kLocal) {
      partition->reader().Prefetch(from.offset);
      return self->OnRead(lane, ticket, tier, std::nullopt);
    }
    partition->Read(
        from, max_bytes, self->isolation_,
        [self, &lane, ticket, tier, topic, timer = timer,
         began = self->parts_.clock.Now()](absl::StatusOr<ReadOutcome> outcome) mutable {
          const MonoTime now = self->parts_.clock.Now();
          timer.AddRead(topic->name, std::nullopt, tier == Tier::kArchived, now - began);
          timer.ReportIfSlow(self->parts_.gate.slow_requests(), self->requester_, now);
          self->OnRead(lane, ticket, tier, std::move(outcome));
        });
  });
}

void SubscribeState::OnRead(Lane& lane, Ticket ticket, Tier tier,
                            std::optional<absl::StatusOr<ReadOutcome>> outcome) {
  {
    std::lock_guard lock(mutex_);
    lane.Resume();
    if (Handle* handle = Find(ticket); handle != nullptr) {
      handle->tier = tier;
      if (!outcome)
        PushReady(ticket);
      else if (!outcome->ok())
        End(ticket, outcome->status());
      else
        Deliver(lane, ticket, *handle, **std::move(outcome));
    }
    lane.ReleaseMemory();  // the listener counts the message from here on
  }
  Pump();
}

void SubscribeState::Deliver(Lane& lane, Ticket ticket, Handle& handle, ReadOutcome outcome) {
  size_t bytes = 0;
  for (const Entry& entry : outcome.entries) bytes += entry.header.payload_bytes;
  // Without memory for a large batch, it is read again later.
  if (!lane.HoldResult(bytes)) {
    PauseReading(lane, kReadMemoryPause);
    return PushReady(ticket);
  }
  // Another connection has used up the quota since this read began, or the other lane the credit.
  // An archived partition then takes a turn in the local lane, which would otherwise always win.
  if (bytes > 0 && (throttle_.Pause() > 0 || !HasCredit())) {
    if (handle.tier == Tier::kArchived) handle.tier = Tier::kDownloaded;
    return PushReady(ticket);
  }
  handle.bounds = outcome.bounds;
  const bool moved = outcome.next_offset > handle.next.offset;
  handle.next = {outcome.next_offset, outcome.leader_epoch};
  if (outcome.entries.empty() && moved)  // all that was there is hidden from this reader
    return PushReady(ticket);
  if (outcome.entries.empty()) {
    handle.phase = Phase::kWaiting;
    events_->OnProgress(ticket.id, ticket.generation, handle.next, handle.bounds);
    return AwaitMore(ticket, handle);
  }
  SubscribeEvents::Data data;
  for (const Entry& entry : outcome.entries) data.records += RecordsIn(entry);
  credit_.bytes -= static_cast<int64_t>(bytes);
  credit_.records -= data.records;
  throttle_.Charge(bytes);
  handle.cells->bytes_out.Add(bytes);
  handle.cells->records_out.Add(data.records);
  PushReady(ticket);
  data.entries = std::move(outcome.entries);
  data.next_offset = outcome.next_offset;
  data.high_watermark = outcome.bounds.high_watermark;
  data.leader_epoch = outcome.leader_epoch;
  events_->OnData(ticket.id, ticket.generation, std::move(data));
}

void SubscribeState::AwaitMore(Ticket ticket, const Handle& handle) {
  // A weak reference: an idle partition must not keep a closed session alive.
  parts_.host.With(handle.group, [weak = weak_from_this(), ticket, isolation = isolation_,
                                  beyond = handle.next.offset](Partition* partition) {
    const auto wake = [weak, ticket] {
      auto self = weak.lock();
      if (!self) return;
      {
        std::lock_guard lock(self->mutex_);
        Handle* waiting = self->Find(ticket);
        if (waiting == nullptr || waiting->phase != Phase::kWaiting) return;
        waiting->waiter.reset();
        self->PushReady(ticket);
      }
      self->Pump();
    };
    if (partition == nullptr) return wake();
    const auto self = weak.lock();
    if (!self) return;
    const std::lock_guard lock(self->mutex_);
    if (Handle* waiting = self->Find(ticket))
      waiting->waiter = partition->reader().AwaitAbove(beyond, isolation, wake);
  });
}

// An idle partition would keep the waiter of every reader that has come and gone.
void SubscribeState::StopWaiting(Handle& handle) {
  if (!handle.waiter) return;
  parts_.host.With(handle.group, [waiter = *handle.waiter](Partition* partition) {
    if (partition != nullptr) partition->reader().CancelWait(waiter);
  });
  handle.waiter.reset();
}

void SubscribeState::ArmProgress() {
  const TimerId timer =
      home().RunAt(parts_.clock.Now() + kSubscribeProgressInterval, [weak = weak_from_this()] {
        if (auto self = weak.lock()) self->OnProgressTimer();
      });
  std::lock_guard lock(mutex_);
  progress_timer_ = timer;
}

void SubscribeState::OnProgressTimer() {
  {
    std::lock_guard lock(mutex_);
    if (events_ == nullptr) return;
    for (const auto& [id, handle] : handles_)
      if (handle.phase == Phase::kWaiting)
        events_->OnProgress(id, handle.generation, handle.next, handle.bounds);
  }
  ArmProgress();
}

// --- Session
// --------------------------------------------------------------------------------------

// Closes the state when the listener lets go of it.
class LocalSubscribeSession final : public SubscribeSession {
 public:
  explicit LocalSubscribeSession(std::shared_ptr<SubscribeState> state)
      : state_(std::move(state)) {}
  ~LocalSubscribeSession() override { state_->Close(); }

  void AddCredit(SessionCredit more) override { state_->AddCredit(more); }
  void Add(SubscribePartition partition) override { state_->Add(std::move(partition)); }
  void Seek(uint32_t handle, uint64_t generation, Position to, Term leader_epoch) override {
    state_->Seek(handle, generation, std::move(to), leader_epoch);
  }
  void Remove(uint32_t handle) override { state_->Remove(handle); }
  void Close() override { state_->Close(); }

 private:
  const std::shared_ptr<SubscribeState> state_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<SubscribeSession>> LocalService::OpenSubscribe(
    RequestContext context, SubscribeOptions options, SubscribeEvents& events) {
  auto permit = parts_.gate.Admit(context, Rpc::kSubscribe, {});
  absl::Status status = permit.ok() ? CheckFeatures(options.required_features) : permit.status();
  if (!status.ok()) {
    parts_.metrics.CountRefusal(Rpc::kSubscribe, ReasonOf(status));
    return status;
  }
  parts_.metrics.rpc(Rpc::kSubscribe).requests.Add(1);
  const size_t asked = options.max_message_bytes == 0 ? limits::kMaxSubscribeMessageBytes
                                                      : options.max_message_bytes;
  auto state = std::make_shared<SubscribeState>(parts_, std::move(context),
                                                std::min<size_t>(asked, limits::kMaxFetchBytes),
                                                options.isolation, std::move(*permit), events);
  state->ArmProgress();
  state->WatchRights();
  return std::make_unique<LocalSubscribeSession>(std::move(state));
}

}  // namespace varve::server
