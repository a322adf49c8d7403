#include "server/object_storage/backup/lineage.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {
namespace {

std::string BranchIdOf(RoundId round) {
  return absl::StrCat(absl::Hex(SaltOf(round) != 0 ? SaltOf(round) : round.term, absl::kZeroPad8));
}

// Release 0.2.0 recorded no ancestors, but a point that was made after the tip is none.
bool IsAncestor(const PointName& point, const Manifest& tip, const Lineage& lineage) {
  const bool later = point.round.term < tip.term() && point.time > WallTime(tip.time_ms());
  return InLineage(lineage, point.round) && (tip.has_lineage() || !later);
}

}  // namespace

bool InLineage(const Lineage& lineage, RoundId round) {
  if (SaltOf(round) == 0) return round <= RoundOf(lineage.unsalted_through());
  return round.term <= lineage.forgotten_through_term() ||
         std::any_of(lineage.writers().rbegin(), lineage.writers().rend(), [&](const auto& last) {
           return SameWriter(round, RoundOf(last)) && round <= RoundOf(last);
         });
}

void ExtendLineage(RoundId round, Lineage* lineage) {
  auto& writers = *lineage->mutable_writers();
  stored::BackupRoundId* last = nullptr;
  if (SaltOf(round) == 0) {
    last = lineage->mutable_unsalted_through();
  } else {
    const bool known = !writers.empty() && SameWriter(RoundOf(*writers.rbegin()), round);
    last = known ? &*writers.rbegin() : writers.Add();
  }
  last->set_term(round.term);
  last->set_round(round.number);
}

const Branch* FindBranch(const std::vector<Branch>& branches, std::string_view id) {
  const Branch* found = nullptr;
  RoundId newest;
  for (const Branch& branch : branches) {
    if (branch.id == id) return &branch;
    for (const PointName& point : branch.points) {
      if (point.round <= newest || BranchIdOf(point.round) != id) continue;
      newest = point.round;
      found = &branch;
    }
  }
  return found;
}

std::string DescribeBranches(const std::vector<Branch>& branches) {
  std::string text;
  for (const Branch& branch : branches)
    text += StrCat(text.empty() ? "" : ", ", branch.id, " (up to ",
                   FormatPointTime(branch.points.back().time), ")");
  return text;
}

void BranchFinder::Run(std::vector<PointName> points, std::vector<PointName> wanted,
                       Reply<std::vector<Branch>> reply) {
  points_ = std::move(points);
  uncovered_ = std::move(wanted);
  unreadable_.clear();
  branches_.clear();
  reply_ = std::move(reply);
  ReadNextTip();
}

// A point has a later round than its ancestors, so the last uncovered one has no descendant.
void BranchFinder::ReadNextTip() {
  if (uncovered_.empty()) {
    if (!unreadable_.empty())
      branches_.push_back(
          {BranchIdOf(unreadable_.front().round), {unreadable_.rbegin(), unreadable_.rend()}, {}});
    return std::exchange(reply_, nullptr)(std::move(branches_));
  }
  calls_.ReadManifest(uncovered_.back(), [this](const absl::StatusOr<Manifest>& tip) {
    if (!tip.ok() && !IsUnreadable(tip.status()))
      return std::exchange(reply_, nullptr)(tip.status());
    if (tip.ok()) {
      AddBranch(*tip);
    } else {
      unreadable_.push_back(uncovered_.back());
      uncovered_.pop_back();
    }
    ReadNextTip();
  });
}

void BranchFinder::AddBranch(const Manifest& tip) {
  const RoundId round = NameOf(tip).round;
  Lineage lineage = tip.lineage();
  ExtendLineage(round, &lineage);
  const auto covered = [&](const PointName& point) {
    return point.round <= round && IsAncestor(point, tip, lineage);
  };
  std::vector<PointName> points;
  std::ranges::copy_if(points_, std::back_inserter(points), covered);
  points.insert(points.end(), unreadable_.rbegin(), unreadable_.rend());
  unreadable_.clear();
  std::erase_if(uncovered_, covered);
  branches_.push_back({BranchIdOf(round), std::move(points), std::move(lineage)});
}

}  // namespace varve::server
