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

// A point has a later round than its ancestors, so the last uncovered one has no descendant.
AsyncOr<std::vector<Branch>> ReadBranches(AsyncStore store, std::vector<PointName> points,
                                          std::vector<PointName> wanted) {
  std::vector<Branch> branches;
  std::vector<PointName> unreadable;  // they join the next branch that is found
  while (!wanted.empty()) {
    const absl::StatusOr<Manifest> tip = co_await ReadManifest(store, wanted.back());
    if (!tip.ok()) {
      if (!IsUnreadable(tip.status())) co_return tip.status();
      unreadable.push_back(wanted.back());
      wanted.pop_back();
      continue;
    }
    const RoundId round = NameOf(*tip).round;
    Lineage lineage = tip->lineage();
    ExtendLineage(round, &lineage);
    const auto covered = [&](const PointName& point) {
      return point.round <= round && IsAncestor(point, *tip, lineage);
    };
    std::vector<PointName> members;
    std::ranges::copy_if(points, std::back_inserter(members), covered);
    members.insert(members.end(), unreadable.rbegin(), unreadable.rend());
    unreadable.clear();
    std::erase_if(wanted, covered);
    branches.push_back({BranchIdOf(round), std::move(members), std::move(lineage)});
  }
  if (!unreadable.empty())
    branches.push_back(
        {BranchIdOf(unreadable.front().round), {unreadable.rbegin(), unreadable.rend()}, {}});
  co_return branches;
}

}  // namespace varve::server
