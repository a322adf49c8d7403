#include "server/object_storage/backup/archive_guard.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kLongestGuardPeriod = 20 * kSecond;
constexpr Nanos kGuardLookValidFor = 3 * kLongestGuardPeriod;
constexpr size_t kMostHoldCauseBytes = 500;

// A controller had committed the metadata log up to `index`, in its own term.
struct StoreClaim {
  uint64_t term = 0;
  uint64_t index = 0;
  uint64_t recovery_number = 0;
  uint64_t salt = 0;  // tells the controllers of the same term in two histories apart
};

std::string ClaimKey(const std::string& prefix, const StoreClaim& claim) {
  return StrCat(prefix, claim.term, "-", claim.index, "-", claim.recovery_number, "-", claim.salt);
}

std::optional<StoreClaim> ParseClaimKey(const std::string& prefix, const std::string& key) {
  StoreClaim claim;
  const char* const end = key.data() + key.size();
  const char* at = key.data() + std::min(prefix.size(), key.size());
  for (uint64_t* field : {&claim.term, &claim.index, &claim.recovery_number, &claim.salt}) {
    at = std::from_chars(at, end, *field).ptr;
    if (at != end) ++at;
  }
  return ClaimKey(prefix, claim) == key ? std::optional(claim) : std::nullopt;
}

// Empty if an earlier controller of this history, or this one, can have made the claim.
std::string WhyForeign(const StoreClaim& claim, const StoreClaim& own, const Partition& metadata) {
  if (claim.recovery_number != own.recovery_number)
    return "brokers that 'varved recover' gave up may have archived records that no log names";
  // The entries that compaction has merged need not have their own terms.
  const Index known_from = std::max(metadata.log().consistent_from(), metadata.log().start().index);
  const bool fits = claim.term < own.term || (claim.term == own.term && claim.salt == own.salt);
  if (fits && (Index(claim.index) <= known_from ||
               metadata.core().log().Has(Index(claim.index), Term(claim.term))))
    return "";
  return "another copy of this cluster uses the store or has used it, as after a start from disk "
         "images";
}

absl::Status NotTheController() {
  return MakeError(Reason::NOT_LEADER, "this broker is not the controller any more");
}

}  // namespace

ArchiveGuard::ArchiveGuard(const BackupParts& parts, Term term, std::function<void()> changed)
    : parts_(parts),
      store_(*parts.options.store),
      term_(term),
      changed_(std::move(changed)),
      prefix_(ArchivePrefix(parts.catalogue.generation()) + "owner/"),
      hold_key_(prefix_ + "hold"),
      period_(std::min(parts.options.collection_interval / 3, kLongestGuardPeriod)),
      calls_(store_, parts.home),
      timer_(parts.home, parts.clock) {
  timer_.Arm(0, [this] { Look(); });
}

bool ArchiveGuard::permits_deletion() const {
  return !held_at_ && claimed_at_ && looked_at_ - *claimed_at_ >= 2 * period_ &&
         parts_.clock.Now() - looked_at_ <= kGuardLookValidFor;
}

// The folders of the partitions sort before that of the claims.
void ArchiveGuard::Look() {
  look_begun_ = parts_.clock.Now();
  if (parts_.catalogue.feature_level() < kFeatureLevel8) return EndLook({});
  auto take = [this](const absl::StatusOr<ObjectPage>& first) {
    if (!first.ok()) return EndLook(first.status());
    if (first->objects.empty()) return OnKeys({}, /*has_segments=*/false);
    const bool has_segments = !first->objects.front().key.starts_with(prefix_);
    calls_.ListKeys(prefix_, "",
                    [this, has_segments](absl::StatusOr<std::vector<std::string>> keys) {
                      keys.ok() ? OnKeys(*std::move(keys), has_segments) : EndLook(keys.status());
                    });
  };
  store_.List({ArchivePrefix(parts_.catalogue.generation()), "", 1}, parts_.home,
              lifetime_.Guard(take));
}

// A majority confirms the controller after the listing, so no claim can be from its successor.
void ArchiveGuard::OnKeys(std::vector<std::string> keys, bool has_segments) {
  const bool held = std::ranges::find(keys, hold_key_) != keys.end();
  if (held) held_at_ = parts_.clock.Now();
  if (!held && held_at_ && *held_at_ < look_begun_) {
    held_at_.reset();
    hold_cause_.clear();
  }
  if (keys.empty() && !has_segments) return Claim({}, has_segments);
  Reply<Verdict> take =
      lifetime_.GuardOn(parts_.home, [this, held, has_segments](absl::StatusOr<Verdict> verdict) {
        if (!verdict.ok()) return timer_.Arm(period_, [this] { Look(); });
        Task next = [this, found = *std::move(verdict), has_segments] {
          OnVerdict(found, has_segments);
        };
        held ? ReadHold(std::move(next)) : next();
      });
  parts_.host.With(kMetadataGroup, [term = term_, recovery = parts_.host.recovery_number(),
                                    prefix = prefix_, keys = std::move(keys),
                                    take = std::move(take)](Partition* metadata) mutable {
    if (metadata == nullptr) return take(NotTheController());
    metadata->ConfirmLeading([=, take = std::move(take)](const absl::Status& leads) mutable {
      if (!leads.ok() || metadata->leader_epoch() != term) return take(NotTheController());
      take(absl::StatusOr<Verdict>(Judge(*metadata, recovery, prefix, keys)));
    });
  });
}

