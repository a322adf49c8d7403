#include "server/object_storage/backup/engine/backup_leader.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/backup/cut_taker.h"
#include "server/partition/partition_host.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

constexpr Nanos kFirstHold = 100 * kMillisecond;
// The retries of a cut with gaps take about six seconds, which outlasts an election.
constexpr int kCutRetries = 5;
constexpr int kMostRepeats = 4;
constexpr Nanos kFirstCutRetry = 200 * kMillisecond;
constexpr Nanos kFirstFailureRetry = 500 * kMillisecond;
constexpr int kMostFailureDoublings = 6;
constexpr size_t kMostWaitingRequests = 1000;
constexpr Nanos kLoadRetry = 50 * kMillisecond;
// Without points there is no other traffic, and tiered topics wait for the store's identity.
constexpr Nanos kStoreRetry = 2 * kSecond;
constexpr Nanos kLongestPause = 60 * kSecond;
constexpr Nanos kVerificationPatience = 20 * kSecond;
constexpr int kManifestsPerAttempt = 8;
constexpr int kQueueUploadsPerRetention = 7;

absl::Status TooManyWaiting() {
  return MakeError(Reason::OVERLOADED, kMostWaitingRequests, " requests wait for the backup");
}

// The round of the first point after that time, or else `next`.
RoundId FirstRoundAfter(const std::vector<PointName>& points, WallTime time, RoundId next) {
  const auto later =
      std::ranges::find_if(points, [time](const auto& at) { return at.time > time; });
  return later == points.end() ? next : later->round;
}

// The copy after a restore is no failure; HistoryCopy reports it if it does not advance.
std::string DescribeLack(const Manifest& point) {
  const auto lacks = [](const stored::StalePartition& stale) { return !stale.awaits_copy(); };
  const auto first = std::ranges::find_if(point.stale(), lacks);
  if (first == point.stale().end()) return "";
  return StrCat("the newest restore point lacks records of ",
                std::ranges::count_if(point.stale(), lacks), " partition(s), such as ",
                first->name(), ": ", first->cause());
}

// Without a complete point: the newest that may prove complete, or else the oldest of all. A new
// controller must not make such a backup look fresh.
std::optional<WallTime> LatestPossiblySound(const StoreInventory& inventory) {
  const std::vector<PointName>& points = inventory.points();
  for (auto at = points.rbegin(); at != points.rend(); ++at)
    if (inventory.HealthOf(*at) == PointHealth::kUnchecked) return at->time;
  return points.empty() ? std::nullopt : std::optional(points.front().time);
}

}  // namespace

BackupLeader::BackupLeader(const BackupParts& parts, CallBroker call, Term term,
                           BackupStatus& status, std::function<bool()> restores_topic)
    : parts_(parts),
      call_(std::move(call)),
      term_(term),
      generation_(parts.catalogue.generation()),
      status_(status),
      restores_topic_(std::move(restores_topic)),
      memory_(parts, term),
      inventory_(parts, memory_, [this] { ShowHealth(); }),
      cleaner_(parts, call_, term,
               {[this] { return ArchiveOptions(); },
                [this](const std::set<RoundId>& expired) {
                  inventory_.NoteExpired(expired);
                  ShowHealth();
                }}),
      timer_(parts.home, parts.clock) {
  health_.safe_until = parts.clock.Wall();
  status_.Set(health_);
  subscription_ = parts.catalogue.settings().Subscribe(
      [&home = parts.home, follow = lifetime_.Guard([this] { FollowSettings(); })] {
        home.Post(follow);
      });
  Retry(0);
}

std::array<Nanos, 4> BackupLeader::CurrentSettings() const {
  return {parts_.interval(), parts_.retention(), parts_.verify_period(),
          parts_.collection_interval()};
}

