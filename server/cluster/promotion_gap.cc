#include "server/cluster/promotion_gap.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include "varve/state/v1/mirror.pb.h"

namespace varve::server {

void PlaceGapAfter(Offset copied, size_t partition, varve::state::v1::TopicMirror* mirror) {
  const int64_t gap = mirror->offset_gap();
  if (gap <= 0) return;
  const auto number = static_cast<int>(partition);
  while (mirror->first_client_offsets_size() <= number) mirror->add_first_client_offsets(0);
  const int64_t end = std::clamp<int64_t>(copied.value(), 0, INT64_MAX - gap) + gap;
  if (end > mirror->first_client_offsets(number)) mirror->set_first_client_offsets(number, end);
}

Offset FirstClientOffset(const TopicEntry& topic, size_t partition) {
  const auto number = static_cast<int>(partition);
  if (topic.mirror == nullptr || topic.mirrored ||
      number >= topic.mirror->first_client_offsets_size())
    return Offset{};
  return Offset(topic.mirror->first_client_offsets(number));
}

LookUpDone CountingPromotionGaps(const Catalogue& catalogue, const std::vector<LookUpItem>& items,
                                 LookUpDone done) {
  std::map<size_t, std::pair<Offset, Offset>> gaps;  // by item
  for (size_t i = 0; i < items.size(); ++i) {
    const auto placed = catalogue.FindPlacement(items[i].group);
    if (!placed) continue;
    const Offset end = FirstClientOffset(*placed->topic, placed->partition.value());
    if (end > Offset{}) gaps[i] = {end - placed->topic->mirror->offset_gap(), end};
  }
  if (gaps.empty()) return done;
  return
      [gaps = std::move(gaps), done = std::move(done)](std::vector<LookUpResult> results) mutable {
        for (const auto& [item, gap] : gaps) {
          LookUpResult& result = results[item];
          if (!result.status.ok() || result.bounds.high_watermark < gap.second) continue;
          const int64_t unused = gap.second - std::max(gap.first, result.offset);
          const int64_t uncounted =
              result.bounds.high_watermark - result.offset - result.unused_offsets;
          // The leader has counted the gap already if it took that term for a restore's.
          if (unused > 0 && unused <= uncounted) result.unused_offsets += unused;
        }
        done(std::move(results));
      };
}

}  // namespace varve::server
