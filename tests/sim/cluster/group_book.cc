#include "tests/sim/cluster/group_book.h"

#include <algorithm>

namespace varve::clustersim {

Offset GroupBook::Committed(const Place& place) const {
  const auto at = partitions_.find(place);
  return at == partitions_.end() ? Offset{} : at->second.committed;
}

void GroupBook::Begin(const Place& place, Offset offset, Offset known) {
  const Partition& partition = partitions_[place];
  if (offset < known)
    oracle_.Violate("the group is at offset ", offset, " of ", place.topic, "/", place.partition,
                    ", and had committed ", known);
  if (offset.value() > static_cast<int64_t>(partition.first_missing))
    oracle_.Violate("a member of the group begins at offset ", offset, " of ", place.topic, "/",
                    place.partition, ", and nobody was given offset ", partition.first_missing);
}

void GroupBook::Deliver(const Place& place, Offset offset) {
  Partition& partition = partitions_[place];
  const auto at = static_cast<size_t>(offset.value());
  if (partition.delivered.size() <= at) partition.delivered.resize(at + 1);
  ++delivered_;
  again_ += partition.delivered[at] ? 1 : 0;
  partition.delivered[at] = true;
  while (partition.first_missing < partition.delivered.size() &&
         partition.delivered[partition.first_missing])
    ++partition.first_missing;
}

void GroupBook::Commit(const Place& place, Offset offset) {
  Offset& committed = partitions_[place].committed;
  committed = std::max(committed, offset);
}

void GroupBook::ReachEnd(const Place& place, Offset end) { partitions_[place].end = end; }

std::string GroupBook::Outstanding(const std::vector<Place>& places) const {
  for (const Place& place : places) {
    const auto at = partitions_.find(place);
    if (at == partitions_.end())
      return StrCat("the group has not begun with ", place.topic, "/", place.partition);
    const Partition& partition = at->second;
    if (partition.committed != partition.end ||
        partition.first_missing != partition.delivered.size() ||
        partition.end < oracle_.KnownEnd(place))
      return StrCat("the group was given ", place.topic, "/", place.partition, " up to offset ",
                    partition.first_missing, " of ", oracle_.KnownEnd(place), ", has committed ",
                    partition.committed, " and saw the end at ", partition.end);
  }
  return "";
}

}  // namespace varve::clustersim