void BackupLeader::FollowSettings() {
  const std::array<Nanos, 4> current = CurrentSettings();
  if (std::exchange(settings_, current) == current) return;
  next_point_at_ = std::min(next_point_at_, cut_at_ + parts_.interval());
  cleaner_.Reschedule();
  if (!busy_) Attempt();
}

void BackupLeader::Resign(const absl::Status& why) {
  status_.Set(std::nullopt);
  for (auto* waiting : {&served_, &asking_})
    for (Waiter& waiter : std::exchange(*waiting, {})) waiter.done(why);
  AnswerReaders(why);
  for (auto& [number, done] : std::exchange(readers_, {})) done(why);
}

// --- Requests

AsyncOr<const Manifest*> BackupLeader::CreatePoint(Request request) {
  if (asking_.size() + served_.size() >= kMostWaitingRequests) co_return TooManyWaiting();
  const Future<absl::StatusOr<const Manifest*>> point(parts_.home);
  asking_.push_back({std::move(request), point.InlineSetter()});
  if (!busy_) Attempt();
  co_return co_await point;
}

bool BackupLeader::KnowsPoints() const {
  return inventory_.surveyed() && (chain_ || !memory_.MayUse(inventory_.identities()));
}

AsyncStatus BackupLeader::AwaitInventory() {
  if (KnowsPoints()) co_return absl::OkStatus();
  if (awaiting_inventory_.size() >= kMostWaitingRequests) co_return TooManyWaiting();
  const Future<absl::Status> known(parts_.home);
  awaiting_inventory_.emplace_back(known.InlineSetter());
  if (!busy_) Attempt();
  co_return co_await known;
}

// The check goes on after the answer, so a later request finds more points checked.
AsyncOr<bool> BackupLeader::CheckPoints(Nanos patience) {
  if (readers_.size() >= kMostWaitingRequests) co_return TooManyWaiting();
  const auto current = std::make_shared<bool>(false);
  const Future<absl::Status> answered(parts_.home);
  const std::function<void()> answer = AddReader(patience, answered.InlineSetter());
  checker_.Check({[current] { *current = true; }, [answer](bool /*checked*/) { answer(); }});
  VARVE_CO_RETURN_IF_ERROR(co_await answered);
  co_return *current;
}

std::function<void()> BackupLeader::AddReader(Nanos patience, ObjectStore::Done done) {
  readers_.emplace(++last_reader_, std::move(done));
  const auto answer = [this, reader = last_reader_] {
    if (auto node = readers_.extract(reader); !node.empty()) node.mapped()(absl::OkStatus());
  };
  parts_.home.RunAt(parts_.clock.Now() + patience, lifetime_.Guard(answer));
  return answer;
}

void BackupLeader::AnswerReaders(const absl::Status& status) {
  for (ObjectStore::Done& done : std::exchange(awaiting_inventory_, {})) done(status);
}

// Later points would build on the damaged objects, and an eviction would rely on them. A refusal
// is reported until a verification passes, since the store may refuse new objects too.
Async<void> BackupLeader::NoteVerification(PointName point,
                                           std::map<GroupId, absl::Status> errors) {
  if (!memory_.loaded() || !InLineage(memory_.lineage(), point.round)) co_return;
  if (errors.empty()) memory_.SetRefusedRead("");
  for (const auto& [group, error] : errors) {
    if (!IsUnreadable(error)) memory_.SetRefusedRead(MessageOf(error));
    stored::StoreDamage& damage = memory_.NoteFailedRead(error, PointKey(point));
    *damage.mutable_point() = StoredRound(point.round);
    if (chain_ && !UploadOfKey(generation_, damage.key())) chain_->Distrust(group);
  }
  if (!errors.empty()) next_point_at_ = parts_.clock.Now();
  inventory_.Judge();
  ShowHealth();
  const Future<absl::Status> answered(parts_.home);
  scope_.Start(ReviewDamage(point.round, errors.empty(),
                            AddReader(kVerificationPatience, answered.InlineSetter())));
  (co_await answered).IgnoreError();
}

