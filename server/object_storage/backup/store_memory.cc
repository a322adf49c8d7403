#include "server/object_storage/backup/store_memory.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/controller/controller.h"
#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {
namespace {

constexpr int kRememberedWriters = 32;
constexpr int kMostRememberedDamage = 500;
constexpr size_t kMostErrorBytes = 2000;

}  // namespace

bool StoreMemory::durable() const { return parts_.catalogue.feature_level() >= kFeatureLevel9; }

// Below feature level 9 nothing says whether there was a store, so there may have been one.
void StoreMemory::Load(ObjectStore::Done done) {
  auto take = lifetime_.GuardOn(
      parts_.home, [this, done = std::move(done)](const absl::StatusOr<std::string>& value,
                                                  uint32_t level) mutable {
        if (!value.ok()) return done(value.status());
        saved_ = *value;
        loaded_ = value_.ParseFromString(saved_);
        if (level < kFeatureLevel9) value_.set_had_store(true);
        last_round_ = {term_.value(), 0};
        if (value_.had_store() && !value_.has_lineage())
          ExtendLineage(last_round_, value_.mutable_lineage());
        done(absl::OkStatus());
      });
  parts_.host.ShardOf(kMetadataGroup)
      .Post([find = parts_.controller, &catalogue = parts_.catalogue, term = term_,
             take = std::move(take)]() mutable {
        const Controller* controller = find();
        take(controller != nullptr ? controller->ReadObjectStore(term) : BrokerStopping(),
             catalogue.feature_level());
      });
}

void StoreMemory::Save(ObjectStore::Done done) {
  std::string value = value_.SerializeAsString();
  if (!durable() || value == saved_) return done(absl::OkStatus());
  saved_.clear();
  auto take = lifetime_.GuardOn(
      parts_.home, [this, value, done = std::move(done)](const absl::Status& status) mutable {
        if (status.ok() && value == value_.SerializeAsString()) saved_ = std::move(value);
        done(status);
      });
  parts_.host.ShardOf(kMetadataGroup)
      .Post([find = parts_.controller, term = term_, value = std::move(value),
             take = std::move(take)]() mutable {
        Controller* controller = find();
        if (controller == nullptr) return take(BrokerStopping());
        controller->WriteObjectStore(term, std::move(value), std::move(take));
      });
}

// Copies of a disk have the same state, and differ only in their clocks. The highest bit stays
// free.
uint32_t StoreMemory::Draw() const {
  const std::string seed = StrCat(parts_.clock.Now() - MonoTime{}, " ", parts_.clock.Wall(), " ",
                                  parts_.directory.process_epoch());
  return std::max<uint32_t>(Crc32c(seed) >> 1, 1);
}

std::string StoreMemory::identity_key() const {
  return IdentityKey(parts_.catalogue.generation(), value_.token());
}

bool StoreMemory::MayUse(const Identities& listed) const {
  return !value_.had_store() || listed.contains(identity_key());
}

// A new store gets a new token, so that the former one is refused if it comes back.
void StoreMemory::Adopt(const Identities& listed, ObjectStore::Done done) {
  const bool keeps = value_.token() != 0 && listed.contains(identity_key());
  const uint32_t token = keeps ? value_.token() : durable() ? Draw() : 0;
  std::vector<std::string> keys = {IdentityKey(parts_.catalogue.generation(), token)};
  if (!keeps && token != 0) keys.push_back(IdentityKey(parts_.catalogue.generation()));
  std::erase_if(keys,
                [&](const std::string& key) { return listed.contains(key) && listed.at(key); });
  PutIdentities(std::move(keys), token, std::move(done));
}

void StoreMemory::PutIdentities(std::vector<std::string> keys, uint32_t token,
                                ObjectStore::Done done) {
  if (keys.empty()) {
    value_.set_had_store(true);
    value_.set_token(token);
    value_.mutable_lineage();
    return Save(std::move(done));
  }
  const std::string text =
      StrCat("varve backup of cluster ", parts_.directory.identity().cluster.ToString(), "\n");
  std::string key = std::move(keys.back());
  keys.pop_back();
  parts_.options.store->Put(
      std::move(key), BytesSource(SharedBytes::Copy(text)), parts_.home,
      lifetime_.Guard([this, keys, token, done = std::move(done)](const absl::Status& put) mutable {
        put.ok() ? PutIdentities(std::move(keys), token, std::move(done)) : done(put);
      }));
}

void StoreMemory::NoteHistoryCopied(GroupId group) {
  auto& groups = *value_.mutable_inherited()->mutable_group_ids();
  groups.erase(std::remove(groups.begin(), groups.end(), group.value()), groups.end());
  if (groups.empty()) value_.clear_inherited();
}

// The rounds of one history must ascend, also if a term has had another BackupLeader.
RoundId StoreMemory::NextRound() {
  if (durable() && SaltOf(last_round_) == 0) {
    const auto& writers = lineage().writers();
    const RoundId before = writers.empty() ? RoundId{} : RoundOf(*writers.rbegin());
    last_round_.number = uint64_t{before.term == term_.value() ? SaltOf(before) + 1 : Draw()} << 32;
  }
  ++last_round_.number;
  return last_round_;
}

// A forgotten term counts as this history's as a whole, which is true only without a fork.
void StoreMemory::NotePoint(RoundId round, bool forked) {
  Lineage& own = *value_.mutable_lineage();
  ExtendLineage(round, &own);
  while (!forked && own.writers_size() > kRememberedWriters) {
    own.set_forgotten_through_term(own.writers(0).term());
    own.mutable_writers()->erase(own.writers().begin());
  }
}

std::vector<std::string> StoreMemory::UnreadableKeys() const {
  std::vector<std::string> keys;
  keys.reserve(static_cast<size_t>(damage().size()));
  for (const stored::StoreDamage& one : damage()) keys.push_back(one.key());
  return keys;
}

stored::StoreDamage& StoreMemory::NoteDamage(const std::string& key) {
  auto& all = *value_.mutable_damage();
  for (stored::StoreDamage& one : all)
    if (one.key() == key) return one;
  if (all.size() >= kMostRememberedDamage) {
    all.erase(all.begin());
    *value_.mutable_damage_forgotten_through() = StoredRound(last_round_);
  }
  stored::StoreDamage& added = *all.Add();
  added.set_key(key);
  *added.mutable_found_in() = StoredRound(last_round_);
  return added;
}

// An object with wrong bytes stays damaged after its return from an archive storage class.
stored::StoreDamage& StoreMemory::NoteFailedRead(const absl::Status& why, std::string key) {
  if (!ObjectKeyOf(why).empty()) key = ObjectKeyOf(why);
  const auto known = std::ranges::find(damage(), key, &stored::StoreDamage::key);
  const bool cold =
      ObjectStateOf(why) == ObjectState::kCold && (known == damage().end() || known->cold());
  stored::StoreDamage& noted = NoteDamage(key);
  noted.set_cold(cold && parts_.catalogue.feature_level() >= kFeatureLevel10);
  return noted;
}

void StoreMemory::SetRefusedRead(std::string_view error) {
  value_.set_refused_read(ToValidUtf8(error, kMostErrorBytes));
}

void StoreMemory::ForgetDamage(const std::function<bool(const stored::StoreDamage&)>& is_past) {
  auto& all = *value_.mutable_damage();
  all.erase(std::remove_if(all.begin(), all.end(), is_past), all.end());
}

}  // namespace varve::server
