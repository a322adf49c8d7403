#include "server/service/share/share_partition.h"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/api/broker_metrics.h"
#include "server/partition/log/partition_reader.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

// A window in use asks the coordinator this often for its settings, and whether it is still valid.
constexpr Nanos kCheckInterval = 3 * kSecond;
// Without an answer for this long it delivers nothing, because acknowledgements could not be
// stored, and the records would use up their attempts.
constexpr Nanos kValidFor = 10 * kSecond;
// A window with locks is never idle.
constexpr Nanos kIdleTimeout = 300 * kSecond;
constexpr size_t kLeastReadBytes = 64 * limits::kKiB;
constexpr Nanos kRestTimeout = 500 * kMillisecond;
constexpr size_t kWindowBytes = 4 * limits::kKiB;
// While its group is at a bound on memory, a window grows to this many records only.
constexpr uint32_t kLocksUnderPressure = 100;

}  // namespace

SharePartition::Outcome NothingAcquired(absl::Status why, bool retry) {
  SharePartition::Outcome outcome;
  outcome.result.status = std::move(why);
  outcome.retry = retry;
  return outcome;
}

SharePartition::SharePartition(const ShareDeliveryParts& parts, Identity identity, Hooks hooks)
    : parts_(parts),
      identity_(std::move(identity)),
      hooks_(std::move(hooks)),
      shard_(parts.host.ShardOf(identity_.log)),
      used_at_(parts.clock.Now()),
      memory_(parts.gate.Charge(nullptr, MemoryUse::kStreams,
                                kWindowBytes + 4 * identity_.group.size())),
      skips_({identity_.group, identity_.topic, identity_.partition.partition}, parts.report_drop),
      timer_(shard_, parts.clock) {}

Partition* SharePartition::Leading() const {
  Partition* const partition = parts_.host.Find(identity_.log);
  const bool leads = partition != nullptr && partition->serving() &&
                     partition->leader_epoch() == identity_.leader_epoch;
  return leads ? partition : nullptr;
}

Partition* SharePartition::LeadingOrClose() {
  Partition* const partition = closed_ ? nullptr : Leading();
  if (partition == nullptr) Close(MakeError(Reason::NOT_LEADER, "the partition's leader changed"));
  return partition;
}

void SharePartition::Close(const absl::Status& why) {
  if (std::exchange(closed_, true)) return;
  lifetime_.Renew();
  timer_.Cancel();
  skips_.Flush();
  conditions_.reset();
  if (dead_letters_) dead_letters_->Stop();
  if (Partition* const partition = Leading(); partition != nullptr && log_wait_)
    partition->reader().CancelWait(log_wait_->first);
  if (store_) store_->Stop(why);
  // After a fence, the calls go on at once with a new window.
  const bool fenced = ReasonOf(why) == Reason::SHARE_STATE_FENCED;
  for (Request& request : std::exchange(queue_, {}))
    request.done(fenced ? NothingAcquired() : NothingAcquired(why, /*retry=*/true));
  for (Watcher& watcher : std::exchange(watchers_, {})) watcher.wake();
  hooks_.closed(store_.has_value());
}

// --- The coordinator

void SharePartition::Load() {
  ReadShareStateRequest request;
  request.group = identity_.group;
  request.windows.push_back({identity_.partition, identity_.leader_epoch});
  parts_.coordinator.ReadState(
      std::move(request), lifetime_.GuardOn(shard_, [this, sent = parts_.clock.Now()](
                                                        absl::StatusOr<ReadShareStateReply> reply) {
        OnStateRead(sent, std::move(reply));
      }));
}

// After a restore or an unclean election, the state may name offsets that the log has lost and
// assigned again. It holds only for the records of the epoch in which it was written.
void SharePartition::OnStateRead(MonoTime sent, absl::StatusOr<ReadShareStateReply> reply) {
  const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
  if (!status.ok()) return Close(AddContext(status, "reading the share group's state"));
  Partition* const partition = LeadingOrClose();
  if (partition == nullptr) return;
  const Term written_in = reply->results[0].written_in;
  partition->reader().Find(
      EpochEndQuery{written_in == Term{} ? identity_.leader_epoch : written_in},
      Isolation::kReadUncommitted,
      lifetime_.Guard([this, sent, state = *std::move(reply)](
                          const absl::StatusOr<std::optional<OffsetMatch>>& end) {
        if (!end.ok()) return Close(end.status());
        Begin(sent, state, end->has_value() ? (*end)->offset : Offset(0));
      }));
}