Async<void> BackupLeader::ReviewDamage(RoundId verified, bool passed,
                                       std::function<void()> answer) {
  (co_await memory_.Save()).IgnoreError();
  if (memory_.damage().empty()) {
    answer();
  } else if (passed) {
    co_await checker_.Recheck(verified);
    answer();
  } else {
    checker_.Check({answer, [answer](bool /*checked*/) { answer(); }});
    if (!busy_) EndAttempt(kLongestPause);
  }
}

// --- Attempts

void BackupLeader::Attempt() {
  busy_ = true;
  timer_.Cancel();
  scope_.Start(RunAttempt(), [this](const absl::Status& status) {
    if (!status.ok()) Fail(status);
  });
}

// The store is asked first, so that no proposal is held while it is down.
AsyncStatus BackupLeader::RunAttempt() {
  if (!memory_.loaded()) {
    (co_await memory_.Load()).IgnoreError();
    Retry(memory_.loaded() ? 0 : kLoadRetry);
    co_return absl::OkStatus();
  }
  for (Waiter& waiter : std::exchange(asking_, {})) served_.push_back(std::move(waiter));
  const bool prepares = std::ranges::any_of(served_, [](const Waiter& waiter) {
    return waiter.request.adopts_store || !waiter.request.dropped_branch.empty();
  });
  if (!chain_ || failures_ > 0 || prepares || inventory_.due() || cleaner_.IsDue(/*urgent=*/false))
    VARVE_CO_RETURN_IF_ERROR(co_await PrepareStore());
  was_alone_ = was_alone_ || inventory_.other_branches().empty();
  store_failure_.clear();
  ShowHealth();
  if (!served_.empty() || in_point_ || IsPointDue()) co_return co_await MakePoint();
  failures_ = 0;
  co_await checker_.AskLeaders();
  EndAttempt(kLongestPause);
  co_return absl::OkStatus();
}

// Old points expire before anything is written, because the store may be full.
AsyncStatus BackupLeader::PrepareStore() {
  for (bool outdated = true; outdated;) {
    VARVE_CO_RETURN_IF_ERROR(co_await inventory_.Survey(kManifestsPerAttempt));
    const bool adopts = std::ranges::any_of(
        served_, [](const Waiter& waiter) { return waiter.request.adopts_store; });
    const auto is_foreign = [&] { return !adopts && !memory_.MayUse(inventory_.identities()); };
    if (!chain_ && !is_foreign()) VARVE_CO_RETURN_IF_ERROR(co_await LoadChain());
    // The checker may have surveyed the store again while the chain was loaded.
    if (is_foreign()) {
      AnswerReaders(absl::OkStatus());
      co_return ForeignStore(*parts_.options.store);
    }
    VARVE_CO_ASSIGN_OR_RETURN(outdated, co_await DropBranch());
  }
  // The point that a topic is being restored from must not expire.
  if (!restores_topic_() && cleaner_.IsDue(/*urgent=*/failures_ > 0))
    cleaner_.CollectPoints(PlanCollection());
  schedule_.Start();
  VARVE_CO_RETURN_IF_ERROR(co_await memory_.Adopt(inventory_.identities()));
  for (Waiter& waiter : served_) waiter.request.adopts_store = false;
  inventory_.NoteIdentity(memory_.identity_key());
  co_return absl::OkStatus();
}

AsyncStatus BackupLeader::LoadChain() {
  absl::StatusOr<Manifest> read = Manifest();
  if (!inventory_.points().empty())
    read = co_await ReadManifest(parts_.store(), inventory_.points().back());
  if (!read.ok() && !IsUnreadable(read.status())) co_return read.status();
  chain_.emplace(read.ok() ? *std::move(read) : Manifest());
  AnswerReaders(absl::OkStatus());
  co_return absl::OkStatus();
}

