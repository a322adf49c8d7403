#include "server/partition/state_machine/keyed_log.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_builder.h"
#include "server/api/broker_service.h"
#include "server/api/defect.h"
#include "server/partition/log/client_errors.h"

namespace varve::server {
namespace {

constexpr size_t kFoldReadBytes = 1 * limits::kMiB;
// A fold goes into the store so long after it changed: what changes often is written once.
constexpr Nanos kStoreInterval = 100 * kMillisecond;
// How often a fold that cannot go on looks whether it can: on a full disk, or in a damaged log.
constexpr Nanos kRetryInterval = kSecond;

// Whether a test wants a fold to go on where it has to begin anew.
bool GoesOnAnyway() {
  return Planted(Defect::kFoldKeptBehind) || Planted(Defect::kCompactedAboveFold);
}

}  // namespace

absl::StatusOr<std::string> EncodeKeyedBatch(const std::vector<KeyedChange>& changes,
                                             WallTime timestamp) {
  RecordBatchBuilder builder;
  for (const KeyedChange& change : changes) {
    std::optional<std::string_view> value;
    if (change.value) value = *change.value;
    VARVE_RETURN_IF_ERROR(builder.Add(timestamp, std::string_view(change.key), value));
  }
  return builder.Build();
}

absl::StatusOr<std::vector<KeyedChange>> DecodeKeyedEntry(const Entry& entry) {
  std::vector<KeyedChange> out;
  if (entry.header.kind != EntryKind::kData) return out;
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView view, RecordBatchView::Parse(entry.payload()));
  RecordBatchReader reader(view);
  while (const RecordView* record = reader.Next()) {
    if (!record->key) return MakeError(Reason::DATA_LOSS, "a record of a compacted log has no key");
    out.push_back({std::string(*record->key), std::nullopt});
    if (record->value) out.back().value = std::string(*record->value);
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  return out;
}

class KeyedLog::Values final : public AppliedValues {
 public:
  explicit Values(KeyedLog& log) : log_(log) {}

  [[nodiscard]] Index applied() const override {
    return log_.open_ ? log_.state_.position().applied : Index{};
  }
  absl::Status Scan(const std::string& from, const std::string& to, Visit visit) override {
    const GroupId group = log_.partition_.group();
    VARVE_RETURN_IF_ERROR(log_.state_.Store());
    VARVE_ASSIGN_OR_RETURN(const auto fold, log_.store_.FindFold(group));
    if (!fold || fold->position != log_.state_.position())
      return MakeError(Reason::STARTING, log_.what_, " is being read");
    const auto each = [&](std::string_view key, std::string_view value) {
      if (key >= from) visit(key, value);
      return true;
    };
    return to.empty() ? log_.store_.Scan(group, fold->generation, "", each)
                      : log_.store_.ScanRange(group, fold->generation, from, to, each);
  }
  [[nodiscard]] const ValueMapping& mapping() const override { return log_.state_; }

