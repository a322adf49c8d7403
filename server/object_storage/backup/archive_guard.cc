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
      store_(parts.store()),
      term_(term),
      changed_(std::move(changed)),
      prefix_(ArchivePrefix(parts.catalogue.generation()) + "owner/"),
      hold_key_(prefix_ + "hold"),
      period_(std::min(parts.collection_interval() / 3, kLongestGuardPeriod)) {}

bool ArchiveGuard::permits_deletion() const {
  return !held_at_ && claimed_at_ && looked_at_ - *claimed_at_ >= 2 * period_ &&
         parts_.clock.Now() - looked_at_ <= kGuardLookValidFor;
}

// Without a claim there may be no tiered topic, and the backup reports a store that fails.
Async<void> ArchiveGuard::Watch() {
  for (Nanos pause = 0;; pause = period_) {
    co_await parts_.Sleep(pause);
    const MonoTime begun = parts_.clock.Now();
    const absl::Status status = co_await Look(begun);
    if (ReasonOf(status) == Reason::NOT_LEADER) continue;
    if (status.ok()) looked_at_ = begun;
    const bool overdue = claimed_at_ && parts_.clock.Now() - looked_at_ > kGuardLookValidFor;
    if (!held_at_)
      Show(overdue ? StrCat("unneeded segments are not deleted: ", MessageOf(status)) : "");
  }
}

AsyncStatus ArchiveGuard::Look(MonoTime begun) {
  // The folders of the partitions sort before that of the claims.
  const ObjectQuery query{ArchivePrefix(parts_.catalogue.generation()), "", 1};
  VARVE_CO_ASSIGN_OR_RETURN(const ObjectPage first, co_await store_.List(query));
  const bool has_segments =
      !first.objects.empty() && !first.objects.front().key.starts_with(prefix_);
  std::vector<std::string> keys;
  if (!first.objects.empty()) {
    VARVE_CO_ASSIGN_OR_RETURN(keys, co_await ListKeys(store_, prefix_, ""));
  }
  const bool held = std::ranges::find(keys, hold_key_) != keys.end();
  if (held) held_at_ = parts_.clock.Now();
  if (!held && held_at_ && *held_at_ < begun) {
    held_at_.reset();
    hold_cause_.clear();
  }
  Verdict verdict;
  if (!keys.empty() || has_segments) {
    VARVE_CO_ASSIGN_OR_RETURN(verdict, co_await AskMetadata(std::move(keys)));
  }
  if (held) {
    const absl::StatusOr<ObjectPart> hold = co_await store_.Get(hold_key_, 0, kMostHoldCauseBytes);
    hold_cause_ = hold.ok() ? hold->bytes.view() : "the store has a hold";
    ShowHold();
  }
  // The hold takes the place of the foreign claims, so that deleting it ends the matter unless the
  // other history is still running.
  if (!verdict.fork.empty() && has_segments) VARVE_CO_RETURN_IF_ERROR(co_await Hold(verdict.fork));
  co_return co_await Claim(std::move(verdict), has_segments);
}

// A majority confirms the controller after the listing, so no claim can be from its successor.
AsyncOr<ArchiveGuard::Verdict> ArchiveGuard::AskMetadata(std::vector<std::string> keys) {
  const Future<absl::StatusOr<Verdict>> verdict(parts_.home);
  parts_.host.With(kMetadataGroup,
                   [term = term_, recovery = parts_.host.recovery_number(), prefix = prefix_,
                    keys = std::move(keys), done = verdict.Setter()](Partition* metadata) {
                     if (metadata == nullptr) return done(NotTheController());
                     metadata->ConfirmLeading([=](const absl::Status& leads) {
                       if (!leads.ok() || metadata->leader_epoch() != term)
                         return done(NotTheController());
                       done(Judge(*metadata, recovery, prefix, keys));
                     });
                   });
  co_return co_await verdict;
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

AsyncStatus ArchiveGuard::Claim(Verdict verdict, bool has_segments) {
  if (!verdict.claimed || !has_segments) claimed_at_.reset();
  if (verdict.current && !has_segments) verdict.stale.push_back(verdict.own_claim);
  if (!verdict.current && has_segments) {
    const absl::Status put = co_await store_.Put(verdict.own_claim, SharedBytes::Copy("claim\n"));
    // The earlier claim still stands, and only deletions can make room.
    if (claimed_at_ && StoreFaultOf(put) == StoreFault::kFull) co_return absl::OkStatus();
    VARVE_CO_RETURN_IF_ERROR(put);
  }
  if (has_segments && !claimed_at_) claimed_at_ = parts_.clock.Now();
  co_return co_await DeleteKeys(store_, std::move(verdict.stale));
}

AsyncStatus ArchiveGuard::Hold(std::string cause) {
  if (hold_cause_.empty()) hold_cause_ = std::move(cause);
  held_at_ = parts_.clock.Now();
  const absl::Status status = co_await store_.Put(hold_key_, SharedBytes::Copy(hold_cause_));
  held_at_ = parts_.clock.Now();
  ShowHold();
  co_return status;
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
