#include "server/object_storage/backup/store_memory.h"

#include <algorithm>
#include <utility>

#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/backup/controller_call.h"

namespace varve::server {
namespace {

constexpr int kRememberedWriters = 32;
constexpr int kMostRememberedDamage = 500;
constexpr size_t kMostErrorBytes = 2000;

}  // namespace

AsyncStatus StoreMemory::Load() {
  const auto read = [term = term_](const Controller& controller, auto done) {
    done(controller.ReadObjectStore(term));
  };
  VARVE_CO_ASSIGN_OR_RETURN(saved_,
                            co_await CallController<absl::StatusOr<std::string>>(parts_, read));
  loaded_ = value_.ParseFromString(saved_);
  last_round_ = {term_.value(), 0};
  if (value_.had_store() && !value_.has_lineage())
    ExtendLineage(last_round_, value_.mutable_lineage());
  co_return absl::OkStatus();
}

AsyncStatus StoreMemory::Save() {
  std::string value = value_.SerializeAsString();
  if (value == saved_) co_return absl::OkStatus();
  saved_.clear();
  const auto write = [term = term_, value](Controller& controller, auto done) {
    controller.WriteObjectStore(term, value, done);
  };
  VARVE_CO_RETURN_IF_ERROR(co_await CallController<absl::Status>(parts_, write));
  if (value == value_.SerializeAsString()) saved_ = std::move(value);
  co_return absl::OkStatus();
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
AsyncStatus StoreMemory::Adopt(Identities listed) {
  const bool keeps = value_.token() != 0 && listed.contains(identity_key());
  const uint32_t token = keeps ? value_.token() : Draw();
  std::vector<std::string> keys = {IdentityKey(parts_.catalogue.generation(), token)};
  if (!keeps) keys.push_back(IdentityKey(parts_.catalogue.generation()));
  std::erase_if(keys,
                [&](const std::string& key) { return listed.contains(key) && listed.at(key); });
  const std::string text =
      StrCat("varve backup of cluster ", parts_.directory.identity().cluster.ToString(), "\n");
  for (; !keys.empty(); keys.pop_back())
    VARVE_CO_RETURN_IF_ERROR(co_await parts_.store().Put(keys.back(), SharedBytes::Copy(text)));
  value_.set_had_store(true);
  value_.set_token(token);
  value_.mutable_lineage();
  co_return co_await Save();
}

void StoreMemory::NoteHistoryCopied(GroupId group) {
  auto& groups = *value_.mutable_inherited()->mutable_group_ids();
  groups.erase(std::remove(groups.begin(), groups.end(), group.value()), groups.end());
  if (groups.empty()) value_.clear_inherited();
}

// The rounds of one history must ascend, also if a term has had another BackupLeader.
RoundId StoreMemory::NextRound() {
  if (SaltOf(last_round_) == 0) {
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
  noted.set_cold(cold);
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
