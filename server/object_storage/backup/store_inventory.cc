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
    if (!manifest.ok() && !IsUnreadable(manifest.status())) return ReadManifests({});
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
    Need& need = needs_.try_emplace(key, Need{size, name.round, name.round}).first->second;
    need.bytes = std::max(need.bytes, size);
    need.first = std::min(need.first, name.round);
    need.last = std::max(need.last, name.round);
  }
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
  const RoundId oldest = points_.empty() ? RoundId{} : points_.front().round;
  std::erase_if(needs_, [&](const auto& need) { return need.second.last < oldest; });
  unreadable_.erase(unreadable_.begin(), unreadable_.lower_bound(oldest));
  for (auto& [key, need] : needs_) {
    const auto size = sizes_.find(key);
    need.usable = unlisted(need.first) || (size != sizes_.end() && size->second >= need.bytes);
  }
  const int requests = survey_.requests();
  due_at_ = parts_.clock.Now() +
            (requests > kCheapSurveyRequests ? requests * kSurveyPausePerRequest : 0);
  surveyed_ = true;
  Judge();
}

void StoreInventory::EndSurvey(const absl::Status& status) {
  sizes_.clear();
  if (status.ok()) changed_();
  std::vector<ObjectStore::Done> served = std::exchange(served_, {});
  if (!waiting_.empty()) BeginSurvey();
  for (ObjectStore::Done& done : served) done(status);
}

void StoreInventory::Judge() {
  damaged_.clear();
  newest_damage_.clear();
  if (points_.empty()) return;
  const PointName& newest = points_.back();
  const std::vector<std::string> known = memory_.UnreadableKeys();
  const std::set<std::string> unreadable(known.begin(), known.end());
  std::multimap<RoundId, RoundId> spans;
  for (const auto& [key, need] : needs_) {
    if (need.usable && !unreadable.contains(key)) continue;
    spans.emplace(need.first, need.last);
    if (need.first <= newest.round && newest.round <= need.last) newest_damage_ = key;
  }
  RoundId damaged_through;
  auto span = spans.begin();
  for (const PointName& point : points_) {
    for (; span != spans.end() && span->first <= point.round; ++span)
      damaged_through = std::max(damaged_through, span->second);
    if (point.round <= damaged_through) damaged_.insert(point.round);
    const auto note = [&](const std::string& key) {
      damaged_.insert(point.round);
      if (point == newest) newest_damage_ = key;
    };
    if (unreadable_.contains(point.round)) note(PointKey(point));
    for (const stored::StoreDamage& one : memory_.damage())
      if (one.from_ms() <= point.time.value() && point.time.value() <= one.to_ms()) note(one.key());
  }
}

std::optional<WallTime> StoreInventory::newest_sound() const {
  for (auto at = points_.rbegin(); at != points_.rend(); ++at)
    if (at->complete && !damaged_.contains(at->round)) return at->time;
  return std::nullopt;
}

bool StoreInventory::HasOutlived(const stored::StoreDamage& damage) const {
  const auto is_later = [&](const PointName& point) { return point.time.value() > damage.to_ms(); };
  return !points_.empty() && !needs_.contains(damage.key()) &&
         std::ranges::all_of(points_, is_later);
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

void StoreInventory::NotePublishing(const Manifest& point, uint64_t bytes) {
  Note(point, bytes);
  if (!unlisted_from_) unlisted_from_ = NameOf(point).round;
}

// A survey may have begun, or even ended, while the manifest was on its way.
void StoreInventory::NoteStored(const PointName& point) {
  if (!unlisted_from_) unlisted_from_ = point.round;
  if (points_.empty() || points_.back().round < point.round) points_.push_back(point);
  if (const auto need = needs_.find(PointKey(point)); need != needs_.end())
    need->second.usable = true;
  Judge();
}

void StoreInventory::NoteExpired(const std::set<RoundId>& rounds) {
  std::erase_if(points_, [&](const PointName& point) { return rounds.contains(point.round); });
}

}  // namespace varve::server
