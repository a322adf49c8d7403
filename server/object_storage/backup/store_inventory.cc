#include "server/object_storage/backup/store_inventory.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"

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
      calls_(*parts.options.store, parts.home),
      survey_(*parts.options.store, parts.home, GenerationPrefix(generation_)),
      check_(*parts.options.store, parts.home, GenerationPrefix(generation_)) {}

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
  unlisted_from_.reset();
  manifest_failure_ = absl::OkStatus();
  const auto visit = [this, identity = IdentityKey(generation_)](const ObjectInfo& object) {
    if (object.key.starts_with(identity)) listed_identities_[object.key] = !object.frozen;
    if (const auto point = ParsePointKey(object.key)) listed_.push_back(*point);
    if (!object.frozen) sizes_[object.key] = object.size;
  };
  survey_.Run({GenerationPrefix(generation_)}, visit,
              [this](const absl::Status& status) { status.ok() ? OnListed() : EndSurvey(status); });
}

void StoreInventory::OnListed() {
  const std::vector<PointName> all = std::exchange(listed_, {});
  std::vector<PointName> foreign;
  for (const PointName& point : all)
    (InLineage(memory_.lineage(), point.round) ? listed_ : foreign).push_back(point);
  finder_.Run(all, std::move(foreign), [this](absl::StatusOr<std::vector<Branch>> branches) {
    if (!branches.ok()) return EndSurvey(branches.status());
    listed_others_ = *std::move(branches);
    std::vector<PointName> unread;
    for (const PointName& point : listed_)
      if (const std::string key = PointKey(point); sizes_.contains(key) && !needs_.contains(key))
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
      Note(*manifest, sizes_[PointKey(point)]);
      unreadable_.erase(point.round);
    } else {
      unreadable_.insert(point.round);
    }
    ReadManifests(std::move(unread));
  });
}

void StoreInventory::Note(const Manifest& point, uint64_t bytes) {
  const PointName name = NameOf(point);
  PackSizes objects = PacksOf(point);
  objects[PointKey(name)] = bytes;
  for (const auto& [key, size] : objects) {
    Need& need = needs_.try_emplace(key, Need{size, {name.round, name.round}}).first->second;
    need.bytes = std::max(need.bytes, size);
    need.points.Add({name.round, name.round});
  }
  remote_.NotePoint(point);
  AddLossesOf(point, &pack_losses_);
}

void StoreInventory::Apply() {
  const auto unlisted = [this](RoundId round) {
    return unlisted_from_ && round >= *unlisted_from_;
  };
  for (const PointName& point : listed_) {
    const std::string key = PointKey(point);
    if (!sizes_.contains(key)) unreadable_.insert(point.round);
    if (sizes_.contains(key) && needs_.contains(key)) unreadable_.erase(point.round);
  }
  for (const PointName& point : points_)
    if (unlisted(point.round) && (listed_.empty() || listed_.back().round < point.round))
      listed_.push_back(point);
  points_ = std::exchange(listed_, {});
  others_ = std::exchange(listed_others_, {});
  identities_ = listed_identities_;
  Prune();
  for (auto& [key, need] : needs_) {
    const auto size = sizes_.find(key);
    need.usable =
        unlisted(need.points.first) || (size != sizes_.end() && size->second >= need.bytes);
  }
  const int requests = survey_.requests();
  due_at_ = parts_.clock.Now() +
            (requests > kCheapSurveyRequests ? requests * kSurveyPausePerRequest : 0);
  surveyed_ = true;
  Judge();
}

// If a point comes back, its manifest is read again.
void StoreInventory::Prune() {
  const auto expired = [this](RoundId round) { return HasExpired(points_, {round, round}); };
  std::erase_if(needs_,
                [this](const auto& need) { return HasExpired(points_, need.second.points); });
  std::erase_if(pack_losses_,
                [this](const auto& lost) { return HasExpired(points_, lost.second); });
  std::erase_if(unreadable_, expired);
  remote_.Prune(points_);
}

void StoreInventory::EndSurvey(const absl::Status& status) {
  sizes_.clear();
  if (status.ok()) changed_();
  std::vector<ObjectStore::Done> served = std::exchange(served_, {});
  if (!waiting_.empty()) BeginSurvey();
  for (ObjectStore::Done& done : served) done(status);
}

