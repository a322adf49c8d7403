#include "server/object_storage/backup/backup_leader.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/cut_taker.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kFirstHold = 100 * kMillisecond;
// The retries of a cut with gaps take about six seconds, which outlasts an election.
constexpr int kCutRetries = 5;
constexpr Nanos kFirstCutRetry = 200 * kMillisecond;
constexpr Nanos kFirstFailureRetry = 500 * kMillisecond;
constexpr int kMostFailureDoublings = 6;
constexpr size_t kMostWaitingRequests = 1000;
// Expired objects stay for at most this part of the retention.
constexpr int kCollectionsPerRetention = 100;
// Controllers may change more often than the collector's interval.
constexpr Nanos kFirstArchiveCollection = 60 * kSecond;
constexpr Nanos kIdentityRetry = 2 * kSecond;

absl::Status TooManyWaiting() {
  return MakeError(Reason::OVERLOADED, kMostWaitingRequests, " requests wait for the backup");
}

}  // namespace

BackupLeader::BackupLeader(const BackupParts& parts, CallBroker call, Term term,
                           BackupStatus& status, std::function<bool()> restores_topic)
    : parts_(parts),
      call_(std::move(call)),
      term_(term),
      generation_(parts.catalogue.generation()),
      status_(status),
      calls_(*parts.options.store, parts.home),
      restores_topic_(std::move(restores_topic)),
      archive_guard_(parts, term, [this] { ShowArchiveFailure(); }),
      archive_timer_(parts.home, parts.clock),
      timer_(parts.home, parts.clock) {
  health_.safe_until = parts.clock.Wall();
  status_.Set(health_);
  timer_.Arm(0, [this] { Attempt(); });
  archive_timer_.Arm(std::min(parts.options.collection_interval, kFirstArchiveCollection),
                     [this] { CollectArchives(); });
}

void BackupLeader::Resign(const absl::Status& why) {
  status_.Set(std::nullopt);
  for (auto* waiting : {&served_, &asking_})
    for (PointDone& done : std::exchange(*waiting, {})) done(why);
  for (ChainDone& done : std::exchange(readers_, {})) done(why);
}

void BackupLeader::CreatePoint(PointDone done) {
  if (asking_.size() + served_.size() >= kMostWaitingRequests) return done(TooManyWaiting());
  asking_.push_back(std::move(done));
  if (!busy_) Attempt();
}

void BackupLeader::WithChain(ChainDone done) {
  if (chain_) return done(&*chain_);
  if (readers_.size() >= kMostWaitingRequests) return done(TooManyWaiting());
  readers_.push_back(std::move(done));
  if (!busy_) Attempt();
}

// The store is asked first, so that no proposal is held while it is down.
void BackupLeader::Attempt() {
  busy_ = true;
  timer_.Cancel();
  for (PointDone& done : std::exchange(asking_, {})) served_.push_back(std::move(done));
  parts_.options.store->Get(IdentityKey(generation_), {0, 1}, parts_.home,
                            lifetime_.Guard([this](const absl::StatusOr<ObjectPart>& part) {
                              OnIdentity(part.status());
                            }));
}

void BackupLeader::OnIdentity(const absl::Status& status) {
  if (status.ok()) return chain_ ? BeginRound() : LoadChain();
  if (!absl::IsNotFound(status)) return Fail(status);
  // The store is new, or it was emptied.
  chain_.reset();
  const std::string text =
      StrCat("varve backup of cluster ", parts_.directory.identity().cluster.ToString(), "\n");
  parts_.options.store->Put(
      IdentityKey(generation_), BytesSource(SharedBytes::Copy(text)), parts_.home,
      lifetime_.Guard([this](const absl::Status& put) { put.ok() ? LoadChain() : Fail(put); }));
}

