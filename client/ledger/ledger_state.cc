#include "client/ledger/ledger_state.h"

#include <algorithm>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "client/consumer/offset_lookup.h"
#include "client/consumer/read_end.h"
#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

// An empty state has no key that a tombstone could delete, so it is current at any time.
constexpr WallTime kAlwaysCurrent(INT64_MAX);

Status RetentionErasesState(const std::string& topic, const std::string& retention) {
  const Status error =
      Error(Reason::INVALID_CONFIG, "topic ", QuoteText(topic), " has ", retention,
            ", so retention will delete records from which the ledger builds its state");
  return WithAdvice(WithOutcome(error, RequestOutcome::kNotApplied),
                    "Set that to -1, or start the ledger from a snapshot.");
}

}  // namespace

LedgerState::LedgerState(std::shared_ptr<ClientCore> core, TopicPartition partition,
                         LogPosition start, std::chrono::milliseconds timeout, Program program)
    : core_(std::move(core)),
      partition_(std::move(partition)),
      start_(std::move(start)),
      timeout_(timeout),
      program_(std::move(program)),
      reader_(std::make_shared<ReaderCore>(core_, ReaderOptions(), ReaderHooks())) {
  reader_->Start();
}

LedgerState::~LedgerState() {
  reader_->Close();
  ReleaseHandle(reader_, core_);
}

Status LedgerState::CheckCaller() const {
  if (in_program_ == std::this_thread::get_id())
    return Error(Reason::INVALID_REQUEST, "a function that a ledger runs must not call the ledger");
  if (core_->executor().InExecutor())
    return Error(Reason::INVALID_REQUEST, "a ledger's calls block, so a callback cannot make them");
  return core_->CheckCaller();
}

Status LedgerState::WhenCurrent(const std::function<void(const LogPosition&)>& use,
                                bool for_snapshot) {
  Lock lock(mutex_);
  // An earlier call may have applied records, and then failed.
  if (current_at_ == kAlwaysCurrent && position_.offset > 0) current_at_ = reset_at_;
  for (uint32_t round = 0; round < kMostReadRounds; ++round) {
    const uint64_t compacted_before = reader_->inbox().compacted_items();
    const Result<int64_t> end = LookUpEnd(lock, for_snapshot);
    if (const Status status = end.ok() ? ReadTo(lock, *end) : end.status(); !status.ok())
      return status;
    // A transaction that it has waited for ends below the high watermark that came with its
    // records.
    const int64_t heard_end = reader_->inbox().positions().front().high_watermark;
    if (Status status = ReadTo(lock, heard_end); !status.ok()) return status;
    if (const uint64_t items = reader_->inbox().compacted_items(); items != checked_items_) {
      if (Status status = CheckTombstones(lock); !status.ok())
        return WithOutcome(status, RequestOutcome::kNotApplied);
      checked_items_ = std::max(checked_items_, items);
      continue;
    }
    if (checked_items_ != compacted_before) continue;
    current_at_ = RealClock().Wall();
    ++progress_;
    in_program_ = std::this_thread::get_id();
    const absl::Cleanup left = [&] { in_program_ = std::thread::id(); };
    use(position_);
    return {};
  }
  return OvertakenByCompaction(partition_);
}

// The reader returns only committed records, so reading up to the high watermark also waits for the
// transactions that are open below it.
Result<int64_t> LedgerState::LookUpEnd(Lock& lock, bool for_snapshot) {
  const LogPosition before = position_;
  lock.unlock();
  const auto end = Await<Result<PartitionEnd>>(*core_, timeout_, [&](auto done) {
    LookUpPartitionEnd(*core_, partition_, ReadIsolation::kUncommitted, timeout_, std::move(done));
  });
  lock.lock();
  if (!end.ok()) return WithOutcome(end.status(), RequestOutcome::kNotApplied);
  const bool has_snapshot = start_.offset > 0 || !start_.topic_id.empty();
  if (!end->retention.empty() && !has_snapshot && !for_snapshot)
    return RetentionErasesState(partition_.topic, end->retention);
  // The log may have been replaced by one that is no longer. Nothing would then be left to read,
  // and the caller would get the old state before the reader has reported that.
  const uint64_t reconnects = reader_->stats().reconnects;
  const bool reconnected = std::exchange(reconnects_, reconnects) != reconnects;
  const bool other_topic = !before.topic_id.empty() && before.topic_id != end->topic_id;
  if (reconnected || other_topic || end->offset < before.offset) RestartReader();
  return end->offset;
}

