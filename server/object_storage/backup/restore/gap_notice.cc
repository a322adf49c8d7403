#include "server/object_storage/backup/restore/gap_notice.h"

#include "common/base/strings.h"

namespace varve::server {

std::string GapNotice(const std::string& topic, int64_t gap,
                      const std::map<PartitionId, Offset>& starts) {
  constexpr size_t kMostListedGaps = 100;
  std::string text = StrCat(topic, ": each partition leaves ", gap, " offsets unused");
  size_t listed = 0;
  for (const auto& [partition, start] : starts) {
    if (++listed > kMostListedGaps) break;
    text += StrCat(listed == 1 ? " (" : ", ", "partition ", partition, ": ", start, " to ",
                   start + (gap - 1));
  }
  if (listed > 0) text += listed > kMostListedGaps ? ", and more)" : ")";
  return text +
         "; a job that advances by a fixed number of offsets, such as Spark with "
         "maxOffsetsPerTrigger, must run without that limit until it has passed them";
}

}  // namespace varve::server
