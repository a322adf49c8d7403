#include "server/object_storage/backup/audit/store_inventory.h"

#include <algorithm>
#include <memory>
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
      generation_(parts.catalogue.generation()),
      calls_(*parts.options.store, parts.home) {}

void StoreInventory::Survey(int manifests, ObjectStore::Done done) {
  manifests_ = std::max(manifests_, manifests);
  waiting_.push_back(std::move(done));
  if (served_.empty()) BeginSurvey();
}

void StoreInventory::BeginSurvey() {
  served_ = std::exchange(waiting_, {});
  manifests_left_ = std::exchange(manifests_, 0);
  listed_identities_.clear();
  listed_.clear();
  listed_cold_.clear();
  unlisted_from_.reset();
  manifest_failure_ = absl::OkStatus();
  const auto visit = [this, identity = IdentityKey(generation_)](const ObjectInfo& object) {
    if (object.key.starts_with(identity)) listed_identities_[object.key] = !object.frozen;
    if (const auto point = ParsePointKey(object.key)) listed_.push_back(*point);
    if (object.frozen) listed_cold_.insert(object.key);
    sizes_[object.key] = object.size;
  };
  const std::string root = GenerationPrefix(generation_);
  ScanObjects(*parts_.options.store, parts_.home, lifetime_, {root, {root}, visit},
              [this](const absl::StatusOr<int>& requests) {
                if (!requests.ok()) return EndSurvey(requests.status());
                requests_ = *requests;
                probe_.Run(std::move(listed_cold_),
                           std::bind_front(&StoreInventory::OnListed, this));
              });
}

void StoreInventory::OnListed(const absl::StatusOr<std::set<std::string>>& cold) {
  if (!cold.ok()) return EndSurvey(cold.status());
  for (const std::string& key : *cold) sizes_.erase(key);
  const std::vector<PointName> all = std::exchange(listed_, {});
  std::vector<PointName> foreign;
  for (const PointName& point : all)
    (InLineage(memory_.lineage(), point.round) ? listed_ : foreign).push_back(point);
  finder_.Run(all, std::move(foreign), [this](absl::StatusOr<std::vector<Branch>> branches) {
    if (!branches.ok()) return EndSurvey(branches.status());
    listed_others_ = *std::move(branches);
    std::vector<PointName> unread;
    for (const PointName& point : listed_)
      if (const std::string key = PointKey(point);
          sizes_.contains(key) && !needs_.listed().contains(key))
        unread.push_back(point);
    // Manifests that were damaged are tried again when the others have been read.
    std::stable_partition(unread.begin(), unread.end(), [this](const PointName& point) {
      return unreadable_.contains(point.round);
    });
    ReadManifests(std::move(unread));
  });
}

void StoreInventory::ReadManifests(std::vector<PointName> unread) {
  if (unread.empty() || manifests_left_-- <= 0) {
    Apply();
    return EndSurvey(absl::OkStatus());
  }
  const PointName point = unread.back();
  unread.pop_back();
  calls_.ReadManifest(point, [this, point, unread = std::move(unread)](
                                 const absl::StatusOr<Manifest>& manifest) mutable {
    // An old manifest that the store refuses must not stop the new points.
    if (!manifest.ok() && !IsUnreadable(manifest.status())) {
      manifest_failure_ = manifest.status();
      return ReadManifests({});
    }
    if (manifest.ok()) {
      needs_.NotePoint(*manifest, sizes_[PointKey(point)]);
      unreadable_.erase(point.round);
    } else {
      unreadable_.insert(point.round);
    }
    ReadManifests(std::move(unread));
  });
}

void StoreInventory::Apply() {
  const auto unlisted = [this](RoundId round) {
    return unlisted_from_ && round >= *unlisted_from_;
  };
  for (const PointName& point : listed_) {
    const std::string key = PointKey(point);
    if (!sizes_.contains(key)) unreadable_.insert(point.round);
    if (sizes_.contains(key) && needs_.listed().contains(key)) unreadable_.erase(point.round);
  }
  for (const PointName& point : points_)
    if (unlisted(point.round) && (listed_.empty() || listed_.back().round < point.round))
      listed_.push_back(point);
  points_ = std::exchange(listed_, {});
  others_ = std::exchange(listed_others_, {});
  identities_ = listed_identities_;
  Prune();
  for (auto& [key, object] : needs_.listed()) {
    const auto size = sizes_.find(key);
    const bool usable =
        unlisted(object.points.first) || (size != sizes_.end() && size->second >= object.bytes);
    object.fault = usable ? "" : key;
  }
  due_at_ = parts_.clock.Now() +
            (requests_ > kCheapSurveyRequests ? requests_ * kSurveyPausePerRequest : 0);
  surveyed_ = true;
  Judge();
}

// If a point comes back, its manifest is read again.
void StoreInventory::Prune() {
  std::erase_if(unreadable_, [this](RoundId round) { return HasExpired(points_, {round, round}); });
  needs_.Prune(points_);
}

void StoreInventory::EndSurvey(const absl::Status& status) {
  sizes_.clear();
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

void StoreInventory::FindUnusable(PackSizes objects, Reply<std::set<std::string>> reply) {
  const auto unusable = std::make_shared<std::set<std::string>>();
  for (const auto& [key, size] : objects) unusable->insert(key);
  for (const std::string& key : memory_.UnreadableKeys()) objects.erase(key);
  auto visit = [unusable, sizes = std::move(objects)](const ObjectInfo& object) {
    const auto at = sizes.find(object.key);
    if (at != sizes.end() && object.size >= at->second && !object.frozen)
      unusable->erase(object.key);
  };
  auto end = [this, unusable, reply = std::move(reply)](const absl::StatusOr<int>& scan) mutable {
    if (!scan.ok()) return reply(scan.status());
    if (!unusable->empty()) due_at_ = parts_.clock.Now();
    reply(std::move(*unusable));
  };
  ScanObjects(
      *parts_.options.store, parts_.home, lifetime_,
      {GenerationPrefix(generation_), {unusable->begin(), unusable->end()}, std::move(visit)},
      std::move(end));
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