 private:
  KeyedLog& log_;
};

KeyedLog::KeyedLog(std::string what, Partition& partition, storage::StateStore& store,
                   KeyedState& state, const Clock& clock, Executor& flusher, Nanos flush_interval)
    : what_(std::move(what)),
      partition_(partition),
      store_(store),
      state_(state),
      clock_(clock),
      flusher_(flusher),
      flush_interval_(flush_interval) {}

absl::Status KeyedLog::Open() {
  absl::Status status = OpenFold();
  open_ = status.ok();
  if (!open_) failure_ = status;
  return status;
}

absl::Status KeyedLog::OpenFold() {
  // The stored state is only a cache, so a damaged one is rebuilt from the log. That happens
  // only at the start: later, the state's owner would act on old entries a second time.
  const absl::Status loaded = state_.Load();
  if (!loaded.ok() && ReasonOf(loaded) == Reason::DATA_LOSS && !was_current_)
    return state_.Restart();
  VARVE_RETURN_IF_ERROR(loaded);
  const storage::FoldPosition at = state_.position();
  const LogEnd end = partition_.log().end();
  // The partition has started again after a loss, and a former replica has left its state here.
  if (at.applied > end.last_index && at.term < end.last_term && alone()) return state_.Restart();
  if (at.applied > end.last_index)
    return MakeError(Reason::DATA_LOSS, "the cached state of ", what_, " is at index ", at.applied,
                     ", beyond the end of its log at ", end.last_index,
                     ": the journal lost entries that were committed");
  if (at.applied > Index{} && partition_.log().TermAt(at.applied) != at.term)
    return state_.Restart();
  return absl::OkStatus();
}

// A log that was compacted beyond the fold was installed, or segments of one came from another
// replica: what deleted the fold's values may not be there any more. A fold that is begun anew is
// complete from `consistent_from` on, if all of it is of one edition; nobody decides before.
absl::Status KeyedLog::BeginAnewIfBehind() {
  const Index at = state_.position().applied;
  const Index compacted = partition_.log().consistent_from();
  if (at >= compacted || GoesOnAnyway()) return absl::OkStatus();
  const uint64_t edition = partition_.log().Edition(compacted);
  if (edition != begun_in_ && at > Index{}) VARVE_RETURN_IF_ERROR(BeginAnew());
  begun_in_ = edition;
  return absl::OkStatus();
}

absl::Status KeyedLog::BeginAnew() {
  deciding_in_ = Term{};
  return state_.Restart();
}

void KeyedLog::Start() {
  values_ = std::make_shared<Values>(*this);
  partition_.SetAppliedValues(values_);
  partition_.SetCommitListener(lifetime_.Guard([this](Index) { Pump(); }));
  // Everything in the log of a confirmed leader up to its own first entry is committed.
  partition_.AwaitLeader(lifetime_.Guard([this] { Pump(); }));
  if (!open_) return Fail(failure_);
  Pump();
}

bool KeyedLog::alone() const {
  const Configuration& now = partition_.core().log().configuration();
  return now.outgoing.empty() && now.voters.size() == 1 && now.voters.front() == partition_.self();
}

absl::Status KeyedLog::CheckDeciding() const {
  if (stopped_) return BrokerStopping();
  if (!partition_.serving()) return partition_.WhyNotServing();
  if (!failure_.ok())
    return MakeError(Reason::LEADER_UNKNOWN, "another replica has to lead ", what_, ": ",
                     MessageOf(WithoutDirectories(failure_, partition_.data_path())));
  if (deciding_in_ != partition_.leader_epoch())
    return MakeError(Reason::STARTING, what_, " is being read");
  return absl::OkStatus();
}

// --- Folding

void KeyedLog::Pump() {
  if (pumping_ || stopped_ || !open_ || retry_timer_.armed()) return;
  if (absl::Status begun = BeginAnewIfBehind(); !begun.ok()) return FailState(std::move(begun));
  partition_.NoteApplied(state_.position().applied);
  // What a sole voter finds is committed when it leads; others hear it from their leader.
  const bool knows_all =
      partition_.serving() && partition_.foldable_index() >= partition_.commit_index();
  if (!was_current_ && alone() && !knows_all) return;
  if (Planted(Defect::kDecidesBeforeFolded)) BeginDeciding();
  if (state_.position().applied >= partition_.foldable_index()) return AfterRun();
  pumping_ = true;
  auto take = [this](const absl::StatusOr<storage::ReadResult>& run) {
    if (stopped_) return;
    pumping_ = false;
    if (retry_timer_.armed()) return;  // it has failed since
    run.ok() ? ApplyRun(run->entries) : Fail(run.status());
  };
  partition_.ReadCommitted(state_.position().applied + 1, kFoldReadBytes, lifetime_.Guard(take));
}

void KeyedLog::ApplyRun(const std::vector<Entry>& entries) {
  // The log may have given way to a compacted one since it was asked: there, what the fold has and
  // what it lacks can be one entry.
  const Index next = state_.position().applied + 1;
  if (!entries.empty() && entries.front().header.first_index != next && !GoesOnAnyway()) {
    if (absl::Status begun = BeginAnew(); !begun.ok()) return FailState(std::move(begun));
    return Pump();
  }
  for (const Entry& entry : entries) {
    absl::Status status = state_.Apply(entry);
    if (!status.ok() && ReasonOf(status) == Reason::NO_SPACE) return AwaitRoom();
    if (!status.ok()) return FailState(std::move(status));
  }
  ArmStore();
  ArmFlush();
  state_.OnApplied();
  ResolveFolded();
  Pump();
}

// The log has the entries: they are folded later.
void KeyedLog::AwaitRoom() {
  if (!room_timer_.armed() && !stopped_) room_timer_.Arm(kRetryInterval, [this] { Pump(); });
}

// The leader may commit what its own disk does not have yet: it decides when it has folded that,
// too.
void KeyedLog::AfterRun() {
  const bool has_all = state_.position().applied >= partition_.commit_index();
  if (has_all && !failure_.ok()) {
    // What is in memory alone may be lost again in a moment.
    Store();
    if (!open_) return;
    deciding_in_ = Term{};  // whoever was refused meanwhile has to hear of it
    failure_ = absl::OkStatus();
    partition_.NoteFoldFailure(failure_);
  }
  if (failure_.ok()) {
    if (has_all) BeginDeciding();
    was_current_ = true;
  }
  state_.OnCurrent();
}

void KeyedLog::BeginDeciding() {
  if (!partition_.serving() || deciding_in_ == partition_.leader_epoch()) return;
  deciding_in_ = partition_.leader_epoch();
  state_.OnDeciding();
}

// --- Failures

// Of what the state shows nothing is sure.
void KeyedLog::FailState(absl::Status why) {
  open_ = false;
  Fail(std::move(why));
}

// Decisions that wait stand: the log has them, and whoever leads next folds them.
void KeyedLog::Fail(absl::Status why) {
  failure_ = std::move(why);
  ArmRetry();
  partition_.NoteFoldFailure(failure_);
  for (auto& [index, done] : std::exchange(folded_, {})) done(Unfolded());
  state_.OnCurrent();
}

void KeyedLog::ArmRetry() {
  if (!retry_timer_.armed() && !stopped_) retry_timer_.Arm(kRetryInterval, [this] { TryAgain(); });
}

// Not while something is being read for the fold as it was.
void KeyedLog::TryAgain() {
  if (pumping_) return ArmRetry();
  if (!open_ && !Open().ok()) return Fail(failure_);
  Pump();
}

absl::Status KeyedLog::Unfolded() const {
  return MakeError(Reason::OUTCOME_UNKNOWN, "an update of ", what_,
                   " may or may not have been applied: ",
                   MessageOf(WithoutDirectories(failure_, partition_.data_path())));
}

// --- Decisions

void KeyedLog::Propose(const std::vector<KeyedChange>& changes, Term decided_in, Done done) {
  auto batch = EncodeKeyedBatch(changes, clock_.Wall());
  if (!batch.ok()) return done(batch.status());
  partition_.Append(
      FrameBuffer::Copy(*batch), static_cast<uint32_t>(changes.size()),
      [done = std::move(done)](absl::StatusOr<AppendOutcome> outcome) mutable {
        done(outcome.status());
      },
      decided_in);
}

// What is known to be committed when the answer comes includes the entry.
void KeyedLog::ProposeAndFold(const std::vector<KeyedChange>& changes, Term decided_in, Done done) {
  auto fold = [this, alive = lifetime_.token(),
               done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status));
    if (alive.expired() || stopped_)
      return done(MakeError(Reason::OUTCOME_UNKNOWN, "the broker stopped meanwhile"));
    if (!failure_.ok()) return done(Unfolded());
    folded_.emplace(partition_.commit_index(), std::move(done));
    ResolveFolded();
  };
  Propose(changes, decided_in, std::move(fold));
}