// Only an attempt changes `served_`, so the waiter stays in its place.
AsyncOr<bool> BackupLeader::DropBranch() {
  const std::vector<Branch>& others = inventory_.other_branches();
  for (auto waiter = served_.begin(); waiter != served_.end();) {
    const std::string id = waiter->request.dropped_branch;
    if (id.empty()) {
      ++waiter;
    } else if (std::ranges::find(others, id, &Branch::id) != others.end()) {
      Collector collector(parts_.store(), parts_.catalogue.generation(), PlanCollection());
      VARVE_CO_RETURN_IF_ERROR(co_await collector.Drop(id));
      waiter->request.dropped_branch.clear();
      co_return true;
    } else {
      PointDone done = std::move(waiter->done);
      waiter = served_.erase(waiter);
      done(WithAdvice(
          MakeError(Reason::INVALID_REQUEST, "the store has no other branch ", QuoteText(id),
                    others.empty() ? "" : "; it has ", DescribeBranches(others)),
          kSeeBackupList));
    }
  }
  co_return false;
}

// The newest complete point must stay, so nothing expires until it is known which one that is.
Collector::Plan BackupLeader::PlanCollection() const {
  std::set<RoundId> unsound = inventory_.damaged();
  bool knows_newest = true;
  for (const PointName& point : inventory_.points()) {
    const PointHealth health = inventory_.HealthOf(point);
    if (health == PointHealth::kPartial && point.complete) unsound.insert(point.round);
    if (health == PointHealth::kComplete) knows_newest = true;
    if (health == PointHealth::kUnchecked && inventory_.unchecked().contains(point.round))
      knows_newest = false;
  }
  const Nanos retention = parts_.host.clock_watch().Extend(parts_.retention());
  return {.horizon = knows_newest ? parts_.clock.Wall() - retention / kMillisecond : WallTime{},
          .points = inventory_.points(),
          .damaged = std::move(unsound),
          .own = memory_.lineage(),
          .others = inventory_.other_branches(),
          .in_use = chain_ ? chain_->PacksInUse(generation_) : PackSizes(),
          .failed = failures_ > 0 ? std::optional(memory_.last_round()) : std::nullopt,
          .store_full = store_full_};
}

// The points of a new copy pass for this history's continuation until this one makes another.
bool BackupLeader::IsPointDue() const {
  const std::vector<PointName>& points = inventory_.points();
  const auto hides = [&](const Branch& other) {
    return other.lineage && InLineage(*other.lineage, points.back().round);
  };
  if (was_alone_ && !points.empty() && std::ranges::any_of(inventory_.other_branches(), hides))
    return true;
  const bool lost =
      !points.empty() && points.back().complete && !inventory_.newest_damage().empty();
  return parts_.interval() != 0 && (lost || parts_.clock.Now() >= next_point_at_);
}

// --- Points

AsyncStatus BackupLeader::MakePoint() {
  in_point_ = true;
  absl::StatusOr<RoundResult> result = co_await RunRound();
  const bool may_retry = retries_ < kCutRetries;
  if (!result.ok() && !(may_retry && ReasonOf(result.status()) == Reason::LEADER_UNKNOWN))
    co_return result.status();
  if (result.ok() && result->behind) {
    failures_ = 0;
    point_failure_.clear();
    ShowHealth();
    Retry(kFirstCutRetry);
    co_return absl::OkStatus();
  }
  if (may_retry && (!result.ok() || !result->gaps.empty())) {
    Retry(kFirstCutRetry << retries_++);
    co_return absl::OkStatus();
  }
  if (const auto gap = result->gaps.find(kMetadataGroup); gap != result->gaps.end())
    co_return MakeError(Reason::UNAVAILABLE, "the metadata was not uploaded: ", gap->second);
  co_return co_await Publish(*std::move(result));
}

