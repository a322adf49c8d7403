#include "server/object_storage/backup/point_publisher.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/controller/entity_key.h"
#include "server/object_storage/backup/restore/history_copy.h"
#include "storage/data_directory.h"

namespace varve::server {
namespace {

PointLosses RemoteLossesOf(const Manifest& point, const SegmentFindings& findings) {
  PointLosses losses;
  if (findings.losses.empty()) return losses;
  std::map<GroupId, std::string> names = PartitionNames(point);
  const RoundId round = NameOf(point).round;
  for (const stored::RemoteLoss& lost : findings.losses)
    AddLoss({names[GroupId(lost.group_id())], Offset(lost.offsets().first()),
             Offset(lost.offsets().next())},
            {round, round}, &losses);
  return losses;
}

}  // namespace

void PointPublisher::Run(RoundResult result, bool may_repeat, Reply<Outcome> reply) {
  result_ = std::move(result);
  NoteUncopiedHistory(parts_.catalogue, &result_);
  may_repeat_ = may_repeat;
  reply_ = std::move(reply);
  AskForAudits(call_, result_.archiving, memory_.last_round(), memory_.UnreadableKeys(),
               lifetime_.Guard([this](const absl::StatusOr<SegmentFindings>& findings) {
                 findings.ok() ? OnAudited(*findings) : Finish(findings.status());
               }));
}

void PointPublisher::OnAudited(const SegmentFindings& findings) {
  NoteFindings(findings, &memory_);
  for (const stored::SegmentFinding& finding : findings.faults) inventory_.NoteFault(finding.key());
  if (!findings.faults.empty()) inventory_.Judge();
  for (const stored::SegmentFinding& finding : findings.faults) {
    if (finding.earlier()) continue;
    if (finding.local() && may_repeat_) return Finish(Outcome::kRepeat);
    result_.lacking.emplace(GroupId(finding.group_id()),
                            finding.cause() + "; put it back, or trim the partition past it");
  }
  const RoundId round = memory_.last_round();
  Manifest header;
  header.set_generation(StoredId(parts_.catalogue.generation()));
  header.set_cluster_id(StoredId(parts_.directory.identity().cluster));
  header.set_term(round.term);
  header.set_round(round.number);
  if (SaltOf(round) != 0) *header.mutable_lineage() = memory_.lineage();
  chain_.Advance(std::move(header), result_,
                 result_.time - parts_.options.retention / kMillisecond);
  if (!findings.overdue) remote_losses_ = RemoteLossesOf(chain_.head(), findings);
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
    inventory_.NoteStored(name, remote_losses_);
    Finish(Outcome::kStored);
  };
  inventory_.FindUnusable({{memory_.identity_key(), 0}, {PointKey(name), bytes}},
                          lifetime_.Guard(take));
}

void PointPublisher::Finish(absl::StatusOr<Outcome> outcome) {
  std::exchange(reply_, nullptr)(std::move(outcome));
}

}  // namespace varve::server
