#include "server/object_storage/backup/engine/point_publisher.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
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
    result->awaiting_copy.insert(group);
  }
}

}  // namespace

AsyncOr<PointPublisher::Outcome> PointPublisher::Run(RoundResult result, bool may_repeat) {
  NoteUncopiedHistory(parts_.catalogue, &result);
  VARVE_CO_ASSIGN_OR_RETURN(const stored::BackupAnswer audit,
                            co_await AskForAudits(call_, result.archiving, memory_.last_round(),
                                                  memory_.UnreadableKeys()));
  NoteAudit(audit);
  for (const stored::SegmentFinding& finding : audit.findings()) {
    if (finding.earlier()) continue;
    if (finding.local() && may_repeat) co_return Outcome::kRepeat;
    result.lacking.emplace(
        GroupId(finding.group_id()),
        finding.cause() + "; make it readable again, or trim the partition past it");
  }
  const Nanos retention = parts_.host.clock_watch().Extend(parts_.retention());
  chain_.Advance(NewHeader(), result, result.time - retention / kMillisecond);
  VARVE_CO_ASSIGN_OR_RETURN(const auto unusable, co_await FindUnusable(PacksOf(chain_.head())));
  // A log with a gap cannot be uploaded now, and has made the point partial anyway.
  const auto is_gap = [&result](GroupId group) { return result.gaps.contains(group); };
  if (!unusable.empty() && !std::ranges::all_of(chain_.DistrustPacks(unusable), is_gap)) {
    if (may_repeat) co_return Outcome::kRepeat;
    co_return MakeError(Reason::UNAVAILABLE, parts_.options.store->url(),
                        " keeps losing objects, such as ", *unusable.rbegin(),
                        ": all brokers must share one store, without lifecycle rules");
  }
  memory_.NotePoint(memory_.last_round(), !inventory_.other_branches().empty());
  VARVE_CO_RETURN_IF_ERROR(co_await memory_.Save());
  VARVE_CO_RETURN_IF_ERROR(co_await WriteManifest());
  inventory_.NoteStored(chain_.head(), audit);
  co_return Outcome::kStored;
}

void PointPublisher::NoteAudit(const stored::BackupAnswer& audit) {
  NoteFindings(audit, &memory_);
  for (const stored::SegmentFinding& finding : audit.findings())
    inventory_.NoteFault(finding.key());
  if (!audit.findings().empty()) inventory_.Judge();
}

Manifest PointPublisher::NewHeader() const {
  const RoundId round = memory_.last_round();
  Manifest header;
  header.set_generation(StoredId(parts_.catalogue.generation()));
  header.set_cluster_id(StoredId(parts_.directory.identity().cluster));
  header.set_term(round.term);
  header.set_round(round.number);
  if (SaltOf(round) != 0) *header.mutable_lineage() = memory_.lineage();
  if (const auto origin = parts_.catalogue.origin()) *header.mutable_origin() = *origin;
  ByteWriter out(header.mutable_clock_history());
  const ClockReport clock = parts_.host.clock_watch().Report();
  clock.history.Encode(&out);
  if (clock.corrections != ClockLags() && parts_.catalogue.feature_level() >= kFeatureLevel13)
    clock.corrections.Encode(&out);
  return header;
}

AsyncOr<std::set<std::string>> PointPublisher::FindUnusable(PackSizes objects) {
  objects[memory_.identity_key()] = 0;
  VARVE_CO_ASSIGN_OR_RETURN(auto unusable, co_await inventory_.FindUnusable(std::move(objects)));
  if (unusable.contains(memory_.identity_key())) co_return ForeignStore(*parts_.options.store);
  co_return unusable;
}

// A Put that fails may still take effect, so the next manifest is derived from this one anyway.
AsyncStatus PointPublisher::WriteManifest() {
  const std::string key = PointKey(NameOf(chain_.head()));
  SharedBytes bytes = SharedBytes::Take(EncodeManifest(chain_.head()));
  const PackSizes written = {{key, bytes.size()}};
  inventory_.NotePublishing(chain_.head(), bytes.size());
  VARVE_CO_RETURN_IF_ERROR(co_await parts_.store().Put(key, std::move(bytes)));
  VARVE_CO_ASSIGN_OR_RETURN(const auto unusable, co_await FindUnusable(written));
  if (unusable.empty()) co_return absl::OkStatus();
  co_return MakeError(Reason::UNAVAILABLE, parts_.options.store->url(), " has lost the new object ",
                      key);
}

}  // namespace varve::server