AsyncOr<RoundResult> BackupLeader::RunRound() {
  cut_at_ = parts_.clock.Now();
  round_begun_ = parts_.clock.Wall();
  const RoundId id = memory_.NextRound();
  const std::vector<PointName>& points = inventory_.points();
  const int64_t recent_ms = parts_.retention() / kQueueUploadsPerRetention / kMillisecond;
  const RoundOptions options{id, std::min(kFirstHold << retries_, CutTaker::kLongestHold),
                             /*accepts_gaps=*/retries_ == kCutRetries,
                             points.empty() ? RoundId() : points.front().round,
                             FirstRoundAfter(points, round_begun_ - recent_ms, id)};
  // Packs are rewritten when they are older than all points, or than the deletion of a topic.
  const auto& deleted = head().deleted();
  const WallTime last_deletion(deleted.empty() ? 0 : deleted.rbegin()->last_point_ms());
  const RoundId repack_before = FirstRoundAfter(points, last_deletion, id);
  LogImages& images = chain_->BeginRound();
  BackupRound round(parts_, call_, options, images);
  in_round_ = true;
  absl::StatusOr<RoundResult> result = co_await round.Run();
  // The point does not depend on the copies, and a store that fails gets no further load.
  if (result.ok() && !result->behind && (result->gaps.empty() || options.accepts_gaps) &&
      failures_ == 0 && parts_.catalogue.feature_level() >= kFeatureLevel13)
    (co_await repacker_.Run(id, repack_before, *result, images)).IgnoreError();
  in_round_ = false;
  co_return result;
}

AsyncStatus BackupLeader::Publish(RoundResult result) {
  PointPublisher publisher(parts_, call_, memory_, inventory_, *chain_);
  in_round_ = true;
  const auto outcome = co_await publisher.Run(std::move(result), repeats_ < kMostRepeats);
  in_round_ = false;
  VARVE_CO_RETURN_IF_ERROR(outcome.status());
  if (*outcome == PointPublisher::Outcome::kRepeat) {
    ShowHealth();
    Retry(kFirstCutRetry << repeats_++);
    co_return absl::OkStatus();
  }
  const Manifest& point = head();
  last_stored_ = NameOf(point);
  failures_ = 0;
  store_full_ = false;
  point_failure_ = DescribeLack(point);
  ShowHealth();
  for (Waiter& waiter : std::exchange(served_, {})) waiter.done(&point);
  next_point_at_ = cut_at_ + parts_.interval();
  EndAttempt(kLongestPause);
  co_return absl::OkStatus();
}

void BackupLeader::Retry(Nanos delay) {
  timer_.Arm(delay, [this] { Attempt(); });
}

// Those who wait get one more attempt, since the failure may be a passing one.
void BackupLeader::Fail(const absl::Status& why) {
  (in_point_ ? point_failure_ : store_failure_) = std::string(MessageOf(why));
  store_full_ = StoreFaultOf(why) == StoreFault::kFull;
  ShowHealth();
  const Nanos delay = kFirstFailureRetry << std::min(failures_++, kMostFailureDoublings);
  const bool awaited = !served_.empty() || (!awaiting_inventory_.empty() && !KnowsPoints());
  if (awaited && !std::exchange(failed_once_, true)) return Retry(kFirstFailureRetry);
  const absl::Status told = FinalStoreError(why, "the backup fails");
  for (Waiter& waiter : std::exchange(served_, {})) waiter.done(told);
  AnswerReaders(KnowsPoints() ? absl::OkStatus() : told);
  const Nanos interval = parts_.interval();
  const Nanos pause = std::min(delay, interval != 0 ? interval : kStoreRetry);
  if (in_point_ || next_point_at_ <= parts_.clock.Now())
    next_point_at_ = parts_.clock.Now() + pause;
  EndAttempt(pause);
}

void BackupLeader::EndAttempt(Nanos longest_pause) {
  busy_ = in_point_ = failed_once_ = false;
  retries_ = repeats_ = 0;
  if (failures_ == 0 && chain_) checker_.CheckIfDue();
  if (!asking_.empty()) return Attempt();
  if (parts_.interval() == 0) return Retry(longest_pause);
  Retry(std::clamp<Nanos>(next_point_at_ - parts_.clock.Now(), 0, longest_pause));
}