// A tombstone lasts for delete.retention.ms. The age of a snapshot is that of the batch that covers
// its position, which compaction can make look older, but never newer.
Status LedgerState::CheckTombstones(Lock& lock) {
  const auto topic = core_->metadata().Find(partition_.topic);
  if (topic == nullptr || !topic->ever_compacted) return {};
  const WallTime horizon = RealClock().Wall() - topic->delete_retention_ms;
  if (current_at_ && *current_at_ >= horizon) return {};
  if (!current_at_) {
    lock.unlock();
    const auto first =
        LookUpOffsets(core_, {{partition_, StartPosition::AppendTime(horizon.value())}},
                      ReadIsolation::kUncommitted, timeout_);
    lock.lock();
    if (!first.ok()) return first.status();
    if (!first->front().status.ok()) return first->front().status;
    if (first->front().offset <= start_.offset) return {};
  }
  outdated_ = true;
  if (start_.offset == 0) return {};
  return WithAdvice(
      Error(Reason::OFFSET_OUT_OF_RANGE, "the ledger's snapshot at offset ", start_.offset, " of ",
            DescribePartition(partition_),
            " may be older than delete.retention.ms, so it may have keys that were deleted since"),
      "Start a ledger without the snapshot.");
}

void LedgerState::Reset() {
  if (reset_at_) {
    core_->Log(
        LogLevel::kWarning,
        StrCat("the ledger of ", DescribePartition(partition_), " rebuilds its state from offset ",
               start_.offset, ", because ",
               outdated_ ? "it may have missed a tombstone" : "applying a record has failed"));
  }
  RestartReader();
  outdated_ = intact_ = false;
  reset_at_ = RealClock().Wall();
  current_at_ = start_.offset == 0 ? std::optional(kAlwaysCurrent) : std::nullopt;
  position_ = start_;
  program_.reset();
  intact_ = true;
}

void LedgerState::RestartReader() {
  must_restart_ = true;
  accepted_ = false;
}

Status LedgerState::ReadTo(Lock& lock, int64_t end) {
  const auto arrived = [&] {
    return intact_ && !outdated_ && accepted_ && position_.offset >= end;
  };
  MonoTime deadline = DeadlineAfter(timeout_);
  while (!arrived()) {
    const uint64_t before = progress_;
    if (polling_) {
      WaitFor(changed_, lock, deadline, [&] { return !polling_ || arrived(); });
    } else if (Status status = PollAndApply(lock, deadline); !status.ok()) {
      return status;
    }
    if (StopRequested()) return Interrupted(RequestOutcome::kNotApplied);
    if (progress_ != before) deadline = DeadlineAfter(timeout_);
    if (!arrived() && core_->Now() >= deadline) return Stalled(end);
  }
  return {};
}

// Nobody can tell how much of a record a failed `apply` has put into the state. The state therefore
// counts as intact only once a whole delivery is applied, and is otherwise built again.
Status LedgerState::PollAndApply(Lock& lock, MonoTime deadline) {
  polling_ = true;
  const absl::Cleanup finish = [&] {
    if (!lock.owns_lock()) lock.lock();
    in_program_ = std::thread::id();
    polling_ = false;
    changed_.notify_all();
  };
  if (outdated_ || !intact_) Reset();
  if (std::exchange(must_restart_, false)) reader_->AssignPositions({{partition_, position_}});
  lock.unlock();
  const std::optional<Result<Delivery>> received = Receive(deadline);
  lock.lock();
  if (!received) return {};
  if (!received->ok()) {
    RestartReader();
    return WithOutcome(received->status(), RequestOutcome::kNotApplied);
  }
  const Delivery& delivery = **received;
  intact_ = false;
  in_program_ = std::this_thread::get_id();
  for (const ReadRecord& record : delivery.records)
    if (Status status = program_.apply(record); !status.ok())
      return WithOutcome(status, RequestOutcome::kNotApplied);
  if (delivery.reached.offset > position_.offset) ++progress_;
  position_ = delivery.reached;
  intact_ = true;
  accepted_ = !must_restart_;
  return {};
}

std::optional<Result<LedgerState::Delivery>> LedgerState::Receive(MonoTime deadline) {
  ReaderInbox& inbox = reader_->inbox();
  if (!inbox.AwaitItems(deadline)) return std::nullopt;
  Result<Records> records = inbox.Take();
  if (!records.ok()) return records.status();
  Result<LogPosition> reached = inbox.PositionOf(partition_, std::chrono::milliseconds(0));
  if (!reached.ok()) return reached.status();
  return Delivery{std::move(*records), std::move(*reached)};
}

Status LedgerState::Stalled(int64_t end) const {
  const Status trouble = reader_->inbox().trouble();
  const Status error =
      Error(Reason::DEADLINE_EXCEEDED, "the ledger has waited ", timeout_.count(), " ms at offset ",
            position_.offset, " of ", DescribePartition(partition_), ", which ends at ", end,
            trouble.ok() ? "" : ": ", trouble.message());
  const char* advice = trouble.ok() ? "A transaction may be open there; see 'varve txn list'."
                                    : "Check the cluster with 'varve doctor'.";
  return WithOutcome(WithAdvice(error, advice), RequestOutcome::kNotApplied);
}

}  // namespace varve::client