void SharePartition::Begin(MonoTime sent, const ReadShareStateReply& state, Offset known_end) {
  window_.emplace(state.results[0].progress, state.settings);
  window_->TruncateTo(known_end);
  store_.emplace(parts_.coordinator, shard_, parts_.clock, *window_,
                 WindowStore::Options{identity_.group, identity_.partition,
                                      state.results[0].state_epoch, state.settings, sent,
                                      [this](const absl::Status& status) { OnWritten(status); }});
  std::tie(metrics_, group_bytes_) = hooks_.loaded();
  if (Partition* const partition = LeadingOrClose()) StartDeadLetters(*partition);
  Advance();
}

void SharePartition::StartDeadLetters(Partition& partition) {
  const auto attempted = [this](size_t archived) {
    metrics_->dead_letters.Add(archived);
    Advance();
  };
  dead_letters_.emplace(
      parts_, *window_, *store_,
      DeadLetterWriter::Options{{identity_.group, identity_.topic, identity_.partition.partition},
                                identity_.log,
                                attempted});
  conditions_ = std::make_shared<Partition::ConditionSource>(
      [this](std::vector<Condition>* out) { dead_letters_->AddCondition(out); });
  partition.AddConditionSource(conditions_);
}

void SharePartition::OnWritten(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  if (reason == Reason::SHARE_STATE_FENCED || reason == Reason::UNKNOWN_GROUP)
    return Close(MakeError(Reason::SHARE_STATE_FENCED,
                           "the group's offsets were reset or deleted, or have another leader"));
  // The requests that waited for this check must not hold up the other partitions of their calls.
  for (size_t i = status.ok() ? 0 : queue_.size(); i-- > 0;)
    if (!IsValid(queue_[i].valid_at))
      Answer(queue_.begin() + static_cast<ptrdiff_t>(i),
             NothingAcquired(AddContext(status, "asking the group's coordinator"), /*retry=*/true));
  Advance();
}

bool SharePartition::IsValid(MonoTime since) const {
  return store_ && store_->valid_at() >= std::max(since, parts_.clock.Now() - kValidFor);
}

// --- Members

bool SharePartition::Watch(MonoTime valid_at, std::weak_ptr<void> watcher, Task wake) {
  used_at_ = parts_.clock.Now();
  Partition* const partition = LeadingOrClose();
  joined_at_ = std::max(joined_at_, valid_at);
  if (partition == nullptr || !window_) return true;
  const bool valid = IsValid(joined_at_);
  if (!valid || !IsValid(used_at_ - kCheckInterval)) store_->Flush(/*check=*/true);
  if (!valid || Readable(*partition)) return true;
  if (!window_->NextToRead()) metrics_->window_full.Add(1);
  watchers_.push_back({std::move(watcher), std::move(wake)});
  WakeOrWait(*partition);
  return false;
}

std::optional<MonoTime> SharePartition::BlocksSince(ShareMember member) const {
  if (!window_ || window_->NextToRead()) return std::nullopt;
  const std::optional<MonoTime> expiry = window_->NextExpiry(member);
  return expiry ? std::optional(*expiry - lock_duration()) : std::nullopt;
}

void SharePartition::Acquire(Request request) {
  used_at_ = parts_.clock.Now();
  if (request.demand.has_records && reading_ && downloading_)
    return request.done(NothingAcquired(absl::OkStatus(), /*retry=*/true));
  std::erase_if(queue_, [](const Request& queued) { return queued.claimed->load(); });
  request.valid_at = std::max(request.valid_at, joined_at_);
  queue_.push_back(std::move(request));
  Advance();
}

