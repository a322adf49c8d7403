#include "server/object_storage/backup/audit/store_inventory.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/object_scan.h"

namespace varve::server {
namespace {

// A survey with more requests than this is not repeated for every point.
constexpr int kCheapSurveyRequests = 10;
constexpr Nanos kSurveyPausePerRequest = 6 * kSecond;

// Spans overlap, so this takes one step for each point and each span.
std::set<RoundId> RoundsIn(const std::vector<PointName>& points, std::vector<RoundSpan> spans) {
  std::ranges::sort(spans, {}, &RoundSpan::first);
  std::set<RoundId> rounds;
  std::optional<RoundId> through;
  auto span = spans.begin();
  for (const PointName& point : points) {
    for (; span != spans.end() && span->first <= point.round; ++span)
      through = std::max(through.value_or(span->last), span->last);
    if (through && point.round <= *through) rounds.insert(point.round);
  }
  return rounds;
}

}  // namespace

StoreInventory::StoreInventory(const BackupParts& parts, const StoreMemory& memory,
                               std::function<void()> changed)
    : parts_(parts),
      memory_(memory),
      changed_(std::move(changed)),
      generation_(parts.catalogue.generation()) {}

AsyncStatus StoreInventory::Survey(int manifests) {
  const Future<absl::Status> surveyed(parts_.home);
  manifests_ = std::max(manifests_, manifests);
  waiting_.emplace_back(surveyed.InlineSetter());
  if (served_.empty()) BeginSurvey();
  co_return co_await surveyed;
}

void StoreInventory::BeginSurvey() {
  served_ = std::exchange(waiting_, {});
  scope_.Start(RunSurvey(std::exchange(manifests_, 0)),
               std::bind_front(&StoreInventory::EndSurvey, this));
}

AsyncStatus StoreInventory::RunSurvey(int manifests) {
  unlisted_from_.reset();
  manifest_failure_ = absl::OkStatus();
  Listing listing;
  std::vector<PointName> all;
  std::set<std::string> cold;
  const std::string identity = IdentityKey(generation_);
  const auto visit = [&](const ObjectInfo& object) {
    if (object.key.starts_with(identity)) listing.identities[object.key] = !object.frozen;
    if (const auto point = ParsePointKey(object.key)) all.push_back(*point);
    if (object.frozen) cold.insert(object.key);
    listing.sizes[object.key] = object.size;
  };
  const ObjectScan scan{GenerationPrefix(generation_), {GenerationPrefix(generation_)}, visit};
  VARVE_CO_ASSIGN_OR_RETURN(listing.requests, co_await ScanObjects(parts_.store(), scan));
  VARVE_CO_ASSIGN_OR_RETURN(cold, co_await probe_.Run(std::move(cold)));
  for (const std::string& key : cold) listing.sizes.erase(key);
  std::vector<PointName> foreign;
  for (const PointName& point : all)
    (InLineage(memory_.lineage(), point.round) ? listing.points : foreign).push_back(point);
  VARVE_CO_ASSIGN_OR_RETURN(listing.others, co_await ReadBranches(parts_.store(), all, foreign));
  co_await ReadManifests(listing, manifests);
  Apply(std::move(listing));
  co_return absl::OkStatus();
}

Async<void> StoreInventory::ReadManifests(const Listing& listing, int most) {
  std::vector<PointName> unread;
  for (const PointName& point : listing.points)
    if (const std::string key = PointKey(point);
        listing.sizes.contains(key) && !needs_.listed().contains(key))
      unread.push_back(point);
  // Manifests that were damaged are tried again when the others have been read.
  std::stable_partition(unread.begin(), unread.end(), [this](const PointName& point) {
    return unreadable_.contains(point.round);
  });
  for (; !unread.empty() && most > 0; unread.pop_back(), --most) {
    const PointName point = unread.back();
    const absl::StatusOr<Manifest> manifest = co_await ReadManifest(parts_.store(), point);
    if (manifest.ok()) {
      needs_.NotePoint(*manifest, listing.sizes.at(PointKey(point)));
      unreadable_.erase(point.round);
    } else if (IsUnreadable(manifest.status())) {
      unreadable_.insert(point.round);
    } else {
      // An old manifest that the store refuses must not stop the new points.
      manifest_failure_ = manifest.status();
      break;
    }
  }
}

void StoreInventory::Apply(Listing listing) {
  const std::map<std::string, uint64_t>& sizes = listing.sizes;
  std::vector<PointName>& listed = listing.points;
  const auto unlisted = [this](RoundId round) {
    return unlisted_from_ && round >= *unlisted_from_;
  };
  for (const PointName& point : listed) {
    const std::string key = PointKey(point);
    if (!sizes.contains(key)) unreadable_.insert(point.round);
    if (sizes.contains(key) && needs_.listed().contains(key)) unreadable_.erase(point.round);
  }
  for (const PointName& point : points_)
    if (unlisted(point.round) && (listed.empty() || listed.back().round < point.round))
      listed.push_back(point);
  points_ = std::move(listed);
  others_ = std::move(listing.others);
  identities_ = std::move(listing.identities);
  Prune();
  for (auto& [key, object] : needs_.listed()) {
    const auto size = sizes.find(key);
    const bool usable =
        unlisted(object.points.first) || (size != sizes.end() && size->second >= object.bytes);
    object.fault = usable ? "" : key;
  }
  due_at_ =
      parts_.clock.Now() +
      (listing.requests > kCheapSurveyRequests ? listing.requests * kSurveyPausePerRequest : 0);
  surveyed_ = true;
  Judge();
}

// If a point comes back, its manifest is read again.
void StoreInventory::Prune() {
  std::erase_if(unreadable_, [this](RoundId round) { return HasExpired(points_, {round, round}); });
  needs_.Prune(points_);
}

void StoreInventory::EndSurvey(const absl::Status& status) {
  if (status.ok()) changed_();
  std::vector<ObjectStore::Done> served = std::exchange(served_, {});
  if (!waiting_.empty()) BeginSurvey();
  for (ObjectStore::Done& done : served) done(status);
}

void StoreInventory::Judge() {
  JudgeDamage();
  JudgeChecks();
  losses_ = needs_.Losses();
  std::vector<RoundSpan> spans;
  spans.reserve(losses_.size());
  for (const auto& [lost, span] : losses_) spans.push_back(span);
  lacking_ = RoundsIn(points_, std::move(spans));
}

void StoreInventory::JudgeDamage() {
  newest_damage_.clear();
  std::vector<RoundSpan> spans;
  const auto note = [&](const std::string& key, RoundSpan span) {
    spans.push_back(span);
    if (!points_.empty() && span.Contains(points_.back().round)) newest_damage_ = key;
  };
  for (const NeededObject& object : needs_.Objects(/*only_faulty=*/true))
    note(object.fault, object.points);
  for (const RoundId round : unreadable_)
    for (const PointName& point : PointsWithin(points_, {round, round}))
      note(PointKey(point), {round, round});
  for (const stored::StoreDamage& one : memory_.damage()) {
    if (one.has_point()) note(one.key(), {RoundOf(one.point()), RoundOf(one.point())});
    if (const auto object = FindObject(one.key())) note(one.key(), object->points);
  }
  damaged_ = RoundsIn(points_, std::move(spans));
}

void StoreInventory::JudgeChecks() {
  std::vector<RoundSpan> spans;
  for (const PointName& point : points_)
    if (!needs_.listed().contains(PointKey(point)) && !unreadable_.contains(point.round))
      spans.push_back({point.round, point.round});
  unread_manifests_ = spans.size();
  for (const auto& run : needs_.runs()) {
    if (run->checked) continue;
    if (run->others.empty()) {
      spans.push_back(run->points);
      continue;
    }
    for (const PointName& point : PointsWithin(points_, run->points))
      if (!run->others.contains(point.round)) spans.push_back({point.round, point.round});
  }
  unchecked_ = RoundsIn(points_, std::move(spans));
  std::erase_if(unchecked_, [this](RoundId round) { return damaged_.contains(round); });
  std::erase_if(published_, [this](RoundId round) { return !unchecked_.contains(round); });
}

PointHealth StoreInventory::HealthOf(const PointName& point, RoundId published_after) const {
  if (!point.complete) return PointHealth::kPartial;
  if (damaged_.contains(point.round)) return PointHealth::kDamaged;
  const bool published = point.round > published_after && published_.contains(point.round);
  if ((unchecked_.contains(point.round) && !published) ||
      point.round <= memory_.damage_forgotten_through())
    return PointHealth::kUnchecked;
  return lacking_.contains(point.round) ? PointHealth::kPartial : PointHealth::kComplete;
}

std::optional<NeededObject> StoreInventory::FindObject(const std::string& key) const {
  const std::optional<NeededObject> object = needs_.Find(key);
  return object && !PointsWithin(points_, object->points).empty() ? object : std::nullopt;
}

std::optional<WallTime> StoreInventory::newest_sound() const {
  for (auto at = points_.rbegin(); at != points_.rend(); ++at)
    if (HealthOf(*at) == PointHealth::kComplete) return at->time;
  return std::nullopt;
}

// A partition may name the object before any point does. The list of a damaged point may be
// unknown.
bool StoreInventory::HasOutlived(const stored::StoreDamage& damage) const {
  const RoundId failed = RoundOf(damage.point());
  return !points_.empty() && points_.back().round > RoundOf(damage.found_in()) &&
         unchecked_.empty() && !damaged_.contains(points_.back().round) &&
         !FindObject(damage.key()) && PointsWithin(points_, {failed, failed}).empty();
}

AsyncOr<std::set<std::string>> StoreInventory::FindUnusable(PackSizes objects) {
  std::set<std::string> unusable;
  for (const auto& object : objects) unusable.insert(object.first);
  for (const std::string& key : memory_.UnreadableKeys()) objects.erase(key);
  const auto visit = [&](const ObjectInfo& object) {
    const auto at = objects.find(object.key);
    if (at != objects.end() && object.size >= at->second && !object.frozen)
      unusable.erase(object.key);
  };
  ObjectScan scan{GenerationPrefix(generation_), {unusable.begin(), unusable.end()}, visit};
  VARVE_CO_RETURN_IF_ERROR((co_await ScanObjects(parts_.store(), std::move(scan))).status());
  if (!unusable.empty()) due_at_ = parts_.clock.Now();
  co_return unusable;
}

void StoreInventory::NoteFault(const std::string& key) {
  needs_.NoteFault(key);
  published_.clear();
}

void StoreInventory::NotePublishing(const Manifest& point, uint64_t bytes) {
  needs_.NotePoint(point, bytes);
  if (!unlisted_from_) unlisted_from_ = NameOf(point).round;
}

// A survey may have begun, or even ended, while the manifest was on its way.
void StoreInventory::NoteStored(const Manifest& manifest, const stored::BackupAnswer& audit) {
  const PointName point = NameOf(manifest);
  if (!audit.audit_overdue()) {
    needs_.NoteAudit(manifest, audit);
    published_.insert(point.round);
  }
  if (!unlisted_from_) unlisted_from_ = point.round;
  if (points_.empty() || points_.back().round < point.round) points_.push_back(point);
  if (const auto at = needs_.listed().find(PointKey(point)); at != needs_.listed().end())
    at->second.fault.clear();
  Judge();
}

void StoreInventory::NoteExpired(const std::set<RoundId>& rounds) {
  std::erase_if(points_, [&](const PointName& point) { return rounds.contains(point.round); });
  if (rounds.empty()) return;
  Prune();
  Judge();
}

}  // namespace varve::server