void BackupLeader::LoadChain() {
  calls_.ListPoints(generation_, [this](absl::StatusOr<std::vector<PointName>> points) {
    if (!points.ok()) return Fail(points.status());
    if (points->empty()) return OnChain({}, {});
    const PointName newest = points->back();
    calls_.ReadManifest(newest,
                        [this, points = *std::move(points)](absl::StatusOr<Manifest> read) mutable {
                          if (!read.ok() && ReasonOf(read.status()) != Reason::DATA_LOSS)
                            return Fail(read.status());
                          OnChain(std::move(points), read.ok() ? *std::move(read) : Manifest());
                        });
  });
}

void BackupLeader::OnChain(std::vector<PointName> points, Manifest newest) {
  PointChain& chain = chain_.emplace(std::move(points), std::move(newest));
  health_.has_point = chain.newest_complete().has_value();
  health_.safe_until = chain.newest_complete().value_or(health_.safe_until);
  ShowFailure("");
  for (ChainDone& done : std::exchange(readers_, {})) done(&chain);
  if (parts_.options.interval == 0 && asking_.empty() && served_.empty()) return EndAttempt(0);
  BeginRound();
}

void BackupLeader::BeginRound() {
  if (!chain_) return LoadChain();
  for (PointDone& done : std::exchange(asking_, {})) served_.push_back(std::move(done));
  // Rounds name the objects, so a round that is used again would overwrite packs of stored points.
  if (!chain_->points().empty() && chain_->points().back().round > RoundId{term_.value(), rounds_})
    return Fail(MakeError(Reason::INVALID_CONFIG,
                          "the store has restore points from a later state of this cluster, as "
                          "after a start from a disk image: restore from them, or move ",
                          GenerationPrefix(generation_), " out of the store"));
  cut_at_ = parts_.clock.Now();
  round_begun_ = parts_.clock.Wall();
  const RoundOptions options{{term_.value(), ++rounds_},
                             std::min(kFirstHold << retries_, CutTaker::kLongestHold),
                             /*accepts_gaps=*/retries_ == kCutRetries};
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
    ShowFailure("");
    return Retry(kFirstCutRetry);
  }
  if (may_retry && (!result.ok() || !result->gaps.empty()))
    return Retry(kFirstCutRetry << retries_++);
  if (const auto gap = result->gaps.find(kMetadataGroup); gap != result->gaps.end())
    return Fail(MakeError(Reason::UNAVAILABLE, "the metadata was not uploaded: ", gap->second));
  Publish(*result);
}

void BackupLeader::Retry(Nanos delay) {
  timer_.Arm(delay, [this] { Attempt(); });
}

// A Put that fails may still take effect, so the next manifest is derived from this one anyway.
void BackupLeader::Publish(const RoundResult& result) {
  if (!chain_) return LoadChain();
  Manifest header;
  header.set_generation(StoredId(generation_));
  header.set_cluster_id(StoredId(parts_.directory.identity().cluster));
  header.set_term(term_.value());
  header.set_round(rounds_);
  chain_->Advance(std::move(header), result, result.time - parts_.options.retention / kMillisecond);
  parts_.options.store->Put(PointKey(NameOf(chain_->head())),
                            BytesSource(SharedBytes::Take(EncodeManifest(chain_->head()))),
                            parts_.home, lifetime_.Guard([this](const absl::Status& status) {
                              status.ok() ? OnPublished() : Fail(status);
                            }));
}

void BackupLeader::OnPublished() {
  if (!chain_) return LoadChain();
  chain_->NoteStored();
  const Manifest& point = chain_->head();
  failures_ = 0;
  if (point.stale().empty()) {
    health_.has_point = true;
    health_.safe_until = WallTime(point.time_ms());
    ShowFailure(collector_failure_);
  } else {
    ShowFailure(StrCat("the newest restore point lacks the latest records of ", point.stale_size(),
                       " partition(s), such as ", point.stale(0).name(), ": ",
                       point.stale(0).cause()));
  }
  for (PointDone& done : std::exchange(served_, {})) done(&point);
  CollectIfDue();
  EndAttempt(cut_at_ + parts_.options.interval - parts_.clock.Now());
}