void SharePartition::Acknowledge(ShareMember member, const ShareAcknowledgeRequest::Item& item,
                                 WindowStore::Durable done) {
  used_at_ = parts_.clock.Now();
  absl::Status status = window_->Acknowledge(member, item.acks, used_at_);
  if (item.releases_rest) window_->Release(member, hooks_.stopping());
  const bool only_renews = std::ranges::all_of(
      item.acks, [](const ShareAck& ack) { return ack.type == ShareAckType::kRenew; });
  if (!status.ok() || only_renews)
    done(std::move(status));
  else
    store_->AwaitDurable(std::move(done));
  Advance();
  // Members that only renew must get changed settings too.
  if (!closed_ && !IsValid(used_at_ - kCheckInterval)) store_->Flush(/*check=*/true);
}

void SharePartition::Advance() {
  Partition* const partition = LeadingOrClose();
  if (partition == nullptr || !window_) return;
  Account(*partition);
  Serve(*partition);
  KeepOrDropRest();
  dead_letters_->Advance();
  // Blocked dead letters must follow a change of the settings, even if no member is left.
  const bool blocked = dead_letters_->busy() && !IsValid(parts_.clock.Now() - kCheckInterval);
  store_->Flush(/*check=*/blocked || std::ranges::any_of(queue_, [this](const Request& request) {
                  return !IsValid(request.valid_at);
                }));
  WakeOrWait(*partition);
  ArmTimer();
}

// --- The log

Isolation SharePartition::isolation() const {
  return store_->settings().read_committed ? Isolation::kReadCommitted
                                           : Isolation::kReadUncommitted;
}

std::optional<Offset> SharePartition::Readable(const Partition& partition) const {
  const LogBounds bounds = partition.bounds();
  const Offset end = store_->settings().read_committed ? bounds.last_stable : bounds.high_watermark;
  const std::optional<Offset> next = window_->NextToRead();
  return next && *next < end ? next : std::nullopt;
}

SharePartition::Queue::iterator SharePartition::NextRequest() {
  return std::ranges::find_if(queue_, [this](const Request& request) {
    return !request.claimed->load() && IsValid(request.valid_at);
  });
}

void SharePartition::Answer(const Queue::iterator& request, Outcome outcome) {
  auto done = std::move(request->done);
  queue_.erase(request);
  outcome.lock_duration = lock_duration();
  done(std::move(outcome));
}

// One read is in flight at a time, so that each begins where the last acquisition ended.
void SharePartition::Serve(Partition& partition) {
  for (auto request = NextRequest(); !reading_ && request != queue_.end();
       request = NextRequest()) {
    const std::optional<Offset> from = Readable(partition);
    if (!from) {
      Answer(request, NothingAcquired());
      continue;
    }
    const size_t records =
        std::min(request->demand.max_records, store_->settings().max_record_locks);
    rest_.MoveTo(*from, isolation(), partition.bounds());
    const Offset at = rest_.end();
    downloading_ = partition.reader().IsArchived(at);
    const bool may_read = !downloading_ || !request->demand.has_records;
    if (at > *from && (static_cast<size_t>(at - *from) >= records ||
                       rest_.bytes() >= request->max_bytes || !may_read)) {
      Answer(request, Deliver(*request, *from, rest_.read()));
      continue;
    }
    if (!may_read) {
      partition.reader().Prefetch(at);
      Answer(request, NothingAcquired(absl::OkStatus(), /*retry=*/true));
      continue;
    }
    const size_t bytes =
        std::min(std::max({records * record_bytes_ / 4 * 5, request->min_bytes, kLeastReadBytes}),
                 std::max<size_t>(request->max_bytes, 1));
    auto memory = parts_.gate.Reserve(request->client, MemoryUse::kReplies, bytes);
    if (!memory.ok()) {
      Answer(request, NothingAcquired(memory.status(), /*retry=*/true));
      continue;
    }
    read_memory_ = *std::move(memory);
    reading_ = true;
    partition.Read({at, Term{}}, bytes, isolation(),
                   lifetime_.Guard([this, first = *from](const absl::StatusOr<ReadOutcome>& read) {
                     OnRead(first, read);
                   }));
  }
}

