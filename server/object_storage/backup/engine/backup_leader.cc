#include "server/object_storage/backup/engine/backup_leader.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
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

absl::Status TooManyWaiting() {
  return MakeError(Reason::OVERLOADED, kMostWaitingRequests, " requests wait for the backup");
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
      calls_(*parts.options.store, parts.home),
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
  Retry(0);
}

void BackupLeader::Resign(const absl::Status& why) {
  status_.Set(std::nullopt);
  for (auto* waiting : {&served_, &asking_})
    for (Waiter& waiter : std::exchange(*waiting, {})) waiter.done(why);
  AnswerReaders(why);
  for (auto& [number, done] : std::exchange(readers_, {})) done(why);
}

// --- Requests

void BackupLeader::CreatePoint(Request request, PointDone done) {
  if (asking_.size() + served_.size() >= kMostWaitingRequests) return done(TooManyWaiting());
  asking_.push_back({std::move(request), std::move(done)});
  if (!busy_) Attempt();
}

bool BackupLeader::KnowsPoints() const {
  return inventory_.surveyed() && (chain_ || !memory_.MayUse(inventory_.identities()));
}

void BackupLeader::AwaitInventory(ObjectStore::Done done) {
  if (KnowsPoints()) return done(absl::OkStatus());
  if (awaiting_inventory_.size() >= kMostWaitingRequests) return done(TooManyWaiting());
  awaiting_inventory_.push_back(std::move(done));
  if (!busy_) Attempt();
}