void KeyedLog::ResolveFolded() {
  while (!folded_.empty() && folded_.begin()->first <= state_.position().applied) {
    Done done = std::move(folded_.begin()->second);
    folded_.erase(folded_.begin());
    done(absl::OkStatus());
  }
}

// --- Storing

void KeyedLog::ArmStore() {
  if (!store_timer_.armed() && !stopped_) store_timer_.Arm(kStoreInterval, [this] { Store(); });
}

// The log has the entries: what finds no room is stored later.
bool KeyedLog::Store() {
  absl::Status status = state_.Store();
  if (status.ok()) return true;
  if (ReasonOf(status) == Reason::NO_SPACE) {
    ArmStore();
  } else {
    FailState(std::move(status));
  }
  return false;
}

void KeyedLog::ArmFlush() {
  if (flush_timer_.armed() || stopped_) return;
  flush_timer_.Arm(flush_interval_, [this] {
    if (!Store()) return;
    auto note = lifetime_.GuardOn(partition_.shard(), [this, folded = state_.position().applied] {
      if (!stopped_) partition_.NoteFolded(folded);
    });
    // A flush that fails costs a longer catch-up at the next start, nothing else.
    flusher_.Post([&store = store_, note]() mutable {
      if (store.Flush().ok()) note();
    });
  });
}

void KeyedLog::Stop() {
  if (std::exchange(stopped_, true)) return;
  partition_.SetCommitListener({});
  values_.reset();
  store_timer_.Cancel();
  flush_timer_.Cancel();
  retry_timer_.Cancel();
  room_timer_.Cancel();
  // Proposed already: the next start may find them committed.
  for (auto& [index, done] : std::exchange(folded_, {}))
    done(MakeError(Reason::OUTCOME_UNKNOWN,
                   "the broker stopped before the update was known to be applied"));
}

}  // namespace varve::server