// Those who wait get one more attempt, since the failure may be a passing one.
void BackupLeader::Fail(const absl::Status& why) {
  ShowFailure(std::string(MessageOf(why)));
  const Nanos delay = kFirstFailureRetry << std::min(failures_++, kMostFailureDoublings);
  const bool awaited = !served_.empty() || !readers_.empty();
  if (awaited && !std::exchange(failed_once_, true)) return Retry(kFirstFailureRetry);
  const absl::Status told = MakeError(Reason::INVALID_CONFIG, "the backup fails: ", MessageOf(why));
  for (PointDone& done : std::exchange(served_, {})) done(told);
  for (ChainDone& done : std::exchange(readers_, {})) done(told);
  EndAttempt(std::min(delay, parts_.options.interval));
}

void BackupLeader::EndAttempt(Nanos next_in) {
  busy_ = false;
  failed_once_ = false;
  retries_ = 0;
  if (!asking_.empty()) return Attempt();
  if (parts_.options.interval != 0) return Retry(std::max<Nanos>(next_in, 0));
  // Tiered topics need the store's identity even if no restore points are made.
  if (!chain_) Retry(kIdentityRetry);
}

// A clock that has jumped must not make restore points expire.
void BackupLeader::CollectIfDue() {
  if (collector_ != nullptr || parts_.clock.Now() < next_collection_ ||
      !parts_.host.clock_watch().Check().empty())
    return;
  next_collection_ = parts_.clock.Now() + parts_.options.retention / kCollectionsPerRetention;
  collector_ = std::make_unique<Collector>(*parts_.options.store, parts_.home, generation_);
  collector_->Run(
      parts_.clock.Wall() -
          parts_.host.clock_watch().Extend(parts_.options.retention) / kMillisecond,
      [this](const absl::Status& status) {
        const bool shown = health_.failure == collector_failure_;
        collector_failure_ =
            status.ok() ? "" : StrCat("expired objects are not deleted: ", MessageOf(status));
        if (shown) ShowFailure(collector_failure_);
        if (!status.ok()) next_collection_ = parts_.clock.Now();
        if (chain_) chain_->NoteExpired(collector_->expired());
        collector_.reset();
      });
}

void BackupLeader::CollectArchives() {
  archive_timer_.Arm(parts_.options.collection_interval, [this] { CollectArchives(); });
  if (archive_collector_ != nullptr || parts_.catalogue.feature_level() < kFeatureLevel8 ||
      !parts_.host.clock_watch().Check().empty())
    return;
  ArchiveCollector::Options options;
  options.term = term_;
  options.restores_topic = restores_topic_;
  // The round in flight, and a head whose Put has failed, on which the next point builds.
  if (round_ != nullptr)
    options.pending_points.push_back({generation_, {}, round_begun_, /*complete=*/false});
  if (chain_ && chain_->head().time_ms() != 0) {
    const Manifest& head = chain_->head();
    options.pending_points.push_back(NameOf(head));
    options.head = NameOf(head).round;
    if (round_ == nullptr && head.newest_upload_ms() != 0)
      options.newest_upload = WallTime(head.newest_upload_ms());
  }
  archive_collector_ =
      std::make_unique<ArchiveCollector>(parts_, call_, archive_guard_, std::move(options));
  archive_collector_->Run([this](const absl::Status& status) {
    archive_failure_ =
        status.ok() ? "" : StrCat("unneeded segments are not deleted: ", MessageOf(status));
    ShowArchiveFailure();
    archive_collector_.reset();
  });
}

void BackupLeader::ShowArchiveFailure() {
  health_.archive_failure =
      archive_guard_.failure().empty() ? archive_failure_ : archive_guard_.failure();
  status_.Set(health_);
}

void BackupLeader::ShowFailure(std::string failure) {
  const bool changed = failure != health_.failure;
  health_.failure = std::move(failure);
  status_.Set(health_);
  if (changed && parts_.options.report) parts_.options.report(health_.failure);
}

}  // namespace varve::server
