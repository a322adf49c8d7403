#include "server/object_storage/backup/engine/point_publisher.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/feature_level.h"
#include "server/controller/entity_key.h"
#include "server/partition/partition_host.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

// The point is partial while it needs segments that only the source of a restore has.
void NoteUncopiedHistory(const Catalogue& catalogue, RoundResult* result) {
  const std::shared_ptr<const InheritedHistory> history = catalogue.inherited_history();
  if (history == nullptr) return;
  const PointName source = ParsePointKey(history->point_key).value_or(PointName{});
  const std::string cause = StrCat(
      "its remote segments are still being copied after the restore, so keep the restored backup; "
      "before you restore this point, copy the objects under ",
      ArchivePrefix(source.generation), " in ", history->store_url, " to ",
      ArchivePrefix(catalogue.generation()), " in this backup");
  for (const GroupId group : history->groups) {
    result->lacking.emplace(group, cause);
    if (catalogue.feature_level() >= kFeatureLevel10) result->awaiting_copy.insert(group);
  }
}

}  // namespace

void PointPublisher::Run(RoundResult result, bool may_repeat, Reply<Outcome> reply) {
  result_ = std::move(result);
  NoteUncopiedHistory(parts_.catalogue, &result_);
  may_repeat_ = may_repeat;
  reply_ = std::move(reply);
  AskForAudits(call_, result_.archiving, memory_.last_round(), memory_.UnreadableKeys(),
               lifetime_.Guard([this](const absl::StatusOr<stored::BackupAnswer>& audit) {
                 audit.ok() ? OnAudited(*audit) : Finish(audit.status());
               }));
}

void PointPublisher::OnAudited(const stored::BackupAnswer& audit) {
  audit_ = audit;
  NoteFindings(audit, &memory_);
  for (const stored::SegmentFinding& finding : audit.findings())
    inventory_.NoteFault(finding.key());
  if (!audit.findings().empty()) inventory_.Judge();
  for (const stored::SegmentFinding& finding : audit.findings()) {
    if (finding.earlier()) continue;
    if (finding.local() && may_repeat_) return Finish(Outcome::kRepeat);
    result_.lacking.emplace(
        GroupId(finding.group_id()),
        finding.cause() + "; make it readable again, or trim the partition past it");
  }
  const RoundId round = memory_.last_round();
  Manifest header;
  header.set_generation(StoredId(parts_.catalogue.generation()));
  header.set_cluster_id(StoredId(parts_.directory.identity().cluster));
  header.set_term(round.term);
  header.set_round(round.number);
  if (SaltOf(round) != 0) *header.mutable_lineage() = memory_.lineage();
  if (const auto origin = parts_.catalogue.origin();
      origin && parts_.catalogue.feature_level() >= kFeatureLevel10)
    *header.mutable_origin() = *origin;
  if (parts_.catalogue.feature_level() >= kFeatureLevel10) {
    ByteWriter out(header.mutable_clock_history());
    parts_.host.clock_watch().Report().history.Encode(&out);
  }
  chain_.Advance(std::move(header), result_,
                 result_.time - parts_.options.retention / kMillisecond);
  PackSizes needed = PacksOf(chain_.head());
  needed[memory_.identity_key()] = 0;
  inventory_.FindUnusable(
      std::move(needed),
      lifetime_.Guard([this](const absl::StatusOr<std::set<std::string>>& unusable) {
        unusable.ok() ? OnPacksChecked(*unusable) : Finish(unusable.status());
      }));
}

// A log with a gap cannot be uploaded now, and has made the point partial anyway.
void PointPublisher::OnPacksChecked(const std::set<std::string>& unusable) {
  if (unusable.contains(memory_.identity_key())) return Finish(ForeignStore(*parts_.options.store));
  const auto is_gap = [this](GroupId group) { return result_.gaps.contains(group); };
  if (!unusable.empty() && !std::ranges::all_of(chain_.DistrustPacks(unusable), is_gap)) {
    if (may_repeat_) return Finish(Outcome::kRepeat);
    return Finish(MakeError(Reason::UNAVAILABLE, parts_.options.store->url(),
                            " keeps losing objects, such as ", *unusable.rbegin(),
                            ": all brokers must share one store, without lifecycle rules"));
  }
  memory_.NotePoint(memory_.last_round(), !inventory_.other_branches().empty());
  memory_.Save(lifetime_.Guard(
      [this](const absl::Status& status) { status.ok() ? WriteManifest() : Finish(status); }));
}

// A Put that fails may still take effect, so the next manifest is derived from this one anyway.
void PointPublisher::WriteManifest() {
  SharedBytes bytes = SharedBytes::Take(EncodeManifest(chain_.head()));
  const uint64_t size = bytes.size();
  inventory_.NotePublishing(chain_.head(), size);
  parts_.options.store->Put(PointKey(NameOf(chain_.head())), BytesSource(std::move(bytes)),
                            parts_.home, lifetime_.Guard([this, size](const absl::Status& status) {
                              status.ok() ? Confirm(size) : Finish(status);
                            }));
}

void PointPublisher::Confirm(uint64_t bytes) {
  const PointName name = NameOf(chain_.head());
  auto take = [this, name](const absl::StatusOr<std::set<std::string>>& unusable) {
    if (!unusable.ok()) return Finish(unusable.status());
    if (unusable->contains(memory_.identity_key()))
      return Finish(ForeignStore(*parts_.options.store));
    if (!unusable->empty())
      return Finish(MakeError(Reason::UNAVAILABLE, parts_.options.store->url(),
                              " has lost the new object ", PointKey(name)));
    inventory_.NoteStored(chain_.head(), audit_);
    Finish(Outcome::kStored);
  };
  inventory_.FindUnusable({{memory_.identity_key(), 0}, {PointKey(name), bytes}},
                          lifetime_.Guard(take));
}

void PointPublisher::Finish(absl::StatusOr<Outcome> outcome) {
  std::exchange(reply_, nullptr)(std::move(outcome));
}

}  // namespace varve::server