// The round in flight may reach the store, and so may a head whose Put has failed.
std::optional<ArchiveCollector::Options> BackupLeader::ArchiveOptions() const {
  if (!chain_ || !memory_.MayUse(inventory_.identities())) return std::nullopt;
  if (parts_.catalogue.inherited_history() != nullptr) return std::nullopt;
  ArchiveCollector::Options options;
  options.is_own = [this](RoundId round) { return InLineage(memory_.lineage(), round); };
  options.restores_topic = restores_topic_;
  if (in_round_)
    options.pending_points.push_back({generation_, {}, round_begun_, /*complete=*/false});
  if (head().time_ms() != 0) {
    options.pending_points.push_back(NameOf(head()));
    options.head = NameOf(head()).round;
    if (!in_round_ && head().newest_upload_ms() != 0)
      options.newest_upload = WallTime(head().newest_upload_ms());
  }
  return options;
}

// --- Health

std::string BackupLeader::FindFailure() const {
  if (!store_failure_.empty()) return store_failure_;
  if (inventory_.surveyed() && !memory_.MayUse(inventory_.identities()))
    return std::string(MessageOf(ForeignStore(*parts_.options.store)));
  if (!point_failure_.empty()) return point_failure_;
  if (!memory_.refused_read().empty())
    return StrCat("the store has refused to read a restore point: ", memory_.refused_read(),
                  "; remove the cause, and run 'varve backup verify'");
  const std::vector<PointName>& points = inventory_.points();
  if (!inventory_.newest_damage().empty())
    return StrCat("the newest restore point cannot be restored, because object ",
                  inventory_.newest_damage(),
                  " is missing, damaged or in an archive storage class; run 'varve backup now'");
  if (last_stored_ && (points.empty() || points.back().round < last_stored_->round))
    return StrCat("the store has lost restore point ", FormatPointTime(last_stored_->time),
                  "; run 'varve backup now'");
  if (const std::vector<Branch>& others = inventory_.other_branches(); !others.empty())
    return StrCat("another copy of this cluster has written to the store, as branch ",
                  others.front().id,
                  ", so a restore must choose, and the shared points do not expire; on the copy "
                  "that is to stay, run 'varve backup drop-branch' once the other has stopped");
  return cleaner_.point_failure();
}

void BackupLeader::ShowHealth() {
  const std::optional<WallTime> sound = inventory_.newest_sound();
  health_.has_point = sound.has_value();
  const bool awaits_copy =
      !inventory_.points().empty() && inventory_.points().back() == NameOf(head()) &&
      !head().stale().empty() && DescribeLack(head()).empty() && inventory_.newest_damage().empty();
  if (awaits_copy && history_.failure().empty()) {
    // The source of the restore has the rest of this point, so the backup is not late.
    health_.safe_until = NameOf(head()).time;
  } else if (sound) {
    health_.safe_until = *sound;
  } else if (const std::optional<WallTime> latest = LatestPossiblySound(inventory_)) {
    health_.safe_until = std::min(health_.safe_until, *latest);
  }
  health_.verified_since = schedule_.verified_since();
  health_.verification_failure = schedule_.failure();
  health_.damaged_objects = 0;
  for (const stored::StoreDamage& damage : memory_.damage()) {
    if (!damage.scheduled() || !inventory_.FindObject(damage.key())) continue;
    ++health_.damaged_objects;
    health_.damaged_key = damage.key();
  }
  health_.archive_failure =
      history_.failure().empty() ? cleaner_.archive_failure() : history_.failure();
  const std::string before = std::exchange(health_.failure, FindFailure());
  status_.Set(health_);
  if (health_.failure != before && parts_.options.report) parts_.options.report(health_.failure);
}

}  // namespace varve::server