// The request that began the read may have given up, and then the next one gets the records.
void SharePartition::OnRead(Offset from, const absl::StatusOr<ReadOutcome>& read) {
  read_memory_ = MemoryPermit();
  Partition* const partition = LeadingOrClose();
  if (partition == nullptr) return;
  // An error behind the rest is reported when the window gets there.
  const bool failed = !read.ok() && rest_.end() == from;
  if (failed && ReasonOf(read.status()) == Reason::OFFSET_OUT_OF_RANGE)
    return SkipTrimmed(*partition, from);
  reading_ = false;
  rest_until_ = parts_.clock.Now() + kRestTimeout;
  if (!failed && (from < partition->bounds().log_start || (read.ok() && !rest_.Append(*read)))) {
    rest_ = {};  // The log was trimmed or compacted meanwhile, so Serve reads again.
  } else if (const auto request = NextRequest(); request != queue_.end()) {
    Answer(request, failed ? NothingAcquired(read.status(), /*retry=*/true)
                           : Deliver(*request, from, rest_.read()));
  }
  Advance();
}

void SharePartition::KeepOrDropRest() {
  if (reading_) return;
  rest_memory_ = MemoryPermit();
  Gate& gate = parts_.gate;
  const std::optional<Offset> next = window_->NextToRead();
  if ((next && *next >= rest_.end()) || parts_.clock.Now() >= rest_until_ ||
      gate.memory_used(MemoryUse::kReplies) + rest_.bytes() >
          gate.memory_limit(MemoryUse::kReplies) / 4)
    rest_ = {};
  else
    rest_memory_ = gate.Charge(nullptr, MemoryUse::kReplies, rest_.bytes());
}

void SharePartition::SkipTrimmed(Partition& partition, Offset from) {
  partition.reader().FindBounds(
      Isolation::kReadUncommitted, lifetime_.Guard([this, from, gaps = partition.offset_gaps()](
                                                       const absl::StatusOr<LogBounds>& bounds) {
        if (!bounds.ok()) return Close(bounds.status());
        if (bounds->log_start <= from)
          return Close(MakeError(Reason::OFFSET_NOT_AVAILABLE, "the log has no offset ", from));
        reading_ = false;
        const CompletedRecords before = window_->Progress().completed();
        const int64_t lost = window_->SkipTo(bounds->log_start) -
                             gaps.Count({std::max(before.start, before.end), bounds->log_start});
        if (lost > 0) metrics_->deleted.Add(static_cast<uint64_t>(lost));
        if (lost > 0) skips_.ReportDeleted(from, bounds->log_start - 1, lost);
        Advance();
      }));
}

SharePartition::Outcome SharePartition::Deliver(const Request& request, Offset from,
                                                const ReadOutcome& read) {
  size_t bytes = 0;
  for (const Entry& entry : read.entries) bytes += entry.header.payload_bytes;
  if (!read.entries.empty())
    record_bytes_ = 1 + bytes / static_cast<size_t>(read.entries.back().header.next_offset() -
                                                    read.entries.front().header.base_offset);
  const Offset end =
      store_->settings().read_committed ? read.bounds.last_stable : read.bounds.high_watermark;
  const bool too_little = bytes > 0 && bytes < request.min_bytes && read.next_offset >= end &&
                          end - from < request.demand.max_records;
  const LogSlice slice = SliceOfRead(from, read, request.max_bytes, !request.demand.has_records);
  if (too_little || slice.to == from || request.cancellation->cancelled() ||
      request.claimed->exchange(true))
    return NothingAcquired(absl::OkStatus(), /*retry=*/true);

  Outcome outcome;
  ShareFetchResult& result = outcome.result;
  result.acquired = window_->Acquire(request.demand, slice, parts_.clock.Now());
  outcome.alone = !result.acquired.empty() && window_->GoesAlone(result.acquired[0].delivery_count);
  result.batches = BatchesOf(result.acquired, read.entries);
  result.leader_epoch = identity_.leader_epoch;
  result.state_epoch = store_->state_epoch();
  size_t sent = 0;
  for (const SharedBytes& batch : result.batches) sent += batch.size();
  outcome.memory = parts_.gate.Charge(request.client, MemoryUse::kReplies, sent);
  const auto cells = parts_.metrics.TopicsOf(MetricsApi::kKafka).Of(identity_.topic);
  cells->bytes_out.Add(sent);
  for (const AcquiredRange& range : result.acquired)
    cells->records_out.Add(static_cast<uint64_t>(range.last - range.first + 1));
  return outcome;
}