ArchiveGuard::Verdict ArchiveGuard::Judge(const Partition& metadata, uint64_t recovery_number,
                                          const std::string& prefix,
                                          const std::vector<std::string>& keys) {
  const StoreClaim own{metadata.leader_epoch().value(), metadata.commit_index().value(),
                       recovery_number, static_cast<uint64_t>(metadata.role_since() - MonoTime{})};
  Verdict verdict;
  verdict.own_claim = ClaimKey(prefix, own);
  for (const std::string& key : keys) {
    const std::optional<StoreClaim> claim = ParseClaimKey(prefix, key);
    if (!claim) continue;
    if (claim->term == own.term && claim->salt == own.salt) verdict.claimed = true;
    if (key == verdict.own_claim) verdict.current = true;
    if (key != verdict.own_claim) verdict.stale.push_back(key);
    if (verdict.fork.empty()) verdict.fork = WhyForeign(*claim, own, metadata);
  }
  return verdict;
}

void ArchiveGuard::ReadHold(Task next) {
  auto take = [this, next = std::move(next)](const absl::StatusOr<ObjectPart>& hold) mutable {
    hold_cause_ = hold.ok() ? hold->bytes.view() : "the store has a hold";
    ShowHold();
    next();
  };
  store_.Get(hold_key_, {0, kMostHoldCauseBytes}, parts_.home, lifetime_.Guard(std::move(take)));
}

// The hold takes the place of the foreign claims, so that deleting it ends the matter unless the
// other history is still running.
void ArchiveGuard::OnVerdict(Verdict verdict, bool has_segments) {
  if (verdict.fork.empty() || !has_segments) return Claim(std::move(verdict), has_segments);
  Hold(verdict.fork, [this, verdict](const absl::Status& status) {
    status.ok() ? Claim(verdict, /*has_segments=*/true) : EndLook(status);
  });
}

void ArchiveGuard::Claim(Verdict verdict, bool has_segments) {
  if (!verdict.claimed || !has_segments) claimed_at_.reset();
  if (verdict.current && !has_segments) verdict.stale.push_back(verdict.own_claim);
  auto clean_up = [this, has_segments, stale = std::move(verdict.stale)](const absl::Status& put) {
    // The earlier claim still stands, and only deletions can make room.
    if (claimed_at_ && StoreFaultOf(put) == StoreFault::kFull) return EndLook({});
    if (!put.ok()) return EndLook(put);
    if (has_segments && !claimed_at_) claimed_at_ = parts_.clock.Now();
    calls_.DeleteKeys(stale, [this](const absl::Status& status) { EndLook(status); });
  };
  if (verdict.current || !has_segments) return clean_up(absl::OkStatus());
  store_.Put(verdict.own_claim, BytesSource(SharedBytes::Copy("claim\n")), parts_.home,
             lifetime_.Guard(std::move(clean_up)));
}

// Without a claim there may be no tiered topic, and the backup reports a store that fails.
void ArchiveGuard::EndLook(const absl::Status& status) {
  if (status.ok()) looked_at_ = look_begun_;
  const bool overdue = claimed_at_ && parts_.clock.Now() - looked_at_ > kGuardLookValidFor;
  if (!held_at_)
    Show(overdue ? StrCat("unneeded segments are not deleted: ", MessageOf(status)) : "");
  timer_.Arm(period_, [this] { Look(); });
}

void ArchiveGuard::Hold(const std::string& cause, ObjectStore::Done done) {
  if (hold_cause_.empty()) hold_cause_ = cause;
  held_at_ = parts_.clock.Now();
  auto take = [this, done = std::move(done)](const absl::Status& status) mutable {
    held_at_ = parts_.clock.Now();
    ShowHold();
    done(status);
  };
  store_.Put(hold_key_, BytesSource(SharedBytes::Copy(hold_cause_)), parts_.home,
             lifetime_.Guard(std::move(take)));
}

void ArchiveGuard::ShowHold() {
  Show(StrCat("no remote segment is deleted, because ", hold_cause_,
              "; stop every other copy of the cluster, restore what you need, and then delete the "
              "object ",
              hold_key_, ", which gives up the segments that this cluster does not name"));
}

void ArchiveGuard::Show(std::string failure) {
  if (failure == failure_) return;
  failure_ = std::move(failure);
  changed_();
}

}  // namespace varve::server