// The check goes on after the answer, so a later request finds more points checked.
void BackupLeader::CheckPoints(Nanos patience, Reply<bool> reply) {
  if (readers_.size() >= kMostWaitingRequests) return reply(TooManyWaiting());
  const auto current = std::make_shared<bool>(false);
  const std::function<void()> answer =
      AddReader(patience, [current, reply = std::move(reply)](const absl::Status& status) mutable {
        status.ok() ? reply(*current) : reply(status);
      });
  checker_.Check({[current] { *current = true; }, [answer](bool /*checked*/) { answer(); }});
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
void BackupLeader::NoteVerification(const PointName& point,
                                    const std::map<GroupId, absl::Status>& errors, Task done) {
  if (!memory_.loaded() || !InLineage(memory_.lineage(), point.round)) return done();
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
  const std::function<void()> answer = AddReader(
      kVerificationPatience, [done = std::move(done)](const absl::Status&) mutable { done(); });
  memory_.Save([this, answer, round = point.round, passed = errors.empty()](const absl::Status&) {
    if (memory_.damage().empty()) return answer();
    if (passed) return checker_.Recheck(round, answer);
    checker_.Check({answer, [answer](bool /*checked*/) { answer(); }});
    if (!busy_) EndAttempt(kLongestPause);
  });
}

// --- Attempts

// The store is asked first, so that no proposal is held while it is down.
void BackupLeader::Attempt() {
  busy_ = true;
  timer_.Cancel();
  if (!memory_.loaded())
    return memory_.Load(
        [this](const absl::Status& /*status*/) { Retry(memory_.loaded() ? 0 : kLoadRetry); });
  for (Waiter& waiter : std::exchange(asking_, {})) served_.push_back(std::move(waiter));
  const bool prepares = std::ranges::any_of(served_, [](const Waiter& waiter) {
    return waiter.request.adopts_store || !waiter.request.dropped_branch.empty();
  });
  const bool surveys =
      !chain_ || failures_ > 0 || prepares || inventory_.due() || cleaner_.IsDue(/*urgent=*/false);
  surveys ? Survey() : OnStore();
}

void BackupLeader::Survey() {
  inventory_.Survey(kManifestsPerAttempt, [this](const absl::Status& status) {
    status.ok() ? OnSurvey() : Fail(status);
  });
}

// Old points expire before anything is written, because the store may be full.
void BackupLeader::OnSurvey() {
  const bool adopts = std::ranges::any_of(
      served_, [](const Waiter& waiter) { return waiter.request.adopts_store; });
  if (!adopts && !memory_.MayUse(inventory_.identities())) {
    AnswerReaders(absl::OkStatus());
    return Fail(ForeignStore(*parts_.options.store));
  }
  if (!chain_)
    return LoadChain([this] {
      AnswerReaders(absl::OkStatus());
      OnSurvey();
    });
  for (Waiter& waiter : served_)
    if (!waiter.request.dropped_branch.empty()) return DropBranch(waiter);
  // The point that a topic is being restored from must not expire.
  if (!restores_topic_() && cleaner_.IsDue(/*urgent=*/failures_ > 0))
    cleaner_.CollectPoints(PlanCollection());
  schedule_.Start();
  memory_.Adopt(inventory_.identities(), [this](const absl::Status& status) {
    if (!status.ok()) return Fail(status);
    for (Waiter& waiter : served_) waiter.request.adopts_store = false;
    inventory_.NoteIdentity(memory_.identity_key());
    OnStore();
  });
}

void BackupLeader::LoadChain(Task next) {
  if (inventory_.points().empty()) {
    chain_.emplace(Manifest());
    return next();
  }
  calls_.ReadManifest(inventory_.points().back(),
                      [this, next = std::move(next)](absl::StatusOr<Manifest> read) mutable {
                        if (!read.ok() && !IsUnreadable(read.status())) return Fail(read.status());
                        chain_.emplace(read.ok() ? *std::move(read) : Manifest());
                        next();
                      });
}

void BackupLeader::DropBranch(Waiter& waiter) {
  const std::vector<Branch>& others = inventory_.other_branches();
  const std::string id = std::exchange(waiter.request.dropped_branch, {});
  if (std::ranges::find(others, id, &Branch::id) != others.end())
    return cleaner_.DropBranch(PlanCollection(), id,
                               [this, &waiter, id](const absl::Status& status) {
                                 if (status.ok()) return Survey();
                                 waiter.request.dropped_branch = id;
                                 Fail(status);
                               });
  PointDone done = std::move(waiter.done);
  served_.erase(served_.begin() + (&waiter - served_.data()));
  done(
      WithAdvice(MakeError(Reason::INVALID_REQUEST, "the store has no other branch ", QuoteText(id),
                           others.empty() ? "" : "; it has ", DescribeBranches(others)),
                 kSeeBackupList));
  OnSurvey();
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
  const Nanos retention = parts_.host.clock_watch().Extend(parts_.options.retention);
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
  return parts_.options.interval != 0 && (lost || parts_.clock.Now() >= next_point_at_);
}

void BackupLeader::OnStore() {
  was_alone_ = was_alone_ || inventory_.other_branches().empty();
  store_failure_.clear();
  ShowHealth();
  if (!served_.empty() || in_point_ || IsPointDue()) return BeginRound();
  failures_ = 0;
  checker_.AskLeaders([this] { EndAttempt(kLongestPause); });
}

// --- Points

void BackupLeader::BeginRound() {
  if (!chain_) return Attempt();
  in_point_ = true;
  // Rounds without a salt would overwrite the packs of the other history.
  if (!memory_.durable() && !inventory_.other_branches().empty())
    return Fail(MakeError(Reason::INVALID_CONFIG,
                          "the store has restore points from a later state of this cluster, as "
                          "after a start from a disk image: finish the upgrade to feature level ",
                          kFeatureLevel9));
  cut_at_ = parts_.clock.Now();
  round_begun_ = parts_.clock.Wall();
  const RoundOptions options{
      memory_.NextRound(), std::min(kFirstHold << retries_, CutTaker::kLongestHold),
      /*accepts_gaps=*/retries_ == kCutRetries,
      inventory_.points().empty() ? RoundId() : inventory_.points().front().round};
  round_ = std::make_unique<BackupRound>(parts_, call_, options, chain_->BeginRound());
  round_->Run([this](const absl::StatusOr<RoundResult>& result) { OnRound(result); });
}

void BackupLeader::OnRound(const absl::StatusOr<RoundResult>& result) {
  round_.reset();
  const bool may_retry = retries_ < kCutRetries;
  if (!result.ok() && !(may_retry && ReasonOf(result.status()) == Reason::LEADER_UNKNOWN))
    return Fail(result.status());
  if (result.ok() && result->behind) {
    failures_ = 0;
    point_failure_.clear();
    ShowHealth();
    return Retry(kFirstCutRetry);
  }
  if (may_retry && (!result.ok() || !result->gaps.empty()))
    return Retry(kFirstCutRetry << retries_++);
  if (const auto gap = result->gaps.find(kMetadataGroup); gap != result->gaps.end())
    return Fail(MakeError(Reason::UNAVAILABLE, "the metadata was not uploaded: ", gap->second));
  if (!chain_) return Attempt();
  publisher_ = std::make_unique<PointPublisher>(parts_, call_, memory_, inventory_, *chain_);
  publisher_->Run(*result, repeats_ < kMostRepeats,
                  [this](const absl::StatusOr<PointPublisher::Outcome>& how) { OnPublished(how); });
}

void BackupLeader::OnPublished(const absl::StatusOr<PointPublisher::Outcome>& outcome) {
  publisher_.reset();
  if (!outcome.ok()) return Fail(outcome.status());
  if (*outcome == PointPublisher::Outcome::kRepeat) {
    ShowHealth();
    return Retry(kFirstCutRetry << repeats_++);
  }
  const Manifest& point = head();
  last_stored_ = NameOf(point);
  failures_ = 0;
  store_full_ = false;
  point_failure_ = DescribeLack(point);
  ShowHealth();
  for (Waiter& waiter : std::exchange(served_, {})) waiter.done(&point);
  next_point_at_ = cut_at_ + parts_.options.interval;
  EndAttempt(kLongestPause);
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
  const Nanos interval = parts_.options.interval;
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
  if (parts_.options.interval == 0) return Retry(longest_pause);
  Retry(std::clamp<Nanos>(next_point_at_ - parts_.clock.Now(), 0, longest_pause));
}

// The round in flight may reach the store, and so may a head whose Put has failed.
std::optional<ArchiveCollector::Options> BackupLeader::ArchiveOptions() const {
  if (!chain_ || !memory_.MayUse(inventory_.identities())) return std::nullopt;
  if (parts_.catalogue.inherited_history() != nullptr) return std::nullopt;
  ArchiveCollector::Options options;
  options.is_own = [this](RoundId round) { return InLineage(memory_.lineage(), round); };
  options.restores_topic = restores_topic_;
  const bool in_round = round_ != nullptr || publisher_ != nullptr;
  if (in_round)
    options.pending_points.push_back({generation_, {}, round_begun_, /*complete=*/false});
  if (head().time_ms() != 0) {
    options.pending_points.push_back(NameOf(head()));
    options.head = NameOf(head()).round;
    if (!in_round && head().newest_upload_ms() != 0)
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