void StoreInventory::Judge() {
  remote_.Propagate();
  JudgeDamage();
  JudgeChecks();
  losses_ = pack_losses_;
  remote_.AddLosses(&losses_);
  for (const auto& [round, remote] : published_)
    for (const auto& [lost, span] : remote) AddLoss(lost, span, &losses_);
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
  for (const auto& [key, need] : needs_)
    if (!need.usable) note(key, need.points);
  for (const auto& [id, upload] : remote_.uploads())
    if (!upload.fault.empty()) note(upload.fault, upload.points());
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
    if (!needs_.contains(PointKey(point)) && !unreadable_.contains(point.round))
      spans.push_back({point.round, point.round});
  unread_manifests_ = spans.size();
  for (const auto& run : remote_.runs()) {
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
  std::erase_if(published_, [this](const auto& one) { return !unchecked_.contains(one.first); });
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

std::vector<NeededObject> StoreInventory::NeededObjects() const {
  std::vector<NeededObject> objects;
  objects.reserve(needs_.size() + remote_.uploads().size());
  for (const auto& [key, need] : needs_) objects.push_back({key, need.bytes, need.points});
  for (const auto& [id, upload] : remote_.uploads())
    objects.push_back(remote_.ObjectOf(id.first, upload));
  return objects;
}

std::optional<NeededObject> StoreInventory::FindObject(const std::string& key) const {
  std::optional<NeededObject> object;
  if (const auto need = needs_.find(key); need != needs_.end()) {
    object = {key, need->second.bytes, need->second.points};
  } else if (const RemoteNeeds::Upload* upload = remote_.Find(key)) {
    object = remote_.ObjectOf(upload->first->group, *upload);
  } else if (const std::optional<PointName> point = ParsePointKey(key)) {
    object = {key, 0, {point->round, point->round}};
  }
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
  std::vector<std::string> keys;
  keys.reserve(objects.size());
  for (const auto& [key, size] : objects) keys.push_back(key);
  const auto left = std::make_shared<PackSizes>(std::move(objects));
  const std::vector<std::string> known = memory_.UnreadableKeys();
  const auto visit = [left,
                      unreadable = std::set(known.begin(), known.end())](const ObjectInfo& object) {
    const auto at = left->find(object.key);
    if (at != left->end() && object.size >= at->second && !object.frozen &&
        !unreadable.contains(object.key))
      left->erase(at);
  };
  check_.Run(std::move(keys), visit,
             [this, left, reply = std::move(reply)](const absl::Status& status) mutable {
               if (!status.ok()) return reply(status);
               std::set<std::string> unusable;
               for (const auto& [key, size] : *left) unusable.insert(key);
               if (!unusable.empty()) due_at_ = parts_.clock.Now();
               reply(std::move(unusable));
             });
}

void StoreInventory::NoteFault(const std::string& key) {
  if (const RemoteNeeds::Upload* upload = remote_.Find(key))
    remote_.uploads().at({upload->first->group, upload->row.id}).fault = key;
  published_.clear();
}

void StoreInventory::NotePublishing(const Manifest& point, uint64_t bytes) {
  Note(point, bytes);
  if (!unlisted_from_) unlisted_from_ = NameOf(point).round;
}

// A survey may have begun, or even ended, while the manifest was on its way.
void StoreInventory::NoteStored(const PointName& point, std::optional<PointLosses> remote) {
  if (remote && point.complete)
    for (auto& [id, upload] : remote_.uploads())
      if (upload.points().last == point.round && !upload.must_open()) upload.fault.clear();
  if (remote) published_[point.round] = *std::move(remote);
  if (!unlisted_from_) unlisted_from_ = point.round;
  if (points_.empty() || points_.back().round < point.round) points_.push_back(point);
  if (const auto need = needs_.find(PointKey(point)); need != needs_.end())
    need->second.usable = true;
  Judge();
}

void StoreInventory::NoteExpired(const std::set<RoundId>& rounds) {
  std::erase_if(points_, [&](const PointName& point) { return rounds.contains(point.round); });
  if (rounds.empty()) return;
  Prune();
  Judge();
}

}  // namespace varve::server