// A full window waits on the log too, because that wait also ends when the leader changes.
void SharePartition::WakeOrWait(Partition& partition) {
  std::erase_if(watchers_, [](const Watcher& watcher) { return watcher.owner.expired(); });
  if (watchers_.empty()) return;
  if (Readable(partition)) {
    for (Watcher& watcher : std::exchange(watchers_, {})) watcher.wake();
    return;
  }
  const Offset next = window_->NextToRead().value_or(Offset(std::numeric_limits<int64_t>::max()));
  if (log_wait_ && log_wait_->second == next) return;
  if (log_wait_) partition.reader().CancelWait(log_wait_->first);
  const uint64_t wait =
      partition.reader().AwaitAbove(next, isolation(), lifetime_.Guard([this, next] {
        if (log_wait_ && log_wait_->second == next) log_wait_.reset();
        Advance();
      }));
  log_wait_.emplace(wait, next);
}

// --- Upkeep

// A group may hold as much as stays free, so it is slowed down before the others are.
absl::Status SharePartition::ChargeMemory() {
  Gate& gate = parts_.gate;
  const size_t bytes = window_->memory_bytes();
  memory_ =
      gate.Charge(nullptr, MemoryUse::kStreams, kWindowBytes + 4 * identity_.group.size() + bytes);
  group_bytes_->fetch_add(bytes);
  group_memory_ = MemoryPermit(group_bytes_, nullptr, bytes);
  const size_t budget = gate.memory_limit(MemoryUse::kStreams) / 4 * 3;
  if (gate.memory_used(MemoryUse::kStreams) + group_bytes_->load() <= budget + kWindowBytes)
    return store_->refusal();
  return MakeError(Reason::OVERLOADED, "share group \"", identity_.group,
                   "\" holds more than is free of the ", budget,
                   " bytes for streams, and locks at most ", kLocksUnderPressure,
                   " records of a partition; raise memory.limit");
}

void SharePartition::Account(Partition& partition) {
  ShareDeliverySettings settings = store_->settings();
  const absl::Status bound = ChargeMemory();
  partition.NoteIfLimitReached(bound);
  if (!bound.ok()) settings.max_record_locks = kLocksUnderPressure;
  if (!std::exchange(at_bound_, !bound.ok()) && at_bound_) metrics_->state_full.Add(1);
  // The dead letter of a dead letter could fail again, and so on without end.
  if (settings.dead_letter_topic == identity_.topic) settings.dead_letter_topic.clear();
  window_->Configure(settings);

  const ShareCounts counts = window_->TakeCounts();
  metrics_->accepted.Add(static_cast<uint64_t>(counts.accepted));
  metrics_->released.Add(static_cast<uint64_t>(counts.released));
  metrics_->rejected.Add(static_cast<uint64_t>(counts.rejected));
  metrics_->renewed.Add(static_cast<uint64_t>(counts.renewed));
  metrics_->lock_timeouts.Add(static_cast<uint64_t>(counts.expired));
  metrics_->dropped.Add(static_cast<uint64_t>(counts.dropped));
  skips_.Add(counts.skipped, parts_.clock.Now());
}

// The timer is only ever moved forward, since most locks end long before their deadline.
void SharePartition::ArmTimer() {
  MonoTime due = used_at_ + kIdleTimeout;
  for (const std::optional<MonoTime>& at :
       {window_->NextExpiry(), store_->NextWork(), dead_letters_->NextWork(), skips_.NextWork()})
    if (at) due = std::min(due, *at);
  if (!reading_ && rest_.end() > Offset(0)) due = std::min(due, rest_until_);
  if (timer_.armed() && timer_due_ <= due) return;
  timer_due_ = due;
  timer_.Arm(std::max<Nanos>(due - parts_.clock.Now(), 0), [this] { OnTimer(); });
}

void SharePartition::OnTimer() {
  const MonoTime now = parts_.clock.Now();
  window_->Expire(now, hooks_.stopping());
  store_->ExpireWaiters();
  if (window_->NextExpiry() || dead_letters_->busy()) used_at_ = now;
  Advance();
  if (now >= used_at_ + kIdleTimeout) Close(MakeError(Reason::CANCELLED, "the window was idle"));
}

}  // namespace varve::server
